/* halt_status.h: a node that stops applying before an entry because a command in it crashed the
 * node.
 *
 * A halted node takes part in Raft and refuses data commands. It goes on when the log decides to
 * skip or retry the command, or with the snapshot of a node that got past it. The design and its
 * reasons are in docs/internals/crash-handling.md.
 *
 *   halt.c            when the apply stops and resumes; the file `skips`
 *   halt_decision.c   what halted nodes report to their peers, and what the leader decides
 *
 * This header is for drivers; the replica's own part is in halt_state.h. */
#pragma once

#include "raft/core/raft.h"
#include "src/replica/state/skips.h"

struct replica;

enum {
    HALT_AUTOMATIC_SKIPS_MAX = 3, /* without a successful write between them */
};

/* The numbers are sent to peers. */
enum halt_kind {
    HALT_NONE,
    HALT_PENDING,   /* it never applied the entry, and its promise is not durable yet */
    HALT_PROMISED,  /* it never applied the entry, and will not until the log decides */
    HALT_UNSURE,    /* an earlier process may have applied it */
    HALT_COMPLETED, /* an earlier process did apply it: this node does not agree to a skip */
    HALT_DIVERGED,  /* its state includes a command that the log has skipped */
    HALT_KINDS
};

/* What a halted node waits for. Those about a member are ordered by how hard they are to end. */
enum halt_wait {
    HALT_WAITS_FOR_DECISION, /* the leader is about to skip the command */
    HALT_WAITS_FOR_SNAPSHOT, /* of `node` */
    HALT_SOURCE_FAILS,       /* the same, and that node cannot write one */
    HALT_WAITS_FOR_PROMISE,  /* `node` is reachable, and has not promised yet */
    HALT_WAITS_FOR_MEMBER,   /* `node` is unreachable or was removed */
    HALT_MEMBER_IS_UNSURE,   /* `node` may have applied the command */
    HALT_MEMBER_COMPLETED,   /* `node` applied it once, and can no longer */
    HALT_TOO_MANY_SKIPS,
    HALT_NO_SOURCE, /* DIVERGED: no reachable node has a correct state */
};

struct halt_status {
    enum halt_kind kind;
    struct apply_position position;
    const char *command; /* its name; "exec" for a transaction; NULL: not known (DIVERGED) */
    uint32_t user;
    enum halt_wait wait;
    uint32_t node;
};

bool replica_is_halted(const struct replica *replica);
/* Zeros if it is not halted. */
struct halt_status replica_halt_status(const struct replica *replica);

/* Each command that this process has omitted, once; false: no more. */
bool replica_next_skip(struct replica *replica, struct skip *skip);
/* The name of a record's command, "exec" for a transaction; NULL if there is none. */
const char *replica_command_name(const struct replica *replica, uint16_t id);
/* The decisions that this node knows of. Lent until the next event. */
const struct skips *replica_skips(const struct replica *replica);
/* True once, if the file `skips` was corrupt at start-up. */
bool replica_skips_were_corrupt(struct replica *replica);
