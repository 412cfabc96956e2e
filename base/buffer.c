/* buffer.c: growth by doubling, so that n appended bytes cost O(n) copies. */
#include "base/buffer.h"

#include <stdio.h>

#include "base/allocation/mapping.h"
#include "base/memory.h"

static const size_t buffer_first_capacity = 64, buffer_large_capacity = 1 << 20;

void buffer_clear(struct buffer *buffer) {
    if (UNLIKELY(mapping_owns(buffer->data, buffer->capacity)))
        mapping_release(buffer->data, buffer->capacity);
    else
        memory_release(buffer->data);
    *buffer = (struct buffer){0};
}

bool buffer_try_resize(struct buffer *buffer, size_t capacity, bool maps) {
    struct buffer old = *buffer;
    bool was_mapped = mapping_owns(old.data, old.capacity);
    maps = (maps || was_mapped) && capacity >= MAPPING_BYTES_MIN;
    struct buffer kept = maps == was_mapped ? old : (struct buffer){0};
    char *data = maps ? mapping_try_resize(kept.data, kept.capacity, capacity)
                      : memory_try_resize(kept.data, capacity);
    if (data == NULL) return false;
    *buffer = (struct buffer){data, old.size, capacity};
    if (maps == was_mapped) return true;
    if (old.size > 0) memcpy(data, old.data, old.size);
    buffer_clear(&old);
    return true;
}

void buffer_resize(struct buffer *buffer, size_t capacity, bool maps) {
    if (!buffer_try_resize(buffer, capacity, maps)) memory_exhausted(capacity);
}

char *buffer_reserve_slow(struct buffer *buffer, size_t more) {
    CHECK(more <= SIZE_MAX / 4 && buffer->size <= SIZE_MAX / 4);
    size_t needed = buffer->size + more;
    if (UNLIKELY(mapping_owns(buffer->data, buffer->capacity))) {
        buffer_resize(buffer, mapping_round_up(needed), true);
        return buffer->data + buffer->size;
    }
    size_t capacity =
        buffer->capacity < buffer_first_capacity ? buffer_first_capacity : buffer->capacity * 2;
    /* Limits are mostly powers of two. A large buffer should reach them, not twice as much. */
    size_t power = (size_t)1 << (63 - __builtin_clzll(capacity));
    if (capacity > buffer_large_capacity && power >= needed) capacity = power;
    if (capacity < needed) capacity = needed;
    buffer->data = memory_resize(buffer->data, capacity);
    buffer->capacity = capacity;
    return buffer->data + buffer->size;
}

void buffer_append_format_list(struct buffer *buffer, const char *format, va_list arguments) {
    va_list again;
    va_copy(again, arguments);
    size_t room = 128;
    char *at = buffer_reserve(buffer, room);
    int written = vsnprintf(at, room, format, arguments);
    CHECK(written >= 0);
    if ((size_t)written >= room) {
        room = (size_t)written + 1;
        at = buffer_reserve(buffer, room);
        written = vsnprintf(at, room, format, again);
        CHECK(written >= 0 && (size_t)written < room);
    }
    va_end(again);
    buffer->size += (size_t)written;
}

void buffer_append_format(struct buffer *buffer, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(buffer, format, arguments);
    va_end(arguments);
}

void buffer_consume(struct buffer *buffer, size_t size) {
    CHECK(size <= buffer->size);
    if (size == 0) return;
    buffer->size -= size;
    memmove(buffer->data, buffer->data + size, buffer->size);
}

void buffer_trim(struct buffer *buffer) {
    if (buffer->capacity <= 1024 || buffer->capacity / 2 <= buffer->size) return;
    if (buffer->size == 0) {
        buffer_clear(buffer);
        return;
    }
    buffer_resize(buffer, buffer->size, false);
}
