/* mix: the loads that redis-benchmark cannot make.
 *
 * usage: mix KIND PORT REQUESTS CLIENTS PIPELINE KEYS VALUE_SIZE
 * Prints requests per second. One thread and one epoll, as redis-benchmark; keys are key:%012d.
 * An error reply ends it with status 1. Kinds, and what counts as a request:
 *   mix    reads and writes of random keys on the same connections, four GETs to one SET
 *   watch  WATCH, GET, and then MULTI, SET and EXEC together: a counter's cycle without its retries
 *   hand   clients in pairs: one waits in BLPOP, the other pushes when the last element has come
 *   repeat the commands on standard input, in RESP. Twelve # become the request's random number
 *          below KEYS, and each twelve @ another one
 *   fill   the same, but the requests' numbers count up from 0
 *   pick   like repeat, but a request is a random one of the commands. They must have one size, and
 *          their numbers in the same places */
#include <arpa/inet.h>
#include <errno.h>
#include <hiredis/hiredis.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/number.h"
#include "base/random.h"

enum { GET_PERCENT = 80, EVENTS_MAX = 256, READ_SIZE = 64 * 1024, DIGITS = 12 };

struct connection;

struct load {
    /* The next pipeline; returns how many replies it has. */
    uint64_t (*append)(struct load *load, struct connection *connection);
    /* All of them are there. */
    void (*answered)(struct load *load, struct connection *connection, uint64_t replies);
    uint16_t port;
    uint64_t requests, clients, pipeline, keys, value_size;
    uint64_t issued, finished;
    struct random random;
    struct buffer value;
    struct buffer request; /* of `repeat` and `fill` */
    struct buffer places;  /* the offsets of its numbers, as size_t */
    uint64_t commands;     /* in it */
    uint64_t variants;     /* of `pick`: requests of that size, one after the other; otherwise 0 */
    bool counts_up;
    struct connection *connections;
    int epoll;
};

struct connection {
    int socket;
    uint64_t awaited, asked; /* replies of the pipeline in flight */
    uint64_t rounds;         /* pipelines that were answered */
    redisReader *reader;
    struct buffer output;
    size_t sent;
    bool waits_to_write;
};

__attribute__((noreturn)) static void fail(const char *what) {
    fprintf(stderr, "mix: %s: %s\n", what, strerror(errno));
    exit(1);
}

static uint64_t number_argument(const char *text) {
    uint64_t value;
    if (!number_parse_u64(bytes_of_text(text), &value) || value == 0) {
        fprintf(stderr, "mix: %s is not a number above 0\n", text);
        exit(2);
    }
    return value;
}

static void listen_to(const struct load *load, struct connection *connection, int operation) {
    struct epoll_event event = {.events = EPOLLIN | (connection->waits_to_write ? EPOLLOUT : 0),
                                .data.ptr = connection};
    if (epoll_ctl(load->epoll, operation, connection->socket, &event) != 0) fail("epoll_ctl");
}

static void write_some(const struct load *load, struct connection *connection) {
    struct buffer *output = &connection->output;
    bool waits = false;
    while (connection->sent < output->size && !waits) {
        ssize_t size = send(connection->socket, output->data + connection->sent,
                            output->size - connection->sent, MSG_NOSIGNAL | MSG_DONTWAIT);
        waits = size < 0 && errno == EAGAIN;
        if (size < 0 && !waits) fail("send");
        if (!waits) connection->sent += (size_t)size;
    }
    if (waits == connection->waits_to_write) return;
    connection->waits_to_write = waits;
    listen_to(load, connection, EPOLL_CTL_MOD);
}

static void issue(struct load *load, struct connection *connection) {
    connection->output.size = 0;
    connection->sent = 0;
    connection->awaited = connection->asked = load->append(load, connection);
    if (connection->awaited > 0) write_some(load, connection);
}

static void read_some(struct load *load, struct connection *connection) {
    static char chunk[READ_SIZE];
    ssize_t size = recv(connection->socket, chunk, sizeof(chunk), MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) return;
    if (size <= 0) fail("recv");
    CHECK(redisReaderFeed(connection->reader, chunk, (size_t)size) == REDIS_OK);
    while (connection->awaited > 0) {
        void *reply = NULL; /* Without functions to build one it is the reply's type. */
        if (redisReaderGetReply(connection->reader, &reply) != REDIS_OK) fail("reply");
        if (reply == NULL) return;
        if ((size_t)reply == REDIS_REPLY_ERROR) {
            fprintf(stderr, "mix: an error reply: %.*s\n", (int)size, chunk);
            exit(1);
        }
        connection->awaited -= 1;
    }
    connection->rounds += 1;
    load->answered(load, connection, connection->asked);
}

/* --- mix ------------------------------------------------------------------------------------- */

