/* test_versions.c: nodes one version of the peer protocol apart work together: they found,
 * replicate, fail over, and are brought to the newer version one after the other.
 * `--raft-peer-protocol` makes a node speak as the release before did. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/harness/harness.h"

enum { NODES = 3 };
/* The versions of the peer protocol. */
enum { OLDEST = 24, NEWEST = 25 };
static const char *const older[] = {"--raft-peer-protocol", "24", NULL};
static const char *const newer[] = {NULL};

static void start_as(struct cluster *cluster, int node, const char *const *arguments) {
    node_start_with(cluster, node, cluster->list, arguments);
}

/* The first node is the older one. */
static struct cluster *create_mixed(void) {
    struct cluster *cluster = cluster_create(NODES, NULL);
    for (int i = 0; i < NODES; i++)
        start_as(cluster, i, i == 0 ? older : newer);
    cluster_await_serving(cluster);
    return cluster;
}

/* What `node` speaks with `other`. */
static int spoken(struct cluster *cluster, int node, int other) {
    char field[32], text[256];
    snprintf(field, sizeof(field), "raft_node%lld", node_info(cluster, other, "raft_node_id"));
    node_info_text(cluster, node, "raft", field, text, sizeof(text));
    const char *at = strstr(text, "protocol=");
    return at == NULL ? -1 : atoi(at + strlen("protocol="));
}

/* pytest marks: smoke */
Test(versions, info_and_the_command_line_show_version_and_commit) {
    struct cluster *cluster = cluster_create_running(1, NULL);
    char version[64], commit[64], expected[128], line[256] = "";
    node_info_text(cluster, 0, "server", "hamok_version", version, sizeof(version));
    node_info_text(cluster, 0, "server", "hamok_commit", commit, sizeof(commit));
    cluster_destroy(cluster);
    snprintf(expected, sizeof(expected), "0.%d.", NEWEST);
    cr_expect(strncmp(version, expected, strlen(expected)) == 0, "%s", version);
    cr_expect(strspn(commit, "0123456789abcdef") >= 7 || strcmp(commit, "unknown") == 0);

    FILE *output = popen("'" HAMOK_SERVER_BUILT "' --version", "r");
    cr_assert(output != NULL && fgets(line, sizeof(line), output) != NULL);
    cr_expect_eq(pclose(output), 0);
    snprintf(expected, sizeof(expected), " v=%s ", version);
    cr_expect_not_null(strstr(line, expected), "%s", line);
    snprintf(expected, sizeof(expected), " commit=%s\n", commit);
    cr_expect_not_null(strstr(line, expected), "%s", line);
}

static void write_and_read_everywhere(struct cluster *cluster, int round) {
    for (int i = 0; i < NODES; i++) {
        if (!node_runs(cluster, i)) continue;
        redisContext *client = node_connect(cluster, i);
        cr_expect(ask_is(client, "OK", "SET key:%d value:%d", i, round));
        redisFree(client);
        for (int reader = 0; reader < NODES; reader++) {
            if (!node_runs(cluster, reader)) continue;
            char expected[32];
            snprintf(expected, sizeof(expected), "value:%d", round);
            client = node_connect(cluster, reader);
            cr_expect(ask_is(client, expected, "GET key:%d", i));
            redisFree(client);
        }
    }
}

/* A node that speaks the older version leads, dies and comes back among newer ones, and the other
 * way round. */
Test(versions, one_apart_found_replicate_and_fail_over) {
    struct cluster *cluster = create_mixed();
    AWAIT(spoken(cluster, 0, 1) == OLDEST);
    AWAIT(spoken(cluster, 1, 0) == OLDEST);
    AWAIT(spoken(cluster, 1, 2) == NEWEST);
    write_and_read_everywhere(cluster, 0);
    for (int round = 1; round <= 4; round++) {
        int leader = cluster_leader(cluster);
        long long id = node_info(cluster, leader, "raft_node_id");
        (void)node_signal(cluster, leader, SIGKILL);
        AWAIT(node_info(cluster, (leader + 1) % NODES, "raft_leader_id") != id);
        cluster_await_serving(cluster);
        write_and_read_everywhere(cluster, round);
        start_as(cluster, leader, leader == 0 ? older : newer);
        cluster_await_serving(cluster);
        cluster_expect_equal(cluster);
    }
    for (int i = 0; i < NODES; i++)
        cr_expect_not(node_logged(cluster, i, "Rejected a packet"), "node %d takes every packet",
                      i + 1);
    cluster_destroy(cluster);
}

