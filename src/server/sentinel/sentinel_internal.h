/* sentinel_internal.h: what the files of this folder share.
 *
 * Socket events only put a connection on the ready list. All reading, running and closing happens
 * in sentinel_tend(), after the topology was refreshed. */
#pragma once

#include "src/sentinel/session.h"
#include "src/server/net/sockets.h"
#include "src/server/net/stream.h"
#include "src/server/psync/own_command.h"
#include "src/server/sentinel/sentinel.h"

struct sentinel_client {
    struct sentinel_session session;
    struct server *server;
    struct stream stream;
    struct ev_io reader, writer;
    struct sentinel_client *next, *previous, *next_ready;
    bool is_ready, has_input, input_ended, must_close;
    uint64_t progress_us;
    bool has_user; /* it has authenticated as a user of the cluster */
    uint32_t user;
    int64_t spared_ms; /* a CLIENT KILL USER up to this time came before that login */
    struct used_password password;
};

struct sentinel_listener {
    struct ev_io watcher;
    struct server *server;
    bool is_tls;
};

/* The SENTINEL FAILOVER in progress on this node. */
struct sentinel_failover {
    enum { FAILOVER_NONE, FAILOVER_TRANSFERS, FAILOVER_UNPAUSES, FAILOVER_ENDED } step;
    struct sentinel_client *client; /* NULL if it has left; the failover continues */
    uint64_t operation, deadline_us;
    bool may_unpause; /* the client's user may run CLIENT UNPAUSE */
    struct own_command unpause;
    const char *error; /* FAILOVER_ENDED: the reply, or NULL for OK */
};

struct sentinel {
    struct sentinel_tracker tracker;
    struct sentinel_service service;
    char id[SENTINEL_ID_SIZE];
    struct ev_timer wake_timer; /* runs while something waits for a short time */
    uint64_t refreshed_us, swept_us;
    uint32_t seen_leader, seen_phase; /* a change of either refreshes the topology at once */
    struct sentinel_failover failover;

    struct sentinel_listener listeners[2 * SOCKETS_MAX];
    uint32_t listener_count;
    struct tls_worker *handshakes; /* NULL until the first TLS client */

    struct sentinel_client *clients, *first_ready, *last_ready;
    uint64_t last_client_id, rejected_clients;
};

/* --- sentinel_listener.c --------------------------------------------------------------------- */
bool sentinel_listeners_open(struct server *server, struct buffer *error) MUST_USE;
void sentinel_listeners_close(struct server *server);
/* Accepts connections again after a shortage of descriptors. */
void sentinel_listeners_resume(struct server *server);
uint64_t sentinel_clients_max(const struct server *server);

/* --- sentinel_client.c ----------------------------------------------------------------------- */
void sentinel_client_open(struct server *server, struct stream stream);
void sentinel_client_mark_ready(struct sentinel_client *client);
/* Serves the ready clients, but leaves the rest for later once the iteration has taken long. */
void sentinel_clients_serve(struct server *server);
/* Marks for closing the clients that are killed, or stalled, idle or unauthenticated too long. */
void sentinel_clients_sweep(struct server *server);
void sentinel_clients_close(struct server *server);
/* Callbacks of struct sentinel_service. */
struct sentinel_session *sentinel_next_session(const struct sentinel_session *asking,
                                               const struct sentinel_session *previous);
void sentinel_disconnect(struct sentinel_session *session);

/* --- sentinel_access.c: mostly the callbacks of struct sentinel_service ----------------------- */
bool sentinel_has_password(const struct server *server);
/* Whether the log has a CLIENT KILL USER for this client's login. */
bool sentinel_is_killed(struct sentinel_client *client);
const char *sentinel_authenticate(struct sentinel_session *session,
                                  const struct sentinel_credentials *credentials);
const char *sentinel_authorize_failover(struct sentinel_session *session);
const char *sentinel_authorize_command(struct sentinel_session *session, const char *name);
const char *sentinel_fail_over(struct sentinel_session *session);
/* Call after the topology was refreshed. */
void sentinel_tend_failover(struct server *server);
/* Stops waiting for the failover; the transfer itself continues. */
void sentinel_forget_failover(struct server *server);

/* --- sentinel_view.c ------------------------------------------------------------------------- */
/* The leader, if this node serves; otherwise 0. */
uint32_t sentinel_known_leader(const struct server *server);
void sentinel_read_topology(const struct server *server, struct sentinel_topology *topology);
/* 40 hexadecimal digits that identify a member across restarts. */
void sentinel_format_id(const char uuid[static MEMBER_UUID_SIZE], uint32_t id,
                        char text[static SENTINEL_ID_SIZE]);
