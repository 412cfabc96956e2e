/* sentinel.c: see sentinel.h. */
#include <inttypes.h>

#include "base/memory.h"
#include "src/server/client/appearance.h"
#include "src/server/client/client.h"
#include "src/server/sentinel/sentinel_internal.h"
#include "storages/core/structures/source_state.h"

/* Without clients to answer or a change of leader, the topology is read at most this often. */
static const uint64_t refresh_us = 10 * 1000;
static const uint64_t sweep_us = 1000 * 1000;

/* --- INFO ------------------------------------------------------------------------------------ */

static const struct server *server_of(const struct sentinel_session *session) {
    return ((const struct sentinel_client *)session->owner)->server;
}

static void describe_server(const struct sentinel_session *session, struct buffer *out) {
    const struct server *server = server_of(session);
    int64_t port = session->viewpoint.is_tls ? CONFIG_NUMBER(&server->config, SENTINEL_TLS_PORT)
                                             : CONFIG_NUMBER(&server->config, SENTINEL_PORT);
    buffer_append_format(out,
                         "hamok_version:%s\r\nrun_id:%s\r\ntcp_port:%" PRId64
                         "\r\nuptime_in_seconds:%" PRIu64 "\r\n",
                         HAMOK_VERSION, server->run_id, port,
                         (clock_us() - server->started_us) / 1000000);
}

static void describe_clients(const struct sentinel_session *session, struct buffer *out) {
    const struct server *server = server_of(session);
    buffer_append_format(out,
                         "connected_clients:%" PRIu64 "\r\nmaxclients:%" PRIu64
                         "\r\nrejected_connections:%" PRIu64 "\r\n",
                         server->sentinel_client_count, sentinel_clients_max(server),
                         server->sentinel->rejected_clients);
}

/* --- CLIENT PAUSE ---------------------------------------------------------------------------- */

static void pause_clients(struct sentinel_session *asking, uint64_t until_us) {
    server_of(asking)->sentinel->service.paused_until_us = until_us;
}

/* --- opening and closing --------------------------------------------------------------------- */

/* It only ends the poll; sentinel_tend() does the work. */
static void on_wake(struct ev_loop *loop, struct ev_timer *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

bool sentinel_open(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    if (CONFIG_NUMBER(config, SENTINEL_PORT) == 0 && CONFIG_NUMBER(config, SENTINEL_TLS_PORT) == 0)
        return true;
    struct sentinel *sentinel = memory_allocate_zeroed(sizeof(*sentinel));
    server->sentinel = sentinel;
    sentinel_tracker_init(&sentinel->tracker, server->turn_began_us);
    sentinel->service = (struct sentinel_service){
        .tracker = &sentinel->tracker,
        .sentinel_id = sentinel->id,
        .authenticate = sentinel_authenticate,
        .authorize_failover = sentinel_authorize_failover,
        .authorize_command = sentinel_authorize_command,
        .next_session = sentinel_next_session,
        .disconnect = sentinel_disconnect,
        .pause = pause_clients,
        .fail_over = sentinel_fail_over,
        .describe_server = describe_server,
        .describe_clients = describe_clients,
    };
    ev_timer_init(&sentinel->wake_timer, on_wake, 0., (double)refresh_us / 1e6);
    return sentinel_listeners_open(server, error);
}

void sentinel_close(struct server *server) {
    if (server->sentinel == NULL) return;
    sentinel_listeners_close(server);
    sentinel_clients_close(server);
    sentinel_forget_failover(server);
    ev_timer_stop(server->loop, &server->sentinel->wake_timer);
    memory_release(server->sentinel);
    server->sentinel = NULL;
    server->sentinel_client_count = 0;
}

/* --- following the cluster ------------------------------------------------------------------- */

static void notify(struct sentinel *sentinel, struct sentinel_client *client,
                   const struct sentinel_changes *changes) {
    struct sentinel_session *session = &client->session;
    size_t before = session->output.size;
    for (uint32_t i = 0; i < changes->count && !client->must_close; i++)
        client->must_close =
            !sentinel_session_publish(session, &sentinel->service, &changes->events[i]);
    /* This node will not learn of the next master, so its subscribers should ask another. */
    if (changes->has_lost_master && session->subscription_count > 0) session->is_ending = true;
    if (session->is_held || session->is_ending || client->must_close ||
        session->output.size > before)
        sentinel_client_mark_ready(client);
}

static void refresh(struct server *server) {
    struct sentinel *sentinel = server->sentinel;
    struct sentinel_service *service = &sentinel->service;
    sentinel->refreshed_us = server->turn_began_us;
    service->master_names = CONFIG_STRING(&server->config, SENTINEL_MASTER_NAME);
    service->redis_version = appearance_redis_version(server);
    service->requires_password = sentinel_has_password(server);
    sentinel_format_id(server->identity.node, server->identity.id, sentinel->id);

    struct sentinel_topology topology;
    struct sentinel_changes changes;
    enum sentinel_master_state before = sentinel->tracker.state;
    bool had_predecessor = sentinel_tracker_predecessor(&sentinel->tracker) != NULL;
    sentinel_read_topology(server, &topology);
    sentinel_tracker_update(&sentinel->tracker, &topology, &changes);
    bool pause_ends = service->paused_until_us != 0 && topology.now_us >= service->paused_until_us;
    if (pause_ends) service->paused_until_us = 0;
    const struct sentinel_node *predecessor = sentinel_tracker_predecessor(&sentinel->tracker);
    if (changes.count > 0 || sentinel->tracker.state != before || pause_ends ||
        had_predecessor != (predecessor != NULL))
        for (struct sentinel_client *client = sentinel->clients; client != NULL;
             client = client->next)
            notify(sentinel, client, &changes);
    sentinel_tend_failover(server);
    if (predecessor != NULL && predecessor->is_self)
        clients_release_resenders(server, sentinel->tracker.master_since_us);

    bool takes_writes =
        sentinel->tracker.state == SENTINEL_MASTER_UP && sentinel->tracker.master_id != 0;
    if (server->client_release != RELEASE_ALL)
        server->client_release = takes_writes ? RELEASE_NONE : RELEASE_REFUSED;
}

void sentinel_tend(struct server *server) {
    struct sentinel *sentinel = server->sentinel;
    if (LIKELY(sentinel == NULL)) return;
    if (server->stop_phase >= STOP_DRAINING) {
        sentinel_close(server);
        return;
    }
    uint64_t now_us = server->turn_began_us;
    if (now_us - sentinel->swept_us >= sweep_us) {
        sentinel->swept_us = now_us;
        sentinel_clients_sweep(server);
        sentinel_listeners_resume(server);
    }
    uint32_t leader = sentinel_known_leader(server);
    uint32_t phase = replica_followed_source(server->replica)->phase;
    if (leader == sentinel->seen_leader && phase == sentinel->seen_phase &&
        sentinel->first_ready == NULL && now_us - sentinel->refreshed_us < refresh_us)
        return;
    sentinel->seen_leader = leader;
    sentinel->seen_phase = phase;
    refresh(server);
    sentinel_clients_serve(server);
    if (sentinel_tracker_is_waiting(&sentinel->tracker) || sentinel->first_ready != NULL ||
        sentinel->failover.step != FAILOVER_NONE || sentinel->service.paused_until_us != 0)
        ev_timer_again(server->loop, &sentinel->wake_timer);
    else
        ev_timer_stop(server->loop, &sentinel->wake_timer);
}
