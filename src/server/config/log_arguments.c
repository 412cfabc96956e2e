/* log_arguments.c: see log_arguments.h. */
#include "src/server/config/log_arguments.h"

#include <openssl/sha.h>

#include "base/memory.h"
#include "base/number.h"
#include "storages/core/acl/users.h"

void password_digest(struct bytes password, char digest[PASSWORD_SIZE]) {
    static const char digits[] = "0123456789abcdef";
    unsigned char bytes[SHA256_DIGEST_LENGTH];
    _Static_assert(2 * sizeof(bytes) == PASSWORD_SIZE, "two digits a byte");
    SHA256((const unsigned char *)(password.size == 0 ? "" : password.data), password.size, bytes);
    for (size_t i = 0; i < sizeof(bytes); i++) {
        digest[2 * i] = digits[bytes[i] >> 4];
        digest[2 * i + 1] = digits[bytes[i] & 15];
    }
}

static void hide_word(struct bytes word, struct buffer *out) {
    char first = word.size == 0 ? '\0' : word.data[0];
    if (first != '>' && first != '<') {
        buffer_append_bytes(out, word);
        return;
    }
    buffer_append_byte(out, first == '>' ? '#' : '!');
    password_digest(bytes_slice(word, 1, SIZE_MAX), buffer_reserve(out, PASSWORD_SIZE));
    out->size += PASSWORD_SIZE;
}

/* No selector has a password: whoever writes one there gets an error that repeats the rule. */
static void hide_in_selector(struct bytes rule, struct buffer *out) {
    bool is_closed = rule.data[rule.size - 1] == ')';
    struct bytes rest = bytes_slice(rule, 1, rule.size - 1 - is_closed);
    buffer_append_byte(out, '(');
    while (rest.size > 0) {
        const char *space = memchr(rest.data, ' ', rest.size);
        size_t size = space == NULL ? rest.size : (size_t)(space - rest.data);
        hide_word(bytes_slice(rest, 0, size), out);
        if (space != NULL) buffer_append_byte(out, ' ');
        rest = bytes_slice(rest, size + (space != NULL), SIZE_MAX);
    }
    if (is_closed) buffer_append_byte(out, ')');
}

void password_hide(struct bytes rule, struct buffer *out) {
    if (rule.size > 1 && rule.data[0] == '(')
        hide_in_selector(rule, out);
    else
        hide_word(rule, out);
}

struct log_arguments *log_arguments_create(void) {
    return memory_allocate_zeroed(sizeof(struct log_arguments));
}

void log_arguments_destroy(struct log_arguments *arguments) {
    if (arguments == NULL) return;
    log_arguments_clear(arguments);
    memory_release(arguments);
}

void log_arguments_clear(struct log_arguments *arguments) {
    memory_release(arguments->args);
    buffer_clear(&arguments->sizes);
    buffer_clear(&arguments->text);
    *arguments = (struct log_arguments){0};
}

void log_arguments_add(struct log_arguments *arguments, struct bytes argument) {
    buffer_append_u32(&arguments->sizes, (uint32_t)argument.size);
    buffer_append_bytes(&arguments->text, argument);
    arguments->count++;
}

void log_arguments_add_all(struct log_arguments *arguments, const struct bytes *args,
                           uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        log_arguments_add(arguments, args[i]);
}

void log_arguments_add_number(struct log_arguments *arguments, int64_t number) {
    char text[NUMBER_TEXT_MAX];
    log_arguments_add(arguments, bytes_of(text, number_print_i64(text, number)));
}

void log_arguments_add_words(struct log_arguments *arguments, struct bytes words) {
    for (struct bytes word; user_line_next_rule(&words, &word);)
        log_arguments_add(arguments, word);
}

void log_arguments_add_rule(struct log_arguments *arguments, struct bytes rule) {
    struct buffer hidden = {0};
    password_hide(rule, &hidden);
    log_arguments_add(arguments, buffer_bytes(&hidden));
    buffer_clear(&hidden);
}

void log_arguments_end(struct log_arguments *arguments) {
    const char *at = arguments->text.data;
    arguments->args = memory_resize(arguments->args, (arguments->count + 1) * sizeof(struct bytes));
    for (uint32_t i = 0; i < arguments->count; i++) {
        uint32_t size = load_u32(arguments->sizes.data + (size_t)4 * i);
        arguments->args[i] = bytes_of(at, size);
        at += size;
    }
}
