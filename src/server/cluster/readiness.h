/* readiness.h: whether this node should receive client traffic, and whether a rolling restart may
 * move on to the next node. PING (with replica-serve-stale-data no) and HTTP probes report it.
 *
 * Event loop only. */
#pragma once

#include "src/server/state/server_state.h"

enum { READINESS_CHECK_COUNT = 8 };

struct readiness_check {
    const char *name; /* a constant, such as "leader" */
    bool passed;
};

/* Holds no pointer into the server, so a copy may be handed to another thread. */
struct readiness_report {
    bool participates; /* every check has passed */
    bool is_witness;
    /* "restore" or "full_sync" if that has deleted the data, "promotion" while writes are refused
     * after REPLICAOF NO ONE, or else NULL. The node still participates, because a restart would
     * not help. */
    const char *awaited_load;
    bool is_ready; /* for clients: it participates, and neither of these two is set */
    struct readiness_check checks[READINESS_CHECK_COUNT];
};

/* Does not wait or allocate, and may be called in any state once the replica exists. From the first
 * call on, the node requests a read index once per election timeout. An election that takes less
 * than two election timeouts does not change the result. */
struct readiness_report readiness_evaluate(struct server *server);

/* Whether the node is building its search indexes, or restoring their graphs, after a start or a
 * snapshot from the leader. */
bool readiness_awaits_indexes(const struct server *server);

struct readiness *readiness_create(void);
void readiness_destroy(struct readiness *readiness); /* NULL is allowed. */
/* At the end of each event-loop iteration. */
void readiness_tend(struct server *server);
