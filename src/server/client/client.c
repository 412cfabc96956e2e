/* client.c: see client.h. The path of every byte: one read per readable client and turn, one write
 * per client with output and turn; watchers change only when a socket blocks or back-pressure
 * stops a reader.
 *
 * With io-threads, a client has a `connection` and its watchers are never started. Reads become
 * events, writes become copies, and everything else stays as it is. */
#include "src/server/client/client.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/memory.h"
#include "resp/agent_frame.h"
#include "src/replica/agent/agent.h"
#include "src/replica/gateway/gateway.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/task.h"
#include "src/replica/state/watches.h"
#include "src/sentinel/tracker.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/logins.h"
#include "src/server/client/release.h"
#include "src/server/disk/own_files.h"
#include "src/server/peer/address.h"
#include "src/server/peer/watchdog.h"
#include "src/server/state/output_limits.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/structures/settings.h"

/* Who takes nothing of its replies for so long does not read them. */
static const uint64_t taking_patience_us = 1000 * 1000;

/* Output that is kept in its buffer for the next reply; more is given back. */
enum { KEPT_OUTPUT_BYTES = 64 * 1024, KEPT_INPUT_BYTES = 32 * 1024 };

/* A client keeps its empty query buffer only while it is busy. The others then share one, because
 * the allocator returns the block that was freed last. */
enum { QUICK_READ_US = 100 * 1000, QUICK_READS_OF_BUSY = 8 };
enum { IDLE_US = 2000 * 1000 };

/* Large output is sent without waiting for the end of the turn, and its buffer is shared. */
enum { LARGE_OUTPUT_BYTES = 16 * 1024, SPARE_OUTPUT_BYTES_MAX = 1024 * 1024 };

/* Sockets that are read before the first of their commands runs. */
enum { READ_GROUP = 16 };
_Static_assert((int)READ_GROUP <= (int)PREFETCH_COMMANDS_MAX, "a group is prefetched at once");

struct client_list {
    struct client *last;        /* the newest of server->clients */
    struct client *cron_cursor; /* the next client that the cron looks at */
    struct client *readable;    /* found so by this turn's poll, and not yet read from */
    struct buffer spare_output; /* lent to clients with large replies, so it stays in the cache */
    uint64_t served_term;       /* for clients_note_leader(); 0 while the node does not serve */
    uint64_t read_us;           /* the beginning of the last turn that has read from clients */
    uint64_t suspect_until_us;  /* until then, input may date from a gap between two turns */
    uint64_t poll;              /* replica_wanted_poll() that is under way, or 0 */
    uint64_t probe_count;       /* clients with `is_probe` */
    bool has_peeked;            /* at a TLS stream, whose input no poll will report */
    struct client_tally tally;
    uint32_t thread_clients[IO_THREADS_MAX]; /* by client_thread() */
    struct hangups hangups;
    struct holds holds;
    struct ev_timer hold_timer; /* active while any output is held */
};

struct client_list *client_list_create(void) {
    return memory_allocate_zeroed(sizeof(struct client_list));
}

void client_list_destroy(struct client_list *list) {
    if (list == NULL) return;
    buffer_clear(&list->spare_output);
    hangups_clear(&list->hangups);
    memory_release(list);
}

static const char protected_mode_text[] =
    "-DENIED Redis is running in protected mode because protected mode is enabled and no password "
    "is set for the default user. In this mode connections are only accepted from the loopback "
    "interface. If you want to connect from external computers to Redis you may adopt one of the "
    "following solutions: 1) Just disable protected mode sending the command 'CONFIG SET "
    "protected-mode no' from the loopback interface by connecting to Redis from the same host the "
    "server is running, however MAKE SURE Redis is not publicly accessible from internet if you do "
    "so. Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable "
    "the protected mode by editing the Redis configuration file, and setting the protected mode "
    "option to 'no', and then restarting the server. 3) If you started the server manually just "
    "for testing, restart it with the '--protected-mode no' option. 4) Setup a an authentication "
    "password for the default user. NOTE: You only need to do one of the above things in order for "
    "the server to start accepting connections from the outside.\r\n";

/* --- addresses ------------------------------------------------------------------------------- */

static void print_address(const struct sockaddr_storage *address, char text[CLIENT_ADDRESS_SIZE]) {
    char host[INET6_ADDRSTRLEN];
    struct buffer out = {0};
    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)address;
        inet_ntop(AF_INET, &in->sin_addr, host, sizeof(host));
        buffer_append_format(&out, "%s:%u", host, ntohs(in->sin_port));
    } else if (address->ss_family == AF_INET6) {
        const struct sockaddr_in6 *in = (const struct sockaddr_in6 *)address;
        inet_ntop(AF_INET6, &in->sin6_addr, host, sizeof(host));
        buffer_append_format(&out, "[%s]:%u", host, ntohs(in->sin6_port));
    } else {
        buffer_append_format(&out, "?:0");
    }
    CHECK(out.size < CLIENT_ADDRESS_SIZE);
    memcpy(text, out.data, out.size);
    text[out.size] = '\0';
    buffer_clear(&out);
}

static void unix_address(const struct client *client, char text[CLIENT_ADDRESS_SIZE]) {
    struct buffer out = {0};
    if (client->door == DOOR_ADMIN)
        buffer_append_format(&out, "%.100s/%s:0", client->server->directory, ADMIN_SOCKET_NAME);
    else
        buffer_append_format(&out, "%.120s:0", CONFIG_STRING(&client->server->config, UNIXSOCKET));
    memcpy(text, out.data, out.size);
    text[out.size] = '\0';
    buffer_clear(&out);
}

/* Asks the kernel only once for each end of a connection. */
static void print_end(struct client *client, bool is_own, char text[CLIENT_ADDRESS_SIZE]) {
    char **known = is_own ? &client->own_address : &client->peer_address;
    if (client->door != DOOR_PORT) {
        unix_address(client, text);
    } else if (*known != NULL) {
        memcpy(text, *known, strlen(*known) + 1);
    } else {
        struct sockaddr_storage address = {0};
        socklen_t size = sizeof(address);
        (void)(is_own ? getsockname : getpeername)(client->stream.fd, (struct sockaddr *)&address,
                                                   &size);
        print_address(&address, text);
        *known = memcpy(memory_allocate(strlen(text) + 1), text, strlen(text) + 1);
    }
}

void client_peer_address(const struct client *client, char text[CLIENT_ADDRESS_SIZE]) {
    print_end(client->session->owner, false, text);
}

void client_own_address(const struct client *client, char text[CLIENT_ADDRESS_SIZE]) {
    print_end(client->session->owner, true, text);
}

/* --- ending ---------------------------------------------------------------------------------- */

void client_close_later(struct client *client) {
    if (client->closing) return;
    client->closing = true;
    hangups_forget(&client->server->client_list->hangups, &client->hangup);
    replica_client_departs(client->server->replica, client->session, DEPARTURE_CLOSING);
    ev_io_stop(client->server->loop, &client->read_watcher);
    ev_io_stop(client->server->loop, &client->write_watcher);
    client->closing_next = client->server->closing;
    client->server->closing = client;
}

