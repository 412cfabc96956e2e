/* standalone_workloads.h: the workloads that only standalone clients can run.
 *
 *   ordering.c  counters in several shards: one order of all commands, as each connection sent them
 *   own_keys.c  commands that are split by shard, on keys that only one connection uses
 *   all_keys.c  SCAN, KEYS, RANDOMKEY, DBSIZE and FLUSHALL */
#pragma once

#include "tests/simulator/shards/standalone.h"

struct standalone_workload {
    size_t size; /* of its state, which begins zeroed and owns no memory */
    struct standalone_request (*ask)(struct world *world, void *state,
                                     const struct connection *connection, struct buffer *out);
    bool (*take)(struct world *world, void *state, uint64_t number,
                 const struct reply_value *value);
    /* Sees each committed state, before a client can. May be NULL. */
    void (*observe)(struct world *world, void *state, const struct storages *storages);
    void (*judge)(struct world *world, void *state); /* NULL: each reply is checked at once */
};

extern const struct standalone_workload ordering_workload, own_keys_workload, all_keys_workload;

/* The hash tags of slots that the operators often move. */
enum { STANDALONE_TAGS = 6 };
const char *standalone_tag(uint32_t index);

/* Writes the words that were collected in `words` as a request, and clears them. */
void standalone_write(struct buffer *out, struct buffer *words);
