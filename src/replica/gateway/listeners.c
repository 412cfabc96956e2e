/* listeners.c: see listeners.h. This file has the taps, and the requests to each shard. */
#include "src/replica/gateway/listeners.h"

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/slot_checks.h"

struct listeners *listeners_of(struct replica *replica) {
    struct gateway *gateway = gateway_of(replica);
    if (gateway->listeners == NULL)
        gateway->listeners = memory_allocate_zeroed(sizeof(struct listeners));
    return gateway->listeners;
}

void listeners_destroy(struct replica *replica) {
    struct listeners *listeners = replica->gateway->listeners;
    if (listeners == NULL) return;
    listeners->wanted = 0;
    caches_follow_wish(listeners);
    sharded_destroy(listeners);
    ordering_clear(&listeners->ordering);
    memory_release(listeners);
    replica->gateway->listeners = NULL;
}

/* --- which taps are wanted -------------------------------------------------------------------- */

static uint8_t taps_of_sessions(const struct replica *replica) {
    uint8_t taps = 0;
    for (uint32_t i = 0; i < table_size(replica->sessions) && taps != TAPS_ALL; i++) {
        const struct session *session = table_at(replica->sessions, i);
        if (!session->is_standalone) continue;
        if (session->tracking != 0) taps |= TAP_CHANGES;
        if ((taps & TAP_EVENTS) == 0 && events_are_subscribed(session)) taps |= TAP_EVENTS;
    }
    return taps;
}

/* This node's own log has its shard's events and changes. A forgotten shard taps none, because its
 * users may have been deleted since. */
static bool is_tapped(const struct shard_state *shards, uint32_t index) {
    if (shards == NULL || index == SHARD_SELF || index >= shards->record_count) return false;
    if (shard_is_forgotten(&shards->records[SHARD_SELF])) return false;
    const struct shard_record *record = &shards->records[index];
    return record->standing != STANDING_LOST && shard_state_is_listed(shards, (uint8_t)index);
}

static void update_wanted(struct replica *replica, uint32_t index) {
    struct listeners *listeners = replica->gateway->listeners;
    struct listened_shard *shard = &listeners->shards[index];
    uint8_t wanted = is_tapped(storages_shards(replica->storages), index) ? listeners->wanted : 0;
    if ((wanted & ~shard->wanted) != 0) {
        shard->wanted_us = replica->now.now_us;
        listeners->has_work = true;
    }
    shard->wanted = wanted;
}

void listeners_want(struct replica *replica, uint8_t taps) {
    struct listeners *listeners = listeners_of(replica);
    if ((taps & ~listeners->wanted) == 0) return;
    listeners->wanted |= taps;
    listeners->review_us = replica->now.now_us + replica->config.silence_us;
    listeners->has_work = true;
    caches_follow_wish(listeners);
}

void listeners_adopt(struct replica *replica) {
    uint8_t taps = taps_of_sessions(replica);
    if (taps != 0) listeners_want(replica, taps);
}

/* Taps outlast their clients, so that one that reconnects costs no log entries. */
static void review_wishes(struct replica *replica, struct listeners *listeners) {
    if (listeners->wanted == 0 || replica->now.now_us < listeners->review_us) return;
    listeners->review_us = replica->now.now_us + replica->config.silence_us;
    listeners->wanted &= taps_of_sessions(replica);
    caches_follow_wish(listeners);
}

/* --- commands that need taps ------------------------------------------------------------------ */

static uint8_t taps_of_request(const struct request *request) {
    if (events_are_requested(request)) return TAP_EVENTS;
    return caches_are_requested(request) ? TAP_CHANGES : 0;
}

static bool may_need_taps(const struct command *command) {
    return (command->flags & COMMAND_SUBSCRIBES) != 0 || command->place == COMMAND_SESSION;
}

static uint8_t taps_of_transaction(const struct replica *replica, const struct session *session) {
    uint8_t taps = 0;
    struct queued_walk walk = {.rest = buffer_bytes(&session->multi), .db = session->db};
    while (queued_next(replica, session, &walk))
        if (may_need_taps(walk.request.command)) taps |= taps_of_request(&walk.request);
    return taps;
}

/* The time limit belongs to the shard, so that a shard that is down delays only the first clients.
 * It is shorter if other commands wait for those clients. Caches are safe without a tap, and so are
 * subscribers while no events are enabled. */
static bool is_awaited(struct replica *replica, uint32_t index, uint8_t taps) {
    const struct listeners *listeners = replica->gateway->listeners;
    const struct listened_shard *shard = &listeners->shards[index];
    const struct route *route = replica->gateway->routes[index];
    uint8_t ready = shard->is_asking ? shard->granted & shard->asked : shard->granted;
    if (!shard->is_covered) ready &= (uint8_t)~TAP_CHANGES;
    uint8_t missing = taps & shard->wanted & (uint8_t)~ready;
    uint64_t limit_us = listeners->ordering.delayed_us >= shard->wanted_us
                            ? ordering_limit_us(replica) / 2
                            : replica->config.unsealed_wait_us / 2;
    if (missing == 0 || replica->now.now_us - shard->wanted_us >= limit_us) return false;
    bool is_needed = (missing & TAP_EVENTS) != 0 && events_are_enabled(replica);
    return is_needed || route == NULL || !route_is_unreachable(replica, route);
}

