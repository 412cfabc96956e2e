/* output_limits.h: how much unsent output a client may have before a reply is abandoned, and how
 * much memory all clients may use together. */
#pragma once

#include "src/replica/state/memory_plan.h"
#include "src/replica/state/replica.h"
#include "src/server/config/config.h"

/* Lower limits of client-output-buffer-limit count as this one. */
enum { OUTPUT_LIMIT_MIN_BYTES = 64 * 1024 };

/* The hard limits of client-output-buffer-limit. A class without one gets a limit that follows from
 * `memory_bytes`, the memory that the process may use. */
struct replica_output_limits output_limits_of(const struct config *config, uint64_t memory_bytes);
/* The same for Redis replicas, whose unsent output is their lag in the backlog. */
uint64_t output_limit_of_replicas(const struct config *config, uint64_t memory_bytes);

/* maxmemory-clients, or what the plan leaves for clients if everything else takes `other_bytes`. */
struct client_memory_limit client_memory_limit_of(const struct config *config,
                                                  const struct memory_plan *plan,
                                                  uint64_t other_bytes, uint64_t least);
