/* caches.c: CLIENT TRACKING for reads through the gateway.
 *
 * The node's table of tracked keys (session/tracking.h) gets a key when the reply is written, and
 * every change that arrives later invalidates it. A change that has arrived since the command was
 * parsed may have overtaken the reply, so such a key is invalidated at once instead. */
#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/session/tracking.h"
#include "storages/core/cluster/slot_rules.h"

enum { KEY_BUCKETS = 1 << 16, MISSED_HELLOS_MIN = 3 };

bool caches_are_requested(const struct request *request) {
    return request->count >= 3 && strcmp(request->command->name, "client|tracking") == 0 &&
           bytes_equal_ignoring_case(request->args[2], BYTES("on"));
}

/* --- recent changes --------------------------------------------------------------------------- */

/* Any read that is in flight may have missed a change. */
static void note_gap(struct recent_changes *changes) {
    changes->of_all_keys = ++changes->serial;
}

void caches_follow_wish(struct listeners *listeners) {
    struct recent_changes *changes = &listeners->changes;
    bool is_wanted = (listeners->wanted & TAP_CHANGES) != 0;
    if (is_wanted == (changes->by_key != NULL)) return;
    memory_release(changes->by_key);
    memory_release(changes->by_slot);
    changes->by_key = is_wanted ? memory_allocate_zeroed(KEY_BUCKETS * sizeof(uint64_t)) : NULL;
    changes->by_slot = is_wanted ? memory_allocate_zeroed(SLOT_COUNT * sizeof(uint64_t)) : NULL;
    note_gap(changes);
}

static size_t bucket_of(const struct replica *replica, struct bytes key) {
    return hash_bytes(key, replica->config.hash_seed) % KEY_BUCKETS;
}

static bool may_have_changed(const struct replica *replica, struct bytes key, uint64_t since) {
    const struct listeners *listeners = replica->gateway->listeners;
    if (listeners == NULL || listeners->changes.by_key == NULL) return true;
    const struct recent_changes *changes = &listeners->changes;
    return changes->serial > since &&
           (changes->of_all_keys > since || changes->by_key[bucket_of(replica, key)] > since ||
            changes->by_slot[key_slot(key)] > since);
}

static void invalidate_all(struct replica *replica) {
    note_gap(&replica->gateway->listeners->changes);
    replica_invalidate_standalone(replica, false);
}

/* --- changes ---------------------------------------------------------------------------------- */

static bool read_range(const struct letter *change, struct slot_range *range) {
    if (change->kind != LETTER_SLOTS || change->channel.size != sizeof(*range)) return false;
    memcpy(range, change->channel.data, sizeof(*range));
    return range->first <= range->last && range->last < SLOT_COUNT;
}

/* The absent keys of the databases above 0 move with slot 0, whatever their names. */
static void note_slots(struct replica *replica, struct slot_range range) {
    struct listeners *listeners = replica->gateway->listeners;
    listeners->changes.serial++;
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        listeners->changes.by_slot[slot] = listeners->changes.serial;
    if (slot_range_has(range, WHOLE_DATABASES_SLOT))
        invalidate_all(replica);
    else
        listeners->has_moved_slots = listeners->has_work = true;
}

static void note_key(struct replica *replica, struct bytes key) {
    struct recent_changes *changes = &replica->gateway->listeners->changes;
    changes->by_key[bucket_of(replica, key)] = ++changes->serial;
}

bool caches_note_own_change(struct replica *replica, const struct letter *change) {
    struct listeners *listeners = replica->gateway->listeners;
    if (listeners == NULL || listeners->changes.by_key == NULL) return false;
    struct slot_range range;
    if (change->kind == LETTER_CHANGED)
        note_key(replica, change->channel);
    else if (read_range(change, &range))
        note_slots(replica, range);
    else
        note_gap(&listeners->changes);
    const struct route *route = replica->gateway->routes[SHARD_SELF];
    return route != NULL && route->origin != 0 && route->origin == change->origin;
}

void caches_take_change(struct replica *replica, const struct route *route,
                        const struct letter *change) {
    struct slot_range range;
    if (change->kind == LETTER_CHANGED) {
        note_key(replica, change->channel);
        replica_take_foreign_change(replica, change,
                                    change->origin == route->origin ? change->client : 0);
    } else if (read_range(change, &range)) {
        note_slots(replica, range);
        replica_invalidate_slots(replica, range);
    } else {
        invalidate_all(replica);
    }
}

