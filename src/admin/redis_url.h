/* redis_url.h: finds the Redis that a command's URL names, and logs in to it. */
#pragma once

#include "src/admin/move.h"

/* move_open(), with `redis` logged in and its INFO. The URL is the first argument, and may name a
 * Sentinel. A failure ends the program. */
struct move *redis_url_open(const struct invocation *invocation, bool takes_cluster_mode);
