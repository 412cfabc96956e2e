/* control.h: decides from a node's measurements whether writes run, wait or are refused, and what
 * the leader evicts (docs/internals/memory.md).
 *
 * Eviction keeps the leader below maxmemory, and every member's free memory above its reserve. One
 * RAFT EVICT is in flight at a time. Writes go on meanwhile, up to a margin above maxmemory; then
 * they wait. Each node refuses those of its clients only if no key may be evicted. */
#pragma once

#include "src/replica/memory/sample.h"
#include "storages/generic/eviction.h"

struct memory_control { /* Zeroed at the start. The driver only reads `refuses`. */
    bool refuses;       /* above maxmemory without eviction: commands that add are refused */
    bool can_evict;     /* here or on the leader */
    bool is_evicting;   /* a RAFT EVICT is in flight */
    struct eviction eviction;
    uint64_t evicted_index;          /* applied when the last round ended */
    uint64_t full_since_us, full_us; /* since when; 0: not now. Before that, in all */
    int64_t tolerated;               /* bytes above maxmemory that eviction did not remove */
    int64_t least_surplus;           /* since writes began to wait */
    uint64_t progress_us;            /* when that last fell; 0: writes do not wait */
};

struct memory_actions {
    /* Unless it is empty, submit RAFT EVICT with this argument, and clear the buffer. */
    struct buffer victims;
    bool has_freed; /* Deleted values were freed: measure again, and repeat the step. */
};

void memory_control_clear(struct memory_control *control);

/* After each measurement: decides whether the node evicts or refuses. Not inside a write. */
void memory_control_assess(struct memory_control *control, struct replica *replica,
                           const struct memory_sample *sample);
/* After that, and outside the replica's work: reports the sample, and evicts if that is needed. */
struct memory_actions memory_control_step(struct memory_control *control, struct replica *replica,
                                          const struct memory_sample *sample,
                                          struct replica_moment moment);
/* Tells the replica how much room its next batches have. Part of the step, and may also be called
 * during the replica's work. */
void memory_control_report_room(struct memory_control *control, struct replica *replica,
                                const struct memory_sample *sample, uint64_t now_us);
/* The RAFT EVICT has a reply. The driver should measure again at once. */
void memory_control_end_round(struct memory_control *control, const struct replica *replica);

/* For how long memory has been above maxmemory: in all, and this time (0: it is not). */
struct memory_excess {
    uint64_t total_us, present_us;
};
struct memory_excess memory_control_excess(const struct memory_control *control, uint64_t now_us);
