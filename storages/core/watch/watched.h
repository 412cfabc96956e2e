/* watched.h: whether a key was touched since somebody began to watch it.
 *
 * Pure. */
#pragma once

#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/watch_ring.h"

const struct watch_ring *storages_touches(const struct storages *storages);

/* A key as it was when somebody began to watch it. */
struct watched_key {
    uint64_t hash;
    uint8_t db;
    bool was_there;
    bool had_expired; /* and was still in place: that it goes is no touch */
    struct bytes key; /* lent */
};
/* Notes the key's deadline in the call, as any read that meets one. */
void watched_meet(struct command_call *call, struct bytes key);
struct watched_key watched_begin(const struct storages *storages, uint8_t db, struct bytes key);
/* Whether this touch concerns the key. */
bool watched_is_meant(const struct storages *storages, struct touch touch,
                      const struct watched_key *watched);
/* Whether the key was touched after the first `since` touches, or is in a slot that this shard
 * does not own. */
bool watched_is_hit(const struct storages *storages, uint64_t since,
                    const struct watched_key *watched);
