/* load: one load generator for Redis-compatible servers and etcd, so that both get the same load.
 *
 * usage: load resp|etcd fill|set|get PORT CLIENTS PIPELINE KEYS VALUE_SIZE MILLISECONDS [RATE]
 *
 * `fill` writes every key once; `set` and `get` use random keys for the given time. Without RATE,
 * each client sends its next pipeline when the last one is answered. With RATE, pipelines are due
 * at random times (a Poisson process, RATE per second) and use any idle client. Latency is counted
 * from the due time, so a stalled server is charged for the requests that it kept from being sent.
 *
 * With PORT/FIRST-LAST in place of PORT, `set` and `get` use only keys in that range of hash slots.
 *
 * `set` and `get` first send one pipeline per client, which is neither timed nor counted.
 * Prints one JSON object. A reply other than the expected one ends the program with status 1. */
#include <math.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>

#include "base/random.h"
#include "storages/core/slots/key_slot.h"
#include "tests/bench/load_protocol.h"
#include "tests/bench/tool.h"

enum { EVENTS_MAX = 256, READ_SIZE = 64 * 1024, TIMEOUT_MS = 60000, KEY_SIZE = 16 };
/* Keeps a pipeline below HTTP/2's initial flow-control window, and a request in one frame. */
enum { PIPELINE_BYTES_MAX = 16000, REQUEST_OVERHEAD = 64 };

struct client {
    int socket;
    uint64_t awaited; /* replies */
    uint64_t due_ns;  /* of the pipeline in flight */
    struct load_session session;
};

struct load {
    const struct load_protocol *protocol;
    struct load_request request;
    bool fills;
    struct slot_range slots;
    uint64_t client_count, pipeline, keys, rate;
    uint64_t end_ns, next_due_ns, issued;
    struct client *clients;
    struct client **idle;
    uint64_t idle_count;
    struct buffer latencies_ns; /* a uint64_t per pipeline */
    struct random random;
    int epoll, timer;
};

static void flush(struct client *client) {
    struct buffer *output = &client->session.output;
    if (output->size == 0) return;
    if (send(client->socket, output->data, output->size, MSG_NOSIGNAL) != (ssize_t)output->size)
        tool_fail("send");
    output->size = 0;
}

static bool is_in_slots(const struct load *load, struct bytes key) {
    bool has_all = load->slots.first == 0 && load->slots.last == SLOT_COUNT - 1;
    return has_all || slot_range_has(load->slots, key_slot(key));
}

static void issue(struct load *load, struct client *client, uint64_t due_ns) {
    client->due_ns = due_ns;
    while (client->awaited < load->pipeline && !(load->fills && load->issued == load->keys)) {
        char key[32];
        uint64_t number = load->fills ? load->issued : random_below(&load->random, load->keys);
        (void)snprintf(key, sizeof(key), "key:%012llu", (unsigned long long)number);
        if (!load->fills && !is_in_slots(load, bytes_of(key, KEY_SIZE))) continue;
        load->protocol->append(&client->session, &load->request, bytes_of(key, KEY_SIZE));
        client->awaited += 1;
        load->issued += 1;
    }
    flush(client);
}

static bool has_more(const struct load *load) {
    if (load->fills) return load->issued < load->keys;
    return (load->rate > 0 ? load->next_due_ns : tool_now_ns()) < load->end_ns;
}

static uint64_t random_interval_ns(struct load *load) {
    double uniform = (double)(random_below(&load->random, 1U << 30) + 1) / (1U << 30);
    return (uint64_t)(-log(uniform) * 1e9 / (double)load->rate);
}

static void issue_due(struct load *load) {
    while (load->idle_count > 0 && has_more(load)) {
        uint64_t due_ns = tool_now_ns();
        if (load->rate > 0) {
            if (load->next_due_ns > due_ns) {
                struct itimerspec at = {.it_value = tool_timespec(load->next_due_ns)};
                if (timerfd_settime(load->timer, TFD_TIMER_ABSTIME, &at, NULL) != 0)
                    tool_fail("timerfd_settime");
                return;
            }
            due_ns = load->next_due_ns;
            load->next_due_ns += random_interval_ns(load);
        }
        issue(load, load->idle[--load->idle_count], due_ns);
    }
}

static void receive(struct load *load, struct client *client) {
    struct buffer *input = &client->session.input;
    ssize_t size = recv(client->socket, buffer_reserve(input, READ_SIZE), READ_SIZE, 0);
    if (size < 0) tool_fail("recv");
    if (size == 0) tool_exit("the server closed a connection");
    input->size += (size_t)size;

    uint64_t replies = load->protocol->parse(&client->session, &load->request);
    if (replies > client->awaited) tool_exit("more replies than requests");
    client->awaited -= replies;
    if (replies > 0 && client->awaited == 0) {
        buffer_append_u64(&load->latencies_ns, tool_now_ns() - client->due_ns);
        load->idle[load->idle_count++] = client;
        issue_due(load);
    }
    flush(client);
}

static void run(struct load *load) {
    issue_due(load);
    while (has_more(load) || load->idle_count < load->client_count) {
        struct epoll_event events[EVENTS_MAX];
        int count = epoll_wait(load->epoll, events, EVENTS_MAX, TIMEOUT_MS);
        if (count == 0) tool_exit("no reply for a minute");
        if (count < 0) tool_fail("epoll_wait");
        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr == NULL)
                issue_due(load);
            else
                receive(load, events[i].data.ptr);
        }
    }
}

