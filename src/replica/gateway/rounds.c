/* rounds.c: keeps a client's commands in order.
 *
 * A client sends its units in *rounds*, and begins one only when all units of the last are back. A
 * round has one request for each shard, and a shard that returns a unit also returns the later ones
 * of that client. So nothing can overtake a unit that has to be routed again. By default a round
 * has only one shard, which keeps the order across shards too. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/slot_checks.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/allowance.h"

enum {
    ROUND_UNITS_MAX = 4096,
    ROUND_BYTES_MAX = 1 << 20,
    /* Reads between writes go through the log, where every node keeps their replies. */
    LOGGED_READS_MAX = 64,
    REST_MIN_US = 500,
    REST_MAX_US = 50 * 1000,
};

/* --- owners ----------------------------------------------------------------------------------- */

uint8_t gateway_owner_of(struct replica *replica, uint16_t slot) {
    const struct shard_state *shards = storages_shards(replica->storages);
    if (shards == NULL) return SHARD_SELF;
    const struct slot_hint *hints = gateway_of(replica)->hints;
    bool has_hint = hints != NULL && hints[slot].epoch > shards->epochs[slot] &&
                    hints[slot].owner < shards->record_count;
    uint8_t owner = has_hint ? hints[slot].owner : shards->owners[slot];
    bool is_lost = owner != SHARD_NOBODY && shards->records[owner].standing == STANDING_LOST;
    return is_lost ? SHARD_NOBODY : owner;
}

/* Reports bring the slot map only once a second. Returns true if the hint was news. */
static bool take_hint(struct replica *replica, const struct unit_return *returned) {
    struct gateway *gateway = replica->gateway;
    const struct shard_state *shards = storages_shards(replica->storages);
    uint8_t owner = shards == NULL ? SHARD_NOBODY : shard_state_find(shards, &returned->owner);
    if (owner == SHARD_NOBODY) return false;
    if (gateway->hints == NULL)
        gateway->hints = memory_allocate_zeroed(SLOT_COUNT * sizeof(*gateway->hints));
    bool is_news = false;
    for (uint32_t slot = returned->range.first; slot <= returned->range.last; slot++) {
        if (returned->epoch <= gateway->hints[slot].epoch ||
            returned->epoch <= shards->epochs[slot])
            continue;
        gateway->hints[slot] = (struct slot_hint){returned->epoch, owner};
        gateway->hinted_us = replica->now.now_us;
        is_news = true;
    }
    return is_news;
}

static struct route *route_of(struct replica *replica, const struct unit *unit) {
    if (unit->place == PLACE_SHARD) return route_to(replica, unit->shard);
    return route_to(replica, gateway_owner_of_place(replica, unit->place));
}

/* --- the end of a unit's round ---------------------------------------------------------------- */

void rounds_schedule(struct replica *replica, struct gateway_client *client) {
    struct gateway *gateway = gateway_of(replica);
    if (client->is_listed || client->outstanding > 0 || client->first == NULL) return;
    client->is_listed = true;
    if (client->due_us > replica->now.now_us) {
        if (gateway->resting == NULL || client->due_us < gateway->resting_due_us)
            gateway->resting_due_us = client->due_us;
        client->next_listed = gateway->resting;
        gateway->resting = client;
        return;
    }
    client->next_listed = NULL;
    *(gateway->ready == NULL ? &gateway->ready : &gateway->ready_last->next_listed) = client;
    gateway->ready_last = client;
}

/* Writes the replies that are due. That may free the client. */
static void deliver(struct replica *replica, struct gateway_client *client) {
    struct session *session = client->session;
    if (session == NULL) {
        while (client->first != NULL && client->first->state == UNIT_DONE) {
            struct unit *unit = client->first;
            client->first = unit->next;
            unit_destroy(replica, unit);
        }
        rounds_schedule(replica, client);
        return;
    }
    session_hold(session);
    session_pump(replica, session);
    if (session->gateway != NULL) rounds_schedule(replica, session->gateway);
    if (UNLIKELY(session->memory.gateway_bytes > ROUND_BYTES_MAX)) client_memory_recount(session);
    session_let_go(session);
}

static void leave_round(struct unit *unit, enum unit_state state) {
    if (unit->state != UNIT_WAITING) unit->client->outstanding--;
    unit->state = (uint8_t)state;
}

static void note_write(struct gateway_writes *writes, const struct route *route) {
    if (route->shard == SHARD_SELF) {
        writes->own_index = route->result_index;
        return;
    }
    if (!writes->has_foreign || route->copies < writes->copies) writes->copies = route->copies;
    if (!writes->has_foreign || route->synced_copies < writes->synced_copies)
        writes->synced_copies = route->synced_copies;
    writes->has_foreign = true;
}

