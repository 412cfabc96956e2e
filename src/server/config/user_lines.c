/* user_lines.c: see user_lines.h. */
#include "src/server/config/user_lines.h"

#include "src/server/config/config.h"
#include "src/server/config/log_arguments.h"
#include "storages/core/acl/users.h"

void user_lines_print(const struct bytes *words, uint32_t count, struct buffer *line) {
    buffer_append_bytes(line, words[0]);
    if (bytes_equal(words[0], BYTES("default"))) buffer_append_bytes(line, BYTES(" reset"));
    for (uint32_t i = 1; i < count; i++) {
        buffer_append_byte(line, ' ');
        password_hide(words[i], line);
    }
}

static void add_user_line(struct bytes text, struct log_arguments *arguments) {
    struct config_words words = {0};
    struct buffer line = {0};
    CHECK(config_split(text, &words) && words.count > 0);
    user_lines_print(words.at, words.count, &line);
    log_arguments_add(arguments, buffer_bytes(&line));
    config_words_clear(&words);
    buffer_clear(&line);
}

void user_lines_add(const struct config *config, struct log_arguments *arguments) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, USER)), text;
    struct offset_index index = {0};
    while (config_next_user(config, &index, &rest, &text))
        add_user_line(text, arguments);
    offset_index_clear(&index);
}

void user_lines_add_all(const struct config *config, struct log_arguments *arguments) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, USER));
    for (struct bytes text; config_next_line(&rest, &text);)
        if (config_trimmed(text).size > 0) add_user_line(config_trimmed(text), arguments);
}

void user_lines_add_remedy(struct buffer *error) {
    struct bytes cause = BYTES("Unknown command or category");
    if (memmem(error->data, error->size, cause.data, cause.size) == NULL) return;
    buffer_append_bytes(error, BYTES(": correct the name, or remove the rule if it names a "
                                     "module's command that Hamok does not know"));
}
