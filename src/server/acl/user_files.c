/* user_files.c: see user_files.h. */
#include "src/server/acl/user_files.h"

#include <ctype.h>
#include <sys/stat.h>

#include "base/config/config_text.h"
#include "base/config/hidden_text.h"
#include "base/memory.h"
#include "base/table.h"
#include "src/server/config/log_arguments.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "storages/core/acl/users.h"

/* Words are separated by white space, and there are no quotes. A line that starts with "#" is a
 * comment. */

struct reading {
    const char *name;
    uint32_t line;
    struct hidden_text_file file;
    const struct user_rules *by; /* NULL: the rules are not checked */
    struct log_arguments *arguments;
    struct buffer *errors;
    struct table *users; /* of struct buffer: the names so far */
};

static struct bytes name_of(const void *entry) {
    return buffer_bytes(entry);
}

/* Leaves `rest` at the white space after the word. */
static bool take_word(struct bytes *rest, struct bytes *word) {
    while (rest->size > 0 && byte_is_space(rest->data[0]))
        *rest = bytes_slice(*rest, 1, SIZE_MAX);
    size_t size = 0;
    while (size < rest->size && !byte_is_space(rest->data[size]))
        size++;
    *word = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size, SIZE_MAX);
    return size > 0;
}

/* Extends a word that opens a selector to the word that closes it; false: there is none. A
 * parenthesis before a tab closes it only if no later one does, because ACL SAVE writes a pattern
 * that ends with a parenthesis like that. */
static bool take_rule(struct bytes *rest, struct bytes *rule) {
    if (rule->data[0] != '(') return true;
    struct bytes word = *rule, ahead = *rest;
    bool is_closed = false;
    do {
        if (word.data[word.size - 1] != ')') continue;
        is_closed = true;
        rule->size = (size_t)(ahead.data - rule->data);
        *rest = ahead;
        if (ahead.size == 0 || ahead.data[0] == ' ') break;
    } while (take_word(&ahead, &word) && !(is_closed && strchr("(#", word.data[0]) != NULL));
    return is_closed;
}

/* Reading it as a comment would silently drop the rules after a mistyped hash. */
static bool begins_comment(struct bytes word) {
    size_t end = 1;
    while (end < word.size && isxdigit((unsigned char)word.data[end]))
        end++;
    return word.data[0] == '#' &&
           (word.size == 1 || (end < word.size && word.size < PASSWORD_SIZE));
}

static void complain(struct reading *reading, struct bytes rule, const char *wrong,
                     bool is_unknown) {
    buffer_append_format(reading->errors, "%s:%u: ", reading->name, reading->line);
    if (is_unknown)
        buffer_append_format(reading->errors,
                             "Error in applying operation '%.*s': ", (int)rule.size, rule.data);
    buffer_append_format(reading->errors, "%s. ", wrong);
}

/* Tells of all rules that name what there is not, and of the first that is wrong otherwise: one of
 * those may be a password. */
static void read_rules(struct reading *reading, struct bytes rest, struct buffer *line) {
    struct user user = {0};
    struct bytes rule;
    bool is_told = false;
    if (reading->by != NULL) user_init(&user, reading->by);
    while (take_word(&rest, &rule)) {
        bool is_unknown;
        if (begins_comment(rule)) {
            complain(reading, rule,
                     "A comment must be on a line of its own: move the text from '#' on", false);
            break;
        }
        if (!take_rule(&rest, &rule)) {
            complain(reading, rule, "Unmatched parenthesis in selector definition", false);
            break;
        }
        size_t at = line->size + 1;
        buffer_append_byte(line, ' ');
        password_hide(rule, line);
        if (reading->by == NULL) continue;
        rule = bytes_slice(buffer_bytes(line), at, SIZE_MAX);
        const char *wrong = user_add_rule(&user, reading->by, rule, &is_unknown);
        if (wrong != NULL && (is_unknown || !is_told)) complain(reading, rule, wrong, is_unknown);
        is_told |= wrong != NULL && !is_unknown;
    }
    user_clear(&user);
}

static bool take_name(struct reading *reading, struct bytes name) {
    int size = (int)name.size;
    if (bytes_have_space(name)) {
        buffer_append_format(reading->errors,
                             "'%s:%u: username '%.*s' contains invalid characters. ", reading->name,
                             reading->line, size, name.data);
        return false;
    }
    if (table_get(reading->users, name) != NULL) {
        buffer_append_format(reading->errors, "WARNING: Duplicate user '%.*s' found on line %u. ",
                             size, name.data, reading->line);
        return false;
    }
    struct buffer *entry = memory_allocate_zeroed(sizeof(*entry));
    buffer_append_bytes(entry, name);
    (void)table_add(reading->users, entry);
    return true;
}