void rounds_finish(struct replica *replica, struct unit *unit, enum unit_outcome outcome) {
    if (UNLIKELY(unit->ends_loan)) blocking_end_loan(replica, unit, outcome);
    struct gateway_client *client = unit->client;
    if (client == NULL) {
        unit_destroy(replica, unit);
        return;
    }
    if (outcome == OUTCOME_REPLY && unit->is_logged && unit->state != UNIT_WAITING)
        note_write(&client->writes, unit->route);
    leave_round(unit, UNIT_DONE);
    unit->outcome = (uint8_t)outcome;
    unit->ends_connection |= outcome == OUTCOME_TOO_LARGE;
    bool has_failed_fanout =
        unit->fanout != NULL && bytes_begin_with(buffer_bytes(&unit->reply), BYTES("-"));
    if (outcome == OUTCOME_REPLY && !unit->is_part && !has_failed_fanout) client->stalled_us = 0;
    unit_recount(unit);
    deliver(replica, client);
}

void rounds_fail(struct replica *replica, struct unit *unit, enum unit_outcome outcome,
                 const char *error) {
    struct reply reply = unit_begin_reply(unit);
    reply_error(&reply, error);
    unit->ends_connection |= outcome == OUTCOME_UNKNOWN;
    if (unit->client != NULL && unit->client->session != NULL) {
        replica->statistics.unknown_replies += outcome == OUTCOME_UNKNOWN;
        replica->statistics.clusterdown_replies += strncmp(error, "CLUSTERDOWN", 11) == 0;
    }
    rounds_finish(replica, unit, outcome);
}

/* How long a unit is sent again before its client gets the error. */
enum patience { PATIENCE_NONE, PATIENCE_BRIEF, PATIENCE_SHORT, PATIENCE_LONG, PATIENCE_ENDLESS };

static const struct return_rule {
    enum patience patience;
    const char *error;
} return_rules[RETURN_REASONS] = {
    [RETURN_BEHIND] = {PATIENCE_ENDLESS, NULL},
    [RETURN_NOT_OWNED] = {PATIENCE_LONG, "CLUSTERDOWN no shard serves this slot: not executed"},
    [RETURN_FROZEN] = {PATIENCE_LONG, "TRYAGAIN The slot is being migrated: not executed"},
    [RETURN_PAUSED] = {PATIENCE_ENDLESS, NULL},
    [RETURN_NO_MEMORY] = {PATIENCE_LONG, REPLY_NO_MEMORY},
    [RETURN_NO_DISK] = {PATIENCE_NONE, GATEWAY_NO_DISK},
    [RETURN_OTHER_CATALOG] = {PATIENCE_LONG, "CLUSTERDOWN this node and the shard of this key have "
                                             "different versions of the users: not executed"},
    [RETURN_APART] = {PATIENCE_SHORT, "ERR the shards do not share their users, so this node "
                                      "cannot serve this key: run CLUSTER UNIFY"},
    [RETURN_NEEDS_LOG] = {PATIENCE_LONG,
                          "CLUSTERDOWN the shard of this key cannot expire it: not executed"},
    [RETURN_UNSUPPORTED] = {PATIENCE_NONE,
                            "ERR the shard of this key cannot run this command: not executed"},
    [RETURN_NO_OWNER] = {PATIENCE_SHORT, "CLUSTERDOWN Hash slot not served"},
    [RETURN_TOO_LARGE] = {PATIENCE_NONE, "OOM command not allowed when its arguments would exceed "
                                         "the memory of the shard of its key."},
    [RETURN_NO_ROOM] = {PATIENCE_BRIEF, GATEWAY_NO_ROOM},
    [RETURN_NO_SCRIPT] = {PATIENCE_NONE, "NOSCRIPT No matching script. Please use EVAL."},
};

/* The commands that came together share the time limit. */
static bool is_overdue(const struct replica *replica, const struct unit *unit, uint8_t reason) {
    enum patience patience = return_rules[reason].patience;
    /* The gateway's own unit may have the only copy of a popped element. */
    if (unit->client->session == NULL &&
        (reason == RETURN_NO_DISK || reason == RETURN_FROZEN || reason == RETURN_NOT_OWNED))
        return false;
    if (patience == PATIENCE_NONE || patience == PATIENCE_ENDLESS) return patience == PATIENCE_NONE;
    uint64_t limit_us = patience == PATIENCE_BRIEF   ? REMOTE_READING_US
                        : patience == PATIENCE_SHORT ? replica->config.unsealed_wait_us
                                                     : replica->config.give_up_wait_us;
    return replica_has_waited(replica, unit->client->stalled_us, limit_us) &&
           replica_has_waited(replica, unit->parsed_us, limit_us);
}

