/* edit_history.h: the edits of configuration files that the cluster has applied. Every node finds
 * the same edit in its own files, and this history makes it take effect only once. See
 * docs/internals/server.md#configuration-edits. Pure; part of the replicated state. */
#pragma once

#include "base/buffer.h"

/* Older edits are forgotten. Changing it needs a feature level. */
enum { EDIT_HISTORY_MAX = 4096 };

/* Each scope has its own history: all shards share the first, and the second is a Raft group's. */
enum edit_scope { EDIT_SCOPE_CATALOG, EDIT_SCOPE_GROUP, EDIT_SCOPES };

struct edit { /* All three are hashes. */
    uint64_t item, value, author;
};

/* How much of a history a node knows, as numbers of edits. */
struct edit_position {
    uint64_t started; /* when it last compared its files with the cluster */
    uint64_t seen;    /* when it last ran */
};

struct edit_history {    /* A zeroed one is empty. */
    uint64_t count;      /* including forgotten edits */
    struct buffer edits; /* of struct edit, oldest first */
};

enum edit_verdict {
    EDIT_NEW,
    EDIT_REPEATED, /* the cluster has applied it since the author's previous start */
    EDIT_OUTDATED, /* another node's edit of the item came later, or while the author was down */
};

enum edit_verdict edit_history_check(const struct edit_history *history, struct edit edit,
                                     struct edit_position position);
/* Whether this author has made the latest edit of the item, after its previous start. */
bool edit_history_ends_with_author(const struct edit_history *history, struct edit edit,
                                   struct edit_position position);
void edit_history_add(struct edit_history *history, struct edit edit);
void edit_history_clear(struct edit_history *history);

/* Replaces the history. Returns false and changes nothing if the arguments do not describe one. */
bool edit_history_set(struct edit_history *history, uint64_t count, struct bytes edits);
/* An empty history leaves the digest as it is. */
uint64_t edit_history_digest(const struct edit_history *history, uint64_t digest);
