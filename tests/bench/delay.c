/* delay: a TCP relay that adds network delay. It needs neither privileges nor the kernel's netem.
 *
 * usage: delay MICROSECONDS PORT...
 *
 * Relays each connection to 127.0.0.2:PORT on to 127.0.0.1:PORT, and holds all data for the given
 * time in each direction. Prints a line when it listens, and runs until it is killed. */
#include <poll.h>
#include <sys/prctl.h>

#include "base/buffer.h"
#include "tests/bench/tool.h"

enum { PORTS_MAX = 16, ENDS_MAX = 512, READ_SIZE = 256 * 1024, HELD_BYTES_MAX = 16 << 20 };

/* Data from one read. Without data, it marks the end of the input. */
struct chunk {
    struct chunk *next;
    uint64_t due_ns;
    size_t size, sent;
    char data[];
};

/* One socket, and the data on its way out of it. The ends 2n and 2n + 1 form a connection. */
struct end {
    bool is_open, input_ended;
    int socket;
    struct chunk *first, *last;
    size_t held_bytes;
};

struct relay {
    uint64_t delay_ns;
    int port_count, end_count;
    uint16_t ports[PORTS_MAX];
    struct end ends[ENDS_MAX];
    struct pollfd polled[PORTS_MAX + ENDS_MAX]; /* the listeners, then the ends */
};

static int listen_on(uint16_t port) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1)};
    int listener = tool_socket(), on = 1;
    if (setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
        bind(listener, (struct sockaddr *)&address, sizeof(address)) != 0 ||
        listen(listener, SOMAXCONN) != 0)
        tool_fail("listen");
    return listener;
}

static void accept_connection(struct relay *relay, int listener, uint16_t port) {
    int from = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (from < 0) return;
    int to = tool_connect(port);
    if (to < 0) {
        close(from);
        return;
    }
    int at = 0;
    while (at < relay->end_count && relay->ends[at].is_open)
        at += 2;
    if (at == ENDS_MAX) tool_exit("too many connections");
    if (at == relay->end_count) relay->end_count += 2;
    relay->ends[at] = (struct end){.is_open = true, .socket = from};
    relay->ends[at + 1] = (struct end){.is_open = true, .socket = to};
}

static void drop_first(struct end *end) {
    struct chunk *chunk = end->first;
    end->first = chunk->next;
    end->held_bytes -= chunk->size;
    free(chunk);
}

static void close_end(struct end *end) {
    while (end->first != NULL)
        drop_first(end);
    close(end->socket);
    end->is_open = false;
}

static void receive(struct end *from, struct end *to, uint64_t delay_ns) {
    static char data[READ_SIZE];
    ssize_t received = recv(from->socket, data, sizeof(data), MSG_DONTWAIT);
    if (received < 0 && errno == EAGAIN) return;
    size_t size = received > 0 ? (size_t)received : 0;
    from->input_ended = size == 0;

    struct chunk *chunk = malloc(sizeof(*chunk) + size);
    CHECK(chunk != NULL);
    *chunk = (struct chunk){.due_ns = tool_now_ns() + delay_ns, .size = size};
    memcpy(chunk->data, data, size);
    *(to->first == NULL ? &to->first : &to->last->next) = chunk;
    to->last = chunk;
    to->held_bytes += size;
}

/* Returns false when the connection has ended. */
static bool send_due(struct end *end, uint64_t now_ns) {
    while (end->first != NULL && end->first->due_ns <= now_ns) {
        struct chunk *chunk = end->first;
        if (chunk->size == 0) return false;
        ssize_t sent = send(end->socket, chunk->data + chunk->sent, chunk->size - chunk->sent,
                            MSG_DONTWAIT | MSG_NOSIGNAL);
        if (sent < 0) return errno == EAGAIN;
        chunk->sent += (size_t)sent;
        if (chunk->sent == chunk->size) drop_first(end);
    }
    return true;
}

/* Waits for input, for a full socket to drain, or for the next chunk to be due. */
static void await_work(struct relay *relay) {
    uint64_t now_ns = tool_now_ns(), wait_ns = 1000000000;
    for (int i = 0; i < relay->end_count; i++) {
        const struct end *end = &relay->ends[i];
        bool reads = !end->input_ended && relay->ends[i ^ 1].held_bytes < HELD_BYTES_MAX;
        bool writes = end->first != NULL && end->first->due_ns <= now_ns;
        if (end->first != NULL && !writes && end->first->due_ns - now_ns < wait_ns)
            wait_ns = end->first->due_ns - now_ns;
        relay->polled[relay->port_count + i] =
            (struct pollfd){.fd = end->is_open && (reads || writes) ? end->socket : -1,
                            .events = (short)((reads ? POLLIN : 0) | (writes ? POLLOUT : 0))};
    }
    struct timespec timeout = tool_timespec(wait_ns);
    if (ppoll(relay->polled, (nfds_t)relay->port_count + (nfds_t)relay->end_count, &timeout, NULL) <
        0)
        tool_fail("ppoll");
}

static void work(struct relay *relay) {
    for (int i = 0; i < relay->end_count; i++) {
        struct end *end = &relay->ends[i], *other = &relay->ends[i ^ 1];
        if (!end->is_open) continue;
        if (relay->polled[relay->port_count + i].revents & POLLIN)
            receive(end, other, relay->delay_ns);
        if (send_due(end, tool_now_ns())) continue;
        close_end(end);
        close_end(other);
    }
    for (int i = 0; i < relay->port_count; i++)
        if (relay->polled[i].revents & POLLIN)
            accept_connection(relay, relay->polled[i].fd, relay->ports[i]);
}

int main(int count, char **arguments) {
    if (count < 3 || count > 2 + PORTS_MAX) tool_exit("usage: delay MICROSECONDS PORT...");
    static struct relay relay;
    relay.delay_ns = tool_number(arguments[1], 1000000) * 1000;
    relay.port_count = count - 2;
    for (int i = 0; i < relay.port_count; i++) {
        relay.ports[i] = (uint16_t)tool_number(arguments[2 + i], UINT16_MAX);
        relay.polled[i] = (struct pollfd){.fd = listen_on(relay.ports[i]), .events = POLLIN};
    }
    if (prctl(PR_SET_TIMERSLACK, 1UL) != 0) tool_fail("prctl");
    if (puts("listening") < 0 || fflush(stdout) != 0) tool_fail("stdout");
    for (;;) {
        await_work(&relay);
        work(&relay);
    }
}
