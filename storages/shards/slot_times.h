/* slot_times.h: converts the times of a key from the clocks of the shard that gave it away to those
 * of the shard that takes it. The rules are in slot_transfer.h. */
#pragma once

#include "storages/keyspace/item.h"
#include "storages/shards/slot_transfer.h"

struct slot_clocks {
    struct slot_moment given; /* the source's */
    int64_t now_ms;           /* the target's log time */
};

/* For an item that is not in the keyspace. Deletes the hash fields that were due. False if the key
 * was due, or all of its fields. */
bool slot_times_convert(struct item *item, const struct slot_clocks *clocks) MUST_USE;
