/* answers.c: what a shard sends to the gateway: statuses with the results of log entries, the
 * results of reads, and redirections. */
#include "base/memory.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/session/client_memory.h"

/* So many bytes of results are acknowledged at once, so that the leader sends more. */
enum { ACKNOWLEDGED_BYTES = 1 << 20 };

/* --- results ---------------------------------------------------------------------------------- */

struct results {
    struct replica *replica;
    struct route *route;
    uint64_t index;
    struct flight *flight; /* whose units are being answered; or NULL */
    struct bytes held;     /* from the first to the last notice or message since the last reply */
    bool is_rereading;     /* the remaining reads of the client `reader_id` are sent again */
    uint64_t reader_id;
};

/* A unit's messages precede its reply in the results, but its client gets the reply first. */
static void hold(struct results *results, struct bytes body) {
    const char *first = results->held.size > 0 ? results->held.data : body.data - RESULT_HEAD;
    results->held = bytes_of(first, (size_t)(body.data + body.size - first));
}

static struct unit *take_unit(struct results *results) {
    struct unit *unit = results->flight->units;
    results->flight->units = unit->next_at_route;
    unit->index = results->index;
    if (UNLIKELY(results->replica->gateway->listeners != NULL) && unit->client_id != 0)
        caches_note_result(results->replica, results->route, results->index);
    return unit;
}

static void finish(struct results *results, enum unit_outcome outcome) {
    struct unit *unit = take_unit(results);
    if (LIKELY(unit->partner == NULL) || !blocking_hold_lent(unit))
        rounds_finish(results->replica, unit, outcome);
}

/* rounds_finish() also writes the replies that were queued behind this one, so client_answer()
 * delivers the messages in between. They remain due if it has not written the reply. */
static void finish_with_reply(struct results *results) {
    bool has_held = UNLIKELY(results->held.size > 0);
    if (has_held) listeners_set_due(results->replica, results->route, results->held);
    results->held.size = 0;
    finish(results, OUTCOME_REPLY);
    if (has_held) listeners_deliver_due(results->replica);
}

static bool take_returned(struct results *results, struct bytes body, bool is_rest) {
    struct unit_return returned;
    if (!unit_return_read(body, &returned)) return false;
    do
        rounds_return(results->replica, take_unit(results), &returned);
    while (is_rest && results->flight->units != NULL);
    return true;
}

/* A read that has gone through the log with its client's writes has less room there. If no write
 * follows it, it runs again outside the log, and so do the later ones. */
static bool must_read_again(struct results *results, const struct unit *unit, struct bytes reply) {
    if (unit->is_logged) return false;
    if (results->is_rereading && unit->client_id == results->reader_id) return true;
    if (LIKELY(!bytes_equal(reply, BYTES("-" REPLY_READ_TOO_LARGE "\r\n"))) ||
        results->flight != results->route->batches)
        return false;
    for (const struct unit *later = unit; later != NULL; later = later->next_at_route)
        if (later->is_logged && later->client_id == unit->client_id) return false;
    results->is_rereading = true;
    results->reader_id = unit->client_id;
    return true;
}

static bool take_unit_result(struct results *results, uint8_t kind, struct bytes body) {
    if (results->flight == NULL || results->flight->units == NULL) return false;
    struct unit *unit = results->flight->units;
    switch (kind) {
    case RESULT_PART:
        buffer_append_bytes(&unit->reply, body);
        buffer_append_u32(&unit->cuts, (uint32_t)unit->reply.size);
        return true;
    case RESULT_UNDO:
        /* As in Redis, a pop that does not block keeps its effect, unless it was delayed. */
        if (unit->may_block || unit->is_late || results->route->elected_us > unit->parsed_us)
            buffer_append_bytes(&unit->undo, body);
        return true;
    case RESULT_LOAN:
        return blocking_begin_loan(results->replica, unit, body);
    case RESULT_WATCHED:
        return transactions_note_watched(unit, body);
    case RESULT_REPLY:
        if (UNLIKELY(must_read_again(results, unit, body))) {
            unit->reply.size = unit->cuts.size = 0;
            rounds_return(results->replica, take_unit(results),
                          &(struct unit_return){.reason = RETURN_BEHIND});
            return true;
        }
        buffer_append_bytes(&unit->reply, body);
        finish_with_reply(results);
        return true;
    case RESULT_TOO_LARGE:
        unit->reply.size = unit->cuts.size = 0;
        finish(results, OUTCOME_TOO_LARGE);
        return true;
    case RESULT_BLOCKED:
        if (unit->may_block) blocking_begin(results->replica, take_unit(results));
        return results->flight->units != unit;
    case RESULT_RETURNED:
    case RESULT_REST:
        return take_returned(results, body, kind == RESULT_REST);
    default:
        return false;
    }
}

