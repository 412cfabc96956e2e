/* pacing.c: see pacing.h. */
#include "src/replica/state/pacing.h"

#include "raft/types/disk.h"

enum { WRITE_SMOOTHING = 8, COMMIT_SMOOTHING = 16 };

static uint64_t higher(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

void pacing_note_write_began(struct pacing *pacing, uint64_t now_us) {
    if (pacing->is_writing) return;
    pacing->is_writing = true;
    pacing->write_began_us = now_us;
}

void pacing_note_write_ended(struct pacing *pacing, bool has_more, uint64_t now_us) {
    if (!pacing->is_writing) return;
    uint64_t duration_us = now_us - pacing->write_began_us;
    pacing->write_us = (pacing->write_us * (WRITE_SMOOTHING - 1) + duration_us) / WRITE_SMOOTHING;
    pacing->is_writing = has_more;
    pacing->write_began_us = now_us;
}

/* Falls at once and rises slowly, so that busy cores or one stall do not look like distance. */
void pacing_note_commit(struct pacing *pacing, uint64_t duration_us) {
    if (pacing->commit_us == 0 || duration_us < pacing->commit_us)
        pacing->commit_us = higher(duration_us, 1);
    else
        pacing->commit_us += (duration_us - pacing->commit_us) / COMMIT_SMOOTHING;
}

uint64_t pacing_next_us(const struct pacing *pacing, struct pacing_window window, uint64_t now_us) {
    if (window.count >= PACING_WINDOW_MAX) return UINT64_MAX;
    bool overlaps = window.overlap_write_us != 0;
    uint64_t interval_us = overlaps ? window.overlap_write_us / DISK_LOG_QUEUES : pacing->write_us;
    interval_us = higher(interval_us, PACING_INTERVAL_MIN_US);
    if (!overlaps && (pacing->is_writing || pacing->commit_us < 2 * interval_us)) return UINT64_MAX;
    interval_us = higher(interval_us, pacing->commit_us / PACING_WINDOW_MAX);
    uint64_t next_us = window.newest_sealed_us + interval_us;
    /* The leader may be gone. Commands that are not sealed can still be refused for certain. */
    bool is_overdue = higher(next_us, now_us) >= window.oldest_sealed_us + 2 * pacing->commit_us;
    return is_overdue ? UINT64_MAX : next_us;
}
