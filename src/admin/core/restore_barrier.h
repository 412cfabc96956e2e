/* restore_barrier.h: the order of the steps of a restore with shards. `hamok restore` and the
 * simulator both follow it. See docs/internals/psync.md#restores-with-shards.
 *
 * The caller has one connection to the leader of each shard. It does `step` on all shards, and
 * calls barrier_advance() only when all have succeeded. After any error, it closes all connections
 * and calls barrier_restart(). An idle connection needs a command within repl-timeout. */
#pragma once

#include "base/bytes.h"

enum { BARRIER_SLOT_COUNT = 16384 };

enum barrier_step {
    BARRIER_PAUSE,   /* RAFT RESTORE PAUSE, on one shard after the other. The reply is its `id` */
    BARRIER_STATE,   /* RAFT RESTORE STATE id */
    BARRIER_BACK_UP, /* no command: the moment for the safety backup */
    BARRIER_HOLD,    /* RAFT RESTORE HOLD id */
    BARRIER_DELETE,  /* RAFT RESTORE DELETE id size file, with the size of the shard's part */
    BARRIER_LOAD,    /* RAFT RESTORE DATA id offset bytes, for the whole part */
    BARRIER_RESUME,  /* RAFT RESTORE RESUME id */
    BARRIER_AGAIN,   /* no command: do as after an error */
    BARRIER_DONE,
};

struct barrier {  /* zeroed, except for `file` */
    int64_t file; /* above 0, and equal for equal data: a hash of the whole backup */
    enum barrier_step step;
    /* NULL, or why BARRIER_STATE is repeated. Pause first, and give up if it lasts. */
    const char *obstacle;
    /* After BARRIER_STATE without an obstacle: for each slot, the index of its shard. */
    uint8_t owners[BARRIER_SLOT_COUNT];
    bool may_undo; /* all data is intact, so the caller may send RESUME before it gives up */

    bool has_loaded, resumes_file;
};

/* After BARRIER_STATE, `states` has the reply of each shard. Otherwise it is not read. */
void barrier_advance(struct barrier *barrier, const struct bytes *states, uint8_t count);
void barrier_restart(struct barrier *barrier);