static bool take_letter(struct results *results, struct bytes body) {
    struct letter letter;
    if (!letter_read(body, &letter)) return false;
    if (letter.kind == LETTER_ANSWER || letter.kind == LETTER_UNDO || letter.kind == LETTER_MOVED ||
        letter.kind == LETTER_LOAN)
        blocking_take_letter(results->replica, results->route, &letter);
    else if (letter.kind == LETTER_LINE && letter.channel.size == 1)
        replica_write_line(results->replica, &letter);
    else if (letter.kind == LETTER_MESSAGE || letter.kind == LETTER_SHARDED_MESSAGE)
        hold(results, body);
    return true;
}

static bool begin_batch(struct results *results, struct bytes body) {
    struct flight *first = results->route->batches;
    if (results->flight != NULL || first == NULL || body.size != sizeof(uint64_t) ||
        load_u64(body.data) != first->number)
        return false;
    results->flight = first;
    return true;
}

/* Returns false unless they are well-formed, and answer all units of their flight. */
static bool take_results(struct results *results, struct bytes bytes) {
    struct wire wire = {.rest = bytes};
    while (wire.rest.size > 0 && !wire.is_malformed) {
        uint8_t kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        if (wire.is_malformed) break;
        if (UNLIKELY(body.size > LARGE_PACKET_BYTES)) /* It is about to be copied. */
            (void)large_entries_make_room(results->replica, memory_round_up(body.size));
        if (kind == RESULT_LETTER)
            wire_require(&wire, take_letter(results, body));
        else if (kind == RESULT_BATCH)
            wire_require(&wire, begin_batch(results, body));
        else if (kind == RESULT_NOTICE)
            hold(results, body);
        else
            wire_require(&wire, take_unit_result(results, kind, body));
    }
    return !wire.is_malformed && (results->flight == NULL || results->flight->units == NULL);
}

static bool take_blocks(struct replica *replica, struct route *route, struct bytes blocks) {
    struct wire wire = {.rest = blocks};
    while (wire.rest.size > 0 && !wire.is_malformed) {
        struct results results = {.replica = replica, .route = route, .index = wire_u64(&wire)};
        struct bytes block = wire_sized(&wire);
        if (wire.is_malformed || results.index <= route->received) continue;
        route->result_index = results.index;
        if (!take_results(&results, block)) return false;
        if (UNLIKELY(replica->gateway->listeners != NULL)) {
            listeners_set_due(replica, route, results.held);
            listeners_deliver_due(replica);
            listeners_take_changes(replica, route, block);
        }
        route->received = results.index;
        route->unacknowledged_bytes += block.size;
        if (results.flight == NULL) continue;
        route->batches = results.flight->next;
        route->batch_count--;
        memory_release(results.flight);
    }
    return !wire.is_malformed;
}

static bool receive_read_results(struct replica *replica, struct route *route, struct wire *wire) {
    uint64_t number = wire_u64(wire), index = wire_u64(wire);
    struct flight **at = &route->read_flights;
    while (*at != NULL && (*at)->number != number)
        at = &(*at)->next;
    if (wire->is_malformed || *at == NULL) return !wire->is_malformed;
    struct results results = {.replica = replica, .route = route, .index = index, .flight = *at};
    *at = results.flight->next;
    bool is_complete = take_results(&results, wire->rest);
    while (results.flight->units != NULL)
        rounds_fail(replica, take_unit(&results), OUTCOME_REFUSED,
                    "ERR the shard of this key sent a malformed reply");
    memory_release(results.flight);
    return is_complete;
}

/* --- statuses --------------------------------------------------------------------------------- */

/* A request is lost if the leader has seen a later one. A new leader has seen none of them. */
static void send_again(struct replica *replica, struct route *route,
                       const struct remote_status *status, bool is_new_leader) {
    uint64_t retry_us = replica->config.shards.retry_us;
    for (struct flight *flight = route->read_flights; flight != NULL; flight = flight->next)
        if (is_new_leader || status->echo_us >= flight->sent_us + retry_us)
            route_send(replica, route, REMOTE_READS, flight);
    bool is_lost = is_new_leader || (status->flags & STATUS_RESEND) != 0;
    for (struct flight *flight = route->batches; flight != NULL; flight = flight->next) {
        if (flight->number <= status->logged || status->origin == 0) continue;
        is_lost |= status->echo_us >= flight->sent_us + retry_us / 2;
        if (!is_lost) return;
        replica->gateway->figures.batches_resent++;
        /* Only one version of a batch is logged, and its results show which. */
        flight->omits_large =
            (status->flags & STATUS_NO_ROOM) != 0 && flight->number == status->logged + 1;
        route_send(replica, route, REMOTE_BATCH, flight);
    }
}