/* The rest grows with the time waited, because each try may cost the shard a log entry. */
static void rest(const struct replica *replica, struct gateway_client *client, uint8_t reason) {
    uint64_t now_us = replica->now.now_us;
    if (client->stalled_us == 0 || client->stall_reason != reason) client->stalled_us = now_us;
    client->stall_reason = reason;
    uint64_t rest_us = REST_MIN_US + (now_us - client->stalled_us) / 4;
    client->due_us = now_us + (rest_us < REST_MAX_US ? rest_us : REST_MAX_US);
}

void rounds_return(struct replica *replica, struct unit *unit, const struct unit_return *returned) {
    struct gateway_client *client = unit->client;
    /* A read needs no disk space. If it has met a key that is due, it can wait for a tick. */
    uint8_t reason = returned->reason;
    if (reason == RETURN_NO_DISK && !unit->is_logged) reason = RETURN_BEHIND;
    bool goes_to_log = reason == RETURN_NEEDS_LOG && !unit->is_watch && !unit->route->is_full;
    bool is_ready = reason == RETURN_BEHIND || goes_to_log ||
                    (reason == RETURN_NOT_OWNED && take_hint(replica, returned));
    if (client == NULL) {
        unit_destroy(replica, unit);
        return;
    }
    replica->gateway->figures.returned += reason != RETURN_NO_OWNER;
    if ((reason == RETURN_OTHER_CATALOG || reason == RETURN_APART) &&
        replica_shard_is_removed(replica)) {
        rounds_fail(replica, unit, OUTCOME_REFUSED, REPLY_SHARD_REMOVED);
        return;
    }
    if (reason == RETURN_NO_SCRIPT && !unit->is_part && unit->sought_for != unit->route) {
        unit->fanout = script_supply_create(unit);
        is_ready = true;
    }
    if (!is_ready) rest(replica, client, reason);
    if (!is_ready && is_overdue(replica, unit, reason)) {
        client->due_us = 0;
        rounds_fail(replica, unit, OUTCOME_REFUSED, return_rules[reason].error);
        return;
    }
    unit->is_logged |= goes_to_log;
    unit->lacked_memory = reason == RETURN_NO_MEMORY || reason == RETURN_NO_ROOM;
    /* A fan-out decides anew where a part belongs, unless it only has to go the other way. */
    if (unit->is_part && reason != RETURN_NEEDS_LOG && !unit->lacked_memory) {
        rounds_finish(replica, unit, OUTCOME_RETURNED);
        return;
    }
    leave_round(unit, UNIT_WAITING);
    rounds_schedule(replica, client);
}

/* --- the beginning of a round ----------------------------------------------------------------- */

static void return_unowned(struct replica *replica, struct unit *unit) {
    rounds_return(replica, unit, &(struct unit_return){.reason = RETURN_NO_OWNER});
}

/* Another shard runs a unit only if it has the users by which this node has admitted the client,
 * and so confirms a provisional login. Returns the error if nothing can confirm it. */
static const char *login_refusal(const struct replica *replica, const struct unit *unit,
                                 const struct route *route) {
    struct session *session = unit->client->session;
    if (LIKELY(!unit->is_provisional) || session == NULL || route == NULL) return NULL;
    if (!session->authenticated) return "NOAUTH Authentication required.";
    bool is_unchecked = route->shard == SHARD_SELF && login_is_provisional(replica, session);
    return is_unchecked ? replica_unavailable_error(replica) : NULL;
}

static void send_unit(struct replica *replica, struct unit *unit, bool is_logged) {
    unit->client->outstanding++;
    route_enqueue(replica, unit->route, unit, is_logged);
    const struct session *session = unit->client->session;
    if (UNLIKELY(unit->may_block) && session != NULL && session->departure != DEPARTURE_NONE)
        blocking_send_departure(replica, unit->route, session->id);
}

/* Returns false if no part was waiting. */
static bool send_parts(struct replica *replica, struct unit *unit) {
    bool has_any = false;
    for (struct unit *part = unit->parts; part != NULL; part = part->next) {
        if (part->state != UNIT_WAITING) continue;
        has_any = true;
        part->route = route_of(replica, part);
        const char *refusal = login_refusal(replica, part, part->route);
        if (refusal != NULL)
            rounds_fail(replica, part, OUTCOME_REFUSED, refusal);
        else if (part->route != NULL)
            send_unit(replica, part, part->is_logged);
        else
            return_unowned(replica, part);
    }
    return has_any;
}

static void begin_step(struct replica *replica, struct unit *unit) {
    if (send_parts(replica, unit)) return;
    bool is_finished = fanout_advance(replica, unit);
    if (is_finished && unit->fanout->is_preparation) {
        unit->fanout->release(unit->fanout);
        unit->fanout = NULL;
        rounds_schedule(replica, unit->client);
    } else if (is_finished) {
        rounds_finish(replica, unit, (enum unit_outcome)unit->outcome);
    } else if (!send_parts(replica, unit)) {
        rest(replica, unit->client, RETURN_NONE);
        rounds_schedule(replica, unit->client);
    }
}

