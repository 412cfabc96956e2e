/* test_lifecycle.c: one command line serves a node for its whole life. With --cluster, an empty
 * node bootstraps or joins, and never starts a second cluster beside one that still has data. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "tests/harness/harness.h"
#include "tests/harness/machine.h"

/* pytest marks of this file: no_sanitizers */

static const char *const secret[] = {"--raft-secret", "known to all", NULL};

/* Starts a node that lists the first `count` nodes and announces its own address. */
static void start_listing(struct cluster *cluster, int node, const char *host, int count) {
    char list[CLUSTER_PATH_MAX] = "", own[CLUSTER_PATH_MAX];
    for (int i = 0; i < count; i++) {
        size_t size = strlen(list);
        snprintf(list + size, sizeof(list) - size, "%s%s:%d", i > 0 ? "," : "", host,
                 cluster->nodes[i].port);
    }
    snprintf(own, sizeof(own), "%s:%d", host, cluster->nodes[node].port);
    node_start_with(cluster, node, list, (const char *const[]){"--announce", own, NULL});
}

static void start_local(struct cluster *cluster, int node, int count) {
    start_listing(cluster, node, "127.0.0.1", count);
}

static void lose_volume(struct cluster *cluster, int node) {
    (void)node_signal(cluster, node, SIGKILL);
    node_lose_directory(cluster, node);
}

static void expect_reply(struct cluster *cluster, int node, const char *reply, const char *line) {
    redisContext *client = node_connect(cluster, node);
    cr_expect(ask_is(client, reply, line));
    redisFree(client);
}

/* All running nodes are voters of one cluster, which has the key. */
static void expect_cluster_of(struct cluster *cluster, int voters) {
    cluster_await_serving(cluster);
    for (int i = 0; i < cluster->count; i++) {
        if (!node_runs(cluster, i)) continue;
        AWAIT(node_info(cluster, i, "raft_num_voting_nodes") == voters &&
              node_info(cluster, i, "raft_num_nodes") == voters);
        expect_reply(cluster, i, "value", "GET key");
    }
    cluster_expect_equal(cluster);
}

static bool is_in_state(struct cluster *cluster, int node, const char *expected) {
    char state[16];
    node_info_text(cluster, node, "raft", "raft_state", state, sizeof(state));
    return strcmp(state, expected) == 0;
}

static void remove_node(struct cluster *cluster, int node) {
    char line[32];
    snprintf(line, sizeof(line), "RAFT REMOVE %lld", node_info(cluster, node, "raft_node_id"));
    expect_reply(cluster, 0, "OK", line);
    AWAIT(is_in_state(cluster, node, "removed"));
}

/* Runs the command that the waiting node logs. */
static void replace_as_logged(struct cluster *cluster, int node, const char *host, long long id) {
    char line[CLUSTER_PATH_MAX];
    snprintf(line, sizeof(line), "RAFT ADD %s:%d REPLACE %lld", host, cluster->nodes[node].port,
             id);
    node_await_log(cluster, node, line);
    cr_expect(is_in_state(cluster, node, "joining"));
    redisContext *client = node_connect(cluster, node);
    redisReply *reply = ask(client, "GET key");
    cr_expect(reply->type == REDIS_REPLY_ERROR && strstr(reply->str, line) != NULL, "%s",
              reply->str);
    freeReplyObject(reply);
    redisFree(client);
    client = node_connect(cluster, (node + 1) % 3);
    cr_expect_gt(ask_integer(client, line), 3);
    redisFree(client);
}

static struct cluster *create_three_of(int count) {
    struct cluster *cluster = cluster_create(count, NULL);
    cluster_start_founders(cluster, 3);
    expect_reply(cluster, 0, "OK", "SET key value");
    return cluster;
}

/* pytest marks: smoke */
Test(lifecycle, a_lost_volume_is_replaced_without_a_restart) {
    struct cluster *cluster = create_three_of(3);
    long long id = node_info(cluster, 1, "raft_node_id");
    lose_volume(cluster, 1);
    start_local(cluster, 1, 3);
    replace_as_logged(cluster, 1, "127.0.0.1", id);
    expect_cluster_of(cluster, 3);
    cr_expect_leq(node_count_logged(cluster, 0, "rejected a join request"), 1);
    (void)node_signal(cluster, 1, SIGTERM);
    start_local(cluster, 1, 3);
    expect_cluster_of(cluster, 3);
    cluster_destroy(cluster);
}

