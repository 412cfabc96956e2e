/* test_network.c: which sockets a server opens, and whom it takes for itself, on machines of
 * several kinds: without IPv6, without netlink, with addresses that are not its own. */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/harness/harness.h"
#include "tests/harness/machine.h"

/* --- clients ------------------------------------------------------------------------------- */

/* NULL: nobody answers there. */
static redisContext *connect_unix(const char *path) {
    redisContext *client = redisConnectUnix(path);
    if (client != NULL && client->err == 0) return client;
    if (client != NULL) redisFree(client);
    return NULL;
}

static void expect_answer(const char *path) {
    redisContext *client = connect_unix(path);
    cr_assert_not_null(client, "%s", path);
    redisReply *reply = ask(client, "PING");
    cr_expect_str_eq(reply->str, "PONG");
    freeReplyObject(reply);
    redisFree(client);
}

static bool is_served_by(const char *path, pid_t pid) {
    redisContext *client = connect_unix(path);
    if (client == NULL) return false;
    char expected[32];
    snprintf(expected, sizeof(expected), "process_id:%d\r", (int)pid);
    redisReply *reply = ask(client, "INFO server");
    bool is_it = reply->type == REDIS_REPLY_STRING && strstr(reply->str, expected) != NULL;
    freeReplyObject(reply);
    redisFree(client);
    return is_it;
}

/* --- bind ------------------------------------------------------------------------------------ */

enum { PEER_PORT_OFFSET = 10000 };
enum machine { USUAL, WITHOUT_SIX, SIX_IS_OFF };

