/* shard_summary.h: the figures about shards, slots and migrations that INFO, the metrics and the
 * status page show. They come from the replicated state alone. Pure. */
#pragma once

#include "src/server/shards/shard_map.h"

struct shard_summary {
    char id[SHARD_ID_SIZE];
    bool is_forgotten;
    uint32_t shards, unreachable_shards; /* that are listed; `shards` always includes this one */
    uint32_t slots[SHARD_NOBODY + 1];    /* by their owner; SHARD_NOBODY if vacant */
    uint32_t unavailable_slots;          /* whose owner is unreachable or unknown */
    uint32_t frozen_slots, arriving_slots;
    /* Given away, and the target has not confirmed that it serves them; and for how long. */
    uint32_t unconfirmed_slots;
    uint64_t unconfirmed_ms;
    uint64_t staged_bytes;
    uint32_t open_jobs, pending_slots;
    uint64_t last_failure_ms; /* wall time; 0: none of the listed jobs has failed */
    bool has_last_job_failed;
    struct shard_counters counters;
};

void shard_summary_read(const struct shard_state *state, uint64_t wall_ms,
                        struct shard_summary *summary);

/* Another shard. */
struct shard_outline {
    char id[SHARD_ID_SIZE];
    uint32_t nodes;
    /* Of its last known leader. Empty and 0 if its nodes are not known. */
    char host[SHARD_HOST_SIZE];
    uint16_t port;
};

void shard_outline_read(const struct shard_record *record, struct shard_outline *outline);
