/* overlap.c: see overlap.h. */
#include "raft/journal/overlap.h"

enum { QUARTILE = OVERLAP_SAMPLES / 4, MEDIAN = OVERLAP_SAMPLES / 2 };

static void note_alone(struct overlap *overlap, uint64_t took_us) {
    uint64_t *sorted_us = overlap->sorted_us;
    uint32_t at = overlap->alone_count++;
    for (; at > 0 && sorted_us[at - 1] > took_us; at--)
        sorted_us[at] = sorted_us[at - 1];
    sorted_us[at] = took_us;
    if (overlap->pause > 0) overlap->pause--;
    if (overlap->alone_count < OVERLAP_SAMPLES) return;
    overlap->alone_count = 0;
    /* Busy cores delay many writes of a fast disk, but rarely three quarters of them. */
    overlap->alone_us = sorted_us[QUARTILE] > OVERLAP_FROM_US ? sorted_us[MEDIAN] : 0;
}

/* Without overlap, a write waits for half of its predecessor on average. */
static void note_concurrent(struct overlap *overlap, uint64_t took_us) {
    overlap->slow_count += took_us > overlap->alone_us + overlap->alone_us / 2;
    if (overlap->slow_count >= MEDIAN) {
        uint32_t pause = overlap->last_pause * 8;
        if (pause < OVERLAP_PAUSE_MIN) pause = OVERLAP_PAUSE_MIN;
        overlap->pause = overlap->last_pause =
            pause < OVERLAP_PAUSE_MAX ? pause : OVERLAP_PAUSE_MAX;
    } else if (++overlap->concurrent_count == OVERLAP_SAMPLES) {
        overlap->last_pause -= overlap->last_pause / 8;
    } else {
        return;
    }
    overlap->concurrent_count = overlap->slow_count = 0;
}

void overlap_note_write(struct overlap *overlap, uint64_t took_us, bool was_concurrent) {
    if (!was_concurrent)
        note_alone(overlap, took_us);
    else if (overlap_write_us(overlap) != 0)
        note_concurrent(overlap, took_us);
}
