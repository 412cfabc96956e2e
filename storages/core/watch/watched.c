/* watched.c: see watched.h. */
#include "storages/core/watch/watched.h"

#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/whole_databases.h"

const struct watch_ring *storages_touches(const struct storages *storages) {
    return &storages->touches;
}

void watched_meet(struct command_call *call, struct bytes key) {
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    if (item == NULL || !keyspace_item_is_live(call, item)) return;
    int64_t field_ms = field_schedule_item_next_ms(call->storages, item);
    if (field_ms != INT64_MAX) (void)keyspace_meet_deadline(call, field_ms);
}

struct watched_key watched_begin(const struct storages *storages, uint8_t db, struct bytes key) {
    const struct item *item = keyspace_physical(storages, db, key);
    bool has_expired = item != NULL && keyspace_has_expired(storages, item);
    return (struct watched_key){.hash = watch_ring_hash(db, key),
                                .db = db,
                                .was_there = item != NULL && !has_expired,
                                .had_expired = has_expired,
                                .key = key};
}

/* As Redis has it: SWAPDB touches a key that is in either of the two. What came in its place is
 * looked for now: if it has gone since, that was a touch as well. */
static bool is_touched_with_its_database(const struct storages *storages, bool is_swap,
                                         const struct watched_key *watched) {
    if (watched->was_there || !is_swap) return watched->was_there;
    return watched_begin(storages, watched->db, watched->key).was_there;
}

bool watched_is_meant(const struct storages *storages, struct touch touch,
                      const struct watched_key *watched) {
    struct slot_range range;
    if (touch_has_slots(touch, &range) && storages->level >= LEVEL_OF_SHARDS &&
        slot_range_has(range, storages_slot_of(storages, watched->db, watched->key)))
        return true;
    if (touch.hash != 0)
        return touch.hash == watched->hash && !(touch.is_expiry && watched->had_expired);
    return touch.db == watched->db &&
           is_touched_with_its_database(storages, touch.is_swap, watched);
}

bool watched_is_hit(const struct storages *storages, uint64_t since,
                    const struct watched_key *watched) {
    const struct watch_ring *touches = &storages->touches;
    if (since > touches->count || since < watch_ring_first_kept(touches)) return true;
    if (storages->shards != NULL &&
        !shard_state_owns(storages->shards, storages_slot_of(storages, watched->db, watched->key)))
        return true;
    for (uint64_t number = since; number < touches->count; number++)
        if (watched_is_meant(storages, watch_ring_at(touches, number), watched)) return true;
    /* Expired, and not removed yet. */
    const struct item *item = keyspace_physical(storages, watched->db, watched->key);
    if (!watched->was_there || item == NULL) return false;
    return keyspace_has_expired(storages, item) ||
           field_schedule_item_next_ms(storages, item) <= storages->now_ms;
}
