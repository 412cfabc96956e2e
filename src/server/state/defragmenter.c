/* defragmenter.c: see defragmenter.h. */
#include "src/server/state/defragmenter.h"

#include "src/server/os/memory_usage.h"

enum {
    /* A pass begins when the free blocks have grown by a share of the used memory. */
    START_SHARE = 16,
    START_BYTES_MIN = 2 << 20,
    US_PER_KEY = 2, /* 500,000 keys per second */
    STEP_KEYS_MAX = 4096,
};

static bool needs_pass(struct defragmenter *defragmenter, uint64_t unused, uint64_t used_memory) {
    if (unused < defragmenter->unmovable_bytes) defragmenter->unmovable_bytes = unused;
    uint64_t growth = unused - defragmenter->unmovable_bytes;
    return growth > START_BYTES_MIN && growth > used_memory / START_SHARE;
}

void defragmenter_step(struct defragmenter *defragmenter, struct storages *storages,
                       uint64_t used_memory, uint64_t now_us) {
    uint64_t count = (now_us - defragmenter->last_step_us) / US_PER_KEY;
    uint64_t unused = memory_unused_in_slabs();
    defragmenter->last_step_us = now_us;
    if (!defragmenter->is_in_pass) {
        if (!needs_pass(defragmenter, unused, used_memory)) return;
        defragmenter->unmovable_bytes = unused;
    }
    if (count > STEP_KEYS_MAX) count = STEP_KEYS_MAX;
    defragmenter->is_in_pass = defragment_keys(storages, &defragmenter->cursor, (uint32_t)count);
    uint64_t freed = unused - memory_unused_in_slabs(), unmovable = defragmenter->unmovable_bytes;
    defragmenter->unmovable_bytes = unmovable > freed ? unmovable - freed : 0;
}
