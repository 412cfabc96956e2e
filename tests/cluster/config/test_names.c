/* test_names.c: a node has several names, and numbers besides: members are known by any of them,
 * and stand under the name that people gave them. All nodes are on one machine with names of its
 * own.
 */
#include <criterion/criterion.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/harness/harness.h"
#include "tests/harness/machine.h"

/* pytest marks of this file: threaded */

/* The machine as others know it, as it knows itself, and a name that means a machine besides which
 * is not there. */
static const char hosts[] = "::1 localhost\n"
                            "127.0.0.1 localhost near\n"
                            "127.0.1.1 machine\n"
                            "10.20.30.40 a.example b.example c.example d.example d\n"
                            "10.9.9.9 two.example\n"
                            "10.20.30.40 two.example\n";

static void begin_machine(void) {
    machine_own_network();
    machine_own_names(hosts);
}

static const char *const secret[] = {"--raft-secret", "known to all", NULL};

/* The first three under names; the last one comes later. */
static struct cluster *create_named(const char *const *names, const char *const *options) {
    struct cluster *cluster = cluster_create(4, options);
    snprintf(cluster->list, sizeof(cluster->list), "%s:%d,%s:%d,%s:%d", names[0],
             cluster->nodes[0].port, names[1], cluster->nodes[1].port, names[2],
             cluster->nodes[2].port);
    for (int i = 0; i < 3; i++)
        node_start(cluster, i);
    cluster_await_serving(cluster);
    return cluster;
}

/* --- what is asked --------------------------------------------------------------------------- */

/* How many members there are, by this node's word, and the address of one. */
static int look_at_members(struct cluster *cluster, int asked, long long id, char *address) {
    redisContext *client = node_connect(cluster, asked);
    redisReply *nodes = ask(client, "RAFT NODES");
    cr_assert_eq(nodes->type, REDIS_REPLY_ARRAY);
    int count = (int)nodes->elements;
    address[0] = '\0';
    for (int i = 0; i < count; i++) {
        redisReply *const *fields = nodes->element[i]->element; /* names and values in turn */
        if (fields[1]->integer == id) snprintf(address, CLUSTER_PATH_MAX, "%s", fields[3]->str);
    }
    freeReplyObject(nodes);
    redisFree(client);
    return count;
}

static void expect_member(struct cluster *cluster, int asked, long long id, const char *host,
                          int node) {
    char address[CLUSTER_PATH_MAX], expected[CLUSTER_PATH_MAX];
    snprintf(expected, sizeof(expected), "%s:%d", host, cluster->nodes[node].port);
    AWAIT(look_at_members(cluster, asked, id, address) == 3);
    cr_expect_str_eq(address, expected);
}

/* RAFT ADD on a connection of its own: it waits for the new node. */
struct order {
    redisContext *client;
    pthread_t thread;
    char command[CLUSTER_PATH_MAX];
    redisReply *reply;
};

static void *give(void *argument) {
    struct order *order = argument;
    order->reply = redisCommand(order->client, order->command);
    return NULL;
}

static bool is_waiting(struct cluster *cluster, int node) {
    redisContext *client = node_connect(cluster, node);
    redisReply *list = ask(client, "CLIENT LIST");
    bool waits = list->type == REDIS_REPLY_STRING && strstr(list->str, "cmd=raft|add") != NULL;
    freeReplyObject(list);
    redisFree(client);
    return waits;
}

static void order_begin(struct order *order, struct cluster *cluster, int asked) {
    order->client = node_connect(cluster, asked);
    cr_assert_eq(pthread_create(&order->thread, NULL, give, order), 0);
    AWAIT(is_waiting(cluster, asked));
}

static void order_end(struct order *order, long long expected) {
    pthread_join(order->thread, NULL);
    cr_assert_not_null(order->reply, "%s: %s", order->command, order->client->errstr);
    cr_expect_eq(order->reply->integer, expected, "%s: %s", order->command,
                 order->reply->str == NULL ? "-" : order->reply->str);
    freeReplyObject(order->reply);
    redisFree(order->client);
}

