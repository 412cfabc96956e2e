/* effects.c: see effects.h. */
#include "storages/core/effects/effects.h"

#include "base/hash.h"
#include "base/random.h"
#include "storages/core/effects/encoder.h"

void effects_init(struct effects *effects, uint64_t *rolling_digest, const int64_t *now_ms) {
    *effects = (struct effects){.now_ms = now_ms, .backlog_size = BACKLOG_SIZE_MIN};
    effects->rolling_digest = rolling_digest;
}

void effects_clear(struct effects *effects) {
    backlog_end(effects->backlog);
    effects->backlog = NULL;
    buffer_clear(&effects->held);
    effects->state = (struct effects_state){0};
}

bool effects_load(struct effects *effects, struct bytes text) {
    struct effects_state state;
    if (effects->state.is_on || !effects_state_parse(text, &state)) return false;
    effects->state = state;
    effects->backlog = backlog_create(state.offset, effects->backlog_size);
    return true;
}

struct backlog *effects_backlog(struct effects *effects) {
    return effects->backlog;
}

void effects_set_backlog_size(struct effects *effects, uint64_t size) {
    effects->backlog_size = size < BACKLOG_SIZE_MIN ? BACKLOG_SIZE_MIN : size;
    if (effects->backlog != NULL) backlog_set_size(effects->backlog, effects->backlog_size);
}

void effects_take_back(struct effects *effects, uint64_t offset) {
    if (!effects->state.is_on || effects->state.offset < offset) return;
    backlog_truncate(effects->backlog, offset);
    effects->state.offset = offset;
}

void effects_take_backlog(struct effects *effects, struct effects *old) {
    if (!effects->state.is_on || !old->state.is_on || effects->state.offset != old->state.offset ||
        memcmp(effects->state.id, old->state.id, EFFECTS_ID_SIZE) != 0)
        return;
    struct backlog *replayed = effects->backlog;
    effects->backlog = old->backlog;
    effects->backlog_size = old->backlog_size;
    old->backlog = replayed;
}

void effects_inject_bugs(struct effects *effects, unsigned bugs) {
    effects->injected_bugs = bugs;
}

/* --- the stream's life ------------------------------------------------------------------------ */

static int64_t later_by(int64_t ms, int64_t span_ms) {
    int64_t sum;
    return __builtin_add_overflow(ms, span_ms, &sum) ? INT64_MAX : sum;
}

static void note_state(struct effects *effects) {
    *effects->rolling_digest =
        effects_state_digest(&effects->state, hash_chain(*effects->rolling_digest, 1));
}

/* Keeps the offset and the timing. */
static void start_history(struct effects *effects, uint64_t seed) {
    struct effects_state *state = &effects->state;
    struct random random;
    random_init(&random, seed);
    for (unsigned i = 0; i < EFFECTS_ID_SIZE; i++)
        state->id[i] = "0123456789abcdef"[random_below(&random, 16)];
    state->hash = 0;
    state->db = -1;
    state->last_ms = *effects->now_ms;
    backlog_end(effects->backlog);
    effects->backlog = backlog_create(state->offset, effects->backlog_size);
}

void effects_begin(struct effects *effects, uint64_t seed, struct effects_timing timing,
                   const struct effects_ancestor *ancestor) {
    effects_end(effects);
    struct effects_state *state = &effects->state;
    state->is_on = true;
    if (ancestor != NULL) {
        CHECK(ancestor->id.size == EFFECTS_ID_SIZE);
        /* A snapshot could not hold such an id. Its replicas then need a full sync. */
        if (!bytes_have_space(ancestor->id)) memcpy(state->id2, ancestor->id.data, EFFECTS_ID_SIZE);
        state->offset = state->offset2 = ancestor->offset;
    }
    start_history(effects, seed);
    effects_renew(effects, timing);
}

void effects_renew(struct effects *effects, struct effects_timing timing) {
    struct effects_state *state = &effects->state;
    CHECK(state->is_on);
    CHECK(timing.ping_ms > 0);
    effects_commit(effects);
    state->until_ms = timing.ttl_ms <= 0 ? INT64_MAX : later_by(*effects->now_ms, timing.ttl_ms);
    state->ping_ms = timing.ping_ms;
    state->db = -1;
    note_state(effects);
}

void effects_end(struct effects *effects) {
    if (!effects->state.is_on) return;
    effects_commit(effects);
    effects_clear(effects);
    note_state(effects);
}

void effects_change_id(struct effects *effects, uint64_t seed) {
    if (!effects->state.is_on) return;
    effects_commit(effects);
    effects->state.id2[0] = '\0';
    effects->state.offset2 = 0;
    start_history(effects, hash_bytes(bytes_of_text(effects->state.id), seed));
    note_state(effects);
}

void effects_emit_keepalive(struct effects *effects, enum effects_keepalive keepalive) {
    if (!effects->state.is_on) return;
    effects_write_raw(effects, keepalive == EFFECTS_PING
                                   ? BYTES("*1\r\n$4\r\nping\r\n")
                                   : BYTES("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"));
}

int64_t effects_next_deadline_ms(const struct effects *effects) {
    const struct effects_state *state = &effects->state;
    if (!state->is_on) return INT64_MAX;
    int64_t ping_ms = later_by(state->last_ms, state->ping_ms);
    return ping_ms < state->until_ms ? ping_ms : state->until_ms;
}

void effects_tend(struct effects *effects) {
    if (effects_next_deadline_ms(effects) > *effects->now_ms) return;
    if (effects->state.until_ms <= *effects->now_ms)
        effects_end(effects);
    else
        effects_emit_keepalive(effects, EFFECTS_PING);
}