static void append_mixed(struct load *load, struct buffer *output) {
    uint64_t key = random_below(&load->random, load->keys);
    if (random_below(&load->random, 100) < GET_PERCENT) {
        buffer_append_format(output, "*2\r\n$3\r\nGET\r\n$16\r\nkey:%012llu\r\n",
                             (unsigned long long)key);
        return;
    }
    buffer_append_format(output, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012llu\r\n$%llu\r\n",
                         (unsigned long long)key, (unsigned long long)load->value_size);
    buffer_append_bytes(output, buffer_bytes(&load->value));
    buffer_append_bytes(output, BYTES("\r\n"));
}

static uint64_t append_mix(struct load *load, struct connection *connection) {
    uint64_t left = load->requests - load->issued;
    uint64_t count = left < load->pipeline ? left : load->pipeline;
    for (uint64_t i = 0; i < count; i++)
        append_mixed(load, &connection->output);
    load->issued += count;
    return count;
}

static void mix_answered(struct load *load, struct connection *connection, uint64_t replies) {
    load->finished += replies;
    issue(load, connection);
}

/* --- watch ----------------------------------------------------------------------------------- */

enum { WATCH_ROUNDS = 3 };

static uint64_t append_watch(struct load *load, struct connection *connection) {
    struct buffer *output = &connection->output;
    unsigned long long key = (unsigned long long)(connection - load->connections);
    switch (connection->rounds % WATCH_ROUNDS) {
    case 0:
        buffer_append_format(output, "*2\r\n$5\r\nWATCH\r\n$16\r\nkey:%012llu\r\n", key);
        return 1;
    case 1:
        buffer_append_format(output, "*2\r\n$3\r\nGET\r\n$16\r\nkey:%012llu\r\n", key);
        return 1;
    default:
        buffer_append_format(
            output, "*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$16\r\nkey:%012llu\r\n$%zu\r\n", key,
            load->value.size);
        buffer_append_bytes(output, buffer_bytes(&load->value));
        buffer_append_bytes(output, BYTES("\r\n*1\r\n$4\r\nEXEC\r\n"));
        return 3;
    }
}

static void watch_answered(struct load *load, struct connection *connection, uint64_t replies) {
    (void)replies;
    load->finished += connection->rounds % WATCH_ROUNDS == 0;
    issue(load, connection);
}

/* --- hand ------------------------------------------------------------------------------------ */

static bool takes(const struct load *load, const struct connection *connection) {
    return (connection - load->connections) % 2 == 0;
}

static uint64_t append_hand(struct load *load, struct connection *connection) {
    unsigned long long list = (unsigned long long)(connection - load->connections) / 2;
    if (takes(load, connection)) {
        buffer_append_format(&connection->output,
                             "*3\r\n$5\r\nBLPOP\r\n$17\r\nlist:%012llu\r\n$1\r\n0\r\n", list);
        return 1;
    }
    buffer_append_format(&connection->output,
                         "*3\r\n$5\r\nRPUSH\r\n$17\r\nlist:%012llu\r\n$%zu\r\n", list,
                         load->value.size);
    buffer_append_bytes(&connection->output, buffer_bytes(&load->value));
    buffer_append_bytes(&connection->output, BYTES("\r\n"));
    return 1;
}

static void hand_answered(struct load *load, struct connection *connection, uint64_t replies) {
    (void)replies;
    bool is_taker = takes(load, connection);
    struct connection *taker = is_taker ? connection : connection - 1, *giver = taker + 1;
    load->finished += is_taker;
    if (is_taker) issue(load, taker);
    if (taker->rounds == giver->rounds) issue(load, giver);
}

/* --- repeat and fill ------------------------------------------------------------------------- */

static void read_request(struct load *load, bool picks) {
    struct buffer *request = &load->request;
    ssize_t size;
    while ((size = read(STDIN_FILENO, buffer_reserve(request, READ_SIZE), READ_SIZE)) > 0)
        request->size += (size_t)size;
    if (size < 0) fail("read");
    redisReader *reader = redisReaderCreateWithFunctions(NULL);
    CHECK(redisReaderFeed(reader, (const char *)request->data, request->size) == REDIS_OK);
    void *command;
    while (redisReaderGetReply(reader, &command) == REDIS_OK && command != NULL)
        load->commands += 1;
    redisReaderFree(reader);
    CHECK(load->commands > 0);
    if (picks) {
        load->variants = load->commands;
        load->commands = 1;
        request->size /= load->variants;
    }
    for (size_t at = 0; at + DIGITS <= request->size; at++) {
        const char *place = request->data + at;
        if ((*place != '#' && *place != '@') || place[DIGITS - 1] != *place) continue;
        buffer_append(&load->places, &at, sizeof(at));
        at += DIGITS - 1;
    }
}

