/* status_log.h: server log lines about loading, disk space, snapshot transfers and lost entries.
 *
 * The event loop calls these functions at the end of an iteration. They only write to the server
 * log; the caller acts on the events. */
#pragma once

#include "src/server/state/process_memory.h"
#include "src/server/state/server_state.h"

/* The values that were logged last, so that each change is logged once. Starts zeroed. */
struct status_log {
    uint64_t progress_us; /* time of the last progress line */
    bool disk_is_full, has_rated_syncs;
    enum memory_condition memory;
    bool host_is_short, has_loaded_to_reserve;
    uint64_t memory_us; /* time of the last line about those */
    uint64_t fetches_failed, fetch_problem_hash;
    uint32_t receive_phase;
    uint64_t installed, receives_failed;
    uint64_t reloads, reloads_failed;
};

/* Logs a result of replica_trouble() with its remedy. Returns whether the process must exit. */
bool status_log_trouble(const struct server *server, const char *trouble) MUST_USE;
/* While the node loads its data: one progress line per second. */
void status_log_progress(struct status_log *logged, const struct server *server);
/* Call this once, when the snapshot and the Raft log have been loaded. */
void status_log_recovery(const struct server *server);
/* The disk is full, or has space again. */
void status_log_disk(struct status_log *logged, const struct server *server);
/* Once: a single node is configured like a cache, and its writes wait for slow syncs. */
void status_log_slow_syncs(struct status_log *logged, const struct server *server);
/* After a look at memory: a member is nearly full, full, or has room again. */
void status_log_memory(struct status_log *logged, const struct server *server);
/* Entries that a peer needs cannot be read from this node's Raft log. */
void status_log_fetches(struct status_log *logged, const struct server *server);
/* Snapshots received from a peer, and reloads of this node's own data. */
void status_log_transfers(struct status_log *logged, const struct server *server);
/* A node has lost entries that it had acknowledged as durable. */
void status_log_lapses(const struct server *server);
