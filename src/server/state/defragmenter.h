/* defragmenter.h: decides when keys are moved out of sparsely used slabs (os/slabs.h), and how
 * fast.
 *
 * Free blocks do not count towards maxmemory, and only serve their own size. Without this, a few
 * keys in each slab would keep it resident after the other values have changed their size. */
#pragma once

#include "storages/generic/defragment.h"

/* A zeroed one is idle. */
struct defragmenter {
    struct defragment_cursor cursor;
    bool is_in_pass;
    uint64_t last_step_us;
    /* Free blocks at the start of the last pass, minus those that it removed. Blocks that were
     * freed during that pass therefore count towards the next one. */
    uint64_t unmovable_bytes;
};

/* Call it regularly, between commands. Does work in proportion to the time since the last call. */
void defragmenter_step(struct defragmenter *defragmenter, struct storages *storages,
                       uint64_t used_memory, uint64_t now_us);
