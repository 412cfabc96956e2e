/* sides.h: which cluster has answered. Nodes with the same cluster ID are a Raft group, and groups
 * that list each other as shards are one cluster, or *side*. */
#pragma once

#include "src/admin/core/answer.h"

enum standing {
    STANDING_MEMBER,
    STANDING_NO_GROUP,   /* it waits for the bootstrap, or to be admitted */
    STANDING_NOT_JOINED, /* its group has not joined its cluster of shards */
    STANDING_REMOVED,    /* the node or its shard */
    STANDING_OTHER,      /* in another cluster, which does not serve */
    STANDING_RIVAL,      /* in another cluster, which serves */
};

struct answers {
    struct answer *at;
    size_t count;
};

/* The best informed node of the answer's group, which may be the same. */
const struct answer *sides_reporter(struct answers answers, const struct answer *answer);
/* The same for the shard with this ID, or NULL. */
const struct answer *sides_shard_reporter(struct answers answers, struct bytes shard_id);
/* By the reporter's own answer: STANDING_MEMBER unless its group is outside of every cluster. */
enum standing sides_own_standing(const struct answer *reporter);
/* Whether clients can read and write keys in the reporter's group. */
bool sides_serves_keys(const struct answer *reporter);
/* The reporter of the group that the user means: the best one that a seed belongs to. Nodes that
 * are only named by others never decide. NULL if no seed has answered. */
const struct answer *sides_home(struct answers answers);
/* Sets `standings[i]` for each answer, as seen from the home's cluster. */
void sides_assign(struct answers answers, const struct answer *home, enum standing *standings);
