/* attribute_scan.c: see attribute_scan.h. */
#include "storages/vector_set/attribute_scan.h"

#include <stdlib.h>

#include "base/number.h"
#include "storages/core/keyspace/costs.h"

enum { COST_OF_TOKEN = 4, SCANNED_BYTES_PER_UNIT = 2, SHORT_NUMBER_SIZE = 15 };

struct json_cursor {
    const char *at, *end;
};

bool attribute_spend(struct attribute_scan *scan, uint64_t units) {
    scan->units += units;
    if (LIKELY(scan->units <= ATTRIBUTE_FILTER_UNITS_MAX)) return true;
    scan->error = "ERR FILTER expression needs too much work for the attributes of one element";
    return false;
}

bool attribute_parse_number(struct bytes text, double *number) {
    if (text.size > ATTRIBUTE_NUMBER_SIZE_MAX) return false;
    if (text.size <= SHORT_NUMBER_SIZE && number_parse_double(text, number)) return true;
    char terminated[ATTRIBUTE_NUMBER_SIZE_MAX + 1], *end;
    memcpy(terminated, text.data, text.size);
    terminated[text.size] = '\0';
    double parsed = strtod(terminated, &end);
    if (*end == '\0') *number = parsed;
    return *end == '\0';
}

static inline int order_of_names(struct bytes a, struct bytes b) {
    if (a.size != b.size) return a.size < b.size ? -1 : 1;
    for (size_t i = 0; i < a.size; i++) /* Names are too short for memcmp() to be faster. */
        if (a.data[i] != b.data[i]) return (uint8_t)a.data[i] - (uint8_t)b.data[i];
    return 0;
}

int attribute_compare_names(const void *a, const void *b) {
    return order_of_names(*(const struct bytes *)a, *(const struct bytes *)b);
}

