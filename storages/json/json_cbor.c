/* json_cbor.c: reads the part of CBOR (RFC 8949) that JSON can express, with definite lengths, and
 * little-endian typed arrays (RFC 8746).
 *
 * Each item takes at least one byte of the input, and no announced length is allocated. */
#include "storages/json/json_cbor.h"

#include <math.h>

#include "storages/json/json_number.h"
#include "storages/json/json_text.h"

/* Limits the recursion. The JSON parser enforces the exact limit of a document. */
enum { DEPTH_MAX = 128 };

enum major { UNSIGNED, NEGATIVE, BYTE_STRING, TEXT_STRING, ARRAY, MAP, TAG, SIMPLE };
enum { SIMPLE_FALSE = 20, SIMPLE_TRUE, SIMPLE_NULL };
enum { FIRST_SIZE_CODE = 24, LAST_SIZE_CODE = 27 }; /* an argument of 1, 2, 4 or 8 bytes follows */

struct head {
    enum major major;
    uint64_t argument;
    size_t argument_size; /* 0 if it is part of the first byte */
};

struct reader {
    struct bytes rest;
    struct buffer *out;
    size_t size_left; /* for the text */
    bool is_too_large;
};

static const struct typed_array {
    uint64_t tag;
    size_t element_size;
    enum { OF_UNSIGNED, OF_SIGNED, OF_FLOATS } kind;
    enum json_float_width width;
} typed_arrays[] = {
    {64, 1, OF_UNSIGNED},
    {69, 2, OF_UNSIGNED},
    {70, 4, OF_UNSIGNED},
    {71, 8, OF_UNSIGNED},
    {72, 1, OF_SIGNED},
    {77, 2, OF_SIGNED},
    {78, 4, OF_SIGNED},
    {79, 8, OF_SIGNED},
    {84, 2, OF_FLOATS, JSON_FP16},
    {85, 4, OF_FLOATS, JSON_FP32},
    {86, 8, OF_FLOATS, JSON_FP64},
    {65536, 2, OF_FLOATS, JSON_BF16},
};

static bool take(struct reader *reader, uint64_t size, struct bytes *taken) {
    if (size > reader->rest.size) return false;
    *taken = bytes_slice(reader->rest, 0, size);
    reader->rest = bytes_slice(reader->rest, size, SIZE_MAX);
    return true;
}

static bool take_head(struct reader *reader, struct head *head) {
    struct bytes taken;
    if (!take(reader, 1, &taken)) return false;
    uint8_t first = (uint8_t)taken.data[0], code = first & 31;
    *head = (struct head){(enum major)(first >> 5), code, 0};
    if (code < FIRST_SIZE_CODE) return true;
    if (code > LAST_SIZE_CODE) return false;
    head->argument_size = (size_t)1 << (code - FIRST_SIZE_CODE);
    if (!take(reader, head->argument_size, &taken)) return false;
    head->argument = 0;
    for (size_t i = 0; i < taken.size; i++)
        head->argument = head->argument << 8 | (uint8_t)taken.data[i];
    return true;
}

static bool put(struct reader *reader, struct bytes text) {
    if (text.size > reader->size_left) {
        reader->is_too_large = true;
        return false;
    }
    reader->size_left -= text.size;
    buffer_append_bytes(reader->out, text);
    return true;
}

static bool put_number(struct reader *reader, struct json_number number) {
    char text[JSON_NUMBER_TEXT_MAX];
    return put(reader, bytes_of(text, json_number_print(text, number)));
}

static bool put_signed(struct reader *reader, int64_t value) {
    return put_number(reader, (struct json_number){JSON_SIGNED, .integer = value});
}

static bool put_unsigned(struct reader *reader, uint64_t value) {
    if (value <= INT64_MAX) return put_signed(reader, (int64_t)value);
    return put_number(reader, (struct json_number){JSON_UNSIGNED, .large = value});
}

static bool put_escape(struct reader *reader, uint8_t byte) {
    char text[JSON_ESCAPE_MAX];
    return put(reader, bytes_of(text, json_put_character(text, byte)));
}

static bool read_string(struct reader *reader, uint64_t size) {
    struct bytes text;
    if (!take(reader, size, &text) || !put(reader, BYTES("\""))) return false;
    size_t start = 0;
    for (size_t at = 0; at < text.size; at++) {
        uint8_t byte = (uint8_t)text.data[at];
        if (byte >= ' ' && byte != '"' && byte != '\\') continue;
        if (!put(reader, bytes_slice(text, start, at - start)) || !put_escape(reader, byte))
            return false;
        start = at + 1;
    }
    return put(reader, bytes_slice(text, start, SIZE_MAX)) && put(reader, BYTES("\""));
}

