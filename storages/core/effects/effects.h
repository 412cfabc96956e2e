/* effects.h: the replication stream that Redis replicas read (docs/internals/effects.md).
 *
 * An effect is a command that makes a Redis repeat a change. While effects are on, every node
 * encodes the same bytes in the apply and appends them to its own backlog.
 *
 * Any node controls the stream by proposing this log command (LEVEL_OF_REPLICATION; it runs during
 * CLIENT PAUSE, and replies OK):
 *
 *     RAFT EFFECTS ON ttl-ms ping-ms   effects_begin(), or effects_renew() if they are on
 *     RAFT EFFECTS OFF                 effects_end()
 *     RAFT EFFECTS NEWID               effects_change_id()
 *     RAFT EFFECTS PING | GETACK       effects_emit_keepalive()
 *
 * No timer is needed for PINGs or for the end: storages_next_deadline_ms() includes both, so the
 * leader proposes a tick, and storages_expire() does what is due. Neither happens during CLIENT
 * PAUSE, so that a pause keeps the offset still. */
#pragma once

#include "storages/core/effects/backlog.h"
#include "storages/core/effects/effects_state.h"

enum { COMMAND_ID_RAFT_EFFECTS = 688 };

struct effects;
struct storages;

struct effects *storages_effects(struct storages *storages);
const struct effects_state *storages_effects_state(const struct storages *storages);

/* --- node-local ------------------------------------------------------------------------------- */

/* NULL while effects are off. Each id has its own backlog, and so has each struct storages: after a
 * snapshot is loaded, it is empty and begins at the snapshot's offset. Between log entries its end
 * offset is the state's offset, and never lies inside a transaction. */
struct backlog *effects_backlog(struct effects *effects);
/* repl-backlog-size; raised to BACKLOG_SIZE_MIN, which is also the default. */
void effects_set_backlog_size(struct effects *effects, uint64_t size);

/* Removes the stream from `offset` on, in a state that is about to be replaced. */
void effects_take_back(struct effects *effects, uint64_t offset);
/* Takes the backlog of that state, with its cursors, if it ends where this stream is. */
void effects_take_backlog(struct effects *effects, struct effects *old);

/* For tests, which must detect them. */
enum effects_bug {
    EFFECTS_BUG_NO_DEL_IN_FIND = 1 << 0,     /* a write meets an expired key silently */
    EFFECTS_BUG_NO_EFFECT_IN_SERVE = 1 << 1, /* serving a blocked client emits nothing */
};
void effects_inject_bugs(struct effects *effects, unsigned bugs);

/* --- in the apply only; inside a transaction, the effects so far become one of their own ------ */

struct effects_timing {
    int64_t ttl_ms;  /* repl-backlog-ttl; 0: effects never end by themselves */
    int64_t ping_ms; /* repl-ping-replica-period; positive */
};

/* The position of a source whose history the stream continues. */
struct effects_ancestor {
    struct bytes id; /* EFFECTS_ID_SIZE bytes */
    uint64_t offset;
};

/* Starts a stream with an id drawn from `seed`, and ends the present one, if any. It begins at
 * offset 0, or at the offset of `ancestor` if that is not NULL. */
void effects_begin(struct effects *effects, uint64_t seed, struct effects_timing timing,
                   const struct effects_ancestor *ancestor);
/* Restarts the TTL, and makes the next effect select its database. Requires that effects are on. */
void effects_renew(struct effects *effects, struct effects_timing timing);

/* These do nothing while effects are off. */
void effects_end(struct effects *effects);
/* For a history that may have forked: no replica can continue from before this point. */
void effects_change_id(struct effects *effects, uint64_t seed);
enum effects_keepalive { EFFECTS_PING, EFFECTS_GETACK /* REPLCONF GETACK * */ };
void effects_emit_keepalive(struct effects *effects, enum effects_keepalive keepalive);

/* --- for struct storages ---------------------------------------------------------------------- */

void effects_init(struct effects *effects, uint64_t *rolling_digest, const int64_t *now_ms);
void effects_clear(struct effects *effects);
/* Takes the value of RDB_AUX_EFFECTS. False if it is corrupt. */
bool effects_load(struct effects *effects, struct bytes text) MUST_USE;

/* When effects_tend() has something to do, in log time; INT64_MAX: never. */
int64_t effects_next_deadline_ms(const struct effects *effects);
/* Ends the stream or emits a PING, if that is due. */
void effects_tend(struct effects *effects);
