/* restore_state.c: see restore_state.h.
 *
 * The stored form is little-endian: phase and result in one byte each, three numbers of eight
 * bytes, and then the error. */
#include "storages/core/structures/restore_state.h"

#include "base/hash.h"

enum { RESTORE_ERROR_AT = 2 + 3 * 8 };

const char *restore_phase_name(enum restore_phase phase) {
    static const char *const names[RESTORE_PHASES] = {
        [RESTORE_NONE] = "none",
        [RESTORE_PAUSED] = "paused",
        [RESTORE_INCOMPLETE] = "incomplete",
        [RESTORE_LOADING] = "loading",
    };
    return names[phase];
}

const char *restore_result_name(enum restore_result result) {
    static const char *const names[RESTORE_RESULTS] = {
        [RESTORE_NEVER] = "none",          [RESTORE_RUNNING] = "running",
        [RESTORE_COMPLETED] = "completed", [RESTORE_INTERRUPTED] = "interrupted",
        [RESTORE_FAILED] = "failed",       [RESTORE_CANCELLED] = "cancelled",
        [RESTORE_DISCARDED] = "discarded",
    };
    return names[result];
}

void restore_state_save(const struct restore_state *restore, struct buffer *out) {
    buffer_append_byte(out, (char)restore->phase);
    buffer_append_byte(out, (char)restore->result);
    buffer_append_u64(out, restore->id);
    buffer_append_u64(out, restore->loaded_bytes);
    buffer_append_u64(out, restore->total_bytes);
    buffer_append_bytes(out, bytes_of_text(restore->error));
}

bool restore_state_load(struct restore_state *restore, struct bytes value) {
    if (value.size < RESTORE_ERROR_AT) return false;
    uint8_t phase = (uint8_t)value.data[0], result = (uint8_t)value.data[1];
    if (phase >= RESTORE_LOADING || result >= RESTORE_RESULTS) return false;
    *restore = (struct restore_state){
        .phase = (enum restore_phase)phase,
        .result = (enum restore_result)result,
        .id = load_u64(value.data + 2),
        .loaded_bytes = load_u64(value.data + 10),
        .total_bytes = load_u64(value.data + 18),
    };
    struct bytes error = bytes_slice(value, RESTORE_ERROR_AT, SIZE_MAX);
    source_copy_error(restore->error, error);
    return restore->id > 0 && bytes_equal(error, bytes_of_text(restore->error));
}

uint64_t restore_state_digest(const struct restore_state *restore, uint64_t digest) {
    if (restore->id == 0) return digest;
    struct buffer stored = {0};
    restore_state_save(restore, &stored);
    digest = hash_chain(digest, hash_bytes(buffer_bytes(&stored), 0));
    buffer_clear(&stored);
    return digest;
}
