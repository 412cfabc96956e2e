/* slot_times.h: converts the times of a key from the clocks of the shard that gave it away to those
 * of the shard that takes it. The rules are in slot_transfer.h. */
#pragma once

#include "storages/keyspace/item.h"

struct slot_clocks {
    int64_t given_log_ms, given_wall_ms; /* the source's, when it gave the key away */
    int64_t now_ms;                      /* the target's log time */
};

/* For an item that is not in the keyspace. Deletes the hash fields that were due. False if the key
 * was due, or all of its fields. */
bool slot_times_convert(struct item *item, const struct slot_clocks *clocks) MUST_USE;
