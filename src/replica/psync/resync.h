/* resync.h: decides how a Redis replica joins the replication stream, and how long it may stay.
 *
 * Pure, so that the simulator's replicas follow the same rules as real ones. Offsets count the
 * bytes before a position (storages/core/effects/backlog.h). */
#pragma once

#include "storages/core/effects/effects.h"

/* The position in PSYNC's arguments. */
struct resync_request {
    bool has_position; /* false: SYNC, or PSYNC ? -1 */
    char id[EFFECTS_ID_SIZE + 1];
    uint64_t offset; /* UINT64_MAX: the arguments cannot name a position of any stream */
};

/* `next` is PSYNC's second argument: the number of the first missing byte, counted from 1. */
struct resync_request resync_request_of(struct bytes id, int64_t next);

/* Whether the replica can continue without a snapshot. The node must have applied everything that
 * was committed before the request: a replica that comes from another node may be ahead of it.
 * `supported` is a mask of 1 << enum effects_need. */
bool resync_can_continue(struct storages *storages, const struct resync_request *request,
                         unsigned supported);

/* NULL, or the data in the stream after `offset` that such a replica cannot hold. */
const char *resync_unsupported_effects(const struct effects_state *state, uint64_t offset,
                                       unsigned supported);
/* The same for an RDB file of this version. */
const char *resync_unsupported_file(unsigned rdb_version, unsigned supported);

/* The timing that a node with replicas proposes in RAFT EFFECTS ON. Its TTL includes the time
 * between two renewals, so the stream outlives the last replica by at least `backlog_ttl_s`. */
struct effects_timing resync_timing(int64_t backlog_ttl_s, int64_t ping_period_s);
/* Whether such a node must propose it again. One node's renewal serves all nodes. */
bool resync_needs_renewal(const struct effects_state *state, int64_t backlog_ttl_s,
                          int64_t ping_period_s, int64_t now_ms);