static void start_joining(struct cluster *cluster, int node, const char *by, int member,
                          const char *announced) {
    char join[CLUSTER_PATH_MAX], own[CLUSTER_PATH_MAX];
    snprintf(join, sizeof(join), "%s:%d", by, cluster->nodes[member].port);
    snprintf(own, sizeof(own), "%s:%d", announced == NULL ? "-" : announced,
             cluster->nodes[node].port);
    const char *const arguments[] = {"--join", join, announced == NULL ? NULL : "--announce", own,
                                     NULL};
    node_start_with(cluster, node, NULL, arguments);
}

/* --- a lost node is replaced ----------------------------------------------------------------- */

static const char *const examples[] = {"a.example", "b.example", "c.example"};
static const char *const nears[] = {"localhost", "localhost", "localhost"};

/* What an operator calls the new node, by which name it finds the cluster, what it says of itself,
 * and what it is called then. */
static const struct {
    const char *ordered, *by, *announced, *stands;
    bool is_near; /* all names are the loopback's, so no secret is needed */
} replacements[] = {
    {"d.example", "a.example", NULL, "d.example", false},
    {"10.20.30.40", "a.example", "d.example", "d.example", false},
    {"d", "10.20.30.40", "D.example", "D.example", false},
    {"two.example", "a.example", NULL, "two.example", false},
    {"127.0.0.1", "localhost", NULL, "::1", true},
    {"machine", "127.0.0.1", NULL, "machine", true},
    {"near", "localhost", "localhost", "localhost", true},
};

