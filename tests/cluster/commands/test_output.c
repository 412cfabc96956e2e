/* test_output.c: the server holds back small replies and lends out a large output buffer. Neither
 * may change what a client receives. */
#include <criterion/criterion.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/buffer.h"
#include "tests/harness/harness.h"

static struct cluster *cluster;
static redisContext *admin;

static void begin(void) {
    cluster = cluster_create_running(1, NULL);
    admin = node_connect(cluster, 0);
    cr_assert(ask_is(admin, "OK", "SET a 1"));
}

static void end(void) {
    redisFree(admin);
    cluster_destroy(cluster);
}

static void send_text(int fd, const char *text) {
    cr_assert_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

static int connect_and_send(const char *text) {
    int fd = connect_port(cluster->nodes[0].port);
    cr_assert_geq(fd, 0);
    send_text(fd, text);
    return fd;
}

static void expect_bytes(int fd, struct bytes expected) {
    char part[16384];
    while (expected.size > 0) {
        cr_assert_eq(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, PATIENCE_MS), 1);
        ssize_t size =
            recv(fd, part, expected.size < sizeof(part) ? expected.size : sizeof(part), 0);
        cr_assert_gt(size, 0);
        cr_assert(
            bytes_equal(bytes_of(part, (size_t)size), bytes_slice(expected, 0, (size_t)size)));
        expected = bytes_slice(expected, (size_t)size, SIZE_MAX);
    }
}

/* pytest marks: smoke */
Test(output, a_read_is_answered_while_the_write_after_it_waits) {
    begin();
    int blocked = connect_and_send("GET a\r\nBLPOP list 0\r\n");
    expect_bytes(blocked, BYTES("$1\r\n1\r\n"));
    cr_assert_eq(ask_integer(admin, "RPUSH list x"), 1);
    expect_bytes(blocked, BYTES("*2\r\n$4\r\nlist\r\n$1\r\nx\r\n"));
    close(blocked);

    /* The write has no reply, so nothing is added to the held output. */
    int silent = connect_and_send("GET a\r\nCLIENT REPLY SKIP\r\nSET b 1\r\n");
    expect_bytes(silent, BYTES("$1\r\n1\r\n"));
    close(silent);

    int half_closed = connect_and_send("GET a\r\nSET a 2\r\nGET a\r\n");
    cr_assert_eq(shutdown(half_closed, SHUT_WR), 0);
    expect_bytes(half_closed, BYTES("$1\r\n1\r\n+OK\r\n$1\r\n2\r\n"));
    close(half_closed);
    end();
}

static long long sends(void) {
    char text[32];
    redisReply *info = ask(admin, "INFO stats");
    const char *field = strstr(info->str, "total_writes_processed:");
    cr_assert(field != NULL && sscanf(field, "total_writes_processed:%31s", text) == 1);
    freeReplyObject(info);
    return strtoll(text, NULL, 10);
}

static bool takes_one_send(int fd) {
    long long before = sends();
    send_text(fd, "GET a\r\nSET b 1\r\nGET b\r\n");
    expect_bytes(fd, BYTES("$1\r\n1\r\n+OK\r\n$1\r\n1\r\n"));
    return sends() - before == 2; /* the other one is INFO's */
}

/* Without syncs, so that some write is faster than the time limit on any disk. */
Test(output, a_mixed_pipeline_takes_one_send) {
    cluster = cluster_create_running(1, (const char *const[]){"--raft-fsync", "no", NULL});
    admin = node_connect(cluster, 0);
    int fd = connect_and_send("SET a 1\r\n");
    expect_bytes(fd, BYTES("+OK\r\n"));
    AWAIT(takes_one_send(fd));
    close(fd);
    end();
}

/* More clients than are read in one group. Each has a value of its own, and alternates between
 * large replies, small ones, and requests that arrive in two parts. */
Test(output, clients_that_share_a_buffer_get_their_own_replies) {
    enum { CLIENTS = 20, ROUNDS = 12, VALUE_BYTES = 20000 };
    begin();
    int fds[CLIENTS];
    struct buffer replies[CLIENTS] = {0};
    for (int i = 0; i < CLIENTS; i++) {
        int size = VALUE_BYTES + 3000 * i;
        buffer_append_format(&replies[i], "$%d\r\n", size);
        char *value = memset(buffer_reserve(&replies[i], (size_t)size), 'a' + i, (size_t)size);
        cr_assert(ask_is(admin, "OK", "SET k%s %b", (const char[]){(char)('a' + i), '\0'}, value,
                         (size_t)size));
        replies[i].size += (size_t)size;
        buffer_append_format(&replies[i], "\r\n");
        fds[i] = connect_and_send("");
    }
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = 0; i < CLIENTS; i++)
            send_text(fds[i], (i + round) % 4 == 0 ? "PING\r\nSET a 1\r\nGET k" : "GET k");
        for (int i = 0; i < CLIENTS; i++)
            send_text(fds[i], (const char[]){(char)('a' + i), '\r', '\n', '\0'});
        for (int i = CLIENTS - 1; i >= 0; i--) {
            if ((i + round) % 4 == 0) expect_bytes(fds[i], BYTES("+PONG\r\n+OK\r\n"));
            expect_bytes(fds[i], buffer_bytes(&replies[i]));
        }
    }
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
        buffer_clear(&replies[i]);
    }
    end();
}
