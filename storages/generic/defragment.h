/* defragment.h: moves keys in memory, so that the allocator can free sparsely used slabs.
 *
 * Only addresses change. Each node therefore does this on its own, also while a view is open. */
#pragma once

#include "storages/keyspace/storages.h"

/* A zeroed cursor begins a pass. Keys that change their position during a pass may be missed. */
struct defragment_cursor {
    uint32_t db, position;
};

/* Visits up to `count` keys. At the end of a pass it resets the cursor and returns false. Call it
 * between commands: it invalidates pointers to items. */
bool defragment_keys(struct storages *storages, struct defragment_cursor *cursor, uint32_t count);
