/* migration_replies.h: a shard's migration jobs as operators see them. Pure. */
#pragma once

#include "resp/reply.h"
#include "src/server/shards/shard_map.h"

/* The job's name: 40 hexadecimal digits, the same on all nodes and unique among all shards. */
void migration_format_name(const struct shard_state *state, const struct shard_job *job,
                           char name[static SHARD_ID_SIZE]);
/* Appends its ranges, as in "0-99 200-200". */
void migration_append_ranges(const struct shard_job *job, struct buffer *out);

struct migration_listing {
    const struct shard_state *state; /* NULL: the group has met no other */
    const char *source_node;         /* a node id */
    const char *obstacle;            /* replica_migration_obstacle() */
};

/* CLUSTER GETSLOTMIGRATIONS: the newest job first, with Valkey's fields and then the progress. */
void migration_reply_jobs(const struct migration_listing *listing, struct reply *reply);
