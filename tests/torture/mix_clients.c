/* mix_clients.c: see mix_clients.h. */
#include "tests/torture/mix_clients.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "resp/parse_reply.h"
#include "src/server/commands/registry.h"
#include "tests/generator/units.h"

enum {
    SLOTS = 12,
    UNITS_MAX = 4,    /* of one connection */
    SETUP_EVERY = 16, /* connections */
    STALL_MS = 20,    /* without any event; then a connection is given up */
    SETUP_MS = 10000,
    READ_SIZE = 64 << 10,
};

static const char setup_commands[] =
    "client unpause;acl setuser default reset on nopass ~* &* +@all;"
    "acl setuser u0 reset on nopass ~* &* +@all -shutdown;"
    "acl setuser u1 reset on nopass ~k? %R~k1* &c0 +@all -@{category};"
    "config set maxmemory " MIX_MAXMEMORY " maxmemory-policy allkeys-lru;"
    "raft feed create feed match * maxlen 20;config set hash-max-listpack-entries 512 "
    "hash-max-listpack-value "
    "64 "
    "set-max-intset-entries 512 zset-max-listpack-entries 128 zset-max-listpack-value 64";

struct connection {
    int fd; /* -1: the slot is free */
    uint64_t number;
    struct buffer output, input;
};

struct mix_clients {
    struct nodes *nodes;
    struct command_registry *registry;
    struct generator *generator;
    struct connection slots[SLOTS];
    uint64_t connections, units;
    struct mix_figures figures;
    bool saw_malformed;
    struct history history;
};

/* Not generated: commands that connect to an address, stop a node or change the membership, and
 * AGENT RESUME, after which the replies are no longer RESP. */
static bool is_generated(const struct command *command) {
    static const char *const excluded[] = {"shutdown", "raft|crash", "raft|remove", "raft|leave",
                                           "agent|resume"};
    for (size_t i = 0; i < COUNT_OF(excluded); i++)
        if (strcmp(command->name, excluded[i]) == 0) return false;
    const char *arguments = command->arguments == NULL ? "" : command->arguments;
    return strstr(arguments, ":host") == NULL && strstr(arguments, ":address") == NULL;
}

struct mix_clients *mix_clients_create(struct nodes *nodes, uint64_t seed) {
    struct mix_clients *clients = memory_allocate_zeroed(sizeof(*clients));
    clients->nodes = nodes;
    clients->registry = command_registry_create();
    registry_fill(clients->registry);
    clients->generator = generator_create(clients->registry, seed, is_generated);
    for (int i = 0; i < SLOTS; i++)
        clients->slots[i].fd = -1;
    return clients;
}

void mix_clients_destroy(struct mix_clients *clients) {
    mix_clients_close_all(clients);
    generator_destroy(clients->generator);
    command_registry_destroy(clients->registry);
    memory_release(clients);
}

/* --- one connection --------------------------------------------------------------------------- */

static void close_connection(struct connection *connection) {
    if (connection->fd >= 0) close(connection->fd);
    buffer_clear(&connection->output);
    buffer_clear(&connection->input);
    connection->fd = -1;
}

static void add_unit(struct mix_clients *clients, struct connection *connection, struct unit unit) {
    buffer_append_bytes(&connection->output, buffer_bytes(&unit.requests));
    buffer_clear(&unit.requests);
    clients->figures.requests += unit.request_count;
}

static void add_template(struct mix_clients *clients, struct connection *connection,
                         const char *template) {
    add_unit(clients, connection, unit_of_template(clients->generator, template));
}

static void take_replies(struct mix_clients *clients, struct connection *connection) {
    struct bytes rest = buffer_bytes(&connection->input);
    struct reply_value *value;
    size_t size;
    enum reply_status status;
    while ((status = parse_reply(rest, &value, &size)) == REPLY_DONE) {
        clients->figures.replies++;
        clients->figures.errors += value->type == REPLY_ERROR;
        reply_value_destroy(value);
        rest = bytes_slice(rest, size, SIZE_MAX);
    }
    buffer_consume(&connection->input, connection->input.size - rest.size);
    if (status != REPLY_MALFORMED) return;
    struct buffer text = {0};
    reply_dump_text(bytes_slice(buffer_bytes(&connection->input), 0, 1000), &text);
    printf("  malformed reply on connection %llu: %.*s\n", (unsigned long long)connection->number,
           (int)text.size, text.data);
    buffer_clear(&text);
    clients->saw_malformed = true;
}

static short events_of(const struct connection *connection) {
    return connection->output.size > 0 ? POLLIN | POLLOUT : POLLIN;
}