static double half_float_of(uint64_t bits) {
    uint64_t field = bits >> 10 & 31, fraction = bits & 1023;
    if (field == 31) return NAN; /* or infinity, which JSON lacks too */
    uint64_t units = field == 0 ? fraction : (1024 + fraction) << (field - 1);
    return (double)units * (bits >> 15 ? -0x1p-24 : 0x1p-24);
}

static double float_of(uint64_t bits, enum json_float_width width) {
    if (width == JSON_FP16) return half_float_of(bits);
    if (width == JSON_FP64) {
        double value;
        store_u64(&value, bits);
        return value;
    }
    float value;
    store_u32(&value, (uint32_t)(width == JSON_BF16 ? bits << 16 : bits));
    return value;
}

/* A single float is a double, stored in the smallest width that holds it exactly. */
static bool put_simple(struct reader *reader, struct head head) {
    if (head.argument_size >= 2) {
        enum json_float_width width = head.argument_size == 2   ? JSON_FP16
                                      : head.argument_size == 4 ? JSON_FP32
                                                                : JSON_FP64;
        double value = float_of(head.argument, width);
        return isfinite(value) &&
               put_number(reader, (struct json_number){JSON_DOUBLE, .real = value});
    }
    if (head.argument_size != 0) return false;
    if (head.argument == SIMPLE_FALSE) return put(reader, BYTES("false"));
    if (head.argument == SIMPLE_TRUE) return put(reader, BYTES("true"));
    return head.argument == SIMPLE_NULL && put(reader, BYTES("null"));
}

static bool put_element(struct reader *reader, const struct typed_array *type,
                        const char *element) {
    uint64_t bits = 0, sign = (uint64_t)1 << (8 * type->element_size - 1);
    memcpy(&bits, element, type->element_size);
    if (type->kind == OF_UNSIGNED) return put_unsigned(reader, bits);
    if (type->kind == OF_SIGNED) return put_signed(reader, (int64_t)((bits ^ sign) - sign));
    char text[JSON_NUMBER_TEXT_MAX];
    size_t size = json_number_print_narrow(text, float_of(bits, type->width), type->width);
    return size > 0 && put(reader, bytes_of(text, size));
}

static bool read_typed_array(struct reader *reader, uint64_t tag) {
    const struct typed_array *type = NULL;
    for (size_t i = 0; i < COUNT_OF(typed_arrays); i++)
        if (typed_arrays[i].tag == tag) type = &typed_arrays[i];
    struct head head;
    struct bytes elements;
    if (type == NULL || !take_head(reader, &head) || head.major != BYTE_STRING) return false;
    if (head.argument % type->element_size != 0 || !take(reader, head.argument, &elements))
        return false;
    if (!put(reader, BYTES("["))) return false;
    for (size_t at = 0; at < elements.size; at += type->element_size) {
        if (at > 0 && !put(reader, BYTES(","))) return false;
        if (!put_element(reader, type, elements.data + at)) return false;
    }
    return put(reader, BYTES("]"));
}

static bool read_name(struct reader *reader) {
    struct head head;
    return take_head(reader, &head) && head.major == TEXT_STRING &&
           read_string(reader, head.argument) && put(reader, BYTES(":"));
}

static bool read_value(struct reader *reader, int depth);

static bool read_container(struct reader *reader, struct head head, int depth) {
    bool is_map = head.major == MAP;
    if (depth == DEPTH_MAX || !put(reader, is_map ? BYTES("{") : BYTES("["))) return false;
    for (uint64_t i = 0; i < head.argument; i++) {
        if (i > 0 && !put(reader, BYTES(","))) return false;
        if (is_map && !read_name(reader)) return false;
        if (!read_value(reader, depth + 1)) return false;
    }
    return put(reader, is_map ? BYTES("}") : BYTES("]"));
}

static bool read_value(struct reader *reader, int depth) {
    struct head head;
    if (!take_head(reader, &head)) return false;
    switch (head.major) {
    case UNSIGNED:
        return put_unsigned(reader, head.argument);
    case NEGATIVE:
        return head.argument <= INT64_MAX && put_signed(reader, -1 - (int64_t)head.argument);
    case TEXT_STRING:
        return read_string(reader, head.argument);
    case ARRAY:
    case MAP:
        return read_container(reader, head, depth);
    case TAG:
        return read_typed_array(reader, head.argument);
    case SIMPLE:
        return put_simple(reader, head);
    case BYTE_STRING:
        break;
    }
    return false;
}

enum json_cbor_result json_cbor_to_text(struct bytes cbor, size_t size_max, struct buffer *out) {
    struct reader reader = {.rest = cbor, .out = out, .size_left = size_max};
    size_t size_before = out->size;
    if (read_value(&reader, 0) && reader.rest.size == 0) return JSON_CBOR_DONE;
    out->size = size_before;
    return reader.is_too_large ? JSON_CBOR_TOO_LARGE : JSON_CBOR_MALFORMED;
}
