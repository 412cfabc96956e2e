/* edit_history.h: the edits of configuration files that the cluster has applied, and notes of the
 * values that edits and commands have replaced. A starting node decides by them whether an edit in
 * its own files is still new. See docs/internals/server.md#configuration-edits.
 *
 * Pure; part of the replicated state. */
#pragma once

#include "storages/core/structures/removals.h"

/* Older edits are forgotten. Changing it needs a feature level. */
enum { EDIT_HISTORY_MAX = 4096 };

/* Each scope has its own history: all shards share the first, and the second is a Raft group's. */
enum edit_scope { EDIT_SCOPE_CATALOG, EDIT_SCOPE_GROUP, EDIT_SCOPES };

/* All three are hashes. The value of an edit is odd, or 0 for a removed line. Any other is that of
 * a note (storages/generic/replaced_values.h). */
struct edit {
    uint64_t item, value, author;
};

/* The authors that are no node. A completed removal is the edit of all members. */
enum { EDIT_BY_COMMAND, EDIT_BY_ALL };

static inline bool edit_is_note(const struct edit *edit) {
    return edit->value != 0 && edit->value % 2 == 0;
}

/* How much of a history a node knows, as numbers of edits. */
struct edit_position {
    uint64_t started; /* when it last compared its files with the cluster */
    uint64_t seen;    /* when it last ran */
};

struct edit_history {    /* A zeroed one is empty. */
    uint64_t count;      /* including forgotten edits */
    struct buffer edits; /* of struct edit, oldest first */
    struct removals removals;
};

enum edit_verdict {
    EDIT_NEW,
    EDIT_REPEATED, /* the cluster has applied it since the author's previous start */
    EDIT_OUTDATED, /* another node's edit of the item came later, or while the author was down */
};

enum edit_verdict edit_history_check(const struct edit_history *history, struct edit edit,
                                     struct edit_position position);
/* Numbers count from 1. NULL if there is no such edit, or if it is forgotten. */
struct edit *edit_history_at(const struct edit_history *history, uint64_t number);
/* The item's latest edit or note with a number above `after`, or NULL. */
const struct edit *edit_history_latest(const struct edit_history *history, uint64_t item,
                                       uint64_t after);
void edit_history_add(struct edit_history *history, struct edit edit);
void edit_history_clear(struct edit_history *history);

/* Replaces all of it, with no removals. Returns false and changes nothing if the arguments do not
 * describe one. */
bool edit_history_set(struct edit_history *history, uint64_t count, struct bytes edits);
/* An empty history leaves the digest as it is. */
uint64_t edit_history_digest(const struct edit_history *history, uint64_t digest);
