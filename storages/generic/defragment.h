/* defragment.h: moves keys and values in memory, so that the allocator can free sparse slabs.
 *
 * Only addresses change. Each node therefore does this on its own, also while a view is open. */
#pragma once

#include "base/allocation/defragment_step.h"
#include "storages/core/keyspace/storages.h"

/* A zeroed one begins a pass. Like SCAN, it reaches every key that stays in its database. */
struct defragment_pass {
    uint32_t db, keys_left;
    bool key_has_moved;          /* a block of the current key has */
    struct defragment_step step; /* the caller may read and reset its counts, and `keys` */
    struct defragment_counts keys;
};

/* Visits about `budget` keys and elements. Returns false at the end of the pass, and the next call
 * begins another. It invalidates all pointers into the keyspace, so call it between commands. They
 * may be those of one transaction or script. */
bool defragment_keys(struct storages *storages, struct defragment_pass *pass, uint32_t budget);