/* Sends a few bytes ahead of the session's output, if the socket has room. */
static void write_ahead(struct client *client, struct bytes data) {
    if (client->closing || stream_is_unsent(&client->stream)) return;
    if (client->connection != NULL)
        (void)io_connection_write(client->connection, data, FLOW_WINDOW_MIN);
    else if (data.size > 0)
        (void)stream_write(&client->stream, data.data, data.size);
}

void client_dismiss(struct client *client) {
    if (client->session->agent != NULL) write_ahead(client, agent_dismiss(client->session));
    client_close_later(client);
}

void clients_report_busy(struct server *server) {
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if (agent_is_probe(client->session) && client->session->ending == SESSION_STAYS &&
            client->session->output_sent == 0 && !client->write_blocked)
            write_ahead(client, BYTES(AGENT_BUSY_LINE "\r\n"));
    if (server->io_threads != NULL) io_threads_publish(server->io_threads);
}

void client_stop_reading(struct client *client) {
    client->input_stopped = true;
    ev_io_stop(client->server->loop, &client->read_watcher);
}

static void remove_from_paused(struct client *client) {
    struct client **at = &client->server->paused;
    while (*at != client)
        at = &(*at)->paused_next;
    *at = client->paused_next;
    client->paused = false;
}

static void stop_unused_hold_timer(struct server *server) {
    struct client_list *list = server->client_list;
    if (list->holds.first == NULL) ev_timer_stop(server->loop, &list->hold_timer);
}

/* Sends the held replies, as far as the socket takes them, because without the hold they would
 * have been sent before the connection ended. */
static void send_held_before_close(struct client *client) {
    struct server *server = client->server;
    struct bytes held = bytes_of(client->session->output.data, client->hold.size);
    ssize_t count = client->connection != NULL
                        ? (ssize_t)io_connection_write(client->connection, held, FLOW_WINDOW_MIN)
                        : stream_write(&client->stream, held.data, held.size);
    if (count > 0) server->statistics.output_bytes += (uint64_t)count;
    hold_end(&server->client_list->holds, &client->hold);
    stop_unused_hold_timer(server);
}

static void close_now(struct client *client) {
    struct server *server = client->server;
    if (hold_is_active(&client->hold)) send_held_before_close(client);
    ev_io_stop(server->loop, &client->read_watcher);
    ev_io_stop(server->loop, &client->write_watcher);
    hangups_forget(&server->client_list->hangups, &client->hangup);
    if (client->paused) remove_from_paused(client);
    if (client->unauthenticated) server->unauthenticated_count--;
    server->client_list->probe_count -= client->is_probe;
    client_set_monitor(client, false);
    if (server->client_list->cron_cursor == client) server->client_list->cron_cursor = client->next;
    if (client->previous != NULL)
        client->previous->next = client->next;
    else
        server->clients = client->next;
    if (client->next != NULL)
        client->next->previous = client->previous;
    else
        server->client_list->last = client->previous;
    server->client_count--;
    server->client_list->thread_clients[client_thread(client)]--;
    totals_remove(&server->client_list->tally, &client->share);
    if (client->on_closed != NULL) client->on_closed(client);
    replica_client_close(server->replica, client->session);
    if (client->connection != NULL)
        io_connection_close(client->connection);
    else if (client->stream.fd >= 0)
        stream_close(&client->stream);
    buffer_clear(&client->certificate_name);
    memory_release(client->peer_address);
    memory_release(client->own_address);
    memory_release(client);
}

void clients_close_marked(struct server *server) {
    while (server->closing != NULL) {
        struct client *client = server->closing;
        server->closing = client->closing_next;
        close_now(client);
    }
}

void clients_close_all(struct server *server) {
    server->closing = NULL;
    while (server->clients != NULL)
        close_now(server->clients);
}

/* Its first unanswered command is a blocking one that takes an element, and has not run yet. */
static bool is_about_to_pop(struct client *client) {
    const struct session *session = client->session;
    const struct command *command = session->last_command;
    bool is_first = session->wait.reason != REASON_NONE
                        ? session->queue.count == 0 && !session->in_multi
                        : session->queue.count == 1 && session->queue.waiting > 0;
    return is_first && command != NULL && command->blocks_on != 0 &&
           (command->flags & COMMAND_WRITE) != 0 && session->output.size == 0 &&
           !client_is_sending(client);
}

void clients_note_leader(struct server *server) {
    struct replica *replica = server->replica;
    uint64_t term = replica_serves(replica) ? raft_term(replica_raft(replica)) : 0;
    if (LIKELY(term == server->client_list->served_term)) return;
    server->client_list->served_term = term;
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        const struct session *session = client->session;
        if (session->queue.count > 0 || session->paused) hangups_check(&client->hangup);
        if (session->departure != DEPARTURE_NONE && is_about_to_pop(client))
            client_close_later(client);
    }
}

/* Nothing is owed to this client any more. One that waits for a key, a search index or the end of
 * CLIENT PAUSE is gone when it sends no more, as in Redis. */
static bool is_answered(struct client *client) {
    const struct session *session = client->session;
    if (session_waits_for_keys(session) || session_awaits_index(session))
        return session->output.size == 0 && !client_is_sending(client);
    bool has_requests = session->paused && !session_is_stopped(session);
    return session->queue.count == 0 && session->output.size == 0 && !has_requests &&
           session->queue.unsealed_writes == 0 && !client_is_sending(client);
}

/* --- output ---------------------------------------------------------------------------------- */

enum config_client_class client_class(const struct client *client) {
    const struct session *session = client->session;
    if (UNLIKELY(client->is_replica)) return CONFIG_CLASS_REPLICA;
    return session->subscriptions > 0 ? CONFIG_CLASS_PUBSUB : CONFIG_CLASS_NORMAL;
}

static size_t unsent_bytes(const struct client *client) {
    return client->session->output.size - client->session->output_sent;
}

static size_t sendable_bytes(const struct client *client) {
    return session_sendable_size(client->session) - client->session->output_sent;
}

static bool has_unsent(const struct client *client) {
    return sendable_bytes(client) > 0 || stream_is_unsent(&client->stream);
}

size_t client_thread_bytes(const struct client *client) {
    return client->connection == NULL ? 0 : io_connection_unsent(client->connection);
}

size_t client_driver_output(const struct session *session) {
    return client_thread_bytes(session->owner);
}

/* The sizes for TLS are estimates: OpenSSL's state, and records that the socket has not taken. */
size_t client_driver_memory(const struct session *session) {
    enum { TLS_BYTES = 16 * 1024, BLOCKED_TLS_BYTES = 96 * 1024 };
    const struct client *client = session->owner;
    size_t tls_bytes = client->write_blocked ? BLOCKED_TLS_BYTES : TLS_BYTES;
    return sizeof(*client) + client_thread_bytes(client) + (client->uses_tls ? tls_bytes : 0);
}

