/* throttle.c: applies the limits that disk_space.c computes to the sealing of batches. */
#include "src/replica/consensus/consensus_internal.h"

enum {
    BURST_US = 5 * 1000, /* unused rate is saved up for this long, because timers are coarse */
};

static uint64_t lower(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

bool disk_space_refuses_batch(const struct replica *replica) {
    return replica->proposer.open != NULL &&
           replica->proposer.open->body_size > replica->disk_space.batch_max;
}

bool disk_space_is_expected(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    /* A disk that became full after the last update is judged by the next one. */
    return space->is_measured && (space->expects_space || !space->was_full ||
                                  journal_is_releasing_space(replica->journal));
}

uint64_t disk_space_seal_us(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    if (UNLIKELY(space->is_nearly_full) && journal_is_refilling(replica->journal))
        return UINT64_MAX;
    if (LIKELY(space->rate == DISK_UNLIMITED)) return 0;
    if (space->rate == 0) return UINT64_MAX;
    return space->batch_us + space->batch_bytes * 1000 * 1000 / space->rate;
}

void disk_space_sealed(struct replica *replica, uint64_t bytes) {
    struct disk_space *space = &replica->disk_space;
    space->sealed_bytes += bytes;
    if (LIKELY(space->rate == DISK_UNLIMITED)) return;
    uint64_t now_us = replica->now.now_us, allowed_us = lower(disk_space_seal_us(replica), now_us);
    space->batch_us = now_us - lower(now_us - allowed_us, BURST_US);
    space->batch_bytes = bytes;
    replica->statistics.batches_throttled++;
}
