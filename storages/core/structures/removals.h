/* removals.h: the lines that some members have removed from their files, and that stay in force
 * until all data members agree. See docs/internals/server.md#removals.
 *
 * The table has a row for each removal and each member that has to agree. Rows of members that
 * leave the cluster stay, so leaving completes no removal. Pure; part of the replicated state. */
#pragma once

#include "base/buffer.h"

enum { REMOVAL_ROWS_MAX = 1 << 16 }; /* Changing it needs a feature level. */

enum removal_flag {
    REMOVAL_DROPPED = 1, /* the member had the line, and has removed it */
    REMOVAL_AGREES = 2,  /* it has confirmed, since the last such drop, that it lacks the line */
};

/* `item` and `value` are those of the struct edit that would complete the removal. */
struct removal_row {
    uint64_t item, value, member, flags;
};

struct removals {       /* A zeroed one is empty. */
    struct buffer rows; /* in ascending order of their fields */
};

struct removal { /* The rows of one removal, lent until the table changes. */
    const struct removal_row *rows;
    size_t count; /* 0: there is no such removal */
};

enum removal_stance {
    STANCE_KEEPS,           /* the member has the line */
    STANCE_AGREES,          /* it lacks the line */
    STANCE_AGREES_AT_START, /* likewise, and the others confirm again: they may be down by now */
    STANCE_DROPS, /* it has just removed the line, and only today's members have to agree */
    STANCE_COUNT,
};

struct removal_vote {
    uint64_t item, value, stance;
};

/* One member's votes, and the data members that it knows. */
struct removal_ballot {
    uint64_t member;
    struct bytes members; /* of uint64_t, ascending */
    struct bytes votes;   /* of struct removal_vote, ascending, with one for each item and value */
};

/* Takes the removal at row *at, and advances. Start with 0. False at the end. */
bool removals_next(const struct removals *removals, size_t *at, struct removal *removal);
struct removal removals_find(const struct removals *removals, uint64_t item, uint64_t value);
const struct removal_row *removal_row_of(struct removal removal, uint64_t member); /* or NULL */
bool removal_is_agreed(struct removal removal);

bool removal_ballot_is_valid(struct removal_ballot ballot);
/* Requires a valid ballot. Returns false and changes nothing if the table would be too large. */
bool removals_vote(struct removals *removals, struct removal_ballot ballot) MUST_USE;
/* Ends all removals of the item. False if there was none. */
bool removals_cancel(struct removals *removals, uint64_t item);

/* Replaces the table. Returns false and changes nothing if the bytes are not one. */
bool removals_set(struct removals *removals, struct bytes rows);
