/* ordering.c: a subscription applies to every command that its node receives after it, even if its
 * client does not wait for the confirmation (docs/internals/gateway.md#subscribers-and-caches).
 *
 * The ordinary path keeps that order by itself, because it has one sequence of batches. The gateway
 * adds a sequence for each shard, so a command that could overtake a subscription waits in
 * admission. It waits only for older subscriptions, and only if it can cause a message for them. */
#include "src/replica/gateway/listeners.h"

/* What a command can cause, and what a subscription receives. */
enum {
    MESSAGES = 1 << AWAITED_CHANNEL,
    SHARDED_MESSAGES = 1 << AWAITED_SHARDED_CHANNEL,
    EVENTS = 1 << AWAITED_EVENTS,
};

struct awaited {
    uint64_t client;
    uint64_t since_us; /* when the node received it; never less than that of the entry before */
    uint64_t until;    /* it is in effect when so many entries have left its reply queue */
};

uint64_t ordering_limit_us(const struct replica *replica) {
    return replica->config.unsealed_wait_us / 5;
}

/* --- the lists -------------------------------------------------------------------------------- */

static struct awaited *entries_of(const struct awaited_list *list) {
    return (struct awaited *)(void *)list->entries.data;
}

static size_t end_of(const struct awaited_list *list) {
    return list->entries.size / sizeof(struct awaited);
}

static void add(struct replica *replica, enum awaited_kind kind, const struct session *session) {
    struct ordering *ordering = &listeners_of(replica)->ordering;
    struct awaited_list *list = &ordering->lists[kind];
    const struct session_subscribing *own = &session->subscribing;
    struct awaited added = {
        session->id, own->is_stopped ? own->stopped_us : session->last_active_us, own->until};
    /* Only the first entry is checked, so it has to stand for an older one behind it. */
    for (size_t at = end_of(list); at > list->first; at--) {
        if (entries_of(list)[at - 1].since_us <= added.since_us) break;
        entries_of(list)[at - 1].since_us = added.since_us;
    }
    buffer_append(&list->entries, &added, sizeof(added));
    ordering->used |= (uint8_t)(1 << kind);
}

static bool needs_unreachable_shard(const struct replica *replica) {
    const struct gateway *gateway = replica->gateway;
    for (uint32_t i = 0; i < gateway->route_count; i++) {
        const struct listened_shard *shard = &gateway->listeners->shards[i];
        if ((shard->has_requests || shard->is_asking) && gateway->routes[i] != NULL &&
            route_is_unreachable(replica, gateway->routes[i]))
            return true;
    }
    return false;
}

/* Clients that retry during an outage must not delay other commands again and again. */
static bool is_held_up(const struct replica *replica, const struct session *session) {
    if (session->gateway != NULL && session->gateway->first != NULL)
        return needs_unreachable_shard(replica);
    return replica->obstacle_us != 0 &&
           replica->now.now_us - replica->obstacle_us >= ordering_limit_us(replica);
}

static bool is_awaited(struct replica *replica, enum awaited_kind kind,
                       const struct awaited *awaited) {
    const struct session *session = replica_find_session(replica, awaited->client);
    if (session == NULL) return false;
    bool is_pending = kind == AWAITED_INPUT
                          ? session->subscribing.is_stopped && !session_is_blocked(session)
                          : session->queue.count > 0 && session->queue.popped < awaited->until;
    if (!is_pending) return false;
    uint64_t age_us = replica->now.now_us - awaited->since_us;
    if (kind == AWAITED_SLOT) return age_us < replica->config.unsealed_wait_us;
    return age_us < ordering_limit_us(replica) && !is_held_up(replica, session);
}

/* Removes the finished entries at the front. */
static void trim(struct replica *replica, enum awaited_kind kind) {
    struct ordering *ordering = &replica->gateway->listeners->ordering;
    struct awaited_list *list = &ordering->lists[kind];
    size_t former = list->first;
    while (list->first < end_of(list) && !is_awaited(replica, kind, &entries_of(list)[list->first]))
        list->first++;
    if (list->first == former) return;
    if (list->first == end_of(list)) {
        buffer_clear(&list->entries);
        list->first = 0;
        ordering->used &= (uint8_t) ~(1 << kind);
    } else if (list->first > end_of(list) / 2) {
        buffer_consume(&list->entries, list->first * sizeof(struct awaited));
        list->first = 0;
    }
    replica->gateway->has_resumed |= ordering->has_waiting;
    ordering->has_waiting = false;
}

