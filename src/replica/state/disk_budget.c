/* disk_budget.c: see disk_budget.h. docs/internals/log.md explains the fractions. */
#include "src/replica/state/disk_budget.h"

enum {
    SEGMENTS_PER_BUDGET = 32,
    SEGMENTS_MIN = 8,       /* a smaller budget cannot hold a log and its spares */
    AMPLIFICATION_MAX = 16, /* bytes of snapshot per byte of log, beyond which a node is cramped */
    SNAPSHOT_BASE_US = 250 * 1000,
    SNAPSHOT_BYTES_PER_US = 200,
    RECENT_US = 20 * 1000 * 1000,
    SEGMENTS_PER_SCALE = 8,
    QUIET_SEGMENT = 8, /* times the smallest size: with few writes, segments grow up to this */
    RESERVE_SEGMENTS = 3,
};

static uint64_t minus(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

static uint64_t higher(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

/* A power of two times the minimum, so that sizes seldom change and old files can be reused. */
static uint64_t segment_size_within(const struct disk_usage *usage, uint64_t limit) {
    uint64_t size = usage->segment_min;
    while (size < usage->segment_max && 2 * size <= limit)
        size *= 2;
    return size < usage->segment_max ? size : usage->segment_max;
}

/* What remains for the log beside the current snapshot, the next one and a dump. */
static uint64_t space_for_log(const struct disk_usage *usage, uint64_t next) {
    uint64_t space = minus(usage->capacity, usage->snapshot + next);
    uint64_t dump_growth = minus(next, usage->dump);
    /* A save may never be requested, so it takes at most half. */
    return space - (dump_growth < space / 2 ? dump_growth : space / 2);
}

struct disk_budget disk_budget_of(const struct disk_usage *usage) {
    uint64_t next = usage->incoming > usage->snapshot ? usage->incoming : usage->snapshot;
    uint64_t space = space_for_log(usage, next), space_min = SEGMENTS_MIN * usage->segment_min;
    /* If the next snapshot will probably not fit, throttling gains nothing and the log may use all
     * space. Snapshots are still attempted, because the data may have shrunk. */
    bool fits = space >= space_min;
    if (!fits) space = minus(usage->capacity, usage->snapshot);
    if (space < space_min) space = space_min;

    uint64_t scale = higher(usage->recent, usage->snapshot / 2);
    uint64_t useful = higher(scale / SEGMENTS_PER_SCALE, QUIET_SEGMENT * usage->segment_min);
    uint64_t affordable = segment_size_within(usage, space / SEGMENTS_PER_BUDGET);
    uint64_t segment_size = useful < affordable ? segment_size_within(usage, useful) : affordable;
    uint64_t eighth = space / 8, reserve = RESERVE_SEGMENTS * segment_size;
    bool is_cramped = !fits || 2 * eighth < next / AMPLIFICATION_MAX;
    return (struct disk_budget){
        .segment_size = segment_size,
        .batch_bytes = affordable < usage->segment_max ? affordable : DISK_UNLIMITED,
        .snapshot_after = 2 * eighth,
        .retain = fits ? 2 * eighth : 0,
        .catch_up_max = is_cramped ? 0 : 4 * eighth,
        .throttle_from = fits ? 3 * eighth : DISK_UNLIMITED,
        .log_max = 5 * eighth,
        .files_max = 6 * eighth,
        .snapshot_us = SNAPSHOT_BASE_US + next / SNAPSHOT_BYTES_PER_US,
        .scale = scale,
        .spare_bytes = reserve + higher(scale, reserve),
        .is_cramped = is_cramped,
    };
}

uint64_t disk_budget_decay(uint64_t recent, uint64_t elapsed_us) {
    return (uint64_t)((double)recent * RECENT_US / (RECENT_US + (double)elapsed_us));
}

uint64_t disk_budget_rate(const struct disk_budget *budget, uint64_t log_bytes,
                          uint64_t waited_us) {
    if (log_bytes < budget->throttle_from) return DISK_UNLIMITED;
    uint64_t over_us = waited_us > budget->snapshot_us ? waited_us : budget->snapshot_us;
    return (uint64_t)((double)minus(budget->log_max, log_bytes) * 1e6 / (double)over_us);
}
