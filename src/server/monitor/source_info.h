/* source_info.h: INFO and ROLE while the cluster follows a source. Every node reports the same, as
 * a Redis replica of that source would. */
#pragma once

#include "src/server/state/server_state.h"

/* The lines of INFO replication from `role` to `connected_slaves`. */
void source_info_print(const struct server *server, struct buffer *out);
void source_info_reply_role(const struct server *server, struct reply *reply);
