/* promotion_guard.h: when a node refuses writes after REPLICAOF NO ONE.
 *
 * To reuse a Redis replica, people send it REPLICAOF NO ONE and then delete its keys, which here
 * would empty the cluster. The same NO ONE is part of a failover or a cut-over, and the commands to
 * the other members tell these apart. Each node therefore reports them in its profile.
 *
 * A data member that is down also indicates a failover, and a leader must accept writes. Both can
 * be a coincidence, so the node then goes on refusing FLUSHALL and FLUSHDB.
 *
 * A report lasts ten minutes, so that an old command cannot excuse a later NO ONE. For the same
 * reason, a REPLICAOF counts only if its Raft term is not below that of the NO ONE. */
#pragma once

#include "src/server/state/server_state.h"

struct promotion_guard *promotion_guard_create(void);
void promotion_guard_destroy(struct promotion_guard *guard); /* NULL is allowed. */

/* This node has received REPLICAOF NO ONE. A repeated one does not lift the refusal, because a
 * script that has failed at the flush is run again. */
void promotion_guard_note_no_one(struct server *server);
/* That command has succeeded: the cluster follows no Redis. */
void promotion_guard_note_promoted(struct server *server);
/* This node has received REPLICAOF with an address of these members (bits 1 << id). */
void promotion_guard_note_primary(struct server *server, uint32_t nodes);
/* Whether the member that it has named has yet to lift its refusal. */
bool promotion_guard_awaits_primary(const struct server *server);
/* Whether REPLICAOF with an address of these members can lift a refusal, here or there. */
bool promotion_guard_may_lift(const struct server *server, uint32_t nodes);
/* True once after a failover has ended the refusal of writes: the node should lead now. */
bool promotion_guard_take_failover(struct server *server);

/* In each event-loop iteration. */
void promotion_guard_tend(struct server *server);