void ordering_tend(struct replica *replica) {
    for (int kind = 0; kind < AWAITED_KINDS; kind++)
        trim(replica, (enum awaited_kind)kind);
}

void ordering_clear(struct ordering *ordering) {
    for (int kind = 0; kind < AWAITED_KINDS; kind++)
        buffer_clear(&ordering->lists[kind].entries);
}

/* --- commands that wait ----------------------------------------------------------------------- */

static unsigned caused_by(const struct command *command) {
    if ((command->flags & COMMAND_SCRIPTED) != 0) return MESSAGES | SHARDED_MESSAGES | EVENTS;
    if ((command->flags & COMMAND_WRITE) != 0) return EVENTS;
    bool publishes = command->place == COMMAND_LOG &&
                     (command->flags & (COMMAND_PUBSUB | COMMAND_SUBSCRIBES)) == COMMAND_PUBSUB;
    if (!publishes) return 0;
    return command->keys.first != 0 ? SHARDED_MESSAGES : MESSAGES;
}

/* The union of a property of the command, or of the commands of its transaction. */
static unsigned collect(const struct replica *replica, const struct session *session,
                        const struct command *command,
                        unsigned (*property)(const struct command *command)) {
    if (!session->in_multi) return property(command);
    if (!session_executes_transaction(session, command)) return 0;
    unsigned bits = 0;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);)
        bits |= property(command_by_id(replica->config.registry, record.id));
    return bits;
}

/* Bits by enum awaited_kind. */
static unsigned kinds_to_follow(const struct replica *replica, const struct session *session,
                                const struct request *request) {
    unsigned caused = collect(replica, session, request->command, caused_by);
    if (!events_are_enabled(replica)) caused &= ~(unsigned)EVENTS;
    if (caused == 0) return 0;
    uint16_t place = session->is_standalone ? session->place : PLACE_LOCAL;
    unsigned kinds = 1 << AWAITED_INPUT | (place == PLACE_LOCAL ? 0 : caused);
    if ((caused & SHARDED_MESSAGES) == 0) return kinds;
    if (caused_by(request->command) == SHARDED_MESSAGES) place = key_slot(request->args[1]);
    if (place >= SLOT_COUNT) return kinds | 1 << AWAITED_ANY_SLOT;
    return kinds | (sharded_awaits_slot(replica, place) ? 1 << AWAITED_SLOT : 0);
}

static bool has_to_wait(struct replica *replica, const struct session *session,
                        const struct request *request) {
    struct listeners *listeners = replica->gateway == NULL ? NULL : replica->gateway->listeners;
    if (LIKELY(listeners == NULL || listeners->ordering.used == 0)) return false;
    struct ordering *ordering = &listeners->ordering;
    unsigned kinds = kinds_to_follow(replica, session, request);
    for (int kind = 0; kind < AWAITED_KINDS; kind++) {
        if ((kinds & ordering->used & 1u << kind) == 0) continue;
        trim(replica, (enum awaited_kind)kind);
        const struct awaited_list *list = &ordering->lists[kind];
        if (list->first == end_of(list) ||
            entries_of(list)[list->first].since_us > session->last_active_us)
            continue;
        ordering->has_waiting = true;
        if (kind == AWAITED_INPUT) ordering->delayed_us = replica->now.now_us;
        return true;
    }
    return false;
}

/* --- subscriptions ---------------------------------------------------------------------------- */

static unsigned received_by(const struct command *command) {
    if (LIKELY(!command_begins_subscription(command))) return 0;
    return command_is_sharded_subscription(command) ? SHARDED_MESSAGES : MESSAGES | EVENTS;
}