/* The first three keep the old list. The fifth has it too, as after `kubectl scale`. */
Test(lifecycle, grows_from_three_to_five_and_back_and_again) {
    struct cluster *cluster = create_three_of(5);
    start_local(cluster, 3, 5);
    start_local(cluster, 4, 3);
    expect_cluster_of(cluster, 5);
    for (int i = 4; i >= 3; i--) {
        remove_node(cluster, i);
        (void)node_signal(cluster, i, SIGTERM);
    }
    expect_cluster_of(cluster, 3);
    /* One comes back with its old volume, and does not keep the other from joining. */
    start_local(cluster, 3, 5);
    AWAIT(is_in_state(cluster, 3, "removed"));
    node_lose_directory(cluster, 4);
    start_local(cluster, 4, 5);
    AWAIT(node_info(cluster, 4, "raft_num_voting_nodes") == 4);
    lose_volume(cluster, 3);
    start_local(cluster, 3, 5);
    expect_cluster_of(cluster, 5);
    cluster_destroy(cluster);
}

Test(lifecycle, a_single_node_ignores_the_list_and_admits_the_others) {
    struct cluster *cluster = cluster_create(3, NULL);
    start_local(cluster, 0, 1);
    node_await_serving(cluster, 0);
    expect_reply(cluster, 0, "OK", "SET key value");
    (void)node_signal(cluster, 0, SIGTERM);
    for (int i = 2; i >= 0; i--)
        start_local(cluster, i, 3);
    expect_cluster_of(cluster, 3);
    cr_expect(node_logged(cluster, 0, "--cluster differs from the membership"));
    cr_expect(node_logged(cluster, 0, "serves as a single-node cluster until"));
    cluster_destroy(cluster);
}

/* Otherwise nodes that were once started alone would each serve its own data. */
Test(lifecycle, a_single_node_refuses_a_list_that_is_not_meant_to_grow_it) {
    machine_own_network();
    struct cluster *cluster = cluster_create(3, NULL);
    start_local(cluster, 0, 1);
    node_await_serving(cluster, 0);
    (void)node_signal(cluster, 0, SIGTERM);
    node_start(cluster, 0);
    node_expect_refused(cluster, 0, "belongs to a single-node cluster");
    start_listing(cluster, 0, machine_address, 3);
    node_expect_refused(cluster, 0, "requires raft-secret");
    cluster_destroy(cluster);
}

Test(lifecycle, a_majority_of_empty_nodes_waits_for_the_survivor) {
    struct cluster *cluster = create_three_of(3);
    char line[CLUSTER_PATH_MAX];
    (void)node_signal(cluster, 0, SIGKILL);
    for (int i = 1; i < 3; i++)
        lose_volume(cluster, i);
    for (int i = 1; i < 3; i++)
        start_local(cluster, i, 3);
    snprintf(line, sizeof(line), "bootstrap is waiting for 127.0.0.1:%d", cluster->nodes[0].port);
    for (int i = 1; i < 3; i++)
        node_await_log(cluster, i, line);
    start_local(cluster, 0, 3);
    for (int i = 1; i < 3; i++) {
        node_await_log(cluster, i, "it knows no leader");
        cr_expect(is_in_state(cluster, i, "joining"));
    }
    /* The recovery: the survivor starts empty too. The others need no restart. */
    lose_volume(cluster, 0);
    start_local(cluster, 0, 3);
    cluster_await_serving(cluster);
    expect_reply(cluster, 1, "OK", "SET key value");
    expect_cluster_of(cluster, 3);
    cluster_destroy(cluster);
}

/* The single node keeps its list of one, so only the other members' connections can stop it. */
Test(lifecycle, the_first_node_of_a_grown_cluster_does_not_start_another) {
    machine_own_network();
    machine_own_names("127.0.0.1 localhost\n10.20.30.40 pod.example\n");
    struct cluster *cluster = cluster_create(3, secret);
    start_listing(cluster, 1, "pod.example", 3);
    start_listing(cluster, 2, "pod.example", 1);
    node_await_log(cluster, 2, "announce address is not in --cluster");
    (void)node_signal(cluster, 1, SIGTERM);
    start_listing(cluster, 0, "pod.example", 1);
    node_await_serving(cluster, 0);
    expect_reply(cluster, 0, "OK", "SET key value");
    start_listing(cluster, 1, "pod.example", 3);
    expect_cluster_of(cluster, 3);
    lose_volume(cluster, 0);
    start_listing(cluster, 0, "pod.example", 1);
    node_await_log(cluster, 0, "not bootstrapping, because a node at");
    cr_expect(is_in_state(cluster, 0, "founding"));
    (void)node_signal(cluster, 0, SIGTERM);
    start_listing(cluster, 0, "pod.example", 3);
    replace_as_logged(cluster, 0, "pod.example", 1);
    expect_cluster_of(cluster, 3);
    cluster_destroy(cluster);
}