Test(versions, are_raised_one_node_after_the_other) {
    struct cluster *cluster = cluster_create(NODES, NULL);
    for (int i = 0; i < NODES; i++)
        start_as(cluster, i, older);
    cluster_await_serving(cluster);
    AWAIT(spoken(cluster, 0, 1) == OLDEST);
    for (int i = 0; i < NODES; i++) {
        write_and_read_everywhere(cluster, i);
        cr_expect_eq(node_signal(cluster, i, SIGTERM), 0);
        start_as(cluster, i, newer);
        cluster_await_serving(cluster);
    }
    write_and_read_everywhere(cluster, NODES);
    for (int i = 0; i < NODES; i++)
        for (int other = 0; other < NODES; other++)
            if (other != i) AWAIT(spoken(cluster, i, other) == NEWEST);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

static void restart_as(struct cluster *cluster, int node, const char *const *arguments) {
    cr_expect_eq(node_signal(cluster, node, SIGTERM), 0);
    start_as(cluster, node, arguments);
    node_await_serving(cluster, node);
}

/* While one node is held at the older version, any node can return to it. */
Test(versions, there_is_a_way_back_until_all_are_new) {
    static const char raised[] = "All members support peer protocol version 25";
    struct cluster *cluster = cluster_create(NODES, NULL);
    for (int i = 0; i < NODES; i++)
        start_as(cluster, i, i == 0 ? older : newer);
    cluster_await_serving(cluster);
    write_and_read_everywhere(cluster, 0);
    restart_as(cluster, 1, older);
    write_and_read_everywhere(cluster, 1);
    restart_as(cluster, 1, newer);
    write_and_read_everywhere(cluster, 2);
    for (int i = 0; i < NODES; i++)
        cr_expect_not(node_logged(cluster, i, raised), "node %d", i + 1);

    restart_as(cluster, 0, newer);
    for (int i = 0; i < NODES; i++)
        node_await_log(cluster, i, raised);
    write_and_read_everywhere(cluster, 3);
    cr_expect_eq(node_signal(cluster, 2, SIGTERM), 0);
    start_as(cluster, 2, older);
    node_expect_refused(cluster, 2, "a downgrade is not possible");
    start_as(cluster, 2, newer);
    cluster_await_serving(cluster);
    write_and_read_everywhere(cluster, 4);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

/* It would stop at what stands in the log, as a member that nobody can promote. */
Test(versions, who_speaks_less_than_the_log_is_not_let_in) {
    struct cluster *cluster = cluster_create(2, NULL);
    node_start_with(cluster, 0, NULL, newer);
    node_await_log(cluster, 0, "All members support peer protocol version 25");
    redisContext *client = node_connect(cluster, 0);
    char address[64];
    snprintf(address, sizeof(address), "127.0.0.1:%d", cluster->nodes[0].port);
    redisReply *reply = ask(client, "RAFT ADD 127.0.0.1:%d TIMEOUT 1", cluster->nodes[1].port);
    freeReplyObject(reply); /* It has opened the peer port. */
    node_start_with(cluster, 1, NULL,
                    (const char *const[]){"--join", address, "--raft-peer-protocol", "24", NULL});
    node_expect_refused(cluster, 1, "upgrade this node, and remove raft-peer-protocol");
    cr_expect_eq(node_info(cluster, 0, "raft_num_nodes"), 1);
    node_start_joining(cluster, 1, 0);
    node_await_serving(cluster, 1);
    redisFree(client);
    cluster_destroy(cluster);
}
