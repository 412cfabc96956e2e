/* shrink_watch.c: see shrink_watch.h.
 *
 * A shrink must last for a while. That time doubles whenever the data grows back, so a queue that
 * fills and drains soon causes no snapshots, and gets one when it stays empty. */
#include "src/server/persistence/shrink_watch.h"

enum {
    SHRINK_MIN = 32 << 20,
    SHRINK_SHARE = 3, /* of the peak, so a snapshot costs at most twice what was deleted */
    WAIT_US = 2 * 1000 * 1000,
    DOUBLINGS_MAX = 5,
    PAUSE_US = 10 * 60 * 1000 * 1000,
};

static bool has_shrunk(const struct shrink_watch *watch) {
    uint64_t freed = watch->peak - watch->size;
    return freed >= SHRINK_MIN && freed >= watch->peak / SHRINK_SHARE;
}

static unsigned count_cycles(const struct shrink_watch *watch, uint64_t now_us) {
    if (watch->snapshot_us == 0 || now_us - watch->snapshot_us >= PAUSE_US) return 0;
    return watch->cycles +
           (watch->peak - watch->base >= SHRINK_MIN && watch->cycles < DOUBLINGS_MAX);
}

bool shrink_watch_note(struct shrink_watch *watch, uint64_t size, uint64_t now_us) {
    watch->size = size;
    if (watch->peak < size) watch->peak = size;
    if (!has_shrunk(watch)) watch->large_us = now_us;
    return now_us - watch->large_us >= (uint64_t)WAIT_US << count_cycles(watch, now_us);
}

void shrink_watch_restart(struct shrink_watch *watch, uint64_t now_us) {
    if (has_shrunk(watch)) {
        watch->cycles = count_cycles(watch, now_us);
        watch->snapshot_us = now_us;
    }
    watch->base = watch->peak = watch->size;
}
