/* text.c: see text.h. */
#include "src/admin/core/text.h"

#include "base/number.h"
#include "base/printable.h"

static struct bytes trimmed(struct bytes text) {
    while (text.size > 0 && byte_is_space(text.data[0]))
        text = bytes_slice(text, 1, SIZE_MAX);
    while (text.size > 0 && byte_is_space(text.data[text.size - 1]))
        text.size--;
    return text;
}

bool text_split(struct bytes *rest, char separator, struct bytes *piece) {
    *piece = *rest;
    if (rest->size == 0) return false;
    const char *end = memchr(rest->data, separator, rest->size);
    if (end != NULL) piece->size = (size_t)(end - rest->data);
    *rest = bytes_slice(*rest, piece->size + (end != NULL), SIZE_MAX);
    return true;
}

bool text_skip(struct bytes *text, const char *prefix) {
    if (!text_is(bytes_slice(*text, 0, strlen(prefix)), prefix)) return false;
    *text = bytes_slice(*text, strlen(prefix), SIZE_MAX);
    return true;
}

bool text_is(struct bytes text, const char *word) {
    return bytes_equal(text, bytes_of_text(word));
}

bool text_contains(struct bytes text, const char *part) {
    return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

int64_t text_number(struct bytes text) {
    int64_t number;
    return number_parse_i64(text, &number) && number >= 0 ? number : -1;
}

static struct bytes last_value(struct bytes text, char between, const char *name, char separator) {
    struct bytes item, key, value = BYTES("");
    while (text_split(&text, between, &item))
        if (text_split(&item, separator, &key) && text_is(key, name)) value = item;
    return trimmed(value);
}

struct bytes text_field(struct bytes info, const char *name) {
    return last_value(info, '\n', name, ':');
}

struct bytes text_part(struct bytes list, const char *name) {
    return last_value(list, ',', name, '=');
}

struct bytes text_directive(struct bytes lines, const char *name) {
    return last_value(lines, '\n', name, ' ');
}

bool text_next_numbered(struct bytes *info, const char *prefix, struct bytes *value) {
    struct bytes line, name;
    while (text_split(info, '\n', &line)) {
        if (!text_split(&line, ':', &name) || !text_skip(&name, prefix)) continue;
        *value = trimmed(line);
        if (text_number(name) >= 0) return true;
    }
    return false;
}

static bool is_plain(struct bytes word) {
    for (size_t i = 0; i < word.size; i++) {
        char byte = byte_lower(word.data[i]);
        if (byte == '\0' || strchr("abcdefghijklmnopqrstuvwxyz0123456789/.:,@_-+%", byte) == NULL)
            return false;
    }
    return word.size > 0;
}

/* Within $'...', a shell reads the escapes of printable_append(). */
void text_append_word(struct buffer *out, struct bytes word) {
    struct buffer text = {0};
    printable_append(&text, word);
    bool has_escapes = text.size != word.size;
    text.size = 0;
    for (size_t i = 0; i < word.size; i++) {
        char byte = word.data[i];
        if (has_escapes && (byte == '\'' || byte == '\\')) buffer_append_byte(&text, '\\');
        if (!has_escapes && byte == '\'') buffer_append_bytes(&text, BYTES("'\"'\""));
        buffer_append_byte(&text, byte);
    }
    const char *quote = is_plain(word) ? "" : "'";
    buffer_append_format(out, "%s%s", has_escapes ? "$" : "", quote);
    printable_append(out, buffer_bytes(&text));
    buffer_append_format(out, "%s", quote);
    buffer_clear(&text);
}

/* The words after `hamok cli` are a Redis command, which may look like options of ours. */
void text_append_command(struct buffer *out, const char *const *words, const char *options) {
    bool is_cli = words[0] != NULL && strcmp(words[0], "cli") == 0;
    buffer_append_bytes(out, BYTES("hamok"));
    for (size_t i = 0; words[i] != NULL; i++) {
        buffer_append_byte(out, ' ');
        text_append_word(out, bytes_of_text(words[i]));
        if (is_cli && i == 0) buffer_append_format(out, "%s", options);
    }
    if (!is_cli) buffer_append_format(out, "%s", options);
}
