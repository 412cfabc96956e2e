/* effects_state.c: see effects_state.h. The AUX field is a line of words, separated by spaces:
 *
 *     id id2 offset offset2 hash needed_until... db last_ms until_ms ping_ms [needed_until...]
 *
 * An id2 of "-" stands for none. The offsets at the end are those of the needs from JSON on. Zeros
 * at the end are omitted, those of JSON and filters only together, so that the field and its digest
 * are those of the levels without these modules. */
#include "storages/core/effects/effects_state.h"

#include "base/hash.h"
#include "base/number.h"
#include "storages/core/structures/settings.h"

unsigned effects_needs_after(const struct effects_state *state, uint64_t offset) {
    unsigned needs = 0;
    for (unsigned need = 0; need < EFFECTS_NEEDS; need++)
        if (state->needed_until[need] > offset) needs |= 1u << need;
    return needs;
}

const char *effects_need_text(enum effects_need need) {
    static const char *const texts[EFFECTS_NEEDS] = {
        [EFFECTS_NEED_FIELD_EXPIRY] = "hash fields with an expiry, which need Redis 8 or Valkey 9",
        [EFFECTS_NEED_REDIS_8_STREAMS] =
            "streams with XNACK or idempotent XADD, which need Redis 8.8",
        [EFFECTS_NEED_VALKEY_LIBRARY] =
            "a function library that uses the name server, which needs Valkey",
        [EFFECTS_NEED_JSON] = "JSON documents, which need the module ReJSON",
        [EFFECTS_NEED_BLOOM] = "filters or sketches, which need the module RedisBloom",
        [EFFECTS_NEED_SEARCH] =
            "search indexes or suggestions, which need the query engine of Redis 8",
        [EFFECTS_NEED_TIME_SERIES] = "time series, which need the module RedisTimeSeries",
        [EFFECTS_NEED_VECTOR_SETS] = "vector sets, which need Redis 8",
        [EFFECTS_NEED_OWN_FORM] = "a vector set from RESTORE, COPY or a slot move",
    };
    return texts[need];
}

bool effects_continue_from(const struct effects_state *state, struct bytes id, uint64_t offset) {
    if (!state->is_on || id.size != EFFECTS_ID_SIZE) return false;
    if (bytes_equal_ignoring_case(id, bytes_of_text(state->id))) return offset <= state->offset;
    return bytes_equal_ignoring_case(id, bytes_of_text(state->id2)) && offset <= state->offset2;
}

void effects_state_print(const struct effects_state *state, struct buffer *out) {
    buffer_append_format(out, "%s %s %llu %llu %llu", state->id,
                         state->id2[0] == '\0' ? "-" : state->id2,
                         (unsigned long long)state->offset, (unsigned long long)state->offset2,
                         (unsigned long long)state->hash);
    for (unsigned need = 0; need < EFFECTS_NEED_JSON; need++)
        buffer_append_format(out, " %llu", (unsigned long long)state->needed_until[need]);
    buffer_append_format(out, " %d %lld %lld %lld", state->db, (long long)state->last_ms,
                         (long long)state->until_ms, (long long)state->ping_ms);
    if (effects_modules_of_needs(effects_needs_after(state, 0)) == 0) return;
    unsigned end = EFFECTS_NEEDS;
    while (end > EFFECTS_NEED_SEARCH && state->needed_until[end - 1] == 0)
        end--;
    for (unsigned need = EFFECTS_NEED_JSON; need < end; need++)
        buffer_append_format(out, " %llu", (unsigned long long)state->needed_until[need]);
}

static struct bytes take_word(struct bytes *text) {
    size_t size = 0;
    while (size < text->size && text->data[size] != ' ')
        size++;
    struct bytes word = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, size + (size < text->size), SIZE_MAX);
    return word;
}

static bool parse_id(struct bytes word, char id[static EFFECTS_ID_SIZE + 1]) {
    if (word.size != EFFECTS_ID_SIZE || bytes_have_space(word)) return false;
    memcpy(id, word.data, EFFECTS_ID_SIZE);
    return true;
}

bool effects_state_parse(struct bytes text, struct effects_state *state) {
    *state = (struct effects_state){.is_on = true};
    bool good = parse_id(take_word(&text), state->id);
    struct bytes id2 = take_word(&text);
    good = good && (bytes_equal(id2, BYTES("-")) || parse_id(id2, state->id2)) &&
           number_parse_u64(take_word(&text), &state->offset) &&
           number_parse_u64(take_word(&text), &state->offset2) &&
           number_parse_u64(take_word(&text), &state->hash);
    for (unsigned need = 0; need < EFFECTS_NEED_JSON; need++)
        good = good && number_parse_u64(take_word(&text), &state->needed_until[need]);
    int64_t db = 0;
    good = good && number_parse_i64(take_word(&text), &db) &&
           number_parse_i64(take_word(&text), &state->last_ms) &&
           number_parse_i64(take_word(&text), &state->until_ms) &&
           number_parse_i64(take_word(&text), &state->ping_ms);
    bool has_modules = text.size > 0;
    for (unsigned need = EFFECTS_NEED_JSON; need < EFFECTS_NEEDS; need++)
        if (text.size > 0 || (need == EFFECTS_NEED_BLOOM && has_modules))
            good = good && number_parse_u64(take_word(&text), &state->needed_until[need]);
    if (!good || text.size > 0 || db < -1 || db >= STORAGES_DATABASES_MAX) return false;
    state->db = (int32_t)db;
    return state->ping_ms > 0;
}

uint64_t effects_state_digest(const struct effects_state *state, uint64_t digest) {
    if (!state->is_on) return digest;
    struct buffer text = {0};
    effects_state_print(state, &text);
    digest = hash_bytes(buffer_bytes(&text), digest);
    buffer_clear(&text);
    return digest;
}
