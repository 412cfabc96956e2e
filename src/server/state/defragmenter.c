/* defragmenter.c: see defragmenter.h. */
#include "src/server/state/defragmenter.h"

#include "src/server/os/clock.h"
#include "src/server/os/fragmentation.h"
#include "src/server/os/memory_usage.h"
#include "storages/core/keyspace/state.h"

enum {
    /* A background pass begins when the waste has grown by a share of the used memory. */
    START_SHARE = 16,
    START_BYTES_MIN = 2 << 20,
    TIME_SHARE = 10,
    STEP_US_MIN = 500, /* A step also measures the waste twice. */
    STEP_US_MAX = 2000,
    ELEMENTS_PER_CLOCK_READ = 64,
};

static bool needs_pass(const struct defragmenter *defragmenter, int64_t waste,
                       struct defragmenter_input input) {
#ifdef __SANITIZE_ADDRESS__
    /* This build measures no waste, but moves every block so that stale pointers are found. */
    enum { PASS_INTERVAL_US = 500 * 1000 };
    if (!defragmenter->is_in_pass && input.now_us - defragmenter->pass_began_us > PASS_INTERVAL_US)
        return true;
#endif
    uint64_t growth = (uint64_t)(waste - defragmenter->unmovable_bytes);
    if (input.urgent_from == 0)
        return !defragmenter->is_in_pass && growth > START_BYTES_MIN &&
               growth > input.used_memory / START_SHARE;
    /* A background pass starts again, because it may have left much waste behind it. */
    return !(defragmenter->is_in_pass && defragmenter->is_urgent) && growth >= input.urgent_from;
}

static void begin_pass(struct defragmenter *defragmenter, int64_t waste,
                       struct defragmenter_input input) {
    if (!defragmenter->is_in_pass) defragmenter->pass_began_us = input.now_us;
    defragmenter->pass = (struct defragment_pass){0};
    defragmenter->is_in_pass = true;
    defragmenter->is_urgent = input.urgent_from != 0;
    defragmenter->remaining_bytes = waste;
    fragmentation_flush_cache();
}

static void take_counts(struct defragment_counts *total, struct defragment_counts *counts) {
    total->hits += counts->hits;
    total->misses += counts->misses;
    *counts = (struct defragment_counts){0};
}

/* Returns false at the end of the pass. */
static bool work(struct defragmenter *defragmenter, struct storages *storages, uint64_t step_us) {
    struct defragment_pass *pass = &defragmenter->pass;
    uint64_t end_us = clock_us() + step_us;
    bool has_more;
    do
        has_more = defragment_keys(storages, pass, ELEMENTS_PER_CLOCK_READ);
    while (has_more && clock_us() < end_us);
    take_counts(&defragmenter->statistics.blocks, &pass->step.blocks);
    take_counts(&defragmenter->statistics.keys, &pass->keys);
    return has_more;
}

static void end_pass(struct defragmenter *defragmenter) {
    defragmenter->statistics.passes_us += defragmenter_pass_us(defragmenter);
    defragmenter->is_in_pass = false;
    int64_t remaining = defragmenter->remaining_bytes;
    defragmenter->unmovable_bytes = remaining > 0 ? remaining : 0;
}

bool defragmenter_step(struct defragmenter *defragmenter, struct storages *storages,
                       struct defragmenter_input input) {
    uint64_t step_us = (input.now_us - defragmenter->last_step_us) / TIME_SHARE;
    if (input.urgent_from != 0 || step_us > STEP_US_MAX) step_us = STEP_US_MAX;
    if (step_us < STEP_US_MIN) return defragmenter->is_in_pass;
    defragmenter->last_step_us = input.now_us;

    int64_t waste = (int64_t)fragmentation_bytes();
    if (waste < defragmenter->unmovable_bytes) defragmenter->unmovable_bytes = waste;
    /* The blocks that had to stay for a view can move now. */
    if (!defragmenter->is_in_pass && defragmenter->pass.step.has_postponed &&
        storages->view == NULL)
        defragmenter->unmovable_bytes = 0;
    if (needs_pass(defragmenter, waste, input)) begin_pass(defragmenter, waste, input);
    if (!defragmenter->is_in_pass) return false;

    bool has_more = work(defragmenter, storages, step_us);
    (void)memory_used();
    defragmenter->remaining_bytes += (int64_t)fragmentation_bytes() - waste;
    if (!has_more) end_pass(defragmenter);
    return has_more;
}

uint64_t defragmenter_pass_us(const struct defragmenter *defragmenter) {
    return defragmenter->is_in_pass ? defragmenter->last_step_us - defragmenter->pass_began_us : 0;
}
