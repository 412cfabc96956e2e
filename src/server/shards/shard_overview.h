/* shard_overview.h: what a node knows about one shard's data, health, jobs and catalog, and how far
 * that can be trusted. INFO, the metrics and the status page show it. Pure. */
#pragma once

#include "src/server/shards/shard_summary.h"

enum shard_verdict {
    SHARD_UP,
    SHARD_DEGRADED, /* a voter is down */
    SHARD_FULL,     /* its leader lacks memory or disk space */
    SHARD_UNREACHABLE,
    SHARD_FORGOTTEN,
    SHARD_UNKNOWN, /* this node gets no news */
};

enum shard_freshness {
    FIGURES_CURRENT,
    FIGURES_STALE, /* the last ones that arrived */
    FIGURES_NONE,  /* the shard has not reported yet */
};

enum shard_sharing {
    SHARING_CURRENT,
    SHARING_BEHIND, /* it lacks a change that another shard has */
    SHARING_APART,  /* it has users, functions and settings of its own */
    SHARING_UNKNOWN,
};

struct shard_overview {
    enum shard_verdict verdict;
    enum shard_freshness freshness;
    enum shard_sharing sharing;
    const struct shard_figures *figures; /* lent by the state; NULL with FIGURES_NONE */
};

/* `is_serving`: this node has a leader, so its copy of the state follows the other shards. */
struct shard_overview shard_overview_read(const struct shard_state *state, uint8_t index,
                                          bool is_serving);

const char *shard_verdict_name(enum shard_verdict verdict);
const char *shard_freshness_name(enum shard_freshness freshness);
const char *shard_sharing_name(enum shard_sharing sharing);

/* Appends the parts of a line of INFO, each after a comma. */
void shard_overview_print(const struct shard_overview *overview, struct buffer *out);
