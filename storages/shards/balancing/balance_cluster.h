/* balance_cluster.h: the facts about the shards from which balancing is planned. */
#pragma once

#include "storages/shards/balancing/balance_goal.h"

/* A shard that is listed, and not lost. */
struct balance_shard {
    struct shard_id id;
    struct shard_id former_id; /* of a lost shard whose heir it is; else zeros */
    uint8_t record;
    bool is_unreachable;
    bool is_apart;                     /* it does not share the catalog */
    uint32_t slots;                    /* by this shard's map */
    const struct shard_status *status; /* lent */
};

struct balance_cluster {
    uint32_t count;
    struct balance_shard shards[SHARDS_MAX];
    uint32_t unserved_slots; /* that are vacant, or whose owner is not among `shards` */
    uint32_t highest_epoch;

    /* balance_cluster_read() leaves these zeroed. */
    bool rebalances_on_join;
    bool is_home_pinned;     /* this shard has keys in whole databases, so slot 0 stays here */
    uint64_t pinned_bytes;   /* of those keys; a part of this shard's figures */
    uint64_t slot_bytes_max; /* cluster-migration-max-slot-size */
    uint64_t sparse_bytes;   /* shard_config.h */
    uint32_t planted;        /* enum shard_planted */
};

/* With the logged statuses, so the apply may use it. */
void balance_cluster_read(const struct shard_state *state, struct balance_cluster *cluster);

/* NULL if it is not among them. */
const struct balance_shard *balance_find_shard(const struct balance_cluster *cluster,
                                               const struct shard_id *id);

/* These four return whether there is such an obstacle, and then write it as a printable phrase. */
/* A shard that cannot take part in any goal. */
bool balance_is_unsupported(const struct balance_cluster *cluster,
                            char reason[static SHARD_REASON_SIZE]);
/* A shard below LEVEL_OF_GOAL_OPTIONS. */
bool balance_lacks_options(const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]);
/* A shard that the goal drains, but that has to keep slot 0. */
bool balance_drains_pinned(const struct balance_goal *goal, const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]);
/* Anything for which this open goal has to wait, other than its own work. */
bool balance_is_obstructed(const struct balance_goal *goal, const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]);

/* Adds the keys that the shards which stay have evicted since the last call. A shard is counted
 * from its first measurement for the goal on. */
void balance_count_evictions(struct balance_goal *goal, const struct balance_cluster *cluster);

/* Makes the goal's members these shards. Returns whether that has changed them. Those that stay
 * keep their order, and a recovered shard takes the role of its former self. */
bool balance_update_members(struct balance_goal *goal, const struct balance_cluster *cluster);