Test(lifecycle, a_node_with_a_dump_does_not_join) {
    struct cluster *cluster = create_three_of(4);
    char from[2 * CLUSTER_PATH_MAX], to[2 * CLUSTER_PATH_MAX];
    start_local(cluster, 3, 1);
    expect_cluster_of(cluster, 4);
    expect_reply(cluster, 0, "OK", "SAVE");
    lose_volume(cluster, 3);
    start_local(cluster, 3, 4);
    node_await_log(cluster, 3, "REPLACE 4");
    (void)node_signal(cluster, 3, SIGTERM);
    snprintf(from, sizeof(from), "%s/dump.rdb", cluster->nodes[0].directory);
    snprintf(to, sizeof(to), "%s/dump.rdb", cluster->nodes[3].directory);
    cr_assert_eq(rename(from, to), 0);
    start_local(cluster, 3, 4);
    node_expect_refused(cluster, 3, "has a dump or AOF to import: move it away");
    cluster_destroy(cluster);
}

/* --- DNS -------------------------------------------------------------------------------------- */

static struct cluster *create_named(void) {
    struct cluster *cluster = cluster_create(3, secret);
    snprintf(cluster->list, sizeof(cluster->list), "pod.example:%d,pod.example:%d,pod.example:%d",
             cluster->nodes[0].port, cluster->nodes[1].port, cluster->nodes[2].port);
    return cluster;
}

static void write_hosts(const char *text) {
    machine_set("/etc/hosts", text); /* this test's own file, which its servers share */
}

static void expect_clean_stop(struct cluster *cluster, int node) {
    int status = node_signal(cluster, node, SIGTERM);
    cr_expect(WIFEXITED(status) && WEXITSTATUS(status) == 0, "wait status %x", status);
}

Test(lifecycle, waits_until_its_own_name_resolves) {
    machine_own_network();
    machine_own_names("127.0.0.1 localhost\n");
    struct cluster *cluster = create_named();
    cluster_start(cluster);
    for (int i = 0; i < 3; i++) {
        node_await_log(cluster, i, "Waiting for DNS: pod.example does not resolve");
        cr_expect(is_in_state(cluster, i, "founding"));
    }
    expect_clean_stop(cluster, 2);
    node_start(cluster, 2);
    write_hosts("127.0.0.1 localhost\n10.20.30.40 pod.example\n");
    cluster_await_serving(cluster);
    cluster_destroy(cluster);
}

/* Each lookup would take minutes. */
Test(lifecycle, starts_and_stops_while_the_name_server_is_silent) {
    machine_own_network();
    machine_own_names("127.0.0.1 localhost\n10.20.30.40 pod.example\n");
    (void)machine_silent_name_server();
    struct cluster *cluster = create_named();
    cluster_start(cluster);
    cluster_await_serving(cluster);
    for (int i = 0; i < 3; i++)
        (void)node_signal(cluster, i, SIGKILL);
    write_hosts("127.0.0.1 localhost\n");
    node_lose_directory(cluster, 1);
    node_lose_directory(cluster, 2);
    node_start(cluster, 0);
    node_start(cluster, 1);
    start_listing(cluster, 2, "pod.example", 3);
    AWAIT(is_in_state(cluster, 0, "up"));
    for (int i = 1; i < 3; i++)
        AWAIT(is_in_state(cluster, i, "founding"));
    for (int i = 0; i < 3; i++)
        expect_clean_stop(cluster, i);
    cluster_destroy(cluster);
}

Test(lifecycle, config_set_neither_blocks_nor_loses_the_port_while_the_name_server_is_silent) {
    machine_own_network();
    machine_own_names("127.0.0.1 localhost own.example\n");
    int name_server = machine_silent_name_server();
    struct cluster *cluster = cluster_create(1, NULL);
    node_start_with(cluster, 0, NULL, (const char *const[]){"--bind", "own.example", NULL});
    node_await_serving(cluster, 0);
    expect_reply(cluster, 0, "OK", "CONFIG SET bind localhost");
    expect_reply(cluster, 0, "OK", "CONFIG SET bind own.example");
    write_hosts("127.0.0.1 localhost\n");

    redisContext *client = node_connect(cluster, 0);
    int is_sent;
    char byte;
    cr_assert_eq(redisAppendCommand(client, "CONFIG SET bind other.example"), REDIS_OK);
    cr_assert_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    AWAIT(recv(name_server, &byte, 1, MSG_DONTWAIT) > 0);
    expect_reply(cluster, 0, "PONG", "PING");
    cr_expect_lt(recv(client->fd, &byte, 1, MSG_DONTWAIT | MSG_PEEK), 0, "CONFIG SET still waits");
    redisReply *reply;
    cr_assert_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
    cr_expect(reply->type == REDIS_REPLY_ERROR && strstr(reply->str, "Failed to bind") != NULL);
    freeReplyObject(reply);
    expect_reply(cluster, 0, "PONG", "PING");

    cr_expect(ask_is(client, "OK", "MULTI"));
    cr_expect(ask_is(client, "QUEUED", "CONFIG SET bind %s", "own.example localhost6.invalid"));
    freeReplyObject(ask(client, "EXEC"));
    expect_reply(cluster, 0, "PONG", "PING");
    redisFree(client);
    expect_clean_stop(cluster, 0);
    cluster_destroy(cluster);
}
