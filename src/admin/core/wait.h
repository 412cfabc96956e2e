/* wait.h: decides when `hamok status --wait healthy` ends: all members serve, and have caught up.
 *
 * One survey can be outdated, so it takes two. The first notes each shard's commit index. In a
 * later one, the same processes must have applied it. */
#pragma once

#include "src/admin/core/verdict.h"

/* Zero it before the first look. */
struct wait {
    char awaited[FINDING_SIZE]; /* such as "c.example (down)"; empty while it only confirms */
    struct buffer processes;    /* the run IDs of the members, since `since_ms` */
    struct buffer goals;        /* an int64_t for each shard, from `goal_ms` */
    int64_t since_ms, goal_ms;
};

/* Takes the next survey. Returns whether the wait is over. */
bool wait_look(struct wait *wait, const struct view *view, const struct verdict *verdict,
               int64_t now_ms);
/* Whether every node has refused our login or our commands, so that waiting is of no use. */
bool wait_is_hopeless(const struct view *view);
void wait_clear(struct wait *wait);
