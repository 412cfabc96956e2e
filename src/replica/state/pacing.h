/* pacing.h: when a small batch may follow one that is still in flight.
 *
 * While a batch is on the disks, a second one would only queue behind it and make the groups
 * smaller. While it crosses a slow network, the disks are idle, and a second one saves its clients
 * the rest of that round trip. The node tells the cases apart by comparing how long its batches
 * take to commit with how long its own log writes take. If the log overlaps its writes, batches
 * follow each other at intervals that keep all its queues evenly busy.
 *
 * Pure; times are in microseconds. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    PACING_INTERVAL_MIN_US = 500, /* a batch costs each node about 100 µs of CPU time */
    PACING_WINDOW_MAX = 8,        /* batches in flight that a small one may join, plus one */
};

struct pacing { /* All zero at first. */
    bool is_writing;
    uint64_t write_began_us;
    uint64_t write_us;  /* moving average of the log's write time */
    uint64_t commit_us; /* near the shortest recent time from sealing to applying; 0: unknown */
};

struct pacing_window {
    uint32_t count; /* at least 1 */
    uint64_t oldest_sealed_us, newest_sealed_us;
    uint64_t overlap_write_us; /* journal_overlap_write_us() */
};

/* A log write was passed to the disk. */
void pacing_note_write_began(struct pacing *pacing, uint64_t now_us);
/* A log write has completed. `has_more`: another one is waiting or in flight. */
void pacing_note_write_ended(struct pacing *pacing, bool has_more, uint64_t now_us);
void pacing_note_commit(struct pacing *pacing, uint64_t duration_us);

/* The time from which a small batch may join the window, or UINT64_MAX if it must wait for a
 * completed write or an applied batch. */
uint64_t pacing_next_us(const struct pacing *pacing, struct pacing_window window, uint64_t now_us);
