/* encoder.h: turns effects into the bytes of the replication stream, for the code in storages/.
 *
 * The effects between two calls of effects_commit() are atomic on a replica: several are wrapped in
 * MULTI and EXEC. The first one is held back until that is known. Everything else goes straight to
 * the backlog, so the encoder's own memory is constant.
 *
 * The bytes and the running hash are replicated state. Changing them needs a feature level. */
#pragma once

#include "storages/core/effects/backlog.h"
#include "storages/core/effects/effects_state.h"

/* Part of struct storages. */
struct effects {
    struct effects_state state;
    uint64_t *rolling_digest; /* these two are the storages' */
    const int64_t *now_ms;
    /* Node-local: */
    struct backlog *backlog;
    uint64_t backlog_size;
    unsigned injected_bugs;
    uint64_t bytes_encoded; /* only differences are equal on all nodes */
    /* Since the last commit: */
    struct buffer held;
    enum { ENCODER_IDLE, ENCODER_HOLDS_FIRST, ENCODER_IN_MULTI } phase;
    uint8_t first_db;
    unsigned needs;
    uint64_t arguments_left; /* of the present effect */
};

/* --- these require that effects are on -------------------------------------------------------- */

/* Exactly `count` arguments must follow, the command's name included. */
void effect_begin(struct effects *effects, uint8_t db, uint64_t count);
void effect_add(struct effects *effects, struct bytes argument);
void effect_add_all(struct effects *effects, const struct bytes *arguments, size_t count);
void effect_add_integer(struct effects *effects, int64_t value);
/* A whole effect. */
void effect_write(struct effects *effects, uint8_t db, const struct bytes *arguments, size_t count);
/* One of the effects since the last commit has this need. */
void effects_note_need(struct effects *effects, enum effects_need need);
void effects_note_modules(struct effects *effects, unsigned modules); /* bits of enum module */

void effects_commit(struct effects *effects);
/* A command that changes nothing and needs no database, already in RESP. Commits first. */
void effects_write_raw(struct effects *effects, struct bytes bytes);
