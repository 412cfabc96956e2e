/* elections.c: see elections.h. */
#include "src/server/monitor/elections.h"

#include <stdio.h>

#include "base/memory.h"

struct elections *elections_create(void) {
    return memory_allocate_zeroed(sizeof(struct elections));
}

void elections_destroy(struct elections *elections) {
    memory_release(elections);
}

void elections_note(struct elections *elections, const struct raft_change *change,
                    struct bytes cause, struct replica_moment moment) {
    const struct raft_standpoint *before = &change->before, *after = &change->after;
    if (before->leader != 0 && (after->leader != before->leader || after->term != before->term)) {
        elections->leader_lost_us = moment.now_us;
        snprintf(elections->cause, sizeof(elections->cause), "%.*s", (int)cause.size, cause.data);
    }
    /* A leader that is reachable again in the same term was not elected again. */
    bool is_known = elections->count > 0 && elections->recent[0].term == after->term;
    if (after->leader == 0 || is_known) return;

    memmove(&elections->recent[1], &elections->recent[0],
            (ELECTIONS_MAX - 1) * sizeof(struct election));
    if (elections->count < ELECTIONS_MAX) elections->count++;
    struct election *newest = &elections->recent[0];
    *newest =
        (struct election){.wall_ms = moment.wall_ms, .term = after->term, .leader = after->leader};
    if (elections->leader_lost_us != 0)
        newest->leaderless_ms = (moment.now_us - elections->leader_lost_us) / 1000;
    memcpy(newest->cause, elections->cause, sizeof(newest->cause));
}
