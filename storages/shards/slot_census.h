/* slot_census.h: the logical size of the keys in each slot, found by a pass over all databases.
 *
 * Whole databases count for their slot. Writes keep no such sums. A leader makes the pass outside
 * the apply, in portions, and keys may change in between. A key that exists throughout is counted,
 * and is counted twice only if a deletion moves it. Without writes the result is exact, and equal
 * on all nodes. */
#pragma once

#include "storages/core/cluster/shard_state.h"

struct slot_census { /* zeroed: not begun */
    uint64_t *bytes; /* of each slot; 0 for those that this shard does not own */
    uint8_t db;
    uint32_t left; /* the positions below this one have yet to be visited */
    uint32_t visited;
    uint64_t total_bytes;
    uint64_t whole_bytes; /* the part of them that is in databases above 0 */
    uint16_t largest_slot;
};

/* These two require a shard state. The second returns whether the pass is complete. */
void slot_census_begin(struct slot_census *census, const struct storages *storages);
bool slot_census_continue(struct slot_census *census, const struct storages *storages,
                          uint32_t keys_max);
void slot_census_clear(struct slot_census *census);
