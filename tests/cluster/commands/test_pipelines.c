/* test_pipelines.c: clients that send much before they read, or read little: all is answered, as by
 * Redis, in whatever order a client writes and reads. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/buffer.h"
#include "tests/harness/harness.h"

/* pytest marks of this file: heavy */

#define OPTIONS(...) ((const char *const[]){__VA_ARGS__, NULL})

static struct cluster *cluster;

static void begin(int count, const char *const *options) {
    cluster = cluster_create_running(count, options);
}

static void end(void) {
    cluster_destroy(cluster);
}

/* --- connections -------------------------------------------------------------------------------
 */

static int connect_socket(int node) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int size = snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket",
                        cluster->nodes[node].directory);
    cr_assert_lt(size, (int)sizeof(address.sun_path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0, "%s",
                 address.sun_path);
    return fd;
}

static int connect_by(bool by_socket, int node) {
    int fd = by_socket ? connect_socket(node) : connect_port(cluster->nodes[node].port);
    cr_assert_geq(fd, 0);
    cr_assert_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

/* --- what is said ------------------------------------------------------------------------------
 */

struct script {
    struct buffer requests, replies;
};

static void say(struct script *script, int times, const char *request, const char *reply) {
    for (int i = 0; i < times; i++) {
        buffer_append_bytes(&script->requests, bytes_of_text(request));
        buffer_append_bytes(&script->replies, bytes_of_text(reply));
    }
}

#define GET "*2\r\n$3\r\nGET\r\n$5\r\nvalue\r\n"
#define VALUE "0123456789012345678901234567890123456789012345678901234567890123456789012345678901"
#define SET "*3\r\n$3\r\nSET\r\n$5\r\nvalue\r\n$82\r\n" VALUE "\r\n"
#define GOT "$82\r\n" VALUE "\r\n"

/* Each makes more replies, and more requests behind them, than sockets hold and a
 * raft-output-pause of 32 KB lets wait. */
enum { MANY = 20 * 1000 };

static void say_reads(struct script *script) {
    say(script, 1, SET, "+OK\r\n");
    say(script, MANY, GET, GOT);
}

static void say_writes(struct script *script) {
    say(script, 2 * MANY, SET, "+OK\r\n");
}

static void say_group(struct script *script) {
    say(script, 1, "MULTI\r\n", "+OK\r\n");
    say(script, 2 * MANY, SET, "+QUEUED\r\n");
    say(script, 1, "EXEC\r\n", "*40000\r\n");
    say(script, 2 * MANY, "", "+OK\r\n");
}

static void say_all(struct script *script) {
    for (int i = 0; i < 4; i++) {
        say(script, MANY / 8, SET, "+OK\r\n");
        say(script, MANY / 8, GET, GOT);
        say(script, MANY / 8, "PING\r\n", "+PONG\r\n");
        say(script, 1, "MULTI\r\n", "+OK\r\n");
        say(script, 1000, GET, "+QUEUED\r\n");
        say(script, 1, "EXEC\r\n", "*1000\r\n");
        say(script, 1000, "", GOT);
    }
}

/* --- in which order ----------------------------------------------------------------------------
 */

enum order {
    WRITE_FIRST, /* all of it, then read */
    BY_HALVES,   /* half of the requests, half of the replies, and the rest likewise */
    BOTH,        /* whatever the socket lets */
};

struct talk {
    struct script script;
    size_t sent, received;
};

static bool wants_to_read(const struct talk *talk, enum order order) {
    size_t all = talk->script.requests.size;
    switch (order) {
    case WRITE_FIRST:
        return talk->sent == all;
    case BY_HALVES:
        return talk->sent == all ||
               (talk->sent >= all / 2 && talk->received < talk->script.replies.size / 4);
    case BOTH:
        break;
    }
    return true;
}

static void send_more(int fd, struct talk *talk) {
    const struct buffer *requests = &talk->script.requests;
    ssize_t count =
        send(fd, requests->data + talk->sent, requests->size - talk->sent, MSG_NOSIGNAL);
    cr_assert(count > 0 || errno == EAGAIN || errno == EINTR, "%s", strerror(errno));
    if (count > 0) talk->sent += (size_t)count;
}

static void receive_more(int fd, struct talk *talk) {
    static char block[1 << 20];
    ssize_t count = recv(fd, block, sizeof(block), 0);
    cr_assert(count > 0 || (count < 0 && (errno == EAGAIN || errno == EINTR)), "closed");
    if (count <= 0) return;
    struct bytes rest = bytes_slice(buffer_bytes(&talk->script.replies), talk->received, SIZE_MAX);
    cr_assert_leq((size_t)count, rest.size, "more replies than requests");
    cr_assert_eq(memcmp(block, rest.data, (size_t)count), 0, "wrong behind byte %zu",
                 talk->received);
    talk->received += (size_t)count;
}

/* Either side moves within a bound, or they wait for each other. */
static void converse(int fd, struct talk *talk, enum order order, const char *what) {
    while (talk->received < talk->script.replies.size) {
        struct pollfd poller = {.fd = fd};
        bool reads = wants_to_read(talk, order);
        if (reads) poller.events |= POLLIN;
        if (talk->sent < talk->script.requests.size && (!reads || order == BOTH))
            poller.events |= POLLOUT;
        int ready = poll(&poller, 1, PATIENCE_MS);
        if (ready == 0) cluster->keep = true;
        cr_assert_neq(ready, 0, "%s: stands still with %zu of %zu bytes sent, %zu of %zu received",
                      what, talk->sent, talk->script.requests.size, talk->received,
                      talk->script.replies.size);
        if (poller.revents & POLLOUT) send_more(fd, talk);
        if (poller.revents & (POLLIN | POLLHUP | POLLERR)) receive_more(fd, talk);
    }
}

static const struct {
    const char *name;
    void (*write)(struct script *script);
} scripts[] = {
    {"reads", say_reads},
    {"writes", say_writes},
    {"a group", say_group},
    {"all kinds", say_all},
};

static void clear(struct talk *talk) {
    buffer_clear(&talk->script.requests);
    buffer_clear(&talk->script.replies);
}

static void answer_all(int node) {
    for (size_t i = 0; i < COUNT_OF(scripts); i++) {
        struct talk talk = {0};
        scripts[i].write(&talk.script);
        for (int by_socket = 0; by_socket < 2; by_socket++) {
            for (enum order order = WRITE_FIRST; order <= BOTH; order++) {
                char what[64];
                snprintf(what, sizeof(what), "%s, %s, order %d", scripts[i].name,
                         by_socket ? "unix" : "tcp", (int)order);
                int fd = connect_by(by_socket, node);
                talk.sent = talk.received = 0;
                converse(fd, &talk, order, what);
                close(fd);
            }
        }
        clear(&talk);
    }
}

#define SMALL_PAUSE OPTIONS("--unixsocket", "socket", "--raft-output-pause", "32kb")

Test(pipelines, one_node_answers_in_whatever_order_a_client_writes_and_reads, .fini = end) {
    begin(1, SMALL_PAUSE);
    answer_all(0);
}

/* pytest marks: long */
Test(pipelines, a_follower_answers_in_whatever_order_a_client_writes_and_reads, .fini = end) {
    begin(3, SMALL_PAUSE);
    answer_all(cluster_follower(cluster));
    cluster_expect_equal(cluster);
}

/* pytest marks: smoke */
Test(pipelines, a_hundred_thousand_requests_are_written_before_the_first_reply_is_read,
     .fini = end) {
    begin(1, OPTIONS("--unixsocket", "socket"));
    struct talk talk = {0};
    say(&talk.script, 1, SET, "+OK\r\n");
    say(&talk.script, 100 * 1000, GET, GOT);
    for (int by_socket = 0; by_socket < 2; by_socket++) {
        int fd = connect_by(by_socket, 0);
        talk.sent = talk.received = 0;
        converse(fd, &talk, WRITE_FIRST, by_socket ? "unix" : "tcp");
        close(fd);
    }
    clear(&talk);
}

/* --- stopping ----------------------------------------------------------------------------------
 */

/* Much more than the sockets hold. */
static void ask_for_much(int fd, int times) {
    for (int i = 0; i < times; i++)
        cr_assert_eq(send(fd, "GET large\r\n", 11, MSG_NOSIGNAL), 11);
}

/* Who reads is answered to the end; who does not is not waited for, or the process would be there
 * for the ten minutes of its shutdown-timeout. */
Test(pipelines, a_stop_does_not_wait_for_who_does_not_read, .fini = end) {
    enum { TIMES = 60, SIZE = 512 * 1024 };
    begin(1, OPTIONS("--unixsocket", "socket", "--shutdown-timeout", "600"));
    redisContext *client = node_connect(cluster, 0);
    char *value = calloc(1, SIZE);
    freeReplyObject(ask(client, "SET large %b", value, (size_t)SIZE));
    redisFree(client);
    int idle[] = {connect_by(false, 0), connect_by(true, 0)}, reader = connect_by(false, 0);
    for (size_t i = 0; i < COUNT_OF(idle); i++)
        ask_for_much(idle[i], TIMES);
    ask_for_much(reader, TIMES);
    AWAIT(node_info(cluster, 0, "raft_reads_lease") >= 3);
    cr_assert_eq(kill(cluster->nodes[0].pid, SIGTERM), 0);

    size_t received = 0, expected = TIMES * (SIZE + strlen("$524288\r\n\r\n"));
    static char block[SIZE];
    struct pollfd poller = {.fd = reader, .events = POLLIN};
    while (poll(&poller, 1, PATIENCE_MS) > 0) {
        ssize_t count = recv(reader, block, sizeof(block), 0);
        if (count <= 0) break;
        received += (size_t)count;
    }
    cr_expect_eq(received, expected, "%zu of %zu", received, expected);
    cr_expect_eq(node_await_exit(cluster, 0), 0);
    cr_expect(node_logged(cluster, 0, "have not read their replies for a second"));
    for (size_t i = 0; i < COUNT_OF(idle); i++)
        close(idle[i]);
    close(reader);
    free(value);
}

static long long client_count(void) {
    char text[32];
    node_info_text(cluster, 0, "clients", "connected_clients", text, sizeof(text));
    return atoll(text);
}

/* WAIT without an end, by one who leaves: nothing more is ever said on that connection. */
Test(pipelines, who_left_while_blocked_is_let_go, .fini = end) {
    begin(1, OPTIONS("--unixsocket", "socket"));
    int fd = connect_by(true, 0);
    static const char requests[] = "SET a 1\r\nWAIT 3 0\r\nGET a\r\n";
    cr_assert_eq(send(fd, requests, strlen(requests), MSG_NOSIGNAL), (ssize_t)strlen(requests));
    AWAIT(client_count() == 2); /* the one that asks is the other */
    close(fd);
    AWAIT(client_count() == 1);
}

/* --- memory that was freed ---------------------------------------------------------------------
 */

enum { PART = 100 * 1000, LARGE = 40 * PART };

static bool is_taken(redisContext *client, const char *key, int number) {
    static char part[PART];
    redisReply *reply = ask(client, "SET %s%d %b", key, number, part, sizeof(part));
    bool is_ok = reply->type == REDIS_REPLY_STATUS;
    if (!is_ok) cr_assert_eq(strncmp(reply->str, "OOM ", 4), 0, "%s", reply->str);
    freeReplyObject(reply);
    return is_ok;
}

static void fill(redisContext *client) {
    char *large = calloc(1, LARGE);
    cr_assert(ask_is(client, "OK", "FLUSHALL"));
    cr_assert(ask_is(client, "OK", "SET large %b", large, (size_t)LARGE));
    free(large);
    int count = 0;
    while (is_taken(client, "part", count))
        count++;
    cr_assert_gt(count, 20);
}

/* Both in one pipeline. */
static void expect_room_after(redisContext *client, const char *frees) {
    redisAppendCommand(client, frees);
    redisAppendCommand(client, "SET a 1");
    for (int i = 0; i < 2; i++) {
        redisReply *reply = NULL;
        cr_assert_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        cr_expect_neq(reply->type, REDIS_REPLY_ERROR, "%s: %s", frees, reply->str);
        freeReplyObject(reply);
    }
}

static void expect_room_after_all(redisContext *client) {
    static const char *const commands[] = {"FLUSHALL", "FLUSHDB ASYNC", "DEL large", "UNLINK large",
                                           "EXPIRE large -1"};
    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        fill(client);
        expect_room_after(client, commands[i]);
    }
}

Test(pipelines, what_was_just_freed_is_there_for_what_follows, .fini = end) {
    begin(1, OPTIONS("--maxmemory", "16mb"));
    redisContext *client = node_connect(cluster, 0);
    cr_expect(ask_is(client, "PONG", "PING")); /* A sanitizer alone takes more than that. */
    if (memory_is_exact(client)) expect_room_after_all(client);
    redisFree(client);
}

/* Not what was written counts, which the log holds in memory for others, but what is left. */
/* pytest marks: long */
Test(pipelines, a_small_maxmemory_is_not_used_up_by_the_log, .fini = end) {
    begin(3, OPTIONS("--maxmemory", "24mb"));
    redisContext *client = node_connect(cluster, cluster_follower(cluster));
    cr_expect(ask_is(client, "PONG", "PING")); /* A sanitizer alone takes more than that. */
    if (memory_is_exact(client)) {
        for (int i = 0; i < 400; i++)
            cr_assert(is_taken(client, "same", 0), "write %d", i);
        expect_room_after_all(client);
    }
    redisFree(client);
    cluster_expect_equal(cluster);
}
