/* config_loss.h: what a node would lose at once if a setting got a new value. Pure. */
#pragma once

#include "src/server/config/config.h"

struct config_usage {
    uint64_t data_bytes; /* what counts for maxmemory */
    bool would_be_full;  /* under the new memory-limit, but not now */
    bool has_history;
    uint64_t history_bytes;
    int64_t history_ms; /* how far it reaches back */
    uint32_t replicas;  /* what counts for min-replicas-to-write */
};

/* Appends why nobody can mean this value, and what they may mean. Otherwise it appends nothing. */
void config_describe_absurdity(const struct config *wanted, enum config_id id, struct buffer *out);
/* Appends the keys, history or writes that the node would lose, in words that follow its name. */
void config_describe_loss(const struct config *now, const struct config *wanted, enum config_id id,
                          const struct config_usage *usage, struct buffer *out);
