/* memory_only.h: selects and checks the mode `raft-log no`, in which a single node keeps its data
 * only in memory. See docs/internals/log.md#without-a-log. */
#pragma once

#include "src/server/state/server_state.h"

/* False if another directive contradicts `raft-log no`. */
bool memory_only_check_config(const struct config *config, struct buffer *error) MUST_USE;
/* In the data directory. Redis's two flags against persistence select the mode for a new single
 * node. */
void memory_only_select(struct config *config);
/* Whether the value of this directive needs other members, or files. */
bool memory_only_conflicts_with(const struct config *config, enum config_id id);
/* In the data directory. False if it belongs to a durable node. */
bool memory_only_check_directory(const struct server *server, struct buffer *error) MUST_USE;
/* Adds the mode to a refusal of the directory if the node has `save ""`, with which Redis servers
 * can share one. */
void memory_only_suggest(const struct config *config, struct buffer *error);
/* Logs the mode, or that `appendonly no` has not selected it. */
void memory_only_log(const struct server *server);
