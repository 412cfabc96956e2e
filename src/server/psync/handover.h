/* handover.h: FAILOVER TO a Redis replica, which makes that replica the primary of this cluster.
 *
 * The node that feeds the replica pauses writes in the whole cluster, waits until the replica has
 * acknowledged the end of the stream, and proposes RAFT HANDOVER. That command applies only at the
 * same offset, so no acknowledged write can be left behind. The leader then promotes the replica
 * (docs/internals/psync.md). The pause is renewed in short steps and ends by itself if this node
 * fails. */
#pragma once

#include "src/server/state/server_state.h"

struct handover_request {
    bool has_target; /* otherwise: the first replica that catches up */
    struct bytes host;
    int64_t port;
    int64_t timeout_ms; /* 0: the default */
    bool force;         /* at the timeout, continue although the replica is behind */
};

struct handover *handover_create(struct server *server);
void handover_destroy(struct handover *handover); /* NULL is allowed. */

/* Whether FAILOVER with these arguments concerns Redis replicas and not members. */
bool handover_is_meant(const struct handover *handover, const struct handover_request *request);
/* Replies OK and begins, or replies with an error. */
void handover_begin(struct handover *handover, const struct handover_request *request,
                    struct reply *reply);
/* FAILOVER ABORT. False if no hand-over is in progress. */
bool handover_abort(struct handover *handover);
/* At the end of an event-loop iteration. True if another one should follow without waiting. */
bool handover_tend(struct handover *handover);

/* INFO's master_failover_state, or NULL if no hand-over is in progress. */
const char *handover_state_name(const struct handover *handover);