/* An I/O thread frees its part of the output when it closes the socket, so it does that now. */
void client_note_evicted(struct session *session, size_t bytes) {
    struct client *client = session->owner;
    struct server *server = client->server;
    char address[CLIENT_ADDRESS_SIZE];
    client_peer_address(client, address);
    server->statistics.evicted_clients++;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Evicting client: id=%llu addr=%s needs %zu bytes, and all clients together may use "
             "%llu (maxmemory-clients)",
             (unsigned long long)session->id, address, bytes,
             (unsigned long long)server->clients_memory_max);
    if (hold_is_active(&client->hold)) {
        hold_end(&server->client_list->holds, &client->hold);
        stop_unused_hold_timer(server);
    }
    client_dismiss(client);
    if (client->connection == NULL) return;
    server->client_list->thread_clients[client_thread(client)]--;
    server->client_list->thread_clients[0]++;
    io_connection_close(client->connection);
    io_threads_publish(server->io_threads);
    client->connection = NULL;
    client->stream.fd = -1;
}

bool client_is_sending(struct client *client) {
    if (has_unsent(client)) return true;
    if (client_thread_bytes(client) == 0) return false;
    if (!client->write_blocked) io_connection_await(client->connection, 0);
    client->write_blocked = true;
    return true;
}

static struct config_output_limit limit_of(const struct client *client) {
    /* Who is fed without asking is bounded as a subscriber is; a class of its own Redis has not. */
    return config_output_limit(&client->server->config, client->session->monitors
                                                            ? CONFIG_CLASS_PUBSUB
                                                            : client_class(client));
}

static size_t limited_bytes(const struct client *client) {
    const struct session *session = client->session;
    return unsent_bytes(client) - (session->agent == NULL ? 0 : agent_unsent_overhead(session));
}

/* Looked at before anything is sent, as in Redis: of a reply that is too large nothing is. */
static bool over_hard_limit(const struct client *client) {
    if (unsent_bytes(client) <= OUTPUT_LIMIT_MIN_BYTES) return false;
    struct config_output_limit limit = limit_of(client);
    return limit.hard_bytes != 0 && limited_bytes(client) >= limit.hard_bytes;
}

/* Hard at once, soft when it lasts. True if the client has to go. */
static bool over_output_limit(struct client *client, uint64_t now_us) {
    if (unsent_bytes(client) <= OUTPUT_LIMIT_MIN_BYTES) {
        client->soft_limit_since_us = 0;
        return false;
    }
    struct config_output_limit limit = limit_of(client);
    bool over = limit.hard_bytes != 0 && limited_bytes(client) >= limit.hard_bytes;
    bool soft = limit.soft_bytes != 0 && limited_bytes(client) >= limit.soft_bytes;
    if (!soft)
        client->soft_limit_since_us = 0;
    else if (client->soft_limit_since_us == 0)
        client->soft_limit_since_us = now_us;
    else
        over |= now_us - client->soft_limit_since_us > limit.soft_seconds * 1000000;
    return over;
}

static void close_over_limit(struct client *client) {
    char line[CLIENT_ADDRESS_SIZE];
    client_peer_address(client, line);
    client->server->statistics.output_limit_closes++;
    log_line(&client->server->log, LOG_LEVEL_WARNING,
             "Client id=%llu addr=%s closed for overcoming of output buffer limits.",
             (unsigned long long)client->session->id, line);
    client_dismiss(client);
}

static void on_writable(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    (void)events;
    struct client *client = watcher->data;
    client->write_blocked = false;
    ev_io_stop(client->server->loop, &client->write_watcher);
    client_flush(client, server_moment(client->server));
}

/* Before the commands of an idle client run. Returns false if it keeps its own buffer. */
static bool lend_spare_output(struct client *client) {
    struct buffer *spare = &client->server->client_list->spare_output;
    if (!client->had_large_output || spare->capacity == 0) return false;
    buffer_clear(&client->session->output);
    client->session->output = *spare;
    *spare = (struct buffer){0};
    return true;
}

/* A large, empty output buffer becomes the spare one, or is freed. */
static void reclaim_output(struct client *client) {
    struct buffer *output = &client->session->output;
    struct buffer *spare = &client->server->client_list->spare_output;
    if (output->capacity <= LARGE_OUTPUT_BYTES) return;
    if (spare->capacity == 0 && output->capacity <= SPARE_OUTPUT_BYTES_MAX) {
        *spare = *output;
        *output = (struct buffer){0};
    } else if (output->capacity > KEPT_OUTPUT_BYTES) {
        buffer_clear(output);
    }
}

/* Sent bytes leave the buffer when they are all of it, or much of it. */
static void forget_sent(struct client *client) {
    struct session *session = client->session;
    struct buffer *output = &session->output;
    if (session->output_sent == output->size) {
        client->had_large_output = output->size >= LARGE_OUTPUT_BYTES;
        output->size = session->output_sent = 0;
        reclaim_output(client);
    } else if (session->output_sent > KEPT_OUTPUT_BYTES &&
               session->output_sent > output->size / 2) {
        buffer_consume(output, session->output_sent);
        session->output_sent = 0;
    }
}

static void note_written(struct client *client, size_t count) {
    client->session->output_sent += count;
    client->server->statistics.output_bytes += count;
    client->session->output_bytes += count;
}

/* Returns false if the connection is to be closed. */
static bool write_to_socket(struct client *client, bool is_released) {
    struct server *server = client->server;
    struct buffer *output = &client->session->output;
    ssize_t count;
    do {
        count = stream_write(&client->stream, output->data + client->session->output_sent,
                             sendable_bytes(client));
    } while (count < 0 && errno == EINTR);
    server->statistics.writes++;
    if (count < 0) {
        if (errno != EAGAIN && errno != EWOULDBLOCK) return false;
        count = 0;
    }
    note_written(client, (size_t)count);
    if (is_released && release_finish(client->session, &client->stream)) return false;
    if (has_unsent(client)) {
        client->write_blocked = true;
        ev_io_start(server->loop, &client->write_watcher);
    }
    return true;
}

/* Like the kernel's buffer, the output in a thread does not count towards the client's limits. So
 * it is kept small compared with them. */
static size_t output_window(const struct client *client) {
    struct config_output_limit limit = limit_of(client);
    uint64_t lowest = limit.hard_bytes != 0 ? limit.hard_bytes : UINT64_MAX;
    if (limit.soft_bytes != 0 && limit.soft_bytes < lowest) lowest = limit.soft_bytes;
    return flow_window(lowest / 4);
}

/* The output stays in the client's buffer while a thread has its copy, and replies that were
 * promised by the log may leave very little memory. A thread's buffer may be twice its contents. */
static size_t within_free_memory(const struct server *server, size_t window) {
    enum { FREE_SHARE = 4 };
    int64_t room =
        server->free_memory / FREE_SHARE - (int64_t)io_threads_memory(server->io_threads);
    if (room < LARGE_OUTPUT_BYTES) return LARGE_OUTPUT_BYTES;
    return (uint64_t)room < window ? (size_t)room : window;
}

static void write_within(struct client *client, size_t window) {
    struct session *session = client->session;
    struct bytes rest =
        bytes_slice(buffer_bytes(&session->output), session->output_sent, sendable_bytes(client));
    note_written(client, io_connection_write(client->connection, rest, window));
}

