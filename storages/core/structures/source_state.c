/* source_state.c: see source_state.h.
 *
 * The stored form is little-endian: phase, flags and database in one byte each, the port in four,
 * seven numbers of eight bytes, and then host, ID and error, each followed by a zero byte. */
#include "storages/core/structures/source_state.h"

#include "base/hash.h"

enum {
    FLAG_REDIS_8 = 1 << 0,
    FLAG_LINKED = 1 << 1,
    FLAG_MAY_REPLACE = 1 << 2,
    FLAG_ONLY_COPY = 1 << 3,
    FLAG_VALKEY = 1 << 4,
    FLAG_INCOMPLETE = 1 << 5,
    FLAGS_ALL = (1 << 6) - 1,
    NUMBERS_AT = 7,
    TEXTS_AT = NUMBERS_AT + 7 * 8,
};

const char *source_phase_name(enum source_phase phase) {
    static const char *const names[SOURCE_PHASES] = {
        [SOURCE_NONE] = "none",
        [SOURCE_CONNECTING] = "connecting",
        [SOURCE_LOADING] = "loading",
        [SOURCE_STREAMING] = "streaming",
        [SOURCE_STOPPED] = "stopped",
        [SOURCE_ENDING] = "ending",
        [SOURCE_TAKING_OVER] = "taking-over",
        [SOURCE_HANDING_OVER] = "handing-over",
    };
    return names[phase];
}

static bool is_printable(char byte) {
    return byte >= ' ' && byte <= '~';
}

bool source_host_is_valid(struct bytes host) {
    for (size_t i = 0; i < host.size; i++)
        if (!is_printable(host.data[i]) || host.data[i] == ' ') return false;
    return host.size > 0 && host.size <= SOURCE_HOST_MAX;
}

bool source_id_is_valid(struct bytes id) {
    return id.size == SOURCE_ID_SIZE && source_host_is_valid(id);
}

void source_append_printable(struct buffer *out, struct bytes text, size_t size_max) {
    for (size_t i = 0; i < text.size && i < size_max; i++)
        buffer_append_byte(out, is_printable(text.data[i]) ? text.data[i] : (char)'?');
}

void source_copy_error(char error[static SOURCE_ERROR_MAX + 1], struct bytes text) {
    memset(error, 0, SOURCE_ERROR_MAX + 1);
    for (size_t i = 0; i < text.size && i < SOURCE_ERROR_MAX; i++)
        error[i] = is_printable(text.data[i]) ? text.data[i] : (char)'?';
}

void source_set_error(struct source_state *source, struct bytes text) {
    source_copy_error(source->error, text);
}

void source_state_save(const struct source_state *source, struct buffer *out) {
    int flags =
        (source->is_redis_8 ? FLAG_REDIS_8 : 0) | (source->is_linked ? FLAG_LINKED : 0) |
        (source->may_replace ? FLAG_MAY_REPLACE : 0) | (source->is_only_copy ? FLAG_ONLY_COPY : 0) |
        (source->is_valkey ? FLAG_VALKEY : 0) | (source->is_incomplete ? FLAG_INCOMPLETE : 0);
    buffer_append_byte(out, (char)source->phase);
    buffer_append_byte(out, (char)flags);
    buffer_append_byte(out, (char)source->db);
    buffer_append_u32(out, source->port);
    const uint64_t numbers[] = {source->generation,        source->offset,
                                source->source_offset,     (uint64_t)source->heard_ms,
                                (uint64_t)source->down_ms, source->loaded_bytes,
                                source->total_bytes};
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        buffer_append_u64(out, numbers[i]);
    const char *texts[] = {source->host, source->id, source->error};
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        buffer_append(out, texts[i], strlen(texts[i]) + 1);
}

static bool take_text(struct bytes *rest, char *text, size_t size_max) {
    size_t size = 0;
    while (size < rest->size && is_printable(rest->data[size]))
        size++;
    if (size > size_max || size == rest->size || rest->data[size] != '\0') return false;
    memcpy(text, rest->data, size + 1);
    *rest = bytes_slice(*rest, size + 1, SIZE_MAX);
    return true;
}

bool source_state_load(struct source_state *source, struct bytes value) {
    if (value.size < TEXTS_AT) return false;
    uint8_t phase = (uint8_t)value.data[0], flags = (uint8_t)value.data[1];
    uint32_t port = load_u32(value.data + 3);
    /* No snapshot is taken in the middle of a full sync. */
    if (phase >= SOURCE_PHASES || phase == SOURCE_LOADING) return false;
    if (flags > FLAGS_ALL || port > UINT16_MAX) return false;
    const char *numbers = value.data + NUMBERS_AT;
    *source = (struct source_state){
        .phase = (enum source_phase)phase,
        .is_redis_8 = (flags & FLAG_REDIS_8) != 0,
        .is_valkey = (flags & FLAG_VALKEY) != 0,
        .is_linked = (flags & FLAG_LINKED) != 0,
        .may_replace = (flags & FLAG_MAY_REPLACE) != 0,
        .is_only_copy = (flags & FLAG_ONLY_COPY) != 0,
        .is_incomplete = (flags & FLAG_INCOMPLETE) != 0,
        .db = (uint8_t)value.data[2],
        .port = (uint16_t)port,
        .generation = load_u64(numbers),
        .offset = load_u64(numbers + 8),
        .source_offset = load_u64(numbers + 16),
        .heard_ms = (int64_t)load_u64(numbers + 24),
        .down_ms = (int64_t)load_u64(numbers + 32),
        .loaded_bytes = load_u64(numbers + 40),
        .total_bytes = load_u64(numbers + 48),
    };
    struct bytes rest = bytes_slice(value, TEXTS_AT, SIZE_MAX);
    return take_text(&rest, source->host, SOURCE_HOST_MAX) &&
           take_text(&rest, source->id, SOURCE_ID_SIZE) &&
           take_text(&rest, source->error, SOURCE_ERROR_MAX) && rest.size == 0 &&
           source->generation > 0 &&
           (source->id[0] == '\0' || source_id_is_valid(bytes_of_text(source->id)));
}

uint64_t source_state_digest(const struct source_state *source, uint64_t digest) {
    if (source->generation == 0) return digest;
    struct buffer stored = {0};
    source_state_save(source, &stored);
    digest = hash_chain(digest, hash_bytes(buffer_bytes(&stored), 0));
    buffer_clear(&stored);
    return digest;
}
