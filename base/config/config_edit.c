/* config_edit.c: see config_edit.h. */
#include "base/config/config_edit.h"

#include "base/config/hidden_text.h"

static void append_line(struct buffer *out, struct bytes line) {
    buffer_append_bytes(out, line);
    buffer_append_byte(out, '\n');
}

static bool is_comment(struct bytes line) {
    return line.size == 0 || line.data[0] == '#';
}

static bool split_directive(struct bytes line, struct config_words *words) {
    return !is_comment(line) && config_split(line, words) && words->count > 0;
}

/* --- Checking --------------------------------------------------------------------------------- */

/* In a `user` line, "#" and hexadecimal digits are the hash of a password. */
static bool is_password_hash(struct bytes text) {
    size_t end = 1;
    while (end < text.size && memchr("0123456789abcdef", byte_lower(text.data[end]), 16) != NULL)
        end++;
    return end > 1 && (end == text.size || byte_is_space(text.data[end]));
}

bool config_line_has_comment(struct bytes line) {
    enum { CANDIDATES_MAX = 16 }; /* each one splits the line again */
    struct config_words before = {0};
    bool is_found = false;
    for (size_t at = 1, tried = 0; at < line.size && tried < CANDIDATES_MAX && !is_found; at++) {
        if (line.data[at] != '#' || !byte_is_space(line.data[at - 1])) continue;
        tried++;
        /* The split fails inside quotes. A value itself may begin with '#'. */
        if (!config_split(bytes_slice(line, 0, at), &before) || before.count < 2) continue;
        is_found = !bytes_equal_ignoring_case(before.at[0], BYTES("user")) ||
                   !is_password_hash(bytes_slice(line, at, SIZE_MAX));
    }
    config_words_clear(&before);
    return is_found;
}

bool config_check_text(struct bytes text, struct buffer *error) {
    struct hidden_text_file file = hidden_text_begin(text, true);
    struct config_words words = {0};
    struct buffer cause = {0};
    size_t number = 0;
    for (struct bytes line; cause.size == 0 && config_next_line(&text, &line); number++) {
        if (hidden_text_find(file, line, &cause) < line.size || is_comment(line)) continue;
        if (config_line_has_comment(line))
            buffer_append_format(&cause, "a comment must be on a line of its own");
        else if (!config_split(line, &words))
            buffer_append_format(&cause, "its quotes are unbalanced");
    }
    bool is_right = cause.size == 0;
    if (!is_right)
        buffer_append_format(error, "line %zu: %.*s", number, (int)cause.size, cause.data);
    buffer_clear(&cause);
    config_words_clear(&words);
    return is_right;
}

/* --- Reading ---------------------------------------------------------------------------------- */

/* A user's name is case-sensitive. Other first arguments, such as a command's name, are not. */
static bool has_key(struct bytes line, const char *key, struct config_words *words) {
    struct bytes name = bytes_of(key, strcspn(key, " "));
    if (!split_directive(line, words) || !bytes_equal_ignoring_case(words->at[0], name))
        return false;
    if (key[name.size] == '\0') return true;
    struct bytes argument = bytes_of_text(key + name.size + 1);
    if (words->count < 2) return false;
    return bytes_equal_ignoring_case(name, BYTES("user"))
               ? bytes_equal(words->at[1], argument)
               : bytes_equal_ignoring_case(words->at[1], argument);
}

bool config_next_with_key(struct bytes *rest, const char *key, struct config_words *words) {
    for (struct bytes line; config_next_line(rest, &line);)
        if (has_key(line, key, words)) return true;
    return false;
}

bool config_lookup(struct bytes text, const char *key, struct buffer *value) {
    struct config_words words = {0};
    size_t start = value->size;
    uint32_t first = strchr(key, ' ') == NULL ? 1 : 2;
    bool is_found = false;
    for (; config_next_with_key(&text, key, &words); is_found = true) {
        value->size = start;
        for (uint32_t i = first; i < words.count; i++) {
            if (i > first) buffer_append_byte(value, ' ');
            buffer_append_bytes(value, words.at[i]);
        }
    }
    config_words_clear(&words);
    return is_found;
}

/* --- Editing ---------------------------------------------------------------------------------- */

/* A line without quotes gets none, because an ACL file has no quotes. */
static void append_word(struct buffer *out, struct bytes line, struct bytes word) {
    buffer_append_byte(out, ' ');
    if (memchr(line.data, '"', line.size) != NULL || memchr(line.data, '\'', line.size) != NULL)
        config_quote(out, word);
    else
        buffer_append_bytes(out, word);
}

void config_normalize(struct bytes text, struct buffer *out) {
    struct config_words words = {0};
    struct buffer name = {0};
    for (struct bytes line; config_next_line(&text, &line);) {
        if (!split_directive(line, &words)) {
            append_line(out, line);
            continue;
        }
        name.size = 0;
        for (size_t i = 0; i < words.at[0].size; i++)
            buffer_append_byte(&name, byte_lower(words.at[0].data[i]));
        config_quote(out, buffer_bytes(&name));
        for (uint32_t i = 1; i < words.count; i++)
            append_word(out, line, words.at[i]);
        buffer_append_byte(out, '\n');
    }
    buffer_clear(&name);
    config_words_clear(&words);
}

void config_drop(struct bytes text, const char *key, struct buffer *out) {
    struct config_words words = {0};
    for (struct bytes line; config_next_line(&text, &line);)
        if (!has_key(line, key, &words)) append_line(out, line);
    config_words_clear(&words);
}

void config_replace(struct bytes text, const char *name, const char *value, struct buffer *out) {
    config_drop(text, name, out);
    buffer_append_format(out, "%s ", name);
    config_quote(out, bytes_of_text(value));
    buffer_append_byte(out, '\n');
}

/* Whether the rule adds or removes a password. A removal fails if the user lacks that password. */
static bool is_password_rule(struct bytes rule) {
    return rule.size > 0 && memchr("><#!", rule.data[0], 4) != NULL;
}

bool config_replace_password(struct bytes text, const char *user, const char *hash,
                             struct buffer *out) {
    struct config_words words = {0};
    bool is_found = false;
    for (struct bytes line; config_next_line(&text, &line);) {
        if (!has_key(line, "user", &words) || words.count < 2 ||
            !bytes_equal(words.at[1], bytes_of_text(user))) {
            append_line(out, line);
            continue;
        }
        is_found = true;
        buffer_append_format(out, "user");
        for (uint32_t i = 1; i < words.count; i++)
            if (i == 1 || !is_password_rule(words.at[i])) append_word(out, line, words.at[i]);
        buffer_append_format(out, " #%s\n", hash);
    }
    config_words_clear(&words);
    return is_found;
}