static void append_request(struct load *load, struct buffer *output) {
    uint64_t own = load->counts_up ? load->issued : random_below(&load->random, load->keys);
    uint64_t variant = load->variants == 0 ? 0 : random_below(&load->random, load->variants);
    buffer_append(output, load->request.data + variant * load->request.size, load->request.size);
    char *request = (char *)output->data + output->size - load->request.size;
    for (size_t i = 0; i < load->places.size / sizeof(size_t); i++) {
        char *digits = request + ((const size_t *)load->places.data)[i];
        uint64_t number = *digits == '#' ? own : random_below(&load->random, load->keys);
        for (int at = DIGITS - 1; at >= 0; at--, number /= 10)
            digits[at] = (char)('0' + number % 10);
    }
}

static uint64_t append_repeat(struct load *load, struct connection *connection) {
    uint64_t count = 0;
    for (; count < load->pipeline && load->issued < load->requests; count++, load->issued++)
        append_request(load, &connection->output);
    return count * load->commands;
}

static void repeat_answered(struct load *load, struct connection *connection, uint64_t replies) {
    mix_answered(load, connection, replies / load->commands);
}

static const struct {
    const char *name;
    uint64_t (*append)(struct load *load, struct connection *connection);
    void (*answered)(struct load *load, struct connection *connection, uint64_t replies);
} kinds[] = {
    {"mix", append_mix, mix_answered},        {"watch", append_watch, watch_answered},
    {"hand", append_hand, hand_answered},     {"repeat", append_repeat, repeat_answered},
    {"fill", append_repeat, repeat_answered}, {"pick", append_repeat, repeat_answered},
};

/* --- a run ----------------------------------------------------------------------------------- */

static void connect_client(struct load *load, struct connection *connection) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(load->port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    connection->socket = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connection->socket < 0) fail("socket");
    if (connect(connection->socket, (struct sockaddr *)&address, sizeof(address)) != 0)
        fail("connect");
    int on = 1;
    setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    connection->reader = redisReaderCreateWithFunctions(NULL);
    CHECK(connection->reader != NULL);
    listen_to(load, connection, EPOLL_CTL_ADD);
}

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void run(struct load *load) {
    struct epoll_event events[EVENTS_MAX];
    for (uint64_t i = 0; i < load->clients; i++)
        issue(load, &load->connections[i]);
    while (load->finished < load->requests) {
        int count = epoll_wait(load->epoll, events, EVENTS_MAX, 60000);
        if (count == 0) errno = ETIMEDOUT;
        if (count <= 0) fail("epoll_wait");
        for (int i = 0; i < count; i++) {
            if (events[i].events & EPOLLOUT) write_some(load, events[i].data.ptr);
            if (events[i].events & ~(uint32_t)EPOLLOUT) read_some(load, events[i].data.ptr);
        }
    }
}

static void choose_kind(struct load *load, const char *name) {
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strcmp(kinds[i].name, name) != 0) continue;
        load->append = kinds[i].append;
        load->answered = kinds[i].answered;
        return;
    }
    fprintf(stderr, "mix: %s is no kind of load\n", name);
    exit(2);
}

int main(int argument_count, char **arguments) {
    if (argument_count != 8) {
        fprintf(stderr, "usage: mix KIND PORT REQUESTS CLIENTS PIPELINE KEYS VALUE_SIZE\n");
        return 2;
    }
    struct load load = {.port = (uint16_t)number_argument(arguments[2]),
                        .requests = number_argument(arguments[3]),
                        .clients = number_argument(arguments[4]),
                        .pipeline = number_argument(arguments[5]),
                        .keys = number_argument(arguments[6]),
                        .value_size = number_argument(arguments[7]),
                        .epoll = epoll_create1(EPOLL_CLOEXEC)};
    choose_kind(&load, arguments[1]);
    load.counts_up = strcmp(arguments[1], "fill") == 0;
    if (load.append == append_repeat) read_request(&load, strcmp(arguments[1], "pick") == 0);
    /* With the same numbers, a second run would find the keys that it is meant to create. */
    random_init(&load.random, (uint64_t)getpid());
    memset(buffer_reserve(&load.value, load.value_size), 'x', load.value_size);
    load.value.size = load.value_size;
    if (load.append == append_hand) load.clients += load.clients % 2;
    load.connections = calloc(load.clients, sizeof(*load.connections));
    CHECK(load.connections != NULL);
    for (uint64_t i = 0; i < load.clients; i++)
        connect_client(&load, &load.connections[i]);

    double start_s = now_s();
    run(&load);
    printf("%.2f\n", (double)load.requests / (now_s() - start_s));

    for (uint64_t i = 0; i < load.clients; i++) {
        redisReaderFree(load.connections[i].reader);
        buffer_clear(&load.connections[i].output);
        close(load.connections[i].socket);
    }
    free(load.connections);
    buffer_clear(&load.value);
    buffer_clear(&load.request);
    buffer_clear(&load.places);
    close(load.epoll);
    return 0;
}
