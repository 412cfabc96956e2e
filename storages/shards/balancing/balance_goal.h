/* balance_goal.h: what the cluster has been asked to do by CLUSTER REBALANCE and CLUSTER DRAIN, and
 * how far it has got. It is stored in the catalog's head. See docs/internals/shards.md. */
#pragma once

#include "storages/core/cluster/shard_state.h"

/* The numbers of both enums are stored. */
enum goal_state {
    GOAL_NONE,      /* only `members` is in use, for cluster-rebalance on-join */
    GOAL_MEASURING, /* every shard measures its data */
    GOAL_MOVING,    /* one shard carries out `order` */
    GOAL_DONE,
    GOAL_UNEVEN,
    GOAL_FAILED,
    GOAL_CANCELLED,
};

enum goal_measure { MEASURE_UNDECIDED, MEASURE_BYTES, MEASURE_SLOTS };

struct goal_member {
    struct shard_id id;
    bool is_draining;
    bool is_exhausted;     /* it has found no slot to give */
    bool is_full;          /* it has no room for the slots that were offered */
    bool is_counted;       /* it has reported `evicted_keys` during this goal */
    uint64_t evicted_keys; /* shard_status.evicted_keys, as far as the goal has counted it */
};

/* Its quantities are in the goal's measure. */
struct goal_order {
    uint8_t source, target; /* indexes of members */
    uint64_t amount;        /* the job's budget */
    uint64_t slack;         /* by which the job may miss that */
    uint64_t limit;         /* that it must not exceed, even if no slot fits the budget */
};

struct balance_goal {
    uint64_t number;
    struct catalog_version round; /* the catalog's version when the goal last changed */
    uint8_t state;                /* enum goal_state */
    bool rebalances;              /* slots may also move between the shards that stay */
    uint8_t measure;              /* enum goal_measure */
    uint32_t epoch;   /* slots that move for this goal get at least this one; set with `measure` */
    uint8_t failures; /* of jobs in a row */
    uint64_t jobs, moved_slots, moved_bytes; /* of the jobs that have ended */
    struct goal_order order;                 /* zeroed unless the state is GOAL_MOVING */
    char reason[SHARD_REASON_SIZE];          /* why it has not ended as GOAL_DONE; printable */
    bool spares_keys;      /* DRAIN or SLOTS without EVICT. Like the counts of evicted keys:
                              LEVEL_OF_EVICT_OPTION */
    bool is_by_slots;      /* whatever the amount of data; LEVEL_OF_GOAL_OPTIONS */
    uint64_t evicted_keys; /* by the shards that stay, while it was open */
    uint32_t member_count;
    struct goal_member members[SHARDS_MAX];
};

static inline bool goal_is_open(const struct balance_goal *goal) {
    return goal->state == GOAL_MEASURING || goal->state == GOAL_MOVING;
}

void goal_write(const struct balance_goal *goal, struct buffer *out);
/* Empty bytes are a zeroed goal. So are malformed ones, for which it returns false. */
bool goal_read(struct bytes bytes, struct balance_goal *goal);

/* Zeroes the fields of LEVEL_OF_EVICT_OPTION, so that the goal is written as older nodes do. */
void goal_drop_eviction(struct balance_goal *goal);

/* NULL if that shard is no member. */
const struct goal_member *goal_find_member(const struct balance_goal *goal,
                                           const struct shard_id *id);
uint32_t goal_count_draining(const struct balance_goal *goal);

/* Replaces it by a goal with the next number. An open goal passes on what it was asked to do. */
void goal_renew(struct balance_goal *goal);
PRINTF_LIKE(3, 4)
void goal_end(struct balance_goal *goal, enum goal_state state, const char *reason_format, ...);

/* A shard's id as CLUSTER MYSHARDID shows it. */
struct shard_name {
    char text[41];
};
struct shard_name shard_name_of(const struct shard_id *id);
