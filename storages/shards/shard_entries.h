/* shard_entries.h: the log entries that a shard's leader proposes for the protocol between shards,
 * and their apply. See docs/internals/shards.md.
 *
 * An entry may meet another state than the one for which it was proposed, because an operator's
 * command or a new leader came in between. It is then ignored. */
#pragma once

#include "storages/shards/shard_steps.h"

/* The first byte of an entry's body, and what follows it. The numbers are stored.
 *
 * From LEVEL_OF_PORTIONS on, GIVE and TAKE may end with the size of a portion (4). They then do
 * only that much of their work, and the leader repeats them. From LEVEL_OF_MEMORY_GATE on, TAKE may
 * then end with an intake (8), above which it has no effect. */
enum shard_entry_kind {
    SHARD_ENTRY_FOUND = 1, /* the id of the new cluster of shards, and that of this shard */
    SHARD_ENTRY_REPORT,    /* shard_report.h */
    SHARD_ENTRY_HEALTH,    /* a shard's id; 1 if it is unreachable, else 0 */
    SHARD_ENTRY_INHERIT,   /* the id of a lost shard */
    /* In the source's log: */
    SHARD_ENTRY_FREEZE, /* job (8), range */
    SHARD_ENTRY_GIVE,   /* step (8), its count of changes when it was copied (8), portion */
    SHARD_ENTRY_ABORT,  /* step (8), the reason */
    SHARD_ENTRY_DONE,   /* step (8) */
    SHARD_ENTRY_FAIL,   /* job (8), the reason */
    /* In the target's log: */
    SHARD_ENTRY_PIECE,      /* the source's id, struct shard_piece */
    SHARD_ENTRY_TAKE,       /* the source's id, struct shard_take, portion */
    SHARD_ENTRY_DROP,       /* the source's id; only for SHARD_PLANTED_TARGET_TIMES_OUT */
    SHARD_ENTRY_RELAY = 16, /* relay_entry.h; not for shard_entry_apply() */
    SHARD_ENTRY_STATUS,     /* a shard's id, and shard_status.h with a size (4) */
    SHARD_ENTRY_SHARE,      /* the hash for catalog_begin_sharing() (8) */
    SHARD_ENTRY_INVITE,     /* a shard's id, and its invitation for catalog_invite() (8) */

    /* claim_steps.h */
    SHARD_ENTRY_CLAIM = 20,    /* in the holder's log: the claimer's id, and ranges */
    SHARD_ENTRY_CLAIM_PROBLEM, /* in the claimer's log: a text with a size (4) */
    SHARD_ENTRY_DISCARD,       /* in a joining group's log: nothing */

    SHARD_ENTRY_CUT = 30, /* cut_entry.h */

    /* relay_entry.h; not for shard_entry_apply() */
    SHARD_ENTRY_RELAY_GAP = 35,
    SHARD_ENTRY_RELAYED,
    SHARD_ENTRY_RELAY_SKIP,

    /* balance_entries.h */
    SHARD_ENTRY_GOAL = 40, /* a drained shard's id or zeros, and the next goal with a size (4) */
    SHARD_ENTRY_ORDER,     /* the order's round, and the ranges of its job */
    SHARD_ENTRY_RECALL,    /* job (8) */

    SHARD_ENTRY_ADOPT = 50, /* nothing; see shard_disputes.h */
    SHARD_ENTRY_YIELD,      /* the rival's report */
};

/* False if the body is malformed or of an unknown kind; nothing has changed then. */
bool shard_entry_apply(const struct shard_apply *apply, struct bytes body) MUST_USE;

/* Why this group cannot become a shard, or NULL. The text completes "this group …". */
const char *shards_obstacle(const struct storages *storages);
/* Call when this group forms a new cluster of shards. The groups that join it adopt its settings.
 */
void shards_adopt_defaults(struct storages *storages);
