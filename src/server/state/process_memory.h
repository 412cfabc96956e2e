/* process_memory.h: measures the memory of this process, and derives every limit that follows from
 * it (docs/internals/memory.md). Sizes are in bytes. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "src/replica/memory/sample.h"
#include "storages/snapshot/view.h"

struct server;

/* Reads the limits again, which may be changed while the process runs. */
void process_memory_read_limit(struct server *server);
/* After a measurement: a node whose data were admitted under the legacy limit (system_memory.h)
 * keeps that limit until they fit into the real one. */
void process_memory_review_limit(struct server *server);
/* Puts the maxmemory that is in force into the server's config. */
void process_memory_refresh_maxmemory(struct server *server);
struct memory_plan process_memory_plan(const struct server *server);

/* raft-log-memory, raft-inflight-bytes and raft-snapshot-memory, lowered for a small process. Less
 * free memory lowers them further (memory_release.h). */
struct transient_limits {
    size_t log_bytes, inflight_bytes, snapshot_bytes;
    size_t window_bytes; /* of the entries on their way to one follower */
};
struct transient_limits server_transient_limits(const struct server *server);

/* Asks the allocator and the kernel. It may be called inside the replica's work. */
void process_memory_measure(struct server *server);
/* Adds the search indexes to that. Not inside a command. */
void process_memory_measure_indexes(struct server *server);

/* All of the following are as of the last measurement. */

/* memory_is_short() for this process. */
bool server_is_short_of_memory(const struct server *server);
/* The same after an allocation of `bytes`. */
bool server_would_be_short(const struct server *server, uint64_t bytes);
/* The free memory, or the host's if this node dominates it and it has less. */
int64_t server_spare_memory(const struct server *server);
/* With raft-log no: the limit for a snapshot thread's files in memory, at least 1. Otherwise 0. */
uint64_t server_memory_for_files(const struct server *server);
/* memory_usage_read() and the RSS, each with the file in memory, which neither includes. */
struct memory_usage;
void process_memory_read_usage(const struct server *server, struct memory_usage *usage);
/* What counts for maxmemory. */
uint64_t server_counted_memory(const struct server *server);
/* Of compiled scripts, and the part of that which is kept however full the node is. */
uint64_t server_images_memory(const struct server *server);
uint64_t server_images_reserve(const struct server *server);
/* Of the replication stream for Redis replicas. */
uint64_t server_backlog_memory(const struct server *server);
/* How far that may grow for replicas that lag: this share of the free memory, and never 0. */
enum { BACKLOG_LAG_SHARE = 3 };
uint64_t server_backlog_share(const struct server *server);
/* Whether the open snapshot keeps more deleted data than it may copy. */
bool server_view_keeps_much(const struct server *server, struct view_memory view);

/* Of the fullest member, for operators. It is low within a tenth of its limit from being full. */
enum memory_condition {
    MEMORY_IS_OK,
    MEMORY_IS_LOW,
    MEMORY_IS_EVICTING, /* full or exhausted, and writes wait for eviction */
    MEMORY_IS_FULL,
    MEMORY_IS_EXHAUSTED,
};
enum memory_condition server_memory_condition(const struct server *server);
const char *memory_condition_name(enum memory_condition condition);
/* After a measurement while data are loaded or imported, and before `bytes` more are allocated:
 * logs once that they reach the reserve. */
void process_memory_warn_of_loading(const struct server *server, uint64_t bytes, bool *has_warned);

struct memory_sample process_memory_sample(const struct server *server);
/* Runs memory_control_step(), and carries out its actions. Call it outside the replica's work. */
void process_memory_control(struct server *server);
/* memory_control_report_room(), after a change of maxmemory. */
void process_memory_report_room(struct server *server);
/* replica_config.measure_process */
void server_measure_process(void *driver, struct replica_process *process);
