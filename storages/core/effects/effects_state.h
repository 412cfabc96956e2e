/* effects_state.h: the replicated state of the replication stream, and its form in snapshots.
 *
 * Offsets count the bytes before a position (backlog.h). Times are log time. */
#pragma once

#include "base/buffer.h"
#include "storages/core/command/modules.h"

enum { EFFECTS_ID_SIZE = 40 }; /* hexadecimal digits, as in Redis */

/* What a replica must support beyond Redis 7.0 to apply an effect. The order is stored. */
enum effects_need {
    EFFECTS_NEED_FIELD_EXPIRY,    /* Redis 8, Valkey 9 */
    EFFECTS_NEED_REDIS_8_STREAMS, /* Redis 8.8: XNACK and idempotent XADD */
    EFFECTS_NEED_VALKEY_LIBRARY,  /* Valkey: a library that uses `server` while it loads */
    EFFECTS_NEED_JSON,            /* One for each enum module, in the order of its bits. */
    EFFECTS_NEED_BLOOM,
    EFFECTS_NEED_SEARCH,
    EFFECTS_NEED_TIME_SERIES,
    EFFECTS_NEED_VECTOR_SETS,
    EFFECTS_NEED_OWN_FORM, /* Hamok: RESTORE of a vector set without links */
    EFFECTS_NEEDS,
};

/* Convert between a set of enum module and a mask of 1 << enum effects_need. */
static inline unsigned effects_needs_of_modules(unsigned modules) {
    return modules << EFFECTS_NEED_JSON;
}
static inline unsigned effects_modules_of_needs(unsigned needs) {
    return needs >> EFFECTS_NEED_JSON & MODULES_ALL;
}
_Static_assert(EFFECTS_NEED_OWN_FORM - EFFECTS_NEED_JSON == MODULE_COUNT, "each module has a need");

struct effects_state { /* zeroed: off */
    bool is_on;
    char id[EFFECTS_ID_SIZE + 1];
    uint64_t offset;
    /* The source that this stream continues, or "". A replica of that source may continue here if
     * its offset is at most offset2. INFO's second_repl_offset is offset2 + 1. */
    char id2[EFFECTS_ID_SIZE + 1];
    uint64_t offset2;
    int32_t db;       /* selected in the stream; -1: the next effect selects one */
    int64_t last_ms;  /* when the last byte was emitted */
    int64_t until_ms; /* effects end then, unless they are renewed */
    int64_t ping_ms;  /* a PING is emitted after this long without a byte */
    uint64_t hash;    /* of all bytes under this id */
    /* The offset at the end of the latest effect with each need; 0 if there was none. */
    uint64_t needed_until[EFFECTS_NEEDS];
};

/* The needs of the bytes after `offset`, as a mask of 1 << enum effects_need. Check it before each
 * read from a replica's cursor. */
unsigned effects_needs_after(const struct effects_state *state, uint64_t offset);
/* For error messages: "hash fields with an expiry, which need Redis 8 or Valkey 9". */
const char *effects_need_text(enum effects_need need);

/* Whether a replica at this id and offset has a prefix of this stream. */
bool effects_continue_from(const struct effects_state *state, struct bytes id, uint64_t offset);

/* The value of the AUX field RDB_AUX_EFFECTS, which a snapshot has among its first fields while
 * effects are on. It follows Redis's `repl-stream-db`, which a replica needs to continue
 * after the file: a converted file must keep that field. */
#define RDB_AUX_EFFECTS "hamok-effects"
void effects_state_print(const struct effects_state *state, struct buffer *out);
bool effects_state_parse(struct bytes text, struct effects_state *state) MUST_USE;

/* Returns `digest` unchanged while effects are off. */
uint64_t effects_state_digest(const struct effects_state *state, uint64_t digest);
