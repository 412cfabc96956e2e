/* cluster_flush.h: FLUSHALL and FLUSHDB for database 0 of all shards. See
 * docs/internals/gateway.md#commands-over-all-keys.
 *
 * The home flushes, and stores the catalog's new version as that of the last flush. Every other
 * shard flushes when it logs a catalog whose last flush is newer than its own version. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/command.h"

/* Whether the command deletes the keys of database 0 when it is sent in database `db`. */
bool cluster_flush_is_command(const struct command *command, uint8_t db);

/* In the apply, in place of storages_run(). Requires a shard state. The reply is an error, or the
 * version of the flush, which is zeroed for a shard that has never had others. */
void cluster_flush_run(struct command_call *call);
bool cluster_flush_read_reply(struct bytes encoded, struct catalog_version *flush) MUST_USE;
/* In the apply, after a member has replaced its catalog of the version `previous`. */
void cluster_flush_follow(const struct command_call *call, struct catalog_version previous);

/* Whether this shard has applied that flush or a later one. */
bool cluster_flush_is_applied(const struct shard_state *state, struct catalog_version flush);
/* Whether a shard with this status may still have keys from before the last flush. */
bool cluster_flush_is_lacked(const struct shard_state *state, const struct shard_status *status);
/* Whether that holds for any shard with slots, according to the logged statuses. */
bool cluster_flush_is_in_progress(const struct shard_state *state);
