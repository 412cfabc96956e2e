/* shard_figures.h: the part of a shard's status (shard_status.h) that describes its data, its
 * health, its migrations and its part in balancing. The leader measures them, so an apply may use
 * only a logged copy, which is approximate: see shard_figures_have_drifted(). */
#pragma once

#include "storages/core/cluster/catalog_version.h"
#include "storages/core/cluster/shard_members.h"

enum { SHARD_FAILURE_SIZE = 160 };

/* Larger sizes and counts are read as this, so that sums over all shards cannot overflow. */
static const uint64_t SHARD_FIGURE_MAX = (uint64_t)1 << 48;

struct shard_data {
    uint64_t keys;
    uint64_t bytes; /* the logical size of the keys (slot_census.h) */
    uint64_t room;  /* the memory that arriving slots may take; SHARD_FIGURE_MAX: no known limit */
    uint16_t slots; /* that it serves */
    uint16_t largest_slot;
    uint64_t largest_slot_bytes;
};

/* From the leader's driver. Zeroed if it has no shard_config.describe. */
struct shard_condition {
    uint64_t used_memory;
    uint64_t memory_limit;   /* maxmemory, or without it the memory that the process may use */
    uint64_t counted_memory; /* what counts towards maxmemory; 0 without one */
    uint8_t voters, available_voters; /* including witnesses */
    uint8_t tolerated_failures;       /* of any nodes, after which it still serves */
    bool is_disk_full, is_out_of_memory;
};

/* What the shard can add before it has to evict keys or refuse writes. */
static inline uint64_t shard_free_memory(const struct shard_condition *condition) {
    if (condition->counted_memory == 0) return SHARD_FIGURE_MAX;
    uint64_t limit = condition->memory_limit;
    return limit > condition->counted_memory ? limit - condition->counted_memory : 0;
}

/* The jobs of which the shard is the source. */
struct shard_migrations {
    uint8_t open_count;
    /* The oldest open job; zeroed if there is none. */
    char target[SHARD_UUID_SIZE]; /* a struct shard_id */
    uint16_t slots, moved_slots;
    uint64_t moved_bytes;
    /* The newest job. */
    uint64_t last_number;             /* 0: there is none */
    uint8_t last_state;               /* enum shard_job_state */
    char failure[SHARD_FAILURE_SIZE]; /* the reason of the newest failed job; printable */
};

enum order_result { ORDER_RUNNING, ORDER_MOVED, ORDER_EMPTY, ORDER_FAILED, ORDER_CANCELLED };

/* See docs/internals/shards.md. A round is named by the catalog's version that began it. */
struct shard_round {
    struct catalog_version measured; /* `data` was measured in this round, with no slot moving */
    struct catalog_version order;    /* the last round whose order this shard has accepted */
    uint8_t result;                  /* of that order: enum order_result */
    uint16_t moved_slots;
    uint64_t moved_bytes;
};

struct shard_figures {
    struct shard_data data;
    struct shard_condition condition;
    struct shard_migrations migrations;
    struct shard_round round;
};

void shard_figures_put(const struct shard_figures *figures, struct buffer *out);
void shard_figures_take(struct wire *wire, struct shard_figures *figures);

/* Whether the health or the list of jobs has changed. */
bool shard_figures_are_news(const struct shard_figures *logged, const struct shard_figures *heard);
/* Whether a quantity has changed noticeably: keys or bytes by 1/32, memory by that and 1 MiB, or
 * the number of slots at all. */
bool shard_figures_have_drifted(const struct shard_figures *logged,
                                const struct shard_figures *heard);