/* One pipeline on each connection, so that the measurement includes no handshake. */
static void warm_up(struct load *load) {
    while (load->idle_count > 0)
        issue(load, load->idle[--load->idle_count], 0);
    run(load); /* Issues nothing more, because end_ns is still 0. */
    load->latencies_ns.size = 0;
    load->issued = 0;
}

static void watch(const struct load *load, int descriptor, uint32_t events, struct client *client) {
    struct epoll_event event = {.events = events, .data.ptr = client};
    if (epoll_ctl(load->epoll, EPOLL_CTL_ADD, descriptor, &event) != 0) tool_fail("epoll_ctl");
}

static void connect_clients(struct load *load, uint16_t port) {
    load->clients = calloc(load->client_count, sizeof(struct client));
    load->idle = (struct client **)calloc(load->client_count, sizeof(struct client *));
    CHECK(load->clients != NULL && load->idle != NULL);
    for (uint64_t i = 0; i < load->client_count; i++) {
        struct client *client = &load->clients[i];
        client->socket = tool_connect(port);
        if (client->socket < 0) tool_fail("connect");
        watch(load, client->socket, EPOLLIN, client);
        load->idle[load->idle_count++] = client;
    }
}

static int compare_u64(const void *a, const void *b) {
    return (load_u64(a) > load_u64(b)) - (load_u64(a) < load_u64(b));
}

static double quantile_ms(const struct buffer *sorted_ns, double share) {
    size_t count = sorted_ns->size / sizeof(uint64_t);
    size_t rank = (size_t)ceil(share * (double)count);
    return (double)load_u64(sorted_ns->data + (rank - 1) * sizeof(uint64_t)) / 1e6;
}

static void print_result(struct load *load, uint64_t elapsed_ns, clock_t cpu) {
    struct buffer *latencies = &load->latencies_ns;
    if (latencies->size == 0) tool_exit("no request was due");
    qsort(latencies->data, latencies->size / sizeof(uint64_t), sizeof(uint64_t), compare_u64);
    printf("{\"requests\": %llu, \"seconds\": %f, \"cpu_s\": %f, "
           "\"p50\": %f, \"p90\": %f, \"p99\": %f, \"p99.9\": %f}\n",
           (unsigned long long)load->issued, (double)elapsed_ns / 1e9, (double)cpu / CLOCKS_PER_SEC,
           quantile_ms(latencies, 0.5), quantile_ms(latencies, 0.9), quantile_ms(latencies, 0.99),
           quantile_ms(latencies, 0.999));
}

__attribute__((noreturn)) static void usage(void) {
    tool_exit("usage: load resp|etcd fill|set|get PORT CLIENTS PIPELINE KEYS VALUE_SIZE "
              "MILLISECONDS [RATE]");
}

static void choose_load(struct load *load, const char *protocol, const char *kind) {
    if (strcmp(protocol, "resp") == 0) load->protocol = &load_resp;
    if (strcmp(protocol, "etcd") == 0) load->protocol = &load_etcd;
    load->fills = strcmp(kind, "fill") == 0;
    load->request.writes = load->fills || strcmp(kind, "set") == 0;
    if (load->protocol == NULL || (!load->request.writes && strcmp(kind, "get") != 0)) usage();
}

/* Cuts the range off `port`. Its first slot may be 0. */
static struct slot_range take_slots(char *port) {
    char *range = strchr(port, '/');
    if (range == NULL) return (struct slot_range){0, SLOT_COUNT - 1};
    *range++ = '\0';
    char *last = strchr(range, '-');
    if (last == NULL) usage();
    *last++ = '\0';
    uint64_t end = tool_number(last, SLOT_COUNT - 1);
    uint64_t first = strcmp(range, "0") == 0 ? 0 : tool_number(range, end);
    return (struct slot_range){(uint16_t)first, (uint16_t)end};
}

int main(int count, char **arguments) {
    if (count != 9 && count != 10) usage();
    static struct load load;
    choose_load(&load, arguments[1], arguments[2]);
    load.slots = take_slots(arguments[3]);
    load.client_count = tool_number(arguments[4], 1000);
    load.pipeline = tool_number(arguments[5], PIPELINE_BYTES_MAX);
    load.keys = tool_number(arguments[6], UINT32_MAX);
    uint64_t value_size = tool_number(arguments[7], PIPELINE_BYTES_MAX);
    uint64_t duration_ns = tool_number(arguments[8], UINT32_MAX) * 1000000;
    load.rate = count == 10 ? tool_number(arguments[9], UINT32_MAX) : 0;
    if (load.pipeline * (value_size + REQUEST_OVERHEAD) > PIPELINE_BYTES_MAX)
        tool_exit("the pipeline is too large: reduce PIPELINE or VALUE_SIZE");

    /* Every run uses the same value, so that `get` can check it, but different keys. */
    static char value[PIPELINE_BYTES_MAX];
    random_init(&load.random, 1);
    for (uint64_t i = 0; i < value_size; i++)
        value[i] = (char)('a' + random_below(&load.random, 26));
    load.request.value = bytes_of(value, value_size);
    random_init(&load.random, tool_now_ns());

    load.epoll = epoll_create1(EPOLL_CLOEXEC);
    load.timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    watch(&load, load.timer, EPOLLIN | EPOLLET, NULL);
    connect_clients(&load, (uint16_t)tool_number(arguments[3], UINT16_MAX));
    if (!load.fills) warm_up(&load);

    uint64_t start_ns = tool_now_ns();
    clock_t start_cpu = clock();
    load.next_due_ns = start_ns;
    load.end_ns = start_ns + duration_ns;
    run(&load);
    print_result(&load, tool_now_ns() - start_ns, clock() - start_cpu);
    return 0;
}
