/* memory_only.h: selects and checks the mode `raft-log no`, in which a single node keeps its data
 * only in memory. See docs/internals/log.md#without-a-log. */
#pragma once

#include "src/server/state/server_state.h"

/* Before the data directory is entered. Redis's two flags against persistence select the mode only
 * where a durable node could not start. False if another directive contradicts the mode. */
bool memory_only_select(struct config *config, struct buffer *error) MUST_USE;
/* Whether the value of this directive needs other members, or files. */
bool memory_only_conflicts_with(const struct config *config, enum config_id id);
/* In the data directory. False if it belongs to a durable node. */
bool memory_only_check_directory(const struct server *server, struct buffer *error) MUST_USE;
/* Logs the mode, or that the two flags have not selected it. */
void memory_only_log(const struct server *server);