/* A BCAST client may have cached that a key is absent, and the slot's new owner may not be tapped
 * yet. A migration has many steps, so the invalidation is repeated once per election timeout. */
void caches_tend(struct replica *replica) {
    struct listeners *listeners = replica->gateway->listeners;
    if (!listeners->has_moved_slots) return;
    uint64_t due_us = listeners->invalidated_us + replica->config.raft.election_us;
    if (replica->now.now_us < due_us) {
        listeners_wake_at(listeners, due_us);
        return;
    }
    listeners->has_moved_slots = false;
    listeners->invalidated_us = replica->now.now_us;
    note_gap(&listeners->changes);
    replica_invalidate_standalone(replica, true);
}

/* --- shards whose changes may not arrive ------------------------------------------------------ */

/* The limit is that of a node that is partitioned from its own leader. */
static uint64_t uncovered_at_us(const struct replica *replica, const struct listened_shard *shard) {
    uint64_t limit_us = replica->config.raft.election_us / 4 * 3;
    uint64_t least_us = MISSED_HELLOS_MIN * replica->config.shards.retry_us;
    return shard->current_us + (limit_us > least_us ? limit_us : least_us);
}

void caches_check_shard(struct replica *replica, struct listened_shard *shard) {
    struct listeners *listeners = replica->gateway->listeners;
    bool was_covered = shard->is_covered;
    shard->is_covered = (shard->wanted & shard->granted & TAP_CHANGES) != 0 &&
                        replica->now.now_us < uncovered_at_us(replica, shard);
    if (shard->is_covered) listeners_wake_at(listeners, uncovered_at_us(replica, shard));
    if (shard->is_covered == was_covered) return;
    if (was_covered) {
        invalidate_all(replica);
    } else {
        note_gap(&listeners->changes);
        replica->gateway->has_resumed = true;
    }
}

/* Under `raft-read-mode local`, a former leader may return a value whose change arrived long ago.
 */
void caches_note_result(struct replica *replica, const struct route *route, uint64_t index) {
    struct listeners *listeners = replica->gateway->listeners;
    bool is_safe =
        route->shard == SHARD_SELF
            ? replica->config.read_mode != REPLICA_READ_LOCAL || index >= replica->applied_index
            : listeners->shards[route->shard].is_covered && index >= route->received;
    if (!is_safe) note_gap(&listeners->changes);
}

/* --- reads ------------------------------------------------------------------------------------ */

void caches_begin_unit(struct replica *replica, struct unit *unit) {
    listeners_want(replica, TAP_CHANGES);
    unit->changes_before = replica->gateway->listeners->changes.serial;
}

/* The gateway does not see what a script calls, so all its declared keys count as read. */
static void track_record(struct replica *replica, struct session *session,
                         const struct command_record *record, uint64_t changes_before) {
    const struct command *command = command_by_id(replica->config.registry, record->id);
    if (command == NULL || (command->flags & (COMMAND_READONLY | COMMAND_SCRIPTED)) == 0 ||
        command->id == COMMAND_ID_ONCE)
        return;
    struct request_args args;
    struct request request = request_of_record(command, record, request_args_init(&args, record));
    struct buffer positions = {0};
    if (!command_key_positions(command, request.args, request.count, &positions))
        positions.size = 0;
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t)) {
        struct bytes key = request.args[load_u32(positions.data + at)];
        session_note_shown(replica, session, key, may_have_changed(replica, key, changes_before));
    }
    buffer_clear(&positions);
    request_args_clear(&args);
}

/* CLIENT CACHING and CLIENT TRACKING in a transaction have only just run, and count for all of it.
 * Nothing was parsed since. */
static bool is_chosen_in_transaction(struct session *session, const struct unit *unit) {
    if (unit->cuts.size == 0) return false;
    bool is_new = unit->changes_before == 0 || (session->tracking & TRACKING_CHOSEN) != 0;
    bool is_chosen = is_new && session_tracks(session);
    session->tracking &= (uint8_t)~TRACKING_CHOSEN;
    return is_chosen;
}

void caches_end_unit(struct replica *replica, struct session *session, const struct unit *unit,
                     bool is_tracked) {
    session_invalidate_missed(replica, session);
    is_tracked |= is_chosen_in_transaction(session, unit);
    if (!is_tracked || unit->outcome != OUTCOME_REPLY ||
        bytes_begin_with(buffer_bytes(&unit->reply), BYTES("-NOPERM")))
        return;
    struct bytes rest = unit->records;
    for (struct command_record record; command_record_take(&rest, &record);)
        track_record(replica, session, &record, unit->changes_before);
}
