/* migration_request.h: translates the arguments of CLUSTER MIGRATESLOTS into those of RAFT SHARDS
 * MIGRATE (storages/shards/shard_commands.h). It checks the syntax and the node ids, with Valkey's
 * errors. Whatever depends on the slots' owners and on other jobs is checked in the apply. Pure. */
#pragma once

#include "resp/reply.h"
#include "src/server/config/log_arguments.h"
#include "src/server/shards/shard_map.h"

struct migration_request {
    const struct bytes *args; /* those after MIGRATESLOTS */
    uint32_t count;
    const struct shard *own;
    const struct shard_state *state; /* NULL: the group has met no other */
};

/* Adds a node and its ranges to `out` for each job. Returns false after an error reply. */
bool migration_request_translate(const struct migration_request *request, struct log_arguments *out,
                                 struct reply *reply) MUST_USE;