/* Small output fits into any window, which saves looking up the limits. */
static void write_to_thread(struct client *client, bool is_released) {
    client->server->statistics.writes++;
    client->server->statistics.thread_writes[client_thread(client)]++;
    if (sendable_bytes(client) < LARGE_OUTPUT_BYTES) write_within(client, FLOW_WINDOW_MIN);
    if (sendable_bytes(client) > 0) {
        size_t window = within_free_memory(client->server, output_window(client));
        write_within(client, window);
        client->write_blocked = sendable_bytes(client) > 0;
        if (client->write_blocked) io_connection_await(client->connection, window / 2);
    }
    if (is_released) release_finish_on_thread(client->session, &client->stream, client->connection);
}

/* The replica ends a session at once when its query buffer is over the limit. */
static void note_query_limit(struct client *client) {
    char address[CLIENT_ADDRESS_SIZE];
    client_peer_address(client, address);
    client->server->statistics.query_limit_closes++;
    log_line(&client->server->log, LOG_LEVEL_WARNING,
             "Closing client that reached max query buffer length: id=%llu addr=%s",
             (unsigned long long)client->session->id, address);
}

static enum client_release release_of(const struct client *client) {
    if (LIKELY(!client->is_dismissed && client->server->client_release == RELEASE_NONE) ||
        client->session->agent != NULL)
        return RELEASE_NONE;
    if (client->is_dismissed) return RELEASE_ALL;
    return client->door == DOOR_PORT ? client->server->client_release : RELEASE_NONE;
}

static bool consider_holding(struct client *client, uint64_t now_us);

void client_flush(struct client *client, struct replica_moment moment) {
    struct session *session = client->session;
    if (client->closing) return;
    if (session->ending == SESSION_ENDS_NOW && !session->has_overflowed) {
        if (session->agent != NULL && !agent_is_dismissed(client->server->replica, session)) {
            client_close_later(client);
            return;
        }
        if (!session->login.is_killed) note_query_limit(client);
        client_dismiss(client);
        return;
    }
    if (unsent_bytes(client) > client->server->max_output_bytes)
        client->server->max_output_bytes = unsent_bytes(client);
    if (session->has_overflowed || over_hard_limit(client)) {
        close_over_limit(client);
        return;
    }
    if (UNLIKELY(session_may_end(session)))
        replica_client_departs(client->server->replica, session, DEPARTURE_CLOSING);
    /* Its commands may have run after a wait, outside run_input(). */
    hangups_review(&client->server->client_list->hangups, &client->hangup);
    if (UNLIKELY(client->awaits_maxmemory)) return;
    if (hold_is_active(&client->hold)) {
        if (hold_continues(&client->server->client_list->holds, &client->hold, moment.now_us))
            return;
        stop_unused_hold_timer(client->server);
    } else if (UNLIKELY(client->may_hold) && consider_holding(client, moment.now_us)) {
        return;
    }
    if (!client->write_blocked && has_unsent(client)) {
        enum client_release release = release_of(client);
        if (UNLIKELY(release == RELEASE_ALL) &&
            release_waits(session, &client->release_wait_us, moment.now_us))
            return;
        bool is_released =
            UNLIKELY(release != RELEASE_NONE) && release_begin(session, release, &client->stream);
        if (client->connection != NULL) {
            write_to_thread(client, is_released);
        } else if (!write_to_socket(client, is_released)) {
            client_close_later(client);
            return;
        }
        client->replied_us = moment.now_us;
        forget_sent(client);
        replica_client_sent(client->server->replica, session, moment);
    }
    if (over_output_limit(client, moment.now_us))
        close_over_limit(client);
    else if ((session_may_end(session) && !client_is_sending(client)) ||
             (client->input_ended && is_answered(client)))
        client_close_later(client);
}

void clients_flush_waiting(struct server *server) {
    struct replica_moment moment = server_moment(server);
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        if (client->release_wait_us == 0) continue;
        if (release_of(client) != RELEASE_ALL) client->release_wait_us = 0;
        client_flush(client, moment);
    }
}

/* As in Redis, a reply counts as activity. */
static uint64_t last_activity_us(const struct client *client) {
    return client->replied_us > client->active_us ? client->replied_us : client->active_us;
}

void clients_release_resenders(struct server *server, uint64_t before_us) {
    uint64_t now_us = clock_us();
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        const struct session *session = client->session;
        if (client->door != DOOR_PORT || client->opened_us > before_us || session->agent != NULL ||
            !sentinel_library_resends(buffer_bytes(&session->library_name)) ||
            !release_loses_nothing(session))
            continue;
        client->is_dismissed = true;
        if (is_answered(client) && now_us - last_activity_us(client) >= RELEASE_WAIT_US)
            client_close_later(client);
    }
    clients_flush_waiting(server);
}

/* What was sent stands in the socket until the client's machine has room for it: that tells of a
 * slow reader too, to whom nothing more can be sent for a while. */
bool client_takes_replies(struct client *client, uint64_t now_us) {
    int queued = 0;
    if (ioctl(client->stream.fd, SIOCOUTQ, &queued) != 0) queued = 0;
    uint64_t taken = client->session->output_bytes - client_thread_bytes(client) - (uint64_t)queued;
    if (client->taken_us == 0 || taken != client->taken_bytes) {
        client->taken_bytes = taken;
        client->taken_us = now_us;
    }
    return now_us - client->taken_us < taking_patience_us;
}

/* --- holding output (hold.h) ------------------------------------------------------------------ */

static void on_hold_timer(struct ev_loop *loop, struct ev_timer *timer, int events);

/* For the oldest hold. If that one ends early, the timer fires early and is set again. */
static void start_hold_timer(struct server *server, uint64_t now_us) {
    struct client_list *list = server->client_list;
    if (list->holds.first == NULL || ev_is_active(&list->hold_timer)) return;
    uint64_t until_us = list->holds.first->until_us;
    double wait_s = until_us > now_us ? (double)(until_us - now_us) / 1e6 : 0;
    ev_timer_stop(server->loop, &list->hold_timer); /* It may be pending. */
    ev_timer_init(&list->hold_timer, on_hold_timer, wait_s, 0.);
    list->hold_timer.data = server;
    ev_timer_start(server->loop, &list->hold_timer);
}

/* Also ends the holds that expire within the poll's resolution, which would make them late. */
static void on_hold_timer(struct ev_loop *loop, struct ev_timer *timer, int events) {
    (void)loop;
    (void)events;
    const uint64_t resolution_us = 500;
    struct server *server = timer->data;
    struct replica_moment moment = server_moment(server);
    struct holds *holds = &server->client_list->holds;
    struct session *session;
    while ((session = holds_take_expired(holds, moment.now_us + resolution_us)) != NULL) {
        struct client *client = session->owner;
        bool may_hold = client->may_hold;
        client->may_hold = false; /* Only its next replies may wait again. */
        client_flush(client, moment);
        client->may_hold = may_hold;
    }
    start_hold_timer(server, moment.now_us);
}

