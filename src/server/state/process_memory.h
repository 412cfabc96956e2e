/* process_memory.h: measures the memory of this process, and derives every limit that follows from
 * it (docs/internals/memory.md). Sizes are in bytes. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "src/replica/state/memory_plan.h"

struct client_memory_limit;
struct replica_process;
struct server;

/* Reads the limit again. RLIMIT_DATA may be changed while the process runs. */
void process_memory_read_limit(struct server *server);
struct memory_plan process_memory_plan(const struct server *server);

/* raft-log-memory, raft-inflight-bytes and raft-snapshot-memory, lowered for a small process. */
struct transient_limits {
    size_t log_bytes, inflight_bytes, snapshot_bytes;
    size_t window_bytes; /* of the entries on their way to one follower */
};
struct transient_limits server_transient_limits(const struct server *server);

/* Asks the allocator. Decides whether maxmemory is reached, whether eviction can make room, and how
 * much the clients may use. */
void server_look_at_memory(struct server *server);
/* Only the measurement of that. It may be called inside the replica's work. */
void process_memory_measure(struct server *server);
/* For a node with maxmemory: whether memory_looked_us is too long ago. */
bool process_memory_look_is_due(const struct server *server, uint64_t now_us);
/* Part of that. Call it also when a snapshot or a digest has begun to read the state. */
void server_limit_snapshot(const struct server *server);
/* True if memory that is not data must stop growing. The rest is for writes under way. */
bool server_is_short_of_memory(const struct server *server);
/* What counts for maxmemory, as of the last look. */
uint64_t server_counted_memory(const struct server *server);
/* Of the replication stream for Redis replicas. */
uint64_t server_backlog_memory(const struct server *server);
/* How far that may grow for replicas that lag; never 0. */
uint64_t server_backlog_share(const struct server *server);

/* Passes the last look on to the replica (src/replica/consensus/smallest_member.h). Call it outside
 * the replica's work. */
void process_memory_report(struct server *server);
/* replica_config.measure_process */
void server_measure_process(void *driver, struct replica_process *process);
/* replica_config.clients_grew */
void server_note_client_growth(void *driver, uint64_t claimed_bytes,
                               struct client_memory_limit *limit);
/* replica_config.make_room */
void server_make_room(void *driver, uint64_t bytes);
