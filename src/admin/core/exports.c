/* exports.c: see exports.h. */
#include "src/admin/core/exports.h"

#include "base/config/config_edit.h"
#include "src/admin/core/text.h"

bool directive_has(const struct directive *directive, const char *flag) {
    for (struct bytes rest = bytes_of_text(directive->flags), word; text_split(&rest, ' ', &word);)
        if (text_is(word, flag)) return true;
    return false;
}

void exports_find(struct bytes text, const char *name, struct buffer *lines) {
    struct config_words words = {0};
    while (config_next_with_key(&text, name, &words)) {
        buffer_append_format(lines, "%s", name);
        for (uint32_t i = 1; i < words.count; i++) {
            buffer_append_byte(lines, ' ');
            config_quote(lines, words.at[i]);
        }
        buffer_append_byte(lines, '\n');
    }
    config_words_clear(&words);
}

enum agreement exports_choose(const struct bytes *exports, size_t count,
                              const struct directive *directive, struct buffer *lines) {
    struct buffer chosen = {0}, other = {0};
    bool agree = true;
    for (size_t i = 0; i < count; i++) {
        other.size = 0;
        exports_find(exports[i], directive->name, &other);
        agree &= i == 0 || bytes_equal(buffer_bytes(&chosen), buffer_bytes(&other));
        if (i > 0 && (strcmp(directive->name, "rename-command") != 0 || other.size <= chosen.size))
            continue;
        chosen.size = 0;
        buffer_append_bytes(&chosen, buffer_bytes(&other));
    }
    bool is_needed = directive_has(directive, "before-join") ||
                     directive_has(directive, "machine") || directive_has(directive, "exclusive");
    if (agree || is_needed) buffer_append_bytes(lines, buffer_bytes(&chosen));
    buffer_clear(&chosen);
    buffer_clear(&other);
    return agree ? EXPORTS_AGREE : is_needed ? EXPORTS_CHOSEN : EXPORTS_DISPUTED;
}

/* Returns whether the text had other lines for this key of config_edit.h than `lines` has. */
static bool drop(struct buffer *text, const char *key, struct bytes lines) {
    struct buffer old = *text, before = {0}, after = {0};
    *text = (struct buffer){0};
    config_drop(buffer_bytes(&old), key, text);
    exports_find(buffer_bytes(&old), key, &before);
    exports_find(lines, key, &after);
    bool differs = before.size > 0 && !bytes_equal(buffer_bytes(&before), buffer_bytes(&after));
    buffer_clear(&old);
    buffer_clear(&before);
    buffer_clear(&after);
    return differs;
}

static bool drop_renamings(struct buffer *text, struct bytes lines) {
    struct config_words words = {0};
    struct buffer key = {0};
    bool differs = false;
    for (struct bytes rest = lines; config_next_with_key(&rest, "rename-command", &words);) {
        if (words.count < 2) continue;
        key.size = 0;
        buffer_append_format(&key, "rename-command %.*s", SPAN(words.at[1]));
        buffer_append_byte(&key, '\0');
        differs |= drop(text, key.data, lines);
    }
    buffer_clear(&key);
    config_words_clear(&words);
    return differs;
}

bool exports_merge(struct buffer *text, const char *name, const struct directive *directive,
                   struct bytes lines) {
    bool is_renaming = strcmp(directive->name, "rename-command") == 0;
    if (lines.size == 0 && !directive_has(directive, "before-join") &&
        !directive_has(directive, "cluster"))
        return false;
    bool differs = is_renaming ? drop_renamings(text, lines) : drop(text, name, lines);
    if (strcmp(name, directive->name) == 0) buffer_append_bytes(text, lines);
    return differs;
}