static bool consider_holding(struct client *client, uint64_t now_us) {
    struct server *server = client->server;
    bool is_ordinary = client->psync_link == NULL && client->session->agent == NULL &&
                       !client->write_blocked && server->client_release == RELEASE_NONE &&
                       server->stop_phase == STOP_NONE;
    if (!is_ordinary ||
        !hold_begin(&server->client_list->holds, &client->hold, client->session, now_us))
        return false;
    start_hold_timer(server, now_us);
    return true;
}

/* A client that sends more without waiting may be multiplexing independent requests. */
static void release_hold(struct client *client, struct replica_moment moment) {
    hold_end(&client->server->client_list->holds, &client->hold);
    stop_unused_hold_timer(client->server);
    client_flush(client, moment);
}

/* --- input ----------------------------------------------------------------------------------- */

/* A command that is known to be large may arrive in larger steps. */
static void renew_credit(struct client *client) {
    io_connection_renew_credit(client->connection, flow_window(client->session->parser.wanted));
}

static void start_reading(struct client *client) {
    if (client->connection != NULL)
        renew_credit(client);
    else
        ev_io_start(client->server->loop, &client->read_watcher);
}

static bool takes_input(const struct client *client) {
    return !client->closing && !client->input_ended && !client->input_stopped;
}

static void pause_reading(struct client *client) {
    ev_io_stop(client->server->loop, &client->read_watcher);
    if (client->paused) return;
    client->paused = true;
    client->paused_next = client->server->paused;
    client->server->paused = client;
}

void clients_resume(struct server *server) {
    struct client **at = &server->paused;
    while (*at != NULL) {
        struct client *client = *at;
        if (!replica_client_may_read(server->replica, client->session)) {
            at = &client->paused_next;
            continue;
        }
        *at = client->paused_next;
        client->paused = false;
        if (takes_input(client) && server->stop_phase < STOP_DRAINING) start_reading(client);
    }
}

static void end_input(struct client *client) {
    ev_io_stop(client->server->loop, &client->read_watcher);
    client->input_ended = true;
    replica_client_departs(client->server->replica, client->session, DEPARTURE_INPUT_ENDED);
    /* An agent never waits for an answer then, and may have left in the middle of a round. */
    if (is_answered(client) || client->session->agent != NULL ||
        (is_about_to_pop(client) && !replica_serves(client->server->replica)))
        client_close_later(client);
}

enum receipt { RECEIPT_NOTHING, RECEIPT_BYTES, RECEIPT_END, RECEIPT_ERROR };

/* Moves bytes from the socket to the query buffer, and runs no command. */
static enum receipt receive(struct client *client) {
    struct server *server = client->server;
    size_t size = 0;
    char *room = session_input_room(client->session, &size);
    ssize_t count = stream_read(&client->stream, room, size);
    if (count < 0) return errno == EAGAIN || errno == EINTR ? RECEIPT_NOTHING : RECEIPT_ERROR;
    if (count == 0) return RECEIPT_END;
    server->statistics.reads++;
    server->statistics.input_bytes += (uint64_t)count;
    totals_activate(&server->client_list->tally, &client->share);
    replica_client_buffered(server->replica, client->session, (size_t)count);
    return RECEIPT_BYTES;
}

/* A client that has had a reply since the gap is in a long pipeline. If it has left, that reply
 * causes a reset. */
static bool has_stale_input(const struct client *client, uint64_t now_us) {
    const struct server *server = client->server;
    bool follows_gap = now_us < server->client_list->suspect_until_us ||
                       now_us - server->turn_began_us > HANGUPS_GAP_US;
    return UNLIKELY(follows_gap) && now_us - client->replied_us > HANGUPS_GAP_US &&
           hangups_has_stale_input(&client->hangup);
}

static void note_probe(struct client *client) {
    bool is_probe = client->unauthenticated && agent_is_probe(client->session);
    client->server->client_list->probe_count += (uint64_t)is_probe - client->is_probe;
    client->is_probe = is_probe;
}

static void note_read(struct client *client, uint64_t now_us) {
    if (UNLIKELY(now_us - client->active_us > QUICK_READ_US))
        client->quick_reads = 0;
    else if (UNLIKELY(client->quick_reads < QUICK_READS_OF_BUSY))
        client->quick_reads++;
    client->active_us = now_us;
}

/* Runs the commands in the query buffer. */
static void run_input(struct client *client) {
    struct server *server = client->server;
    struct session *session = client->session;
    struct replica_moment moment = server_moment(server); /* after the read: SAFETY 6 */
    note_read(client, moment.now_us);
    client->may_hold = false;
    if (hold_is_active(&client->hold)) release_hold(client, moment);
    bool was_idle = session->queue.count == 0 && session->output.size == 0;
    if (was_idle && has_stale_input(client, moment.now_us)) session->is_stale = true;
    bool has_borrowed = was_idle && lend_spare_output(client);
    replica_client_received(server->replica, session, 0, moment);
    if (UNLIKELY(client->unauthenticated)) note_probe(client);
    hangups_review(&server->client_list->hangups, &client->hangup);
    if (has_borrowed && session->output.size == 0) reclaim_output(client);
    if (session->output.size >= LARGE_OUTPUT_BYTES && session->queue.count == 0)
        client_flush(client, moment);
    if (was_idle && session->queue.count > 0) {
        (void)consider_holding(client, moment.now_us);
        client->may_hold = hold_may_follow(session);
    }
    if (session->input.size > server->max_input_bytes)
        server->max_input_bytes = session->input.size;
    if (UNLIKELY(client->quick_reads < QUICK_READS_OF_BUSY)) session_free_input(session);
    if (session->ending != SESSION_STAYS)
        client_stop_reading(client);
    else if (!replica_client_may_read(server->replica, session))
        pause_reading(client);
}

/* Also takes whatever a TLS stream has read ahead, because no poll reports that. */
static void handle_receipt(struct client *client, enum receipt receipt) {
    for (; receipt == RECEIPT_BYTES; receipt = receive(client)) {
        run_input(client);
        if (client->closing || client->session->ending != SESSION_STAYS) return;
        if (!stream_has_input(&client->stream)) return;
    }
    if (receipt == RECEIPT_END) end_input(client);
    if (receipt == RECEIPT_ERROR) client_close_later(client);
}

/* libev tells the last event of a poll first. Clients are served in the order in which the kernel
 * saw them: a command that was sent after another, on another connection, runs after it. */
static void on_readable(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    (void)events;
    struct client *client = watcher->data;
    client->readable_next = client->server->client_list->readable;
    client->server->client_list->readable = client;
}

/* Reads from several sockets before it runs their commands, so that the cache misses of their keys
 * overlap. After a slow command the replica holds the rest of the group until the next turn. */
static void read_group(struct server *server) {
    struct client_list *list = server->client_list;
    struct session *sessions[READ_GROUP];
    enum receipt receipts[READ_GROUP];
    uint32_t count = 0;
    while (list->readable != NULL && count < READ_GROUP) {
        struct client *client = list->readable;
        list->readable = client->readable_next;
        if (!ev_is_active(&client->read_watcher)) continue; /* closing, or stopped meanwhile */
        sessions[count] = client->session;
        receipts[count++] = receive(client);
    }
    hangups_poll(&list->hangups);
    if (count > 1) prefetch_sessions(server->replica, sessions, count);
    for (uint32_t i = 0; i < count; i++) {
        struct client *client = sessions[i]->owner;
        if (!client->closing) handle_receipt(client, receipts[i]);
    }
}