/* Sends and receives what is possible without waiting, and closes a connection that has ended. */
static void transfer(struct mix_clients *clients, struct connection *connection) {
    struct buffer *output = &connection->output, *input = &connection->input;
    ssize_t size = send(connection->fd, output->data, output->size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (size > 0) buffer_consume(output, (size_t)size);
    while ((size = recv(connection->fd, buffer_reserve(input, READ_SIZE), READ_SIZE,
                        MSG_DONTWAIT)) > 0)
        input->size += (size_t)size;
    bool has_ended = size == 0 || errno != EAGAIN;
    take_replies(clients, connection);
    if (has_ended) close_connection(connection);
}

/* --- the admin socket ------------------------------------------------------------------------- */

static int running_node(struct mix_clients *clients) {
    for (;;) {
        int node = (int)generator_below(clients->generator, (uint32_t)clients->nodes->count);
        if (clients->nodes->at[node].pid != 0) return node;
    }
}

void mix_clients_set_up(struct mix_clients *clients) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof(address.sun_path), "%s/admin.sock",
             clients->nodes->at[running_node(clients)].place->data);
    struct connection admin = {.fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    if (connect(admin.fd, (struct sockaddr *)&address, sizeof(address)) == 0) {
        add_unit(clients, &admin, unit_setup(clients->generator, setup_commands));
        add_template(clients, &admin, "quit");
        while (admin.fd >= 0 &&
               poll(&(struct pollfd){admin.fd, events_of(&admin), 0}, 1, SETUP_MS) > 0)
            transfer(clients, &admin);
    }
    close_connection(&admin);
}

/* --- the mix ---------------------------------------------------------------------------------- */

/* The commands take turns, so each one is sent equally often. */
static void add_generated_unit(struct mix_clients *clients, struct connection *connection) {
    struct generator *generator = clients->generator;
    const struct command *command = generator->rows[clients->units++ % generator->row_count];
    struct unit_plan plan = unit_plan_random(generator, command);
    plan.rebuilds = generator_one_in(generator, 2);
    plan.is_greedy = generator_one_in(generator, 50);
    add_unit(clients, connection, unit_generate(generator, &plan));
    if (generator_one_in(generator, 30))
        add_unit(clients, connection, unit_blocking(generator, plan.sample));
    clients->figures.passes = (uint32_t)(clients->units / generator->row_count);
}

static void open_connection(struct mix_clients *clients, struct connection *connection) {
    struct generator *generator = clients->generator;
    int node = running_node(clients);
    redisContext *context = node_connect(clients->nodes, node);
    if (context == NULL) return; /* The node is starting. */
    connection->fd = redisFreeKeepFd(context);
    connection->number = clients->connections;
    generator->wall_ms = (int64_t)time(NULL) * 1000;
    add_template(clients, connection, "|hello 3|hello 3;client tracking on");
    add_template(clients, connection, "|||auth u0 x|auth u0 x|auth u1 x|select 1");
    for (uint32_t left = 1 + generator_below(generator, UNITS_MAX); left > 0; left--)
        add_generated_unit(clients, connection);
    add_template(clients, connection, "quit");
    char label[HISTORY_LABEL_SIZE];
    snprintf(label, sizeof(label),
             "connection %llu to node %d:", (unsigned long long)connection->number, node + 1);
    history_add(&clients->history, label, buffer_bytes(&connection->output));
}

static struct connection *await_free_slot(struct mix_clients *clients) {
    for (;;) {
        struct pollfd polled[SLOTS];
        struct connection *oldest = &clients->slots[0];
        for (int i = 0; i < SLOTS; i++) {
            struct connection *connection = &clients->slots[i];
            if (connection->fd < 0) return connection;
            polled[i] = (struct pollfd){connection->fd, events_of(connection), 0};
            if (connection->number < oldest->number) oldest = connection;
        }
        bool is_stale = clients->connections - oldest->number > (uint64_t)SLOTS * SLOTS;
        if (is_stale || poll(polled, SLOTS, STALL_MS) == 0) {
            close_connection(oldest);
            return oldest;
        }
        for (int i = 0; i < SLOTS; i++)
            if (polled[i].revents != 0) transfer(clients, &clients->slots[i]);
    }
}

bool mix_clients_run(struct mix_clients *clients, uint32_t connections) {
    for (uint32_t i = 0; i < connections && !clients->saw_malformed; i++) {
        if (clients->connections++ % SETUP_EVERY == 0) mix_clients_set_up(clients);
        open_connection(clients, await_free_slot(clients));
    }
    return !clients->saw_malformed;
}

void mix_clients_close_all(struct mix_clients *clients) {
    for (int i = 0; i < SLOTS; i++)
        close_connection(&clients->slots[i]);
}

struct mix_figures mix_clients_figures(const struct mix_clients *clients) {
    return clients->figures;
}

const struct history *mix_clients_history(const struct mix_clients *clients) {
    return &clients->history;
}