struct round {
    struct route *route; /* of its first unit */
    bool has_several_routes, has_writes;
    uint32_t count, reads;
    size_t bytes;
    uint64_t logged[(SHARD_RECORDS_MAX + 63) / 64]; /* bits by shard: it gets a write */
};

/* The replies of several shards arrive in any order, so a subscriber's own sharded messages could
 * not follow their commands. */
static bool may_span_shards(const struct replica *replica, const struct session *session) {
    return session == NULL || (replica->config.shards.gateway.orders_by_slot &&
                               session_subscriptions(session, TOPIC_SHARDED) == 0);
}

static bool fits(const struct replica *replica, const struct round *round, const struct unit *unit,
                 const struct route *route) {
    if (round->count == 0) return true;
    if (round->count == ROUND_UNITS_MAX || round->bytes + unit->records.size > ROUND_BYTES_MAX)
        return false;
    bool has_writes = round->has_writes || unit->is_logged;
    if (has_writes && (unit->is_watch || round->reads + !unit->is_logged > LOGGED_READS_MAX))
        return false;
    if (route == round->route && !round->has_several_routes) return true;
    if (INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_WRITE_OVERTAKES) &&
        !round->has_writes && !unit->may_block && !unit->is_watch)
        return true;
    /* A unit that blocks would keep its round open, and an earlier one could not be sent again. */
    return may_span_shards(replica, unit->client->session) && !unit->may_block && !unit->is_watch;
}

static void add(struct round *round, struct unit *unit, struct route *route) {
    unit->route = route;
    if (round->count++ == 0) round->route = route;
    round->has_several_routes |= route != round->route;
    round->has_writes |= unit->is_logged;
    round->reads += !unit->is_logged;
    round->bytes += unit->records.size;
    round->logged[route->shard / 64] |= (uint64_t)unit->is_logged << route->shard % 64;
}

/* A position in the WATCH ring means nothing to another shard. */
static bool has_lost_watch(const struct unit *unit, const struct route *route) {
    return UNLIKELY(unit->has_watch_guard) &&
           !shard_id_equal(&route->id, &unit->client->watch_shard);
}

/* For the first unit of a round, if it is not simply sent. */
static void begin_alone(struct replica *replica, struct unit *unit, const struct route *route) {
    const char *refusal = login_refusal(replica, unit, route);
    if (refusal != NULL) {
        rounds_fail(replica, unit, OUTCOME_REFUSED, refusal);
    } else if (unit->fanout != NULL) {
        begin_step(replica, unit);
    } else if (route == NULL) {
        return_unowned(replica, unit);
    } else {
        struct reply reply = unit_begin_reply(unit);
        reply_null_array(&reply);
        rounds_finish(replica, unit, OUTCOME_REPLY);
    }
}

static void begin_round(struct replica *replica, struct gateway_client *client) {
    struct round round = {0};
    struct unit *end = client->first;
    for (; end != NULL && !end->ends_connection; end = end->next) {
        if (end->state == UNIT_DONE) continue;
        struct route *route = end->fanout != NULL ? NULL : route_of(replica, end);
        bool is_plain = route != NULL && !has_lost_watch(end, route) &&
                        login_refusal(replica, end, route) == NULL;
        if (!is_plain && round.count == 0) {
            begin_alone(replica, end, route);
            return;
        }
        if (!is_plain || !fits(replica, &round, end, route)) break;
        add(&round, end, route);
    }
    for (struct unit *unit = client->first; unit != end; unit = unit->next) {
        if (unit->state == UNIT_DONE) continue;
        uint8_t shard = unit->route->shard;
        send_unit(replica, unit, (round.logged[shard / 64] >> shard % 64 & 1) != 0);
    }
}

static void wake_resting(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    struct gateway_client *client = gateway->resting, *next;
    gateway->resting = NULL;
    for (; client != NULL; client = next) {
        next = client->next_listed;
        client->is_listed = false;
        if (client->is_dropped)
            memory_release(client);
        else
            rounds_schedule(replica, client);
    }
}

void rounds_tend(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    if (gateway->resting != NULL && replica->now.now_us >= gateway->resting_due_us)
        wake_resting(replica);
    while (gateway->ready != NULL) {
        struct gateway_client *client = gateway->ready;
        gateway->ready = client->next_listed;
        client->is_listed = false;
        if (client->is_dropped)
            memory_release(client);
        else if (client->outstanding == 0)
            begin_round(replica, client);
    }
}