static void replace(size_t at) {
    struct cluster *cluster =
        replacements[at].is_near ? create_named(nears, NULL) : create_named(examples, secret);
    int lost = cluster_follower(cluster), leader = cluster_leader(cluster);
    long long id = node_info(cluster, lost, "raft_node_id");
    (void)node_signal(cluster, lost, SIGKILL);
    struct order order = {0};
    snprintf(order.command, sizeof(order.command), "RAFT ADD %s:%d REPLACE %lld",
             replacements[at].ordered, cluster->nodes[3].port, id);
    order_begin(&order, cluster, leader);
    start_joining(cluster, 3, replacements[at].by, 3 - lost - leader, replacements[at].announced);
    order_end(&order, 4);
    expect_member(cluster, leader, 4, replacements[at].stands, 3);
    AWAIT(node_info(cluster, 3, "raft_num_voting_nodes") == 3);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

static void replace_all(bool is_near) {
    begin_machine();
    for (size_t i = 0; i < COUNT_OF(replacements); i++)
        if (replacements[i].is_near == is_near) replace(i);
}

Test(names, a_lost_node_is_replaced_whatever_the_new_one_is_called) {
    replace_all(false);
}

Test(names, a_lost_node_of_one_machine_is_replaced_whatever_the_new_one_is_called) {
    replace_all(true);
}

/* Under the old address, which the node itself knows as a number. */
Test(names, an_empty_directory_is_known_at_the_address_of_a_member) {
    begin_machine();
    for (int by_number = 0; by_number < 2; by_number++) {
        struct cluster *cluster = create_named(examples, secret);
        int lost = cluster_follower(cluster), leader = cluster_leader(cluster);
        int other = 3 - lost - leader;
        long long id = node_info(cluster, lost, "raft_node_id");
        (void)node_signal(cluster, lost, SIGKILL);
        node_lose_directory(cluster, lost);
        start_joining(cluster, lost, "a.example", other, NULL);
        char mend[CLUSTER_PATH_MAX];
        snprintf(mend, sizeof(mend), "%s:%d is the address of node %lld", examples[lost],
                 cluster->nodes[lost].port, id);
        node_expect_refused(cluster, lost, mend);
        struct order order = {0};
        const char *host = by_number ? machine_address : examples[lost];
        snprintf(order.command, sizeof(order.command), "RAFT ADD %s:%d REPLACE %lld", host,
                 cluster->nodes[lost].port, id);
        order_begin(&order, cluster, leader);
        start_joining(cluster, lost, "a.example", other, NULL);
        order_end(&order, 4);
        expect_member(cluster, leader, 4, examples[lost], lost);
        cluster_expect_equal(cluster);
        cluster_destroy(cluster);
    }
}

/* --- a node more ----------------------------------------------------------------------------- */

static void expect_added(struct cluster *cluster, const char *name, int node, long long id) {
    struct order order = {0};
    snprintf(order.command, sizeof(order.command), "RAFT ADD %s:%d", name,
             cluster->nodes[node].port);
    order.client = node_connect(cluster, 0);
    (void)give(&order);
    cr_assert_not_null(order.reply);
    cr_expect_eq(order.reply->integer, id, "%s: %s", order.command,
                 order.reply->str == NULL ? "-" : order.reply->str);
    freeReplyObject(order.reply);
    redisFree(order.client);
}

/* One that came by itself is called by its name as soon as somebody says it, and by no other one
 * after that. Whoever comes to a node alone tells it how it is called. */
/* pytest marks: smoke */
Test(names, a_node_that_joins_is_called_as_it_is_added) {
    begin_machine();
    struct cluster *cluster = cluster_create(3, secret);
    node_start_with(cluster, 0, NULL, NULL);
    node_await_serving(cluster, 0);
    start_joining(cluster, 1, "a.example", 0, NULL);
    node_await_serving(cluster, 1);
    start_joining(cluster, 2, "a.example", 0, NULL);
    node_await_serving(cluster, 2);
    char address[CLUSTER_PATH_MAX];
    cr_expect_eq(look_at_members(cluster, 1, 2, address), 3);
    cr_expect_eq(strncmp(address, machine_address, strlen(machine_address)), 0, "%s", address);
    expect_added(cluster, machine_address, 1, 2);
    expect_added(cluster, "b.example", 1, 2);
    expect_added(cluster, "B.Example", 1, 2);
    expect_added(cluster, "d", 1, 2);
    expect_added(cluster, machine_address, 1, 2);
    expect_member(cluster, 0, 1, "a.example", 0);
    for (int i = 0; i < 3; i++) {
        (void)node_signal(cluster, i, SIGTERM);
        node_start_with(cluster, i, NULL, NULL);
    }
    cluster_await_serving(cluster);
    expect_member(cluster, 1, 2, "b.example", 1);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

/* The way to a member may begin at an address where the new node does not listen. */
static const struct {
    const char *bind, *by, *stands;
} listeners[] = {
    {"127.0.0.1", "localhost", "127.0.0.1"},
    {"127.0.0.1 -::1", "localhost", "::1"},
    {"127.0.0.2", "127.0.0.1", "127.0.0.2"},
};

Test(names, a_node_that_joins_says_where_it_listens) {
    begin_machine();
    struct cluster *cluster = cluster_create(1 + COUNT_OF(listeners), secret);
    node_start_with(cluster, 0, NULL, NULL);
    node_await_serving(cluster, 0);
    char join[CLUSTER_PATH_MAX], address[CLUSTER_PATH_MAX], expected[CLUSTER_PATH_MAX];
    snprintf(join, sizeof(join), "a.example:%d", cluster->nodes[0].port);
    node_start_with(cluster, 1, NULL,
                    (const char *const[]){"--join", join, "--bind", "127.0.0.1", NULL});
    node_expect_refused(cluster, 1, "can't reach this node at any address that it listens on");
    for (int i = 0; i < (int)COUNT_OF(listeners); i++) {
        int node = i + 1;
        snprintf(join, sizeof(join), "%s:%d", listeners[i].by, cluster->nodes[0].port);
        node_start_with(cluster, node, NULL,
                        (const char *const[]){"--join", join, "--bind", listeners[i].bind, NULL});
        AWAIT(node_info(cluster, 0, "raft_num_voting_nodes") == node + 1);
        (void)look_at_members(cluster, 0, node + 1, address);
        snprintf(expected, sizeof(expected), "%s:%d", listeners[i].stands,
                 cluster->nodes[node].port);
        cr_expect_str_eq(address, expected);
    }
    cluster_destroy(cluster);
}

/* --- starts ---------------------------------------------------------------------------------- */

static void start_announced(struct cluster *cluster, int node, const char *host) {
    char own[CLUSTER_PATH_MAX];
    snprintf(own, sizeof(own), "%s:%d", host, cluster->nodes[node].port);
    node_start_with(cluster, node, cluster->list, (const char *const[]){"--announce", own, NULL});
}

/* A directory belongs to a place; which of its names is announced makes no difference. */
Test(names, a_node_is_known_by_what_it_announces) {
    begin_machine();
    struct cluster *cluster = cluster_create(3, secret);
    snprintf(cluster->list, sizeof(cluster->list), "a.example:%d,b.example:%d,c.example:%d",
             cluster->nodes[0].port, cluster->nodes[1].port, cluster->nodes[2].port);
    static const char *const announced[] = {machine_address, "B.EXAMPLE", "d"};
    for (int i = 0; i < 3; i++)
        start_announced(cluster, i, announced[i]);
    cluster_await_serving(cluster);
    (void)node_signal(cluster, 2, SIGTERM);
    start_announced(cluster, 2, "10.9.9.9");
    node_expect_refused(cluster, 2, "use it with that address, or choose another --dir");
    start_announced(cluster, 2, "nobody.knows.this.name.invalid");
    node_await_serving(cluster, 2);
    (void)node_signal(cluster, 2, SIGTERM);
    snprintf(cluster->list, sizeof(cluster->list), "10.20.30.40:%d,B.example:%d,d:%d",
             cluster->nodes[0].port, cluster->nodes[1].port, cluster->nodes[2].port);
    start_announced(cluster, 2, machine_address);
    node_await_serving(cluster, 2);
    cr_expect_not(node_logged(cluster, 2, "--cluster differs from the members"));
    expect_member(cluster, 2, 3, "c.example", 2);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

/* --- a name that nobody answers for ---------------------------------------------------------- */

/* The question is still open when the node has ended: it would be asked for minutes. */
Test(names, a_stop_waits_for_no_name_server) {
    machine_own_network();
    int name_server = machine_silent_name_server();
    struct cluster *cluster = cluster_create_running(1, NULL);
    redisContext *client = node_connect(cluster, 0);
    cr_assert(ask_is(client, "OK", "SET key value"));
    cr_assert_eq(redisAppendCommand(client, "MIGRATE nowhere.example 6379 key 0 100"), REDIS_OK);
    int done = 0;
    while (done == 0)
        cr_assert_eq(redisBufferWrite(client, &done), REDIS_OK);
    char question[512];
    cr_assert_gt(recv(name_server, question, sizeof(question), 0), 0);
    int status = node_signal(cluster, 0, SIGTERM);
    cr_expect(WIFEXITED(status) && WEXITSTATUS(status) == 0, "wait status %x", status);
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    redisFree(client);
    client = node_connect(cluster, 0);
    cr_expect(ask_is(client, "value", "GET key"));
    redisFree(client);
    cluster_destroy(cluster);
    close(name_server);
}

/* The address probe, a link to a shard and the link to a source. */
Test(names, open_lookups_delay_no_command_and_no_exit) {
    static const char *const commands[] = {
        "RAFT ADD %s.example:6379", "CLUSTER MEET %s.example 6379", "REPLICAOF %s.example 6379"};
    static const char *const names[] = {"added", "shard", "source"};
    machine_own_network();
    int name_server = machine_silent_name_server();
    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        const char *const options[] = {"--raft-secret", "known to all", "--cluster-enabled",
                                       i == 1 ? "yes" : "no", NULL};
        struct cluster *cluster = cluster_create(1, options);
        node_start(cluster, 0);
        node_await_log(cluster, 0, "Ready to accept connections");
        redisContext *waiting = node_connect(cluster, 0), *other = node_connect(cluster, 0);
        cr_assert_eq(redisAppendCommand(waiting, commands[i], names[i]), REDIS_OK);
        for (int done = 0; done == 0;)
            cr_assert_eq(redisBufferWrite(waiting, &done), REDIS_OK);
        char question[512];
        ssize_t size;
        do {
            size = recv(name_server, question, sizeof(question), 0);
            cr_assert_gt(size, 0, "%s", commands[i]);
        } while (memmem(question, (size_t)size, names[i], strlen(names[i])) == NULL);
        cr_expect(ask_is(other, "PONG", "PING"));
        int status = node_signal(cluster, 0, SIGTERM);
        cr_expect(WIFEXITED(status) && WEXITSTATUS(status) == 0, "wait status %x", status);
        redisFree(waiting);
        redisFree(other);
        cluster_destroy(cluster);
    }
    close(name_server);
}
