/* info_values.c: see info_values.h. */
#include "src/server/http/info_values.h"

#include "base/memory.h"
#include "base/number.h"

/* Returns the text before the first separator and removes both from *rest. */
static struct bytes take_until(struct bytes *rest, char separator) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, separator, rest->size);
    struct bytes taken =
        bytes_slice(*rest, 0, end == NULL ? rest->size : (size_t)(end - rest->data));
    *rest = bytes_slice(*rest, taken.size + (end != NULL), SIZE_MAX);
    return taken;
}

void info_values_parse(struct info_values *values, struct bytes text) {
    values->count = 0;
    while (text.size > 0) {
        struct bytes line = take_until(&text, '\n');
        struct bytes value = take_until(&line, '\r');
        struct bytes name = take_until(&value, ':');
        if (value.size == 0) continue;
        if (values->count == values->capacity) {
            values->capacity = values->capacity == 0 ? 512 : 2 * values->capacity;
            values->at = memory_resize(values->at, values->capacity * sizeof(*values->at));
        }
        values->at[values->count++] = (struct info_value){name, value};
    }
}

void info_values_clear(struct info_values *values) {
    memory_release(values->at);
    *values = (struct info_values){0};
}

struct bytes info_values_text(const struct info_values *values, const char *name) {
    struct bytes wanted = bytes_of_text(name);
    for (size_t i = 0; i < values->count; i++)
        if (bytes_equal(values->at[i].name, wanted)) return values->at[i].value;
    return BYTES("");
}

uint64_t info_values_number(const struct info_values *values, const char *name) {
    uint64_t number = 0;
    return number_parse_u64(info_values_text(values, name), &number) ? number : 0;
}

struct bytes info_value_part(struct bytes value, const char *key) {
    while (value.size > 0) {
        struct bytes part = take_until(&value, ',');
        if (bytes_equal(take_until(&part, '='), bytes_of_text(key))) return part;
    }
    return BYTES("");
}

static bool is_digits(struct bytes text) {
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] < '0' || text.data[i] > '9') return false;
    return text.size > 0;
}

bool info_value_is_number(struct bytes text) {
    if (text.size > 0 && text.data[0] == '-') text = bytes_slice(text, 1, SIZE_MAX);
    return is_digits(take_until(&text, '.')) && (text.size == 0 || is_digits(text));
}