bool listeners_delay(struct replica *replica, const struct session *session,
                     const struct request *request) {
    const struct shard_state *shards = storages_shards(replica->storages);
    if (LIKELY(!may_need_taps(request->command)) || shards == NULL ||
        !replica_is_in_cluster_mode(replica))
        return false;
    /* Subscribers are accepted while the node loads, but its gateway does not run yet. */
    if (replica->state != REPLICA_RUNNING)
        return replica->state < REPLICA_RUNNING &&
               (command_is_sharded_subscription(request->command) || events_are_requested(request));
    uint8_t taps = session->in_multi ? 0 : taps_of_request(request);
    if (session_executes_transaction(session, request->command))
        taps = taps_of_transaction(replica, session);
    if (taps == 0) return false;
    listeners_want(replica, taps);
    struct listeners *listeners = replica->gateway->listeners;
    /* The session does not show yet that it needs them. */
    listeners->review_us = replica->now.now_us + replica->config.silence_us;
    bool waits = false;
    for (uint32_t i = 0; i < shards->record_count; i++) {
        update_wanted(replica, i);
        waits |= is_awaited(replica, i, taps);
    }
    return waits;
}

/* --- requests --------------------------------------------------------------------------------- */

static void send_request(struct replica *replica, struct route *route,
                         struct listened_shard *shard) {
    struct buffer notices = {0};
    if (shard->wanted != shard->granted)
        notice_put(&(struct notice){.kind = NOTICE_TAPS, .taps = shard->wanted}, &notices);
    if (shard->has_requests) sharded_put_requests(replica, route->shard, &notices);
    struct bytes argument = buffer_bytes(&notices);
    struct command_record fields = {
        .id = RECORD_LISTEN, .flags = 2, .user = RECORD_OF_NOBODY, .count = 1};
    struct unit *unit = unit_create(replica, command_record_size(&argument, 1));
    command_record_write(unit_room(unit), &fields, &argument);
    buffer_clear(&notices);
    unit->place = PLACE_SHARD;
    unit->shard = route->shard;
    unit->is_logged = unit->is_listening = true;
    unit->adds_tap = (shard->wanted & ~shard->granted) != 0;
    shard->is_asking = true;
    shard->asked = shard->wanted;
    client_append(replica, &route->own, unit);
}

void listeners_end_request(struct replica *replica, const struct unit *unit) {
    struct listeners *listeners = replica->gateway->listeners;
    struct listened_shard *shard = &listeners->shards[unit->shard];
    shard->is_asking = false;
    if (unit->state != UNIT_DONE || unit->outcome != OUTCOME_REPLY)
        shard->ask_us = replica->now.now_us + replica->config.shards.retry_us;
    listeners->has_work = true;
}

/* --- answers ---------------------------------------------------------------------------------- */

static void take_notice(struct replica *replica, const struct route *route, struct bytes body) {
    struct wire wire = {.rest = body};
    struct notice notice;
    if (!notice_take(&wire, &notice)) return;
    if (notice.kind == NOTICE_TAPS) {
        struct listened_shard *shard = &replica->gateway->listeners->shards[route->shard];
        shard->granted = notice.taps;
        caches_check_shard(replica, shard);
        replica->gateway->has_resumed = true;
    } else {
        sharded_take_notice(replica, route->shard, &notice);
    }
    replica->gateway->listeners->has_work = true;
}

static bool read_letter(const struct replica *replica, struct bytes body, struct letter *letter) {
    return letter_read(body, letter) && !replica_shard_is_removed(replica);
}

void listeners_set_due(struct replica *replica, const struct route *route, struct bytes results) {
    struct listeners *listeners = listeners_of(replica);
    listeners->due_route = route;
    listeners->due_results = results;
}

void listeners_deliver_due(struct replica *replica) {
    struct listeners *listeners = replica->gateway->listeners;
    if (listeners == NULL) return;
    struct wire wire = {.rest = listeners->due_results};
    listeners->due_results = (struct bytes){0};
    while (wire.rest.size > 0 && !wire.is_malformed) {
        uint8_t kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        if (kind == RESULT_NOTICE) take_notice(replica, listeners->due_route, body);
        struct letter letter;
        if (kind != RESULT_LETTER || !read_letter(replica, body, &letter)) continue;
        if (letter.kind == LETTER_SHARDED_MESSAGE) sharded_deliver(replica, &letter);
        if (letter.kind == LETTER_MESSAGE) events_deliver(replica, &letter);
    }
}