/* --- input from I/O threads ------------------------------------------------------------------- */

/* Sessions whose input is buffered and has not run yet, as in read_group(). */
struct input_group {
    struct session *sessions[READ_GROUP];
    uint32_t count;
};

static bool group_has(const struct input_group *group, const struct client *client) {
    for (uint32_t i = 0; i < group->count; i++)
        if (group->sessions[i] == client->session) return true;
    return false;
}

static void run_group(struct server *server, struct input_group *group) {
    if (group->count > 1) prefetch_sessions(server->replica, group->sessions, group->count);
    for (uint32_t i = 0; i < group->count; i++) {
        struct client *client = group->sessions[i]->owner;
        if (!client->closing) run_input(client);
        if (takes_input(client) && !client->paused) renew_credit(client);
    }
    group->count = 0;
}

static bool takes_thread_input(const struct client *client) {
    return takes_input(client) && client->session->ending == SESSION_STAYS;
}

/* A paused client still gets the input that its thread has read, which the credit limits. The query
 * buffer takes what one read from a socket would, and that runs before more is added. */
static void buffer_input(struct client *client, struct bytes input, struct input_group *group) {
    struct server *server = client->server;
    server->statistics.reads++;
    server->statistics.thread_reads[client_thread(client)]++;
    server->statistics.input_bytes += input.size;
    while (input.size > 0) {
        if (group->count == READ_GROUP || group_has(group, client)) run_group(server, group);
        if (!takes_thread_input(client)) return;
        size_t size = 0;
        char *room = session_input_room(client->session, &size);
        if (size > input.size) size = input.size;
        memcpy(room, input.data, size);
        totals_activate(&server->client_list->tally, &client->share);
        replica_client_buffered(server->replica, client->session, size);
        group->sessions[group->count++] = client->session;
        input = bytes_slice(input, size, SIZE_MAX);
    }
}

static void handle_event(struct client *client, enum io_event_kind kind) {
    if (kind == IO_EVENT_FAILED) {
        client_close_later(client);
    } else if (kind == IO_EVENT_SENT) {
        client->write_blocked = false;
        client_flush(client, server_moment(client->server));
    } else if (takes_thread_input(client)) {
        end_input(client);
    }
}

/* The peers' sockets were read after the poll, so they may have brought an element that was pushed
 * after its client had left. */
static void poll_without_input(struct server *server) {
    struct hangups *hangups = &server->client_list->hangups;
    if (LIKELY(hangups->count == 0)) return;
    if (waiters_count(storages_waiters(replica_storages(server->replica))) > 0 ||
        replica_gateway_has_blocked(server->replica))
        hangups_poll(hangups);
}

/* After a slow command, the remaining events wait for the next turn (SAFETY 16). */
static __attribute__((noinline)) void read_from_threads(struct server *server) {
    struct input_group group = {0};
    struct io_event event;
    io_threads_collect(server->io_threads);
    uint32_t taken = 1;
    for (; io_threads_next(server->io_threads, &event); taken++) {
        if (taken == 1) hangups_poll(&server->client_list->hangups);
        if (event.kind == IO_EVENT_INPUT) {
            buffer_input(event.owner, event.input, &group);
        } else {
            run_group(server, &group);
            handle_event(event.owner, event.kind);
        }
        if (taken % READ_GROUP != 0) continue;
        run_group(server, &group);
        if (watchdog_turn_is_long(server->watchdog)) break;
    }
    run_group(server, &group);
    if (taken == 1) poll_without_input(server);
}

/* Nothing is owed to it, and the next bytes in its socket begin a command. */
static bool is_between_commands(const struct client *client) {
    const struct session *session = client->session;
    return ev_is_active(&client->read_watcher) && session->ending == SESSION_STAYS &&
           !session->memory.is_parsing && !session->paused && session->queue.count == 0 &&
           session->input_consumed == session->input.size &&
           !request_is_partial(&session->parser) && !has_unsent(client);
}

size_t client_peek(struct client *client, char *at, size_t room) {
    if (!is_between_commands(client)) return 0;
    client->server->client_list->has_peeked |= client->uses_tls;
    ssize_t count = stream_peek(&client->stream, at, room);
    return count > 0 ? (size_t)count : 0;
}

void client_answer_peeked(struct client *client, char *peeked, size_t size, struct bytes reply) {
    ssize_t sent = stream_read(&client->stream, peeked, size) == (ssize_t)size
                       ? stream_write(&client->stream, reply.data, reply.size)
                       : -1;
    /* Its socket is full of earlier replies only if the client does not read them. */
    if (sent != (ssize_t)reply.size || stream_is_unsent(&client->stream))
        client_close_later(client);
}

static void read_peeked(struct server *server) {
    server->client_list->has_peeked = false;
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if (ev_is_active(&client->read_watcher) && stream_has_input(&client->stream))
            handle_receipt(client, receive(client));
}

bool clients_have_peeked(const struct server *server) {
    return server->client_list->has_peeked;
}

/* After a slow command the peers come first again (SAFETY 16); epoll tells once more of whoever was
 * not read from, in the same order. */
void clients_read(struct server *server) {
    if (UNLIKELY(server->turn_began_us - server->client_list->read_us > HANGUPS_GAP_US))
        server->client_list->suspect_until_us = server->turn_began_us + HANGUPS_GAP_US;
    server->client_list->read_us = server->turn_began_us;
    if (UNLIKELY(server->client_list->has_peeked)) read_peeked(server);
    if (server->io_threads != NULL)
        read_from_threads(server);
    else if (server->client_list->readable == NULL)
        poll_without_input(server);
    while (server->client_list->readable != NULL) {
        read_group(server);
        if (watchdog_turn_is_long(server->watchdog)) server->client_list->readable = NULL;
    }
    if (server->io_threads != NULL && io_threads_are_polling(server->io_threads)) return;
    replica_note_poll(server->replica, server->client_list->poll);
    server->client_list->poll = 0;
}

bool clients_begin_poll(struct server *server) {
    struct client_list *list = server->client_list;
    if (list->poll != 0) return false;
    list->poll = replica_wanted_poll(server->replica);
    if (list->poll != 0 && server->io_threads != NULL) io_threads_poll(server->io_threads);
    return list->poll != 0 && server->io_threads == NULL;
}

/* --- beginning ------------------------------------------------------------------------------- */

void client_set_socket_options(const struct server *server, int fd) {
    int on = 1, interval = (int)CONFIG_NUMBER(&server->config, TCP_KEEPALIVE);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (interval == 0) return;
    int between = interval / 3 > 0 ? interval / 3 : 1, probes = 3;
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &interval, sizeof(interval));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &between, sizeof(between));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