/* A saved user whose name is empty has two spaces before its state. */
static bool split_name(struct bytes *rest, struct bytes *name) {
    struct bytes before = *rest;
    if (!take_word(rest, name)) return false;
    bool is_state = bytes_equal(*name, BYTES("on")) || bytes_equal(*name, BYTES("off"));
    if (is_state && name->data == before.data + 2) {
        *rest = before;
        name->size = 0;
    }
    return true;
}

static bool has_hidden_text(struct reading *reading, struct bytes text) {
    struct buffer cause = {0};
    bool is_found = hidden_text_find(reading->file, text, &cause) < text.size;
    if (is_found)
        buffer_append_format(reading->errors, "%s:%u: %.*s. ", reading->name, reading->line,
                             (int)cause.size, cause.data);
    buffer_clear(&cause);
    return is_found;
}

static void read_line(struct reading *reading, struct bytes text) {
    struct bytes word, name;
    if (text.size == 0 || has_hidden_text(reading, text) || text.data[0] == '#') return;
    if (!take_word(&text, &word) || !bytes_equal(word, BYTES("user")) ||
        !split_name(&text, &name)) {
        buffer_append_format(reading->errors,
                             "%s:%u should start with user keyword followed by the username. ",
                             reading->name, reading->line);
        return;
    }
    if (!take_name(reading, name)) return;
    struct buffer line = {0};
    buffer_append_bytes(&line, name);
    read_rules(reading, text, &line);
    log_arguments_add(reading->arguments, buffer_bytes(&line));
    buffer_clear(&line);
}

bool user_files_read_text(const char *name, struct bytes text, const struct user_rules *by,
                          struct log_arguments *arguments, struct buffer *errors) {
    struct reading reading = {.name = name,
                              .file = hidden_text_begin(text, false),
                              .by = by,
                              .arguments = arguments,
                              .errors = errors,
                              .users = table_create(name_of, 0)};
    for (struct bytes line; config_next_line(&text, &line);) {
        reading.line++;
        read_line(&reading, line);
    }
    for (uint32_t i = 0; i < table_size(reading.users); i++) {
        struct buffer *entry = table_at(reading.users, i);
        buffer_clear(entry);
        memory_release(entry);
    }
    table_destroy(reading.users);
    if (errors->size == 0) return true;
    buffer_append_format(errors, "WARNING: ACL errors detected, no change to the previously active "
                                 "ACL rules was performed");
    return false;
}

void user_files_list_named(struct bytes text, struct log_arguments *lines) {
    struct buffer errors = {0};
    if (!user_files_read_text("", text, NULL, lines, &errors)) log_arguments_clear(lines);
    log_arguments_end(lines);
    buffer_clear(&errors);
}

void user_files_list_saved(struct bytes text, struct log_arguments *lines) {
    for (struct bytes line; config_next_line(&text, &line);)
        log_arguments_add(lines, bytes_slice(line, strlen("user "), SIZE_MAX));
    log_arguments_end(lines);
}

bool user_files_fetch(const char *name, struct buffer *lines, struct buffer *errors) {
    struct buffer text = {0};
    bool is_read = text_file_read(name, &text);
    if (!is_read)
        buffer_append_format(errors, "Error loading ACLs, opening file '%s': %s", name,
                             file_error(name, NULL).text);
    struct bytes rest = {0};
    if (is_read && !config_begin_text(&text, &rest)) {
        buffer_append_format(errors,
                             "the ACL file '%s' is saved as UTF-16 or UTF-32: save it as UTF-8, or "
                             "convert it with iconv",
                             name);
        is_read = false;
    }
    if (is_read) buffer_append_bytes(lines, rest);
    buffer_clear(&text);
    return is_read;
}

bool user_files_read(const char *name, const struct user_rules *by, struct log_arguments *arguments,
                     struct buffer *errors) {
    struct buffer lines = {0};
    bool is_read = user_files_fetch(name, &lines, errors) &&
                   user_files_read_text(name, buffer_bytes(&lines), by, arguments, errors);
    buffer_clear(&lines);
    return is_read;
}

static void copy_lines(struct bytes text, const struct config_items *items, bool is_of_items,
                       struct buffer *out) {
    for (struct bytes line; config_next_line(&text, &line);) {
        struct bytes rest = line, word, name;
        bool is_item = take_word(&rest, &word) && bytes_equal(word, BYTES("user")) &&
                       split_name(&rest, &name) && config_items_have_user(items, name);
        if (is_item != is_of_items) continue;
        buffer_append_bytes(out, line);
        buffer_append_byte(out, '\n');
    }
}

void user_files_merge(struct bytes text, const struct config_items *items, struct bytes newer,
                      struct buffer *out) {
    copy_lines(text, items, false, out);
    copy_lines(newer, items, true, out);
}

bool user_files_write(const char *name, struct bytes text) {
    struct stat old; /* The hashes are not for others, and a stricter mode stays. */
    return text_file_replace(name, text, stat(name, &old) == 0 ? old.st_mode & 0660 : 0660);
}