size_t attribute_find_name(struct attribute_names names, struct bytes name) {
    for (size_t low = 0, high = names.count; low < high;) {
        size_t middle = (low + high) / 2;
        int order = order_of_names(name, names.at[middle]);
        if (order == 0) return middle;
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    return names.count;
}

/* Skips spaces. The next byte, or zero at the end. */
static inline char peek_json(struct json_cursor *json) {
    while (json->at < json->end && byte_is_space(*json->at))
        json->at++;
    return json->at < json->end ? *json->at : '\0';
}

static inline bool take_json(struct json_cursor *json, char byte) {
    if (peek_json(json) != byte) return false;
    json->at++;
    return true;
}

/* Starts behind the opening quote. */
static inline bool pass_string(struct json_cursor *json, struct bytes *text, bool *has_escapes) {
    for (const char *at = json->at; at < json->end; at++) {
        if (*at == '"') {
            *text = bytes_of(json->at, (size_t)(at - json->at));
            json->at = at + 1;
            return true;
        }
        if (*at != '\\') continue;
        *has_escapes = true;
        if (at + 1 < json->end) at++;
    }
    json->at = json->end;
    return false;
}

/* True if there is an exponent. */
static inline bool pass_number(struct json_cursor *json, size_t size_max) {
    bool has_exponent = false;
    for (; json->at < json->end && size_max > 0; json->at++, size_max--) {
        char c = *json->at;
        if ((c >= '0' && c <= '9') || c == '.' || c == '-' || c == '+') continue;
        if (c != 'e' && c != 'E') break;
        has_exponent = true;
    }
    return has_exponent;
}

static inline bool pass_word(struct json_cursor *json, struct bytes word) {
    if ((size_t)(json->end - json->at) < word.size || memcmp(json->at, word.data, word.size) != 0)
        return false;
    json->at += word.size;
    char next = json->at < json->end ? *json->at : ' ';
    return byte_is_space(next) || next == ',' || next == ']' || next == '}';
}

/* Starts at the opening bracket, and ignores brackets of the other kind. */
static bool pass_container(struct json_cursor *json, char opening, char closing) {
    size_t depth = 0;
    while (json->at < json->end) {
        char c = *json->at++;
        if (c == '"' && !pass_string(json, &(struct bytes){0}, &(bool){false})) return false;
        if (c == opening) depth++;
        if (c == closing && --depth == 0) return true;
    }
    return false;
}

static inline bool pass_value(struct json_cursor *json) {
    char first = peek_json(json);
    if (take_json(json, '"')) return pass_string(json, &(struct bytes){0}, &(bool){false});
    if (first == '[' || first == '{') return pass_container(json, first, first == '[' ? ']' : '}');
    if (first == 't') return pass_word(json, BYTES("true"));
    if (first == 'f') return pass_word(json, BYTES("false"));
    if (first == 'n') return pass_word(json, BYTES("null"));
    const char *start = json->at;
    (void)pass_number(json, SIZE_MAX);
    return json->at > start;
}

static inline bool read_scalar(struct attribute_scan *scan, struct json_cursor *json,
                               struct attribute_value *value, bool *has_escapes) {
    char first = peek_json(json);
    if (take_json(json, '"')) {
        *value = (struct attribute_value){.kind = ATTRIBUTE_STRING, .is_unconverted = true};
        return pass_string(json, &value->text, has_escapes);
    }
    *value = (struct attribute_value){.kind = first == 'n' ? ATTRIBUTE_NULL : ATTRIBUTE_NUMBER,
                                      .number = first == 't'};
    if (first == 't' || first == 'f' || first == 'n') return pass_value(json);
    if ((first < '0' || first > '9') && first != '-' && first != '+') return false;
    const char *start = json->at;
    bool has_exponent = pass_number(json, ATTRIBUTE_NUMBER_SIZE_MAX);
    struct bytes text = bytes_of(start, (size_t)(json->at - start));
    if (has_exponent || text.size > SHORT_NUMBER_SIZE) scan->units += cost_of_parsing(text);
    return attribute_parse_number(text, &value->number);
}

/* An array may hold only scalars and arrays, so a count of the open ones is all the state. */
static bool check_array(struct attribute_scan *scan, struct json_cursor *json) {
    for (size_t depth = 0; attribute_spend(scan, COST_OF_TOKEN);) {
        if (take_json(json, '[')) {
            depth++;
            if (peek_json(json) != ']') continue;
        } else if (!read_scalar(scan, json, &(struct attribute_value){0}, &(bool){false})) {
            return false;
        }
        while (take_json(json, ']'))
            if (--depth == 0) return true;
        if (!take_json(json, ',')) return false;
    }
    return false;
}

static bool reserve_unescaped(struct attribute_scan *scan) {
    size_t size = scan->attributes_size;
    if (size > ATTRIBUTE_FILTER_ESCAPED_MAX) size = ATTRIBUTE_FILTER_ESCAPED_MAX;
    if (size <= scan->unescaped.capacity) return true;
    buffer_clear(&scan->unescaped);
    if (scan->may_allocate != NULL && !scan->may_allocate(scan->context, size)) {
        scan->error = "";
        return false;
    }
    (void)buffer_reserve(&scan->unescaped, size);
    return true;
}

/* As in Redis, only \n, \r and \t have a meaning. Any other escaped byte stands for itself. */
static bool unescape_string(struct attribute_scan *scan, struct bytes *text) {
    struct buffer *out = &scan->unescaped;
    if (out->size + text->size > ATTRIBUTE_FILTER_ESCAPED_MAX) {
        scan->error = "ERR FILTER selects more than 16 MiB of strings with escape sequences";
        return false;
    }
    if (out->size == 0 && !reserve_unescaped(scan)) return false;
    CHECK(out->size + text->size <= out->capacity);
    char *to = out->data + out->size;
    size_t size = 0;
    for (size_t i = 0; i < text->size; i++) {
        char c = text->data[i];
        if (c == '\\') {
            c = text->data[++i];
            c = (char)(c == 'n' ? '\n' : c == 'r' ? '\r' : c == 't' ? '\t' : c);
        }
        to[size++] = c;
    }
    out->size += text->size;
    *text = bytes_of(to, size);
    return attribute_spend(scan, size);
}

static inline bool read_attribute(struct attribute_scan *scan, struct json_cursor *json,
                                  struct attribute_value *value) {
    if (peek_json(json) != '[') {
        bool has_escapes = false;
        return read_scalar(scan, json, value, &has_escapes) &&
               (!has_escapes || unescape_string(scan, &value->text));
    }
    const char *start = json->at;
    if (!check_array(scan, json)) return false;
    *value = (struct attribute_value){.kind = ATTRIBUTE_ARRAY,
                                      .text = bytes_of(start, (size_t)(json->at - start))};
    return true;
}

static bool read_wanted_fields(struct attribute_scan *scan, struct json_cursor *json,
                               struct attribute_names names, struct attribute_value *values) {
    uint64_t steps = cost_bits_of(names.count);
    if (!take_json(json, '{')) return false;
    for (size_t missing = names.count;;) {
        struct bytes name;
        if (!take_json(json, '"') || !pass_string(json, &name, &(bool){false})) return false;
        if (!attribute_spend(scan, COST_OF_TOKEN + steps * (1 + name.size / 4))) return false;
        if (!take_json(json, ':')) return false;
        size_t i = name.size == 0 ? names.count : attribute_find_name(names, name);
        if (i < names.count && values[i].kind == ATTRIBUTE_MISSING) {
            if (!read_attribute(scan, json, &values[i])) return false;
            if (--missing == 0) return true;
            /* The digits beyond ATTRIBUTE_NUMBER_SIZE_MAX are ignored. */
            if (values[i].kind == ATTRIBUTE_NUMBER) (void)pass_number(json, SIZE_MAX);
        } else if (!pass_value(json)) {
            return false;
        }
        if (!take_json(json, ',')) return false;
    }
}

bool attribute_scan_fields(struct attribute_scan *scan, struct bytes attributes,
                           struct attribute_names names, struct attribute_value *values) {
    scan->units = COST_OF_TOKEN + names.count;
    scan->attributes_size = attributes.size;
    scan->unescaped.size = 0;
    if (attributes.size == 0) return false;
    if (names.count == 0) return true;
    for (size_t i = 0; i < names.count; i++)
        values[i].kind = ATTRIBUTE_MISSING;
    struct json_cursor json = {attributes.data, attributes.data + attributes.size};
    bool has_all = read_wanted_fields(scan, &json, names, values);
    uint64_t scanned = (uint64_t)(json.at - attributes.data);
    return attribute_spend(scan, scanned / SCANNED_BYTES_PER_UNIT) && has_all;
}

bool attribute_scan_element(struct attribute_scan *scan, struct bytes *rest,
                            struct attribute_value *element) {
    struct json_cursor json = {rest->data, rest->data + rest->size};
    bool has_element = (take_json(&json, '[') || take_json(&json, ',')) &&
                       peek_json(&json) != ']' && read_attribute(scan, &json, element);
    size_t scanned = (size_t)(json.at - rest->data);
    *rest = bytes_slice(*rest, scanned, SIZE_MAX);
    return attribute_spend(scan, COST_OF_TOKEN + scanned / SCANNED_BYTES_PER_UNIT) && has_element;
}
