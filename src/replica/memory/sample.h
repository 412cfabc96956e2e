/* sample.h: one measurement of a node's memory, and the figures that follow from it.
 *
 * The server reads it from the kernel and the allocator, and the simulator from a model. Sizes are
 * in bytes. */
#pragma once

#include "src/replica/state/free_memory.h"
#include "src/replica/state/memory_plan.h"
#include "src/replica/state/replica.h"

struct memory_sample {
    struct memory_plan plan;
    uint64_t footprint; /* all that is allocated, with the allocator's overhead */
    uint64_t data;      /* of that, what every member holds */
    uint64_t counted;   /* of that, what counts for maxmemory */
    uint64_t transient; /* the log, the backlog, snapshots and full syncs */
    uint64_t clients, threads;
    uint64_t arriving;  /* in both `transient` and `clients`: large arguments being read */
    int64_t free;       /* below the limit that the kernel enforces */
    uint64_t untouched; /* struct replica_process */
    uint64_t host_shortfall, delivery_reserve; /* struct free_memory_measurement */
    uint64_t snapshot_max;                     /* what a snapshot may copy */
    /* The search indexes: all of them, the part that belongs to deleted keys, for how long that
     * part has not changed, and the estimate for keys that are not indexed yet. */
    uint64_t indexes, reclaimable, reclaimable_age_us, unindexed;
    bool host_is_short;     /* the machine has little memory left, whatever uses it */
    bool is_releasing;      /* more memory will be free soon, without any command */
    bool policy_may_change; /* edits of the configuration file are not in the log yet */
};

/* Whether this node should release whatever it can. */
bool memory_is_under_pressure(const struct replica *replica, const struct memory_sample *sample);

struct replica_process memory_describe_process(struct replica *replica,
                                               const struct memory_sample *sample);
/* `evicts` is left false. */
struct free_memory_measurement memory_describe_free(struct replica *replica,
                                                    const struct memory_sample *sample);