static void reject(struct server *server, struct stream *stream, const char *text) {
    server->statistics.connections_rejected++;
    if (stream_write(stream, text, strlen(text)) < 0)
        log_line(&server->log, LOG_LEVEL_DEBUG, "a rejected client left before it was told why");
    stream_close(stream);
}

static bool is_kept_out_by_protected_mode(const struct server *server, bool is_local) {
    return CONFIG_IS_ON(&server->config, PROTECTED_MODE) && !is_local &&
           !server_has_password(server);
}

/* Every agent has a probe here, which has no password. They may take half of maxclients before they
 * keep other clients from logging in. */
static uint64_t limited_unauthenticated(const struct server *server) {
    uint64_t probes = server->client_list->probe_count, most = server->maxclients / 2;
    return server->unauthenticated_count - (probes < most ? probes : most);
}

/* NULL, or what a client that may not stay is told. */
static const char *why_rejected(const struct server *server, bool is_local) {
    bool has_password = server_has_password(server);
    if (server->client_count + server->sentinel_client_count >= server->maxclients)
        return "-ERR max number of clients reached\r\n";
    if (has_password && limited_unauthenticated(server) >=
                            (uint64_t)CONFIG_NUMBER(&server->config, UNAUTHENTICATED_MAXCLIENTS))
        return "-ERR max number of unauthenticated clients reached\r\n";
    return is_kept_out_by_protected_mode(server, is_local) ? protected_mode_text : NULL;
}

/* Its certificate may say who it is. */
static bool is_certified(const struct client *client) {
    return CONFIG_NUMBER(&client->server->config, TLS_AUTH_CLIENTS_USER) != 0 &&
           client->certificate_name.size > 0;
}

void client_log_in(struct client *client) {
    struct server *server = client->server;
    struct session *session = client->session;
    bool is_operator = client->door == DOOR_ADMIN;
    replica_session_log_in(server->replica, session, is_operator ? USER_OPERATOR : USER_DEFAULT);
    session->authenticated = is_operator || server_lets_in(server);
    if (is_certified(client)) {
        session->authenticated = true; /* nothing is done before that is found out */
        session_await_user(session);
    } else if (!is_operator) {
        replica_session_confirm_login(server->replica, session);
    }
    if (is_operator) session->names = server->registry; /* renamed commands, too */
}

void client_review_login(struct session *session) {
    struct client *client = session->owner;
    struct server *server = client->server;
    if (!session->login.rests_on_password)
        session->authenticated = session->authenticated && server_lets_in(server);
    else if (!auth_cache_judges(server))
        session->authenticated =
            logins_still_accept(server, session->user, session->login.password);
    client_note_authentication(client);
    if (session->ending != SESSION_STAYS ||
        !is_kept_out_by_protected_mode(server, client->is_local))
        return;
    server->statistics.connections_rejected++;
    replica_client_push(server->replica, session, bytes_of_text(protected_mode_text));
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
}

bool client_is_in(struct client *client) {
    if (LIKELY(client->session->authenticated)) return true;
    if (!server_lets_in(client->server)) return false;
    client_log_in(client);
    client->session->is_tolerated = !is_certified(client);
    client_note_authentication(client);
    return true;
}

void client_accept(struct server *server, struct stream stream, enum client_door door,
                   enum port_purpose purpose) {
    bool is_local = door != DOOR_PORT || address_is_near(stream.fd);
    const char *reason = door == DOOR_ADMIN ? NULL : why_rejected(server, is_local);
    server->statistics.connections_received++;
    if (reason != NULL) {
        reject(server, &stream, reason);
        return;
    }
    struct client *client = memory_allocate_zeroed(sizeof(*client));
    struct replica_moment moment = server_moment(server);
    client->server = server;
    client->stream = stream;
    if (stream.tls != NULL) (void)tls_peer_name(stream.tls, &client->certificate_name);
    client->door = door;
    client->purpose = purpose;
    client->is_local = is_local;
    client->uses_tls = stream.tls != NULL;
    client->opened_us = client->active_us = moment.now_us;
    client->session = replica_client_open(server->replica, client, moment);
    client->session->server = server;
    client->session->is_standalone = client_ports_are_standalone(&server->config, purpose);
    client_log_in(client);
    client->unauthenticated = !client->session->authenticated;
    server->unauthenticated_count += client->unauthenticated;
    client->previous = server->client_list->last;
    if (server->client_list->last != NULL)
        server->client_list->last->next = client;
    else
        server->clients = client;
    server->client_list->last = client;
    server->client_count++;
    client->share.session = client->session;
    totals_activate(&server->client_list->tally, &client->share);
    if (door == DOOR_PORT) client_set_socket_options(server, stream.fd);
    ev_io_init(&client->read_watcher, on_readable, stream.fd, EV_READ);
    ev_io_init(&client->write_watcher, on_writable, stream.fd, EV_WRITE);
    client->read_watcher.data = client->write_watcher.data = client;
    /* Sockets before timers (SAFETY 16). */
    ev_set_priority(&client->read_watcher, 1);
    if (server->io_threads != NULL && !server->busy.is_polling) {
        client->connection = io_connection_open(server->io_threads, stream, client);
        client->stream.tls = NULL;
    }
    server->client_list->thread_clients[client_thread(client)]++;
    client->hangup = (struct hangup_client){.replica = server->replica,
                                            .session = client->session,
                                            .stream = &client->stream,
                                            .connection = client->connection};
    start_reading(client);
}

void client_set_monitor(struct client *client, bool monitors) {
    if (client->session->monitors == monitors) return;
    client->session->monitors = monitors;
    if (monitors)
        client->server->monitor_count++;
    else
        client->server->monitor_count--;
}

void client_note_authentication(struct client *client) {
    bool unauthenticated = !client->session->authenticated;
    if (unauthenticated == client->unauthenticated) return;
    client->unauthenticated = unauthenticated;
    if (unauthenticated)
        client->server->unauthenticated_count++;
    else
        client->server->unauthenticated_count--;
    note_probe(client);
}

/* --- from time to time ----------------------------------------------------------------------- */

/* The reply of a dirty session is about to be sent. */
static bool is_timed_out(const struct client *client, uint64_t now_us) {
    const struct config *config = &client->server->config;
    uint64_t idle_s = (now_us - last_activity_us(client)) / 1000000;
    uint64_t timeout_s = (uint64_t)CONFIG_NUMBER(config, TIMEOUT);
    uint64_t unauthenticated_s = (uint64_t)CONFIG_NUMBER(config, UNAUTHENTICATED_TIMEOUT);
    bool waits = client->session->monitors || client_class(client) != CONFIG_CLASS_NORMAL ||
                 client->session->queue.count > 0 || client->session->dirty ||
                 session_awaits_index(client->session);
    if (timeout_s != 0 && !waits && idle_s > timeout_s) return true;
    return client->unauthenticated && unauthenticated_s != 0 &&
           (now_us - client->opened_us) / 1000000 >= unauthenticated_s;
}

/* After its end of input, a client may still be reading. A reset shows that it is not. Without one,
 * it has a second for a command that may never end, such as WAIT without a timeout. */
