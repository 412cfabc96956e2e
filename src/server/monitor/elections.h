/* elections.h: the most recent leader elections that this node has seen, for the status page. */
#pragma once

#include "src/replica/state/replica.h"

enum { ELECTIONS_MAX = 8, ELECTION_CAUSE_SIZE = 128 };

struct election {
    uint64_t wall_ms, term;
    uint32_t leader;
    uint64_t leaderless_ms; /* from giving up on the previous leader until it knew this one */
    char cause[ELECTION_CAUSE_SIZE]; /* why it lost the previous one; empty: there was none */
};

struct elections {
    struct election recent[ELECTIONS_MAX]; /* newest first */
    uint32_t count;
    uint64_t leader_lost_us; /* 0: no leader has been lost yet */
    char cause[ELECTION_CAUSE_SIZE];
};

struct elections *elections_create(void);
void elections_destroy(struct elections *elections); /* NULL is allowed. */

/* Call it for every change of role or leader, with the change's cause as text. */
void elections_note(struct elections *elections, const struct raft_change *change,
                    struct bytes cause, struct replica_moment moment);
