/* control.h: what commands do to the whole server: change directives. Stopping: stop.h. */
#pragma once

#include "src/server/client/file_command.h"
#include "src/server/state/server_state.h"

/* Whether the change needs TLS files other than those in `read`, which may be NULL. */
bool server_lacks_tls_files(const struct server *server, const struct config *wanted,
                            const struct file_work *read);
/* The file_steps.run that reads the TLS files of work->config. */
bool server_read_tls_files(struct file_work *work);
/* Applies the values of `wanted` that differ; on failure all is as before. If `tls_files` is NULL
 * and the change needs them, they are read here. */
bool server_reconfigure(struct server *server, const struct config *wanted,
                        struct file_work *tls_files, enum config_id *wrong,
                        struct buffer *error) MUST_USE;
/* Sets back what differs between the two, but for what was changed again since. */
void server_undo(struct server *server, const struct config *before, const struct config *after);
/* Why this node should not lead (enum raft_unfit, but for a full disk), without regard to its
 * peers. */
uint32_t server_unfit(const struct server *server);
/* Passes that to the replica, with replica-priority 0. Call it regularly: that depends on peers. */
void server_tell_unfit(struct server *server);
/* The directives about when a snapshot is due. */
struct replica_snapshot_limits server_snapshot_limits(const struct config *config);
struct gateway_config server_gateway_config(const struct config *config);
/* CONFIG RESETSTAT. */
void server_reset_statistics(struct server *server);

/* Raises the limit on open files as the number of shards grows, or else lowers maxclients. */
void server_reserve_shard_descriptors(struct server *server);
