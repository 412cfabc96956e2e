/* http.c: see http.h. */
#include "src/server/http/http.h"

#include <stdatomic.h>

#include "base/memory.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/status.h"
#include "src/server/http/metrics.h"
#include "src/server/http/routes.h"
#include "src/server/http/status_json.h"
#include "src/server/monitor/info.h"
#include "src/server/shards/shard_view.h"

enum { TICK_US = 100 * 1000, REPORT_INTERVAL_US = 1000 * 1000, BACKLOG = 128 };
enum { METRICS_USUAL_BYTES = 40 * 1024 }; /* saves growing the buffer step by step */

struct http {
    struct server *server;
    struct http_server *thread;

    /* The event loop's. */
    struct ev_timer timer;
    uint64_t next_point_us;
    uint64_t published_summary; /* see summarize() */
    struct buffer info_text;
    struct observation observation;
    struct charts charts;
    struct duration_buckets round_trips[RAFT_NODES_MAX + 1];
    uint64_t sampled_replies[RAFT_NODES_MAX + 1];

    /* Shared. The thread that takes a report out of `mailbox` owns it. */
    _Atomic(struct http_report *) mailbox;
    _Atomic uint64_t ticked_us;

    /* The HTTP thread's. */
    struct http_report *current;
};

static void report_destroy(struct http_report *report) {
    if (report == NULL) return;
    buffer_clear(&report->metrics);
    buffer_clear(&report->status);
    memory_release(report);
}

/* --- on the HTTP thread ---------------------------------------------------------------------- */

static void respond(void *context, const struct http_request *request,
                    struct http_response *response) {
    struct http *http = context;
    /* In this order, so that a recent tick never vouches for a report from before a stall. */
    uint64_t due_us = atomic_load(&http->ticked_us) + TICK_US;
    struct http_report *newer = atomic_exchange(&http->mailbox, NULL);
    if (newer != NULL) {
        report_destroy(http->current);
        http->current = newer;
    }
    uint64_t now_us = clock_us();
    struct route_inputs inputs = {.report = http->current,
                                  .stalled_us = now_us > due_us ? now_us - due_us : 0};
    routes_respond(&inputs, request, response);
}

/* --- on the event loop ----------------------------------------------------------------------- */

/* Records each follower's latest round trip, if there has been one since the last tick. */
static void sample_round_trips(struct http *http) {
    if (!status_is_leader(http->server)) return;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica_raft(http->server->replica), peers, RAFT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_status *peer = &peers[i];
        if (peer->round_trip_us == 0 || peer->round_trips == http->sampled_replies[peer->id])
            continue;
        http->sampled_replies[peer->id] = peer->round_trips;
        duration_buckets_add(&http->round_trips[peer->id], peer->last_round_trip_us, 1);
    }
}

/* Completes the observation, whose readiness is already set. */
static void observe(struct http *http) {
    const struct bytes sections[] = {BYTES("default"), BYTES("commandstats"), BYTES("raft"),
                                     BYTES("search"), BYTES("standalone")};
    struct observation *now = &http->observation;
    http->info_text.size = 0;
    info_print(http->server, NULL, sections, COUNT_OF(sections), &http->info_text);
    if (server_is_cluster_mode(http->server)) shard_view_print_info(http->server, &http->info_text);
    info_values_parse(&now->info, buffer_bytes(&http->info_text));
    member_statuses_gather(http->server, &now->members);
    now->volume = volumes_facts(http->server->volumes).data;
    health_findings_clear(&now->findings);
    now->findings = health_report(http->server, HEALTH_FOR_ANYONE);
}

static void publish(struct http *http) {
    const struct observation *now = &http->observation;
    struct http_report *report = memory_allocate_zeroed(sizeof(*report));
    report->readiness = now->readiness;
    report->is_leader = status_is_leader(http->server) && !conflict_exists(http->server);
    report->charts = http->charts;
    buffer_reserve(&report->metrics, METRICS_USUAL_BYTES);
    metrics_write(now, &report->metrics);
    status_json_write(now, &report->status);
    report_destroy(atomic_exchange(&http->mailbox, report));
}

/* A number that changes whenever the answer to a probe does. */
static uint64_t summarize(const struct http *http) {
    uint64_t summary = status_is_leader(http->server);
    for (uint32_t i = 0; i < READINESS_CHECK_COUNT; i++)
        summary = summary << 1 | http->observation.readiness.checks[i].passed;
    return summary;
}

static void update(struct http *http) {
    sample_round_trips(http);
    http->observation.readiness = readiness_evaluate(http->server);
    uint64_t summary = summarize(http), now_us = clock_us();
    bool is_point_due = now_us >= http->next_point_us;
    if (!is_point_due && summary == http->published_summary) return;
    observe(http);
    if (is_point_due) {
        charts_add_point(&http->charts, &http->observation);
        http->next_point_us = now_us + REPORT_INTERVAL_US - TICK_US / 2;
    }
    publish(http);
    http->published_summary = summary;
}

static void on_tick(struct ev_loop *loop, struct ev_timer *watcher, int events) {
    (void)loop;
    (void)events;
    struct http *http = watcher->data;
    if (http->server->replica != NULL) update(http);
    atomic_store(&http->ticked_us, clock_us());
}

bool http_open(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    const char *own_addresses = CONFIG_STRING(config, HTTP_BIND);
    struct sockets_wanted wanted = {
        .addresses = own_addresses[0] != '\0' ? own_addresses : CONFIG_STRING(config, BIND),
        .port = (uint16_t)CONFIG_NUMBER(config, HTTP_PORT),
        .backlog = BACKLOG,
        .purpose = " for HTTP",
        .directive_prefix = "http-",
        .names = server->bind_names,
        .is_trial = server->only_checks,
    };
    struct sockets listeners;
    if (wanted.port == 0) return true;
    if (!sockets_open(&wanted, &server->log, &listeners, error)) return false;
    if (server->only_checks) {
        sockets_close(&listeners);
        return http_server_is_supported(error);
    }

    struct http *http = memory_allocate_zeroed(sizeof(*http));
    server->http = http;
    http->server = http->observation.server = server;
    http->observation.round_trips = http->round_trips;
    atomic_store(&http->ticked_us, clock_us());
    ev_timer_init(&http->timer, on_tick, 0, TICK_US / 1e6);
    http->timer.data = http;
    ev_timer_start(server->loop, &http->timer);
    struct http_handler handler = {.context = http, .respond = respond};
    http->thread = http_server_start(&listeners, handler, error);
    if (http->thread == NULL) return false;
    if (listeners.count > 0)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Serving HTTP on port %u", wanted.port);
    return true;
}

void http_close(struct server *server) {
    struct http *http = server->http;
    if (http == NULL) return;
    http_server_stop(http->thread);
    ev_timer_stop(server->loop, &http->timer);
    report_destroy(atomic_load(&http->mailbox));
    report_destroy(http->current);
    health_findings_clear(&http->observation.findings);
    info_values_clear(&http->observation.info);
    buffer_clear(&http->info_text);
    memory_release(http);
    server->http = NULL;
}

uint64_t http_descriptors(const struct config *config) {
    return CONFIG_NUMBER(config, HTTP_PORT) == 0 ? 0 : HTTP_DESCRIPTORS_MAX;
}
