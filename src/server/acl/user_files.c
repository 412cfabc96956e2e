/* user_files.c: see user_files.h. */
#include "src/server/acl/user_files.h"

#include <errno.h>

#include "base/memory.h"
#include "base/table.h"
#include "src/server/config/config_text.h"
#include "src/server/config/log_arguments.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "storages/core/acl/users.h"

/* Words are parted by one space each, and there are no quotes. A line that starts with "#" is a
 * comment. */

struct reading {
    const char *name;
    uint32_t line;
    const struct user_rules *by;
    struct log_arguments *arguments;
    struct buffer *errors;
    struct table *users; /* of struct buffer: the names so far */
};

static struct bytes name_of(const void *entry) {
    return buffer_bytes(entry);
}

static bool is_one_of(const char *bytes, char byte) {
    return byte != '\0' && strchr(bytes, byte) != NULL;
}

static struct bytes trimmed(struct bytes text, const char *bytes) {
    while (text.size > 0 && is_one_of(bytes, text.data[0]))
        text = bytes_slice(text, 1, SIZE_MAX);
    while (text.size > 0 && is_one_of(bytes, text.data[text.size - 1]))
        text.size--;
    return text;
}

/* What stands before the next such byte, or all; false: there is nothing left. */
static bool take_until(struct bytes *rest, char byte, struct bytes *part) {
    if (rest->size == 0) return false;
    const char *end = memchr(rest->data, byte, rest->size);
    size_t size = end == NULL ? rest->size : (size_t)(end - rest->data);
    *part = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, end == NULL ? size : size + 1, SIZE_MAX);
    return true;
}

static bool take_word(struct bytes *rest, struct bytes *word) {
    return take_until(rest, ' ', word);
}

static bool closes(struct bytes word) {
    return word.size > 0 && word.data[word.size - 1] == ')';
}

/* What begins with a parenthesis goes up to the word that ends with one; false: there is none. */
static bool take_rule(struct bytes *rest, struct bytes *rule) {
    struct bytes word = *rule;
    if (word.size == 0 || word.data[0] != '(') return true;
    while (!closes(word))
        if (!take_word(rest, &word)) return false;
    rule->size = (size_t)(word.data + word.size - rule->data);
    return true;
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
    struct user user;
    struct bytes rule;
    bool is_told = false;
    user_init(&user, reading->by);
    while (take_word(&rest, &rule)) {
        bool is_unknown;
        if (!take_rule(&rest, &rule)) {
            complain(reading, rule, "Unmatched parenthesis in selector definition", false);
            break;
        }
        size_t at = line->size + 1;
        buffer_append_byte(line, ' ');
        password_hide(trimmed(rule, "\t\r\n"), line);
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

static void read_line(struct reading *reading, struct bytes text) {
    struct bytes word, name;
    if (text.size == 0 || text.data[0] == '#') return;
    if (!take_word(&text, &word) || !bytes_equal(word, BYTES("user")) || !take_word(&text, &name)) {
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

static bool read_text(const char *name, struct bytes text, const struct user_rules *by,
                      struct log_arguments *arguments, bool *implies_default,
                      struct buffer *errors) {
    struct reading reading = {.name = name,
                              .by = by,
                              .arguments = arguments,
                              .errors = errors,
                              .users = table_create(name_of, 0)};
    for (struct bytes line; take_until(&text, '\n', &line);) {
        reading.line++;
        read_line(&reading, trimmed(line, " \t\r\n"));
    }
    *implies_default = table_get(reading.users, BYTES("default")) == NULL;
    if (*implies_default) log_arguments_add(arguments, BYTES("default on nopass ~* &* +@all"));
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

bool user_files_read_text(const char *name, struct bytes text, const struct user_rules *by,
                          struct log_arguments *arguments, struct buffer *errors) {
    bool implies_default;
    return read_text(name, text, by, arguments, &implies_default, errors);
}

void user_files_list_named(struct bytes text, const struct user_rules *by,
                           struct log_arguments *lines) {
    struct log_arguments all = {0};
    struct buffer errors = {0};
    bool implies_default;
    (void)read_text("", text, by, &all, &implies_default, &errors);
    log_arguments_end(&all);
    log_arguments_add_all(lines, all.args, all.count - implies_default);
    log_arguments_end(lines);
    log_arguments_clear(&all);
    buffer_clear(&errors);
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
                     bool *implies_default, struct buffer *errors) {
    struct buffer lines = {0};
    bool is_read = user_files_fetch(name, &lines, errors) &&
                   read_text(name, buffer_bytes(&lines), by, arguments, implies_default, errors);
    buffer_clear(&lines);
    return is_read;
}
