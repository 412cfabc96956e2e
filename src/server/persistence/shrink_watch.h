/* shrink_watch.h: notices that the data is much smaller than it has been since the last snapshot.
 * A restart would replay the log, and need the memory of that peak. Sizes are in bytes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Zeroed at first. */
struct shrink_watch {
    uint64_t size, base, peak; /* now, when the last snapshot began, and the most since then */
    uint64_t large_us;         /* when the size was last near the peak */
    uint64_t snapshot_us;      /* when the last snapshot after a shrink began; 0: never */
    unsigned cycles;           /* how often the data has grown back and shrunk, without a pause */
};

/* Takes a measurement. True if a snapshot is due. */
bool shrink_watch_note(struct shrink_watch *watch, uint64_t size, uint64_t now_us);
/* A snapshot begins, for any reason. */
void shrink_watch_restart(struct shrink_watch *watch, uint64_t now_us);
