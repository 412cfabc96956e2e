/* client.h: one client's socket and what the server knows about it; its requests and replies are
 * in the session.
 *
 * Ownership: the server's list owns clients. A client is never freed inside an event or a command:
 * client_close_later() puts it on a list that is emptied when the turn ends. */
#pragma once

#include "src/server/client/hangups.h"
#include "src/server/client/hold.h"
#include "src/server/client/totals.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/net/stream.h"
#include "src/server/state/server_state.h"
#include "storages/core/command/command.h"

enum { CLIENT_ADDRESS_SIZE = 128 };

struct client {
    struct ev_io read_watcher, write_watcher;
    struct server *server;
    struct session *session;
    struct client *next, *previous; /* by age */
    struct client *closing_next, *paused_next, *readable_next;
    struct stream stream;             /* with an I/O thread: only the descriptor, for queries */
    struct io_connection *connection; /* NULL: the event loop reads and writes the socket */
    struct buffer certificate_name;   /* the common name of its verified certificate, or empty */
    char *peer_address, *own_address; /* owned; NULL until they have been printed */
    uint64_t opened_us, active_us;
    uint64_t replied_us;          /* when its output was last written */
    uint64_t soft_limit_since_us; /* 0: below the soft output limit */
    uint64_t taken_bytes;         /* of its replies, when it was last looked at while stopping; */
    uint64_t taken_us;            /* and since when it has been as many; 0: not looked at yet */
    uint64_t release_wait_us;     /* see release_waits() */
    struct hold hold;
    struct client_share share;
    struct hangup_client hangup;
    enum client_door door;
    enum port_purpose purpose;
    bool is_local, uses_tls;
    bool unauthenticated; /* counted as such */
    bool is_probe;        /* and it belongs to an agent, which checks this node with it */
    bool write_blocked;   /* the socket takes no more: a watcher or its I/O thread will report */
    bool paused;          /* back-pressure: in the server's paused list */
    bool input_ended;     /* the client has sent all it will: closed when it is answered */
    bool input_stopped;   /* client_stop_reading() */
    bool closing;
    bool is_dismissed;      /* by clients_release_resenders() */
    uint8_t quick_reads;    /* in a row, up to QUICK_READS_OF_BUSY */
    bool had_large_output;  /* in its last send: it borrows the spare output buffer */
    bool may_hold;          /* hold_may_follow() after its last input */
    bool awaits_maxmemory;  /* its output is held: startup_driver_hold_for_maxmemory() */
    bool follows_redirects; /* CLIENT CAPA redirect */

    /* src/server/psync/link.h */
    bool is_replica;                          /* it has sent SYNC or PSYNC */
    struct psync_link *psync_link;            /* NULL: it has sent no replication command */
    void (*on_closed)(struct client *client); /* frees that; or NULL */
    uint64_t replica_lag_bytes;               /* of the stream, not yet in its output buffer */
};

/* The number of the I/O thread that has its socket; 0: the event loop has it. */
static inline uint32_t client_thread(const struct client *client) {
    return client->connection == NULL ? 0 : io_connection_thread(client->connection);
}

static inline struct session *call_session(const struct command_call *call) {
    return call->session;
}
static inline struct client *call_client(const struct command_call *call) {
    return call_session(call)->owner;
}
static inline struct server *call_server(const struct command_call *call) {
    return call_session(call)->server;
}

struct client_list *client_list_create(void);
void client_list_destroy(struct client_list *list); /* NULL is allowed. */

/* TCP_NODELAY, and keepalive as configured. */
void client_set_socket_options(const struct server *server, int fd);
/* Takes over a fresh non-blocking socket; with TLS its handshake is done. */
void client_accept(struct server *server, struct stream stream, enum client_door door,
                   enum port_purpose purpose);
/* As whoever it is without a word from it: whom its door lets in, or the default user. */
void client_log_in(struct client *client);
/* replica_config.review_login */
void client_review_login(struct session *session);
/* It has logged in; or the default user needs no password any more. */
bool client_is_in(struct client *client);
void client_close_later(struct client *client);
/* The same because of the client itself, so that an agent does not move it to another node. */
void client_dismiss(struct client *client);
/* Runs no further input of this client. */
void client_stop_reading(struct client *client);
/* Reads from those that this turn's poll found readable, in the order in which it did. */
void clients_read(struct server *server);
/* Serves replica_wanted_poll(), at the end of a turn. True if the loop's poll must not wait. */
bool clients_begin_poll(struct server *server);
void clients_close_marked(struct server *server);
void clients_close_all(struct server *server);
/* Writes the session's output once, as far as the socket takes it, unless it is held (hold.h). */
void client_flush(struct client *client, struct replica_moment moment);
/* Whether some of its output is not in the socket yet. If so, the event loop wakes up when that
 * changes. */
bool client_is_sending(struct client *client);
/* The bytes of output that wait in its I/O thread. */
size_t client_thread_bytes(const struct client *client);
/* replica_config.driver_memory, driver_output and evicted */
size_t client_driver_output(const struct session *session);
size_t client_driver_memory(const struct session *session);
void client_note_evicted(struct session *session, size_t bytes);
/* For answers while a script keeps the event loop (busy.h). Copies input without consuming it.
 * Returns 0 if there is none, if the client has a command under way, or if an I/O thread has its
 * socket. */
size_t client_peek(struct client *client, char *at, size_t room);
/* Consumes the first `size` bytes of what was copied to `peeked`, and sends `reply` at once. */
void client_answer_peeked(struct client *client, char *peeked, size_t size, struct bytes reply);
/* Notifies the probes of agents that this node is alive, although it cannot answer them yet. */
void clients_report_busy(struct server *server);
/* Whether clients_read() has input that no poll will report. */
bool clients_have_peeked(const struct server *server);
/* Tries again for the clients whose output release_waits() has kept back. */
void clients_flush_waiting(struct server *server);
/* Releases the go-redis connections that were opened before then: busy ones after a reply, and the
 * others at once. Call it every few milliseconds, until they have had time for that. */
void clients_release_resenders(struct server *server, uint64_t before_us);
/* Whether it has taken any of its replies since this was first asked, or in the last second. */
bool client_takes_replies(struct client *client, uint64_t now_us);
/* Reads again from those that back-pressure had stopped and that may go on. */
void clients_resume(struct server *server);
/* Before the apply of each event-loop iteration. When the leader is lost or replaced, finds the
 * waiting clients that have hung up, because their sockets may not be read before their commands
 * run. Those with a blocking command are closed, so that it does not pop for nobody. */
void clients_note_leader(struct server *server);
/* Time-outs, soft limits, memory: each client about once a second. */
void clients_cron(struct server *server);

/* Commands count since the last CONFIG RESETSTAT. */
struct client_totals clients_totals(const struct server *server);
uint32_t clients_of_thread(const struct server *server, uint32_t thread); /* client_thread() */

enum config_client_class client_class(const struct client *client);
/* "127.0.0.1:1234", "[::1]:1234", "/path:0"; "?:0" if unknown. */
void client_peer_address(const struct client *client, char text[CLIENT_ADDRESS_SIZE]);
void client_own_address(const struct client *client, char text[CLIENT_ADDRESS_SIZE]);
/* The letters of the `flags` field of CLIENT LIST. */
void client_append_flags(const struct client *client, struct buffer *out);
/* The line of CLIENT LIST, without its end. */
void client_describe(const struct client *client, struct buffer *out);
/* Begins or ends to show it all commands (MONITOR). */
void client_set_monitor(struct client *client, bool monitors);
/* Authentication changed. */
void client_note_authentication(struct client *client);
