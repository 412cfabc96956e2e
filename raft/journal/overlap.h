/* overlap.h: decides whether log writes run concurrently.
 *
 * On a cloud volume a synced write takes milliseconds, and several at once take no longer. On a
 * fast disk there is nothing to gain, and on a serial or throttled device concurrent writes only
 * delay each other. The measured times of small writes tell these cases apart.
 *
 * Pure; times are in microseconds. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    OVERLAP_FROM_US = 500,          /* faster writes do not overlap */
    OVERLAP_WRITE_BYTES = 64 << 10, /* nor do larger ones, whose time depends on their size */
    OVERLAP_SAMPLES = 16,
    OVERLAP_PAUSE_MIN = 32, /* writes, after slow ones; short, because the cause may be a stall */
    OVERLAP_PAUSE_MAX = 32768,
};

struct overlap {                         /* All zero at first. */
    uint64_t sorted_us[OVERLAP_SAMPLES]; /* the present series of writes that started alone */
    uint32_t alone_count;
    uint32_t concurrent_count, slow_count; /* of the present series of the others */
    uint64_t alone_us;   /* the median time of a write that started alone; 0: the disk is fast */
    uint32_t pause;      /* writes until the next attempt */
    uint32_t last_pause; /* its length; each success shortens it */
};

/* `was_concurrent`: another write was in flight when it started. */
void overlap_note_write(struct overlap *overlap, uint64_t took_us, bool was_concurrent);

/* The time of one write if writes should overlap, otherwise 0. */
static inline uint64_t overlap_write_us(const struct overlap *overlap) {
    return overlap->pause == 0 ? overlap->alone_us : 0;
}
