/* stopped_units.h: the scripts and transactions that a limit has stopped after a write. Each has
 * cost a rollback, so similar units are refused for a while (docs/internals/rollback.md).
 *
 * Replicated. Times are log time in ms. A zeroed struct is empty. */
#pragma once

#include "base/buffer.h"

/* The numbers are in the log and in files. */
enum unit_stop {
    UNIT_NOT_STOPPED,
    STOP_MEMBER,    /* the memory of a member */
    STOP_OVERSHOOT, /* far above maxmemory */
    STOP_MAXMEMORY, /* a script has started above maxmemory */
    STOP_LUA_MEMORY,
    STOP_LUA_BUDGET,
    STOP_LUA_WRITE_BUDGET,
    STOP_COMMAND_BUDGET,
    UNIT_STOPS,
};

enum { STOPPED_UNITS_MAX = 32 };

struct stopped_unit {
    uint64_t fingerprint; /* equal for similar units */
    uint64_t index, hash; /* of its log entry */
    uint32_t record;
    enum unit_stop stop;
    int64_t until_ms; /* INT64_MAX until the log says how long the rollback took */
};

struct stopped_units {
    struct stopped_unit at[STOPPED_UNITS_MAX]; /* oldest first */
    uint32_t count;
};

/* Replaces the oldest if the list is full. */
void stopped_units_add(struct stopped_units *units, struct stopped_unit unit);
/* Removes those whose time has passed. Returns UNIT_NOT_STOPPED if no other has this fingerprint.
 */
enum unit_stop stopped_units_refusal(struct stopped_units *units, uint64_t fingerprint,
                                     int64_t now_ms);
/* The oldest whose refusal has no end yet, or NULL. Lent until the list changes. */
const struct stopped_unit *stopped_units_find_open(const struct stopped_units *units);
/* Ends the refusal for this entry's unit after ten times its outage, and an hour at most. */
void stopped_units_note_outage(struct stopped_units *units, uint64_t index, uint64_t outage_ms,
                               int64_t now_ms);

void stopped_units_save(const struct stopped_units *units, struct buffer *out);
bool stopped_units_load(struct stopped_units *units, struct bytes saved) MUST_USE;
uint64_t stopped_units_digest(const struct stopped_units *units, uint64_t digest);