/* Returns true if the status is the first one of that leader. */
static bool note_leader(struct replica *replica, struct route *route,
                        const struct remote_peer *from, const struct remote_status *status) {
    bool is_new = status->term > route->term;
    if (status->term < route->term) return false;
    if (route->shard != SHARD_SELF) route->contact.address = from->address;
    if (route->origin != 0 && status->term != route->last_term)
        route->elected_us = replica->now.now_us;
    route->term = route->last_term = status->term;
    route->contacted_us = replica->now.now_us;
    route->unanswered_us = 0;
    route->is_full = (status->flags & STATUS_FULL) != 0;
    route->copies = status->copies;
    route->synced_copies = status->synced_copies;
    route->is_stalled = (status->flags & STATUS_STALLED) != 0;
    return is_new;
}

static bool receive_status(struct replica *replica, struct route *route,
                           const struct remote_peer *from, struct bytes message) {
    struct remote_status status;
    if (!remote_status_read(message, &status)) return false;
    bool is_new_leader = note_leader(replica, route, from, &status);
    if ((status.flags & STATUS_LOST) != 0) {
        /* The leader may have heard only a request that was sent before these results arrived. */
        if (status.through == 0 || status.through > route->received)
            route_lose_origin(replica, route, "its shard no longer has the reply");
        return true;
    }
    if (route->origin == 0) route->origin = status.origin;
    if (status.origin == 0 || status.origin != route->origin) {
        status.origin = 0;
    } else if (status.after <= route->received) {
        if (!take_blocks(replica, route, status.blocks)) {
            route_lose_origin(replica, route, "its shard sent a malformed reply");
            return false;
        }
        if (status.through > route->received) route->received = status.through;
        if (replica->gateway->listeners != NULL) listeners_note_status(replica, route, &status);
    } else if (status.rewinds == route->rewinds) {
        route->rewinds++;
        /* This node itself may be the leader, and answer with the same gap at once. */
        if (route->hello_us != replica->now.now_us) route->hello_us = 0;
    }
    if (route->unacknowledged_bytes >= ACKNOWLEDGED_BYTES) route->hello_us = 0;
    send_again(replica, route, &status, is_new_leader);
    return true;
}

/* Two nodes may each believe that the other one leads, so not every redirection is followed at
 * once. */
static bool receive_redirect(struct replica *replica, struct route *route, struct wire *wire) {
    struct shard_address address;
    shard_address_take(wire, &address);
    if (wire->is_malformed || route->shard == SHARD_SELF ||
        shard_address_equal(&address, &route->contact.address))
        return !wire->is_malformed;
    uint64_t now_us = replica->now.now_us;
    route->contact.address = address;
    route->contacted_us = now_us;
    route->term = 0;
    if (now_us - route->redirected_us < replica->config.shards.retry_us / 2) return true;
    route->redirected_us = now_us;
    route->hello_us = 0;
    return true;
}

static struct route *find_route(const struct replica *replica, const struct remote_peer *from,
                                uint64_t nonce) {
    const struct gateway *gateway = replica->gateway;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++) {
        struct route *route = gateway->routes[i];
        if (route == NULL || route->nonce != nonce || !route->is_active) continue;
        bool is_sender =
            from->node != 0 ? i == SHARD_SELF : shard_id_equal(&route->id, &from->shard);
        return is_sender ? route : NULL;
    }
    return NULL;
}

bool answers_receive(struct replica *replica, const struct remote_peer *from,
                     struct bytes message) {
    struct wire wire = {.rest = message};
    uint8_t type = wire_u8(&wire);
    struct route *route = find_route(replica, from, wire_u64(&wire));
    if (wire.is_malformed || route == NULL) return !wire.is_malformed;
    replica->gateway->has_work = true;
    if (type == REMOTE_STATUS) return receive_status(replica, route, from, message);
    if (type == REMOTE_READ_RESULTS) return receive_read_results(replica, route, &wire);
    return type != REMOTE_REDIRECT || receive_redirect(replica, route, &wire);
}
