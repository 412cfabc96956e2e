/* restore_state.c: see restore_state.h.
 *
 * The stored form is little-endian: phase and result in one byte each, three numbers of eight
 * bytes, and then the error. If the phase has the bit RESTORE_IS_EXTENDED, `has_barrier` (1),
 * `file` (8) and `file_slots` (4) precede the error. */
#include "storages/core/structures/restore_state.h"

#include "base/hash.h"

enum { RESTORE_HEAD_SIZE = 2 + 3 * 8, RESTORE_EXTENSION_SIZE = 13, RESTORE_IS_EXTENDED = 0x80 };

const char *restore_phase_name(enum restore_phase phase) {
    static const char *const names[RESTORE_PHASES] = {
        [RESTORE_NONE] = "none",
        [RESTORE_PAUSED] = "paused",
        [RESTORE_INCOMPLETE] = "incomplete",
        [RESTORE_LOADING] = "loading",
        [RESTORE_LOADED] = "loaded",
        [RESTORE_HELD] = "held",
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
    bool is_extended = restore->has_barrier || restore->file != 0;
    buffer_append_byte(out, (char)(restore->phase | (is_extended ? RESTORE_IS_EXTENDED : 0)));
    buffer_append_byte(out, (char)restore->result);
    buffer_append_u64(out, restore->id);
    buffer_append_u64(out, restore->loaded_bytes);
    buffer_append_u64(out, restore->total_bytes);
    if (is_extended) {
        buffer_append_byte(out, restore->has_barrier);
        buffer_append_u64(out, restore->file);
        buffer_append_u32(out, restore->file_slots);
    }
    buffer_append_bytes(out, bytes_of_text(restore->error));
}

bool restore_state_load(struct restore_state *restore, struct bytes value) {
    if (value.size < RESTORE_HEAD_SIZE) return false;
    uint8_t phase = (uint8_t)(value.data[0] & ~RESTORE_IS_EXTENDED),
            result = (uint8_t)value.data[1];
    bool is_extended = (value.data[0] & RESTORE_IS_EXTENDED) != 0;
    size_t error_at = RESTORE_HEAD_SIZE + (is_extended ? RESTORE_EXTENSION_SIZE : 0);
    if (value.size < error_at || phase == RESTORE_LOADING || phase >= RESTORE_PHASES ||
        result >= RESTORE_RESULTS)
        return false;
    *restore = (struct restore_state){
        .phase = (enum restore_phase)phase,
        .result = (enum restore_result)result,
        .id = load_u64(value.data + 2),
        .loaded_bytes = load_u64(value.data + 10),
        .total_bytes = load_u64(value.data + 18),
    };
    if (is_extended) {
        restore->has_barrier = value.data[RESTORE_HEAD_SIZE] != 0;
        restore->file = load_u64(value.data + RESTORE_HEAD_SIZE + 1);
        restore->file_slots = load_u32(value.data + RESTORE_HEAD_SIZE + 9);
    }
    struct bytes error = bytes_slice(value, error_at, SIZE_MAX);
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
