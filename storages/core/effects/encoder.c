/* encoder.c: see encoder.h. */
#include "storages/core/effects/encoder.h"

#include "base/hash.h"
#include "base/number.h"

enum {
    /* A first effect beyond this size gets a MULTI, although no second one may follow. */
    HELD_MAX = 256 << 10,
    HEADER_MAX = NUMBER_TEXT_MAX + 3,
};

static void publish(struct effects *effects, struct bytes bytes) {
    effects->state.hash = hash_bytes(bytes, effects->state.hash);
    effects->state.offset += bytes.size;
    backlog_append(effects->backlog, bytes);
}

static void publish_held(struct effects *effects) {
    publish(effects, buffer_bytes(&effects->held));
    effects->held.size = 0;
}

static inline char *put_header(char *at, char kind, uint64_t number) {
    *at++ = kind;
    if (number < 10) {
        *at++ = (char)('0' + number);
    } else if (number < 100) {
        *at++ = (char)('0' + number / 10);
        *at++ = (char)('0' + number % 10);
    } else {
        at += number_print_u64(at, number);
    }
    *at++ = '\r';
    *at++ = '\n';
    return at;
}

static inline char *put_bulk(char *at, struct bytes argument) {
    at = put_header(at, '$', argument.size);
    if (argument.size > 0) memcpy(at, argument.data, argument.size);
    at += argument.size;
    *at++ = '\r';
    *at++ = '\n';
    return at;
}

/* Requires that nothing is held that belongs before it. */
static void publish_select(struct effects *effects, uint8_t db) {
    char number[NUMBER_TEXT_MAX], text[4 * HEADER_MAX];
    char *at = put_bulk(put_header(text, '*', 2), BYTES("SELECT"));
    at = put_bulk(at, bytes_of(number, number_print_u64(number, db)));
    publish(effects, bytes_of(text, (size_t)(at - text)));
    effects->state.db = db;
}

static void open_multi(struct effects *effects) {
    if (effects->state.db != effects->first_db) publish_select(effects, effects->first_db);
    publish(effects, BYTES("*1\r\n$5\r\nMULTI\r\n"));
    effects->phase = ENCODER_IN_MULTI;
}

static void hold_header(struct effects *effects, char kind, uint64_t number) {
    char *at = buffer_reserve(&effects->held, HEADER_MAX);
    effects->held.size += (size_t)(put_header(at, kind, number) - at);
}

void effect_begin(struct effects *effects, uint8_t db, uint64_t count) {
    CHECK(effects->state.is_on);
    CHECK(effects->arguments_left == 0);
    if (LIKELY(effects->phase == ENCODER_IDLE)) {
        effects->phase = ENCODER_HOLDS_FIRST;
        effects->first_db = db;
    } else {
        if (effects->phase == ENCODER_HOLDS_FIRST) open_multi(effects);
        if (effects->state.db != db) {
            publish_held(effects);
            publish_select(effects, db);
        }
    }
    effects->arguments_left = count;
    hold_header(effects, '*', count);
}

static __attribute__((noinline)) void add_beyond_held(struct effects *effects,
                                                      struct bytes argument) {
    if (effects->phase == ENCODER_HOLDS_FIRST) open_multi(effects);
    hold_header(effects, '$', argument.size);
    publish_held(effects);
    publish(effects, argument);
    buffer_append_bytes(&effects->held, BYTES("\r\n"));
}

static inline void add(struct effects *effects, struct bytes argument) {
    enum { FRAMING = 8 };
    effects->bytes_encoded += FRAMING + argument.size;
    if (UNLIKELY(effects->held.size + argument.size > HELD_MAX)) {
        add_beyond_held(effects, argument);
        return;
    }
    char *at = buffer_reserve(&effects->held, HEADER_MAX + argument.size + 2);
    effects->held.size += (size_t)(put_bulk(at, argument) - at);
}

void effect_add_all(struct effects *effects, const struct bytes *arguments, size_t count) {
    CHECK(count <= effects->arguments_left);
    effects->arguments_left -= count;
    for (size_t i = 0; i < count; i++)
        add(effects, arguments[i]);
}

void effect_add(struct effects *effects, struct bytes argument) {
    effect_add_all(effects, &argument, 1);
}

void effect_add_integer(struct effects *effects, int64_t value) {
    char text[NUMBER_TEXT_MAX];
    effect_add(effects, bytes_of(text, number_print_i64(text, value)));
}

void effect_write(struct effects *effects, uint8_t db, const struct bytes *arguments,
                  size_t count) {
    effect_begin(effects, db, count);
    effect_add_all(effects, arguments, count);
}

void effects_note_need(struct effects *effects, enum effects_need need) {
    effects->needs |= 1u << need;
}

void effects_note_modules(struct effects *effects, unsigned modules) {
    effects->needs |= effects_needs_of_modules(modules);
}

static void note_emission(struct effects *effects) {
    effects->state.last_ms = *effects->now_ms;
    *effects->rolling_digest = hash_chain(*effects->rolling_digest, effects->state.hash);
}

void effects_commit(struct effects *effects) {
    if (effects->phase == ENCODER_IDLE) return;
    CHECK(effects->arguments_left == 0);
    if (effects->phase == ENCODER_IN_MULTI)
        buffer_append_bytes(&effects->held, BYTES("*1\r\n$4\r\nEXEC\r\n"));
    else if (UNLIKELY(effects->state.db != effects->first_db))
        publish_select(effects, effects->first_db);
    publish_held(effects);
    effects->phase = ENCODER_IDLE;
    note_emission(effects);
    if (LIKELY(effects->needs == 0)) return;
    for (unsigned need = 0; need < EFFECTS_NEEDS; need++)
        if (effects->needs & 1u << need) effects->state.needed_until[need] = effects->state.offset;
    effects->needs = 0;
}

void effects_write_raw(struct effects *effects, struct bytes bytes) {
    effects_commit(effects);
    publish(effects, bytes);
    note_emission(effects);
}