static void note_subscription(struct replica *replica, struct session *session,
                              const struct request *request, bool is_admitted) {
    unsigned kinds = collect(replica, session, request->command, received_by);
    bool is_alone = !session->in_multi && (request->command->flags & COMMAND_SUBSCRIBES) != 0;
    if (kinds == 0 && !is_alone) return;
    /* An unsubscription counts too, because it can keep a subscription behind it unparsed. */
    session->subscribing.until = session->queue.popped + session->queue.count + 1;
    if (kinds == 0 || !is_admitted) return;
    if (is_alone && !events_are_requested(request)) kinds &= ~(unsigned)EVENTS;
    if (session->is_standalone && session->place == PLACE_FANOUT)
        kinds = 1 << AWAITED_SLOT | 1 << AWAITED_ANY_SLOT;
    for (int kind = 0; kind < AWAITED_KINDS; kind++)
        if ((kinds & 1u << kind) != 0) add(replica, (enum awaited_kind)kind, session);
}

void ordering_end_parsing(struct replica *replica, struct session *session) {
    struct session_subscribing *own = &session->subscribing;
    bool was_stopped = own->is_stopped;
    own->is_stopped = own->until > session->queue.popped && (session->holds || session->paused) &&
                      session->input_consumed < session->input.size;
    if (own->until <= session->queue.popped) own->until = 0; /* This ends the calls. */
    if (was_stopped || !own->is_stopped) return;
    own->stopped_us = session->last_active_us;
    add(replica, AWAITED_INPUT, session);
}

struct verdict ordering_admit(struct replica *replica, struct session *session,
                              const struct request *request) {
    const struct command *command = request->command;
    uint64_t position = session->queue.popped + session->queue.count;
    /* The subscription that was to have this position has waited, or was refused. */
    if (UNLIKELY(session->subscribing.until > position)) session->subscribing.until = position;
    struct verdict verdict = verdict_run();
    if (UNLIKELY(sharded_delays(session, command)))
        verdict = verdict_wait(REASON_EARLIER_COMMANDS);
    else if (session->is_standalone)
        verdict = gateway_admit(replica, session, request);
    else if (replica_is_in_cluster_mode(replica))
        verdict = check_slots_in_cluster_mode(replica, session, request);
    if (verdict.kind == VERDICT_REFUSE || !replica_is_in_cluster_mode(replica) ||
        replica->state != REPLICA_RUNNING)
        return verdict;
    if (verdict.kind == VERDICT_RUN && has_to_wait(replica, session, request))
        return verdict_wait(REASON_SUBSCRIPTION);
    if (UNLIKELY((command->flags & COMMAND_SUBSCRIBES) != 0 || command->id == ID_EXEC))
        note_subscription(replica, session, request, verdict.kind == VERDICT_RUN);
    return verdict;
}

/* --- messages behind writes (session/write_order.c) ------------------------------------------- */

static bool is_write(const struct unit *unit) {
    return unit->is_logged && !unit->is_listening && !unit->is_subscribing && !unit->is_departure;
}

/* For the units of a route's queue, or of a flight. */
static bool begins_with_earlier_write(const struct unit *unit, uint64_t since_us) {
    while (unit != NULL && !is_write(unit))
        unit = unit->next_at_route;
    return unit != NULL && unit->parsed_us <= since_us;
}

/* A shard that is down must not delay the messages of all clients. */
bool ordering_has_earlier_write(const struct replica *replica, uint64_t since_us) {
    const struct gateway *gateway = replica->gateway;
    if (gateway == NULL || replica->now.now_us - since_us >= ordering_limit_us(replica))
        return false;
    for (uint32_t i = 0; i < gateway->route_count; i++) {
        const struct route *route = gateway->routes[i];
        if (route == NULL || route->is_stalled || route_is_unreachable(replica, route)) continue;
        for (const struct flight *flight = route->batches; flight != NULL; flight = flight->next)
            if (begins_with_earlier_write(flight->units, since_us)) return true;
        if (begins_with_earlier_write(route->writes.first, since_us)) return true;
    }
    for (const struct gateway_client *client = gateway->ready; client != NULL;
         client = client->next_listed)
        if (client->first != NULL && client->first->state == UNIT_WAITING &&
            is_write(client->first) && client->first->parsed_us <= since_us)
            return true;
    return false;
}
