/* survivors.h: the decisions of `hamok recover`, for a view with one shard that does not serve. */
#pragma once

#include "src/admin/core/view.h"

/* The digits of a cluster ID that hamok-server --supersede takes. */
enum { SUPERSEDED_DIGITS = 16 };

/* Whether a server without data runs at the address, and waits to join or to bootstrap. */
bool survivors_runs_empty(const struct view *view, const struct address *address);
/* Whether the member runs with its data, or may do so although we cannot ask it. */
bool survivors_may_work(const struct view *group, const struct node *node);
/* Whether those members could elect a leader, now or once they have loaded or can connect. */
bool survivors_have_majority(const struct view *group);

/* Whether the member has shown the end of its Raft log. */
bool survivors_has_log(const struct node *node);
/* Positive if the log of `a` is newer, as in an election, and 0 if both end with the same entry. */
int survivors_compare(const struct node *a, const struct node *b);
/* The intact member with the newest log, and among equals a data node. NULL if there is none. */
const struct node *survivors_choose(const struct view *group);

/* Whether the answer's group is a recovery that has superseded the one with this ID. */
bool survivors_supersedes(const struct answer *answer, struct bytes id);
