/* flush_guard.h: when a node refuses FLUSHALL and FLUSHDB after REPLICAOF NO ONE.
 *
 * To reuse a Redis replica, people send it REPLICAOF NO ONE and then FLUSHALL, which here would
 * empty the cluster. The same NO ONE is part of a failover or a cut-over, and only the commands to
 * the other members tell these apart. Each node therefore reports them in its profile.
 *
 * A report lasts ten minutes, so that an old command cannot excuse a later NO ONE. For the same
 * reason, a REPLICAOF counts only if its Raft term is not below that of the NO ONE. */
#pragma once

#include "src/server/state/server_state.h"

struct flush_guard *flush_guard_create(void);
void flush_guard_destroy(struct flush_guard *guard); /* NULL is allowed. */

/* This node has received REPLICAOF NO ONE. A repeated one does not lift the refusal, because a
 * script that has failed at the flush is run again. */
void flush_guard_note_no_one(struct server *server);
/* That command has succeeded: the cluster follows no Redis. */
void flush_guard_note_promoted(struct server *server);
/* This node has received REPLICAOF with an address of these members (bits 1 << id). */
void flush_guard_note_primary(struct server *server, uint32_t nodes);
/* Whether the member that it has named has yet to lift its refusal. */
bool flush_guard_awaits_primary(const struct server *server);

/* In each event-loop iteration. */
void flush_guard_tend(struct server *server);