void listeners_take_changes(struct replica *replica, const struct route *route,
                            struct bytes results) {
    if (replica->gateway->listeners->changes.by_key == NULL) return;
    for (struct wire wire = {.rest = results}; wire.rest.size > 0 && !wire.is_malformed;) {
        uint8_t kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        struct letter letter;
        if (kind != RESULT_LETTER || !read_letter(replica, body, &letter)) continue;
        if (letter_is_news(letter.kind)) caches_take_change(replica, route, &letter);
    }
}

static bool has_to_ask(const struct listened_shard *shard) {
    return !shard->is_asking && (shard->wanted != shard->granted || shard->has_requests);
}

void listeners_note_status(struct replica *replica, const struct route *route,
                           const struct remote_status *status) {
    struct listeners *listeners = replica->gateway->listeners;
    struct listened_shard *shard = &listeners->shards[route->shard];
    shard->is_given_up = false;
    if ((status->flags & STATUS_CURRENT) != 0 && status->echo_us > shard->current_us &&
        status->echo_us <= replica->now.now_us)
        shard->current_us = status->echo_us;
    caches_check_shard(replica, shard);
    listeners->has_work |= has_to_ask(shard);
}

/* --- failures --------------------------------------------------------------------------------- */

static void end_subscribers(struct replica *replica, uint8_t index, bool is_origin_lost) {
    const struct listened_shard *shard = &replica->gateway->listeners->shards[index];
    if ((shard->granted & shard->wanted & TAP_EVENTS) != 0) events_end_subscribers(replica);
    if (shard->channels > 0) sharded_end_subscribers(replica, index, is_origin_lost);
}

void listeners_lose_origin(struct replica *replica, const struct route *route) {
    struct listeners *listeners = replica->gateway->listeners;
    struct listened_shard *shard = &listeners->shards[route->shard];
    end_subscribers(replica, route->shard, true);
    if (shard->granted != 0) shard->wanted_us = replica->now.now_us;
    shard->granted = 0;
    caches_check_shard(replica, shard);
}

/* By then the shard has closed the origin, if it is running. */
static void check_silence(struct replica *replica, const struct route *route,
                          struct listened_shard *shard) {
    if (shard->is_given_up || route->unanswered_us == 0 ||
        !replica_has_waited(replica, route->unanswered_us, replica->config.silence_us))
        return;
    shard->is_given_up = true;
    end_subscribers(replica, route->shard, false);
}

/* --- the turn --------------------------------------------------------------------------------- */

/* Returns whether the shard is needed. A tap is dropped with its origin when the route is idle, but
 * a busy route keeps its origin. */
static bool tend_shard(struct replica *replica, uint8_t index) {
    struct listened_shard *shard = &replica->gateway->listeners->shards[index];
    update_wanted(replica, index);
    caches_check_shard(replica, shard);
    bool is_needed = shard->wanted != 0 || shard->channels > 0 || shard->has_requests;
    struct route *route = replica->gateway->routes[index];
    bool begins = is_needed && (route == NULL || !route->is_kept || !route->is_active);
    if (begins) route = route_to(replica, index);
    if (route == NULL) return is_needed;
    route->is_kept = is_needed;
    if (begins) {
        route_activate(replica, route);
        if (route->origin == 0) route->hello_us = 0;
    }
    if (!route->is_active || route->origin == 0) return is_needed;
    check_silence(replica, route, shard);
    if (has_to_ask(shard) && replica->now.now_us >= shard->ask_us &&
        !route_is_unreachable(replica, route))
        send_request(replica, route, shard);
    return is_needed || shard->granted != 0;
}

void listeners_tend(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    struct listeners *listeners = gateway->listeners;
    if (UNLIKELY(listeners->ordering.used != 0)) ordering_tend(replica);
    if (!listeners->has_work && replica->now.now_us < listeners->due_us) return;
    listeners->due_us = UINT64_MAX;
    bool is_busy = replica->is_removed || replica_is_halted(replica); /* Its routes have failed. */
    if (!is_busy) {
        review_wishes(replica, listeners);
        sharded_tend(replica);
        caches_tend(replica);
        const struct shard_state *shards = storages_shards(replica->storages);
        uint32_t count = shards == NULL ? 1 : shards->record_count;
        for (uint32_t i = 0; i < count || i < gateway->route_count; i++)
            is_busy |= tend_shard(replica, (uint8_t)i);
    }
    listeners->has_work = false;
    if (is_busy || listeners->wanted != 0 || listeners->unsettled != NULL)
        listeners_wake_at(listeners, replica->now.now_us + replica->config.shards.retry_us);
}

uint64_t listeners_deadline_us(const struct replica *replica) {
    const struct listeners *listeners = replica->gateway->listeners;
    return listeners->has_work ? 0 : listeners->due_us;
}
