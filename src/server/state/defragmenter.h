/* defragmenter.h: decides when keys and values are moved out of sparsely used slabs, and how fast.
 *
 * Free blocks do not count towards maxmemory, and only serve their own size. Without this, a few
 * values in each slab would keep it resident after the others were deleted or changed their size.
 * The *waste* is the bytes of those free blocks (os/fragmentation.h). */
#pragma once

#include "storages/generic/defragment.h"

struct defragmenter_statistics {
    struct defragment_counts blocks, keys;
    uint64_t passes_us; /* the duration of the passes that have ended */
};

/* A zeroed one is idle. */
struct defragmenter {
    struct defragment_pass pass;
    bool is_in_pass, is_urgent; /* the latter: the pass began under memory pressure */
    uint64_t pass_began_us, last_step_us;
    /* The waste at the start of this pass, minus what it has removed. Blocks that are freed during
     * a pass therefore count towards the next one. */
    int64_t remaining_bytes;
    int64_t unmovable_bytes; /* the same of the last pass */
    struct defragmenter_statistics statistics;
};

struct defragmenter_input {
    uint64_t now_us, used_memory;
    /* 0 without memory pressure. Otherwise a pass begins when the waste exceeds the unmovable bytes
     * by this much, and every step has the full length. Buffers alone make the waste vary, so this
     * should be at least 1 MB. */
    uint64_t urgent_from;
};

/* Works for at most about 2 ms. Without memory pressure, that is limited to a tenth of the time
 * since the last step. Returns whether a pass is under way.
 *
 * Call it right after memory_used(), wherever defragment_keys() may be called. */
bool defragmenter_step(struct defragmenter *defragmenter, struct storages *storages,
                       struct defragmenter_input input);

/* How long the current pass has lasted at its last step; 0 if there is none. */
uint64_t defragmenter_pass_us(const struct defragmenter *defragmenter);