static bool is_gone(struct client *client, uint64_t now_us) {
    const struct session *session = client->session;
    if (session->task != NULL && session->task->may_never_end && session->output.size == 0 &&
        !client_is_sending(client) && now_us - last_activity_us(client) > 1000000)
        return true;
    struct pollfd poller = {.fd = client->stream.fd};
    return poll(&poller, 1, 0) > 0 && (poller.revents & (POLLERR | POLLHUP)) != 0;
}

static void look_at(struct client *client, uint64_t now_us) {
    struct session *session = client->session;
    if (client->closing) return;
    /* Backpressure may keep the end of its input unread, and its wait no longer times out. */
    bool has_left_wait = session->departure != DEPARTURE_NONE && session_waits_for_keys(session);
    if ((has_left_wait || client->input_ended) &&
        (is_answered(client) || is_gone(client, now_us))) {
        client_close_later(client);
    } else if (is_timed_out(client, now_us)) {
        log_line(&client->server->log, LOG_LEVEL_VERBOSE, "Closing idle client");
        client_dismiss(client);
    } else if (over_output_limit(client, now_us)) {
        close_over_limit(client);
    } else if (now_us - last_activity_us(client) > IDLE_US) {
        session_free_spare(session);
    } else if (now_us - client->active_us > QUICK_READ_US ||
               session->input.capacity > KEPT_INPUT_BYTES) {
        session_free_input(session);
    }
}

void clients_cron(struct server *server) {
    uint64_t per_second = (uint64_t)CONFIG_NUMBER(&server->config, HZ);
    uint64_t count = server->client_count / per_second + 1;
    uint64_t now_us = clock_us();
    buffer_clear(&server->client_list->spare_output); /* An idle server keeps none. */
    for (uint64_t i = 0; i < count && server->clients != NULL; i++) {
        if (server->client_list->cron_cursor == NULL)
            server->client_list->cron_cursor = server->clients;
        struct client *client = server->client_list->cron_cursor;
        server->client_list->cron_cursor = client->next;
        look_at(client, now_us);
        replica_client_recount(client->session);
        totals_review(&server->client_list->tally, &client->share);
    }
    clients_close_marked(server);
}

struct client_totals clients_totals(const struct server *server) {
    struct client_totals totals = totals_read(&server->client_list->tally);
    totals.commands -= server->commands_before;
    return totals;
}

uint32_t clients_of_thread(const struct server *server, uint32_t thread) {
    return server->client_list->thread_clients[thread];
}

/* --- CLIENT LIST ----------------------------------------------------------------------------- */

void client_append_flags(const struct client *client, struct buffer *out) {
    const struct session *session = client->session;
    size_t before = out->size;
    if (client->session->monitors) buffer_append_byte(out, 'O');
    if (client->is_replica) buffer_append_byte(out, 'S');
    if (client_class(client) == CONFIG_CLASS_PUBSUB) buffer_append_byte(out, 'P');
    if (session->in_multi) buffer_append_byte(out, 'x');
    if (session_is_blocked(session)) buffer_append_byte(out, 'b');
    if (session->tracking != 0) buffer_append_byte(out, 't');
    if (session->tracking & TRACKING_BROKEN) buffer_append_byte(out, 'R');
    if (session->tracking & TRACKING_BROADCAST) buffer_append_byte(out, 'B');
    if (session->watch_is_hit) buffer_append_byte(out, 'd');
    if (session->ending == SESSION_ENDS_AFTER_OUTPUT) buffer_append_byte(out, 'c');
    if (client->door != DOOR_PORT) buffer_append_byte(out, 'U');
    if (session->memory.no_evict) buffer_append_byte(out, 'e');
    if (session->no_touch) buffer_append_byte(out, 'T');
    if (out->size == before) buffer_append_byte(out, 'N');
}

static unsigned count_watches(const struct session *session) {
    unsigned count = 0;
    for (const struct watch *watch = session->watches; watch != NULL; watch = watch->next)
        count++;
    return count;
}

/* Redis's line. Its constants are the truth here: argv-mem, arguments lie in the query buffer; rbp
 * and oll, output is one buffer that grows and is given back, whole in rbs, and what it holds in
 * obl and omem. */
void client_describe(const struct client *client, struct buffer *out) {
    const struct session *session = client->session;
    bool as_redis_8 = storages_replies_as_redis_8(replica_storages(client->server->replica));
    char peer[CLIENT_ADDRESS_SIZE], own[CLIENT_ADDRESS_SIZE];
    uint64_t now_us = clock_us();
    client_peer_address(client, peer);
    client_own_address(client, own);
    struct bytes user =
        storages_user_name(replica_storages(client->server->replica), session->user);
    size_t omem = unsent_bytes(client) + client_thread_bytes(client);
    buffer_append_format(out, "id=%llu addr=%s laddr=%s fd=%d name=%.*s age=%llu idle=%llu flags=",
                         (unsigned long long)session->id, peer, own, client->stream.fd,
                         (int)session->name.size, session->name.data,
                         (unsigned long long)((now_us - client->opened_us) / 1000000),
                         (unsigned long long)((now_us - client->active_us) / 1000000));
    client_append_flags(client, out);
    buffer_append_format(out, " db=%u sub=%u psub=%u ssub=%u multi=%d", session->db,
                         session_subscriptions(session, TOPIC_CHANNEL),
                         session_subscriptions(session, TOPIC_PATTERN),
                         session_subscriptions(session, TOPIC_SHARDED),
                         session->in_multi ? (int)session->multi_count : -1);
    if (as_redis_8) buffer_append_format(out, " watch=%u", count_watches(session));
    buffer_append_format(out, " qbuf=%zu qbuf-free=%zu", session->input.size,
                         session->input.capacity - session->input.size);
    buffer_append_format(out, " argv-mem=0 multi-mem=%zu rbs=%zu rbp=0 obl=%zu oll=0 omem=%zu",
                         session->multi.capacity, session->output.capacity, unsent_bytes(client),
                         omem + (size_t)client->replica_lag_bytes);
    if (as_redis_8)
        buffer_append_format(out, " omem-shared=%llu omem-unshared=%zu",
                             (unsigned long long)client->replica_lag_bytes, omem);
    buffer_append_format(
        out, " tot-mem=%zu events=%s%s cmd=%s user=%.*s redir=%lld resp=%u",
        replica_client_memory(session), takes_input(client) && !client->paused ? "r" : "",
        client->write_blocked ? "w" : "",
        session->last_command == NULL ? "NULL" : session->last_command->name, (int)user.size,
        user.data, session->tracking == 0 ? -1 : (long long)session->tracking_target,
        session->protocol);
    buffer_append_format(out, " lib-name=%.*s lib-ver=%.*s", (int)session->library_name.size,
                         session->library_name.data, (int)session->library_version.size,
                         session->library_version.data);
    if (as_redis_8)
        buffer_append_format(out, " io-thread=%u tot-net-in=%llu tot-net-out=%llu tot-cmds=%llu",
                             client_thread(client), (unsigned long long)session->input_bytes,
                             (unsigned long long)session->output_bytes,
                             (unsigned long long)session->commands_processed);
}