static bool is_heard_at(int port, const char *text) {
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
    bool is_six = strchr(text, ':') != NULL;
    cr_assert_eq(is_six ? inet_pton(AF_INET6, text, &six.sin6_addr)
                        : inet_pton(AF_INET, text, &four.sin_addr),
                 1);
    int fd = socket(is_six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return false;
    const struct sockaddr *address = is_six ? (struct sockaddr *)&six : (struct sockaddr *)&four;
    bool heard = connect(fd, address, is_six ? sizeof(six) : sizeof(four)) == 0;
    close(fd);
    return heard;
}

enum { REFUSED, FOUR = 1, SIX = 2, OUTER = 4 };

/* What redis-server 7.0.15 does with these; but it refuses "127.0.0.1 ::1" where IPv6 is switched
 * off, which its own old redis.conf has. */
static const struct {
    enum machine machine;
    const char *bind;
    int heard;
    const char *says; /* NULL: nothing of note */
} binds[] = {
    {USUAL, "localhost", FOUR, NULL},
    {USUAL, "LOCALHOST", FOUR, NULL},
    {USUAL, "127.0.0.1 ::1", FOUR | SIX, NULL},
    {USUAL, "::1", SIX, NULL},
    {USUAL, "* -::*", FOUR | SIX | OUTER, NULL},
    {USUAL, "::*", SIX, NULL},
    {USUAL, "10.20.30.40 127.0.0.1", FOUR | OUTER, NULL},
    {USUAL, "-10.9.9.9 127.0.0.1", FOUR, NULL},
    {USUAL, "10.9.9.9 127.0.0.1", REFUSED, "can't listen on 10.9.9.9 port"},
    {USUAL, "127.0.0.1 127.0.0.1", REFUSED, "Address already in use"},
    {WITHOUT_SIX, "127.0.0.1 ::1", FOUR, "Not listening on ::1 port"},
    {WITHOUT_SIX, "::1 127.0.0.1", FOUR, "Not listening on ::1 port"},
    {WITHOUT_SIX, "127.0.0.1 -::1", FOUR, NULL},
    {WITHOUT_SIX, "* -::*", FOUR | OUTER, NULL},
    {WITHOUT_SIX, "* ::*", FOUR | OUTER, "Not listening on :: port"},
    {WITHOUT_SIX, "localhost", FOUR, NULL},
    {WITHOUT_SIX, "::1", REFUSED, "nothing to listen on"},
    {SIX_IS_OFF, "127.0.0.1 ::1", FOUR, "Not listening on ::1 port"},
    {SIX_IS_OFF, "127.0.0.1 -::1", FOUR, NULL},
    {SIX_IS_OFF, "* -::*", FOUR | OUTER, NULL},
    {SIX_IS_OFF, "::1", REFUSED, "nothing to listen on"},
};

/* Clients' and peers' port alike. */
static void expect_heard(int port, int heard, const char *bind) {
    for (int i = 0; i < 2; i++, port += PEER_PORT_OFFSET) {
        cr_expect_eq(is_heard_at(port, "127.0.0.1"), (heard & FOUR) != 0, "%s: %d", bind, port);
        cr_expect_eq(is_heard_at(port, "::1"), (heard & SIX) != 0, "%s: %d", bind, port);
        cr_expect_eq(is_heard_at(port, machine_address), (heard & OUTER) != 0, "%s: %d", bind,
                     port);
    }
}

static void expect_binds(enum machine machine) {
    machine_own_names("::1 localhost\n127.0.0.1 localhost\n");
    for (size_t i = 0; i < COUNT_OF(binds); i++) {
        if (binds[i].machine != machine) continue;
        const char *options[] = {"--raft-secret", "s", "--bind", binds[i].bind, NULL};
        struct cluster *cluster = cluster_create(1, options);
        node_start(cluster, 0);
        if (binds[i].heard == REFUSED) {
            node_expect_refused(cluster, 0, binds[i].says);
        } else {
            node_await_log(cluster, 0, "Ready to accept connections");
            expect_heard(cluster->nodes[0].port, binds[i].heard, binds[i].bind);
            bool warns = node_logged(cluster, 0, "Not listening on");
            cr_expect_eq(warns, binds[i].says != NULL, "%s", binds[i].bind);
        }
        cluster_destroy(cluster);
    }
}

/* pytest marks: smoke */
Test(network, listens_where_bind_says) {
    machine_own_network();
    expect_binds(USUAL);
}

Test(network, listens_where_it_can_on_a_kernel_without_ipv6) {
    machine_own_network();
    machine_deny_family(AF_INET6);
    expect_binds(WITHOUT_SIX);
}

Test(network, listens_where_it_can_while_ipv6_is_off) {
    machine_own_network();
    machine_set("/proc/sys/net/ipv6/conf/all/disable_ipv6", "1");
    expect_binds(SIX_IS_OFF);
}

/* The way to other nodes is 10000 ports above that of clients, and a node alone needs none. */
Test(network, a_node_alone_with_a_secret_needs_no_port_for_peers) {
    machine_own_network();
    struct cluster *cluster = cluster_create(1, NULL);
    char path[CLUSTER_PATH_MAX + 16];
    snprintf(path, sizeof(path), "%s/socket", cluster->root);
    static const char *const ports[] = {"0", "60000"};
    for (size_t i = 0; i < COUNT_OF(ports); i++) {
        const char *const options[] = {"--raft-secret", "s",  "--port", ports[i],
                                       "--unixsocket",  path, NULL};
        node_start_with(cluster, 0, NULL, options);
        AWAIT(is_served_by(path, cluster->nodes[0].pid));
        cr_expect_not(is_heard_at(PEER_PORT_OFFSET, "127.0.0.1"));
        (void)node_signal(cluster, 0, SIGTERM);
        node_lose_directory(cluster, 0);
    }
    cr_expect_eq(node_count_logged(cluster, 0, "Without effect: raft-secret"), COUNT_OF(ports));
    cluster_destroy(cluster);
}

/* --- who am I -------------------------------------------------------------------------------- */

/* The list names this machine by an address that others use. */
static void expect_found_in_list(void) {
    const char *const options[] = {"--raft-secret", "s", NULL};
    struct cluster *cluster = cluster_create(3, options);
    int size = 0;
    for (int i = 0; i < 3; i++)
        size += snprintf(cluster->list + size, sizeof(cluster->list) - (size_t)size, "%s%s:%d",
                         i == 0 ? "" : ",", machine_address, cluster->nodes[i].port);
    cluster_start(cluster);
    cluster_await_serving(cluster);
    cluster_expect_equal(cluster);
    cluster_destroy(cluster);
}

Test(network, a_node_finds_itself_without_netlink) {
    machine_own_network();
    machine_deny_family(AF_NETLINK);
    expect_found_in_list();
}

/* Where any address can be bound, only the own ones are the node's. */
Test(network, a_node_does_not_take_others_for_itself) {
    machine_own_network();
    machine_set("/proc/sys/net/ipv4/ip_nonlocal_bind", "1");
    expect_found_in_list();
    const char *const options[] = {"--raft-secret", "s", NULL};
    struct cluster *cluster = cluster_create(1, options);
    char list[CLUSTER_PATH_MAX];
    snprintf(list, sizeof(list), "10.9.9.9:%d,10.9.9.8:1", cluster->nodes[0].port);
    node_start_with(cluster, 0, list, NULL);
    node_expect_refused(cluster, 0, "no address in --cluster belongs to this node");
    cluster_destroy(cluster);
}

/* --- unixsocket ------------------------------------------------------------------------------ */

static struct sockaddr_un unix_address(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    cr_assert_lt(strlen(path), sizeof(address.sun_path));
    memcpy(address.sun_path, path, strlen(path) + 1);
    return address;
}

Test(network, a_unix_socket_in_use_is_left_to_its_server) {
    struct cluster *cluster = cluster_create(2, NULL);
    char path[CLUSTER_PATH_MAX + 16];
    snprintf(path, sizeof(path), "%s/socket", cluster->root);
    const char *const options[] = {"--unixsocket", path, NULL};
    node_start_with(cluster, 0, NULL, options);
    node_await_serving(cluster, 0);
    node_start_with(cluster, 1, NULL, options);
    node_expect_refused(cluster, 1, "a running server uses it");
    expect_answer(path);
    /* What a dead one has left is in nobody's way. */
    (void)node_signal(cluster, 0, SIGKILL);
    cr_assert_eq(access(path, F_OK), 0);
    node_start_with(cluster, 1, NULL, options);
    node_await_serving(cluster, 1);
    expect_answer(path);
    (void)node_signal(cluster, 1, SIGTERM);
    cr_expect_eq(access(path, F_OK), -1, "it is gone with its server");
    cluster_destroy(cluster);
}

/* A server that takes no connection at present lives, too; one of another kind does. */
Test(network, a_unix_socket_is_somebodys_though_it_is_busy) {
    static const struct {
        int type, backlog;
    } holders[] = {{SOCK_STREAM, 0}, {SOCK_SEQPACKET, 0}, {SOCK_DGRAM, -1}};
    struct cluster *cluster = cluster_create(1, NULL);
    char path[CLUSTER_PATH_MAX + 16];
    snprintf(path, sizeof(path), "%s/socket", cluster->root);
    struct sockaddr_un address = unix_address(path);
    for (size_t i = 0; i < COUNT_OF(holders); i++) {
        int holder = socket(AF_UNIX, holders[i].type | SOCK_CLOEXEC, 0);
        cr_assert_eq(bind(holder, (struct sockaddr *)&address, sizeof(address)), 0);
        if (holders[i].backlog >= 0) cr_assert_eq(listen(holder, holders[i].backlog), 0);
        int waits = socket(AF_UNIX, holders[i].type | SOCK_CLOEXEC, 0);
        cr_assert_eq(connect(waits, (struct sockaddr *)&address, sizeof(address)), 0);
        node_start_with(cluster, 0, NULL, (const char *const[]){"--unixsocket", path, NULL});
        node_expect_refused(cluster, 0, "a running server uses it");
        cr_expect_eq(unlink(path), 0, "it is there");
        close(waits);
        close(holder);
    }
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    fclose(file);
    node_start_with(cluster, 0, NULL, (const char *const[]){"--unixsocket", path, NULL});
    node_expect_refused(cluster, 0, "the file exists and is not a socket");
    cr_expect_eq(access(path, F_OK), 0);
    cluster_destroy(cluster);
}

/* Redis 7.0 takes over what is in use: its socket outlives the server that had it. */
Test(network, a_unix_socket_that_was_taken_over_is_left_there) {
    struct cluster *cluster = cluster_create(1, NULL);
    char path[CLUSTER_PATH_MAX + 16];
    snprintf(path, sizeof(path), "%s/redis.sock", cluster->root);
    node_start_with(cluster, 0, NULL, (const char *const[]){"--unixsocket", path, NULL});
    node_await_serving(cluster, 0);
    struct redis redis;
    redis_start(&redis, cluster->root, "none.rdb");
    AWAIT(is_served_by(path, redis.pid));
    (void)node_signal(cluster, 0, SIGTERM);
    cr_expect(is_served_by(path, redis.pid));
    redis_end(&redis);
    cluster_destroy(cluster);
}
