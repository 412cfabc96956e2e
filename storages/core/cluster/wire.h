/* wire.h: reads and writes the little-endian fields of the shards' entries, messages and state.
 *
 * A read beyond the end returns zeros and marks the input as malformed, so a parser checks once,
 * after its last field. */
#pragma once

#include "base/buffer.h"

struct wire {
    struct bytes rest;
    bool is_malformed;
};

static inline void wire_require(struct wire *wire, bool condition) {
    wire->is_malformed |= !condition;
}

/* Whether all input was read, and was well-formed. */
static inline bool wire_is_complete(const struct wire *wire) {
    return !wire->is_malformed && wire->rest.size == 0;
}

static inline struct bytes wire_take(struct wire *wire, size_t size) {
    wire_require(wire, size <= wire->rest.size);
    if (wire->is_malformed || size == 0) return BYTES("");
    struct bytes taken = bytes_of(wire->rest.data, size);
    wire->rest = bytes_slice(wire->rest, size, SIZE_MAX);
    return taken;
}

static inline void wire_copy(struct wire *wire, void *to, size_t size) {
    struct bytes taken = wire_take(wire, size);
    if (taken.size == size)
        memcpy(to, taken.data, size);
    else
        memset(to, 0, size);
}

static inline uint64_t wire_number(struct wire *wire, size_t size) {
    uint64_t value = 0;
    wire_copy(wire, &value, size);
    return value;
}

static inline uint8_t wire_u8(struct wire *wire) {
    return (uint8_t)wire_number(wire, sizeof(uint8_t));
}

static inline uint16_t wire_u16(struct wire *wire) {
    return (uint16_t)wire_number(wire, sizeof(uint16_t));
}

static inline uint32_t wire_u32(struct wire *wire) {
    return (uint32_t)wire_number(wire, sizeof(uint32_t));
}

static inline uint64_t wire_u64(struct wire *wire) {
    return wire_number(wire, sizeof(uint64_t));
}

/* A size of 4 bytes, and that many bytes. */
static inline struct bytes wire_sized(struct wire *wire) {
    return wire_take(wire, wire_u32(wire));
}

/* The same as a text with a terminator, which has to fit into `size` bytes. */
static inline void wire_take_printable(struct wire *wire, char *to, size_t size) {
    struct bytes text = wire_sized(wire);
    wire_require(wire, text.size < size);
    for (size_t i = 0; i < text.size; i++)
        wire_require(wire, text.data[i] >= ' ' && text.data[i] <= '~');
    memset(to, 0, size);
    if (!wire->is_malformed) memcpy(to, text.data, text.size);
}

static inline void wire_put_u8(struct buffer *out, uint8_t value) {
    buffer_append_byte(out, (char)value);
}

static inline void wire_put_u16(struct buffer *out, uint16_t value) {
    buffer_append(out, &value, sizeof(value));
}

static inline void wire_put_sized(struct buffer *out, struct bytes bytes) {
    buffer_append_u32(out, (uint32_t)bytes.size);
    buffer_append_bytes(out, bytes);
}
