/* user_lines.c: see user_lines.h. */
#include "src/server/acl/user_lines.h"

#include "src/server/commands/registry.h"
#include "src/server/config/config.h"
#include "storages/acl/users.h"
#include "storages/keyspace/storages.h"

/* "name rule …" of the words behind `user`. As in Redis, what "default" had before goes. */
static void print_line(const struct bytes *words, uint32_t count, struct buffer *line) {
    buffer_append_bytes(line, words[0]);
    if (bytes_equal(words[0], BYTES("default"))) buffer_append_bytes(line, BYTES(" reset"));
    for (uint32_t i = 1; i < count; i++) {
        buffer_append_byte(line, ' ');
        password_hide(words[i], line);
    }
}

static void know_commands(struct user_lines *lines) {
    if (lines->registry != NULL) return;
    lines->registry = command_registry_create();
    registry_fill(lines->registry);
    lines->rights = rights_create(lines->registry, LEVEL_NEWEST);
}

void user_lines_clear(struct user_lines *lines) {
    if (lines->registry == NULL) return;
    rights_destroy(lines->rights);
    command_registry_destroy(lines->registry);
    *lines = (struct user_lines){0};
}

bool user_lines_judge(struct user_lines *lines, const struct config_words *words,
                      struct buffer *error) {
    CHECK(words->count > 1);
    if (bytes_have_space(words->at[1])) {
        buffer_append_bytes(error, BYTES("Spaces not allowed in ACL usernames"));
        return false;
    }
    know_commands(lines);
    struct user_rules by = {.rights = lines->rights};
    struct buffer line = {0}, complaint = {0};
    struct user user;
    print_line(words->at + 1, words->count - 1, &line);
    bool is_right = user_line_read(buffer_bytes(&line), &by, &user, &complaint);
    if (!is_right)
        buffer_append_format(error, "Error in user declaration '%.*s': %.*s",
                             (int)words->at[1].size, words->at[1].data, (int)complaint.size,
                             complaint.data);
    user_clear(&user);
    buffer_clear(&line);
    buffer_clear(&complaint);
    return is_right;
}

void user_lines_add(const struct config *config, struct log_arguments *arguments) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, USER)), text;
    struct config_words words = {0};
    struct buffer line = {0};
    struct offset_index index = {0};
    while (config_next_user(config, &index, &rest, &text)) {
        CHECK(config_split(text, &words) && words.count > 0);
        line.size = 0;
        print_line(words.at, words.count, &line);
        log_arguments_add(arguments, buffer_bytes(&line));
    }
    offset_index_clear(&index);
    config_words_clear(&words);
    buffer_clear(&line);
}
