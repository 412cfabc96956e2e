/* config_file.c: see config_file.h. */
#include "src/server/config/config_file.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/config_edit.h"
#include "base/config/hidden_text.h"
#include "src/server/config/config_lines.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

enum { INCLUDE_DEPTH_MAX = 16 };

/* What config_reload() needs of the start of the process. Only config_load() writes it. */
static struct {
    char *directory; /* the working directory; NULL until the configuration is loaded */
    struct buffer input, arguments;
} startup;

/* What is being read, for error messages. */
struct place {
    const char *name;
    uint32_t line;
    uint32_t depth;
    bool skips_includes;
};

static bool read_text(struct config *config, const struct config_validator *validator,
                      struct bytes text, struct place *place, struct buffer *error);

static bool fail_at(const struct place *place, struct bytes line, struct buffer *error) {
    struct buffer reason = *error;
    *error = (struct buffer){0};
    buffer_append_format(error, "*** FATAL CONFIG FILE ERROR (Hamok %s) *** Reading %s, ",
                         HAMOK_VERSION, place->name);
    if (place->line > 0) buffer_append_format(error, "at line %u ", place->line);
    buffer_append_format(error, ">>> '%.*s' %.*s", (int)(line.size < 200 ? line.size : 200),
                         line.data, (int)reason.size, reason.data);
    buffer_clear(&reason);
    return false;
}

/* The whole of a file, or of standard input. */
static bool read_whole(struct config *config, const struct config_validator *validator,
                       struct buffer *file, const char *name, uint32_t depth,
                       struct buffer *error) {
    struct place place = {.name = name, .depth = depth};
    struct bytes text;
    if (config_begin_text(file, &text)) return read_text(config, validator, text, &place, error);
    buffer_append_format(error,
                         "the config file '%s' is saved as UTF-16 or UTF-32: save it as UTF-8, or "
                         "convert it with iconv",
                         name);
    return false;
}

static bool read_file(struct config *config, const struct config_validator *validator,
                      const char *name, uint32_t depth, struct buffer *error) {
    struct buffer text = {0};
    bool done = text_file_read(name, &text);
    config->lacks_file |= !done;
    if (depth > 1) buffer_append_format(&config->included, "%s\n", name);
    if (!done)
        buffer_append_format(error, "Fatal error, can't open config file '%s': %s", name,
                             file_error(name, NULL).text);
    done = done && read_whole(config, validator, &text, name, depth, error);
    buffer_clear(&text);
    return done;
}

/* A pattern that matches nothing is fine; a plain name that does not exist is not. */
static bool read_matching(struct config *config, const struct config_validator *validator,
                          const char *pattern, uint32_t depth, struct buffer *error) {
    glob_t found = {0};
    bool is_pattern = strpbrk(pattern, "*?[") != NULL;
    bool done = true;
    if (!is_pattern) {
        done = read_file(config, validator, pattern, depth, error);
    } else if (glob(pattern, 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc && done; i++)
            done = read_file(config, validator, found.gl_pathv[i], depth, error);
    }
    globfree(&found);
    return done;
}

/* Behind a `dir` line, Redis takes relative names from there. Where nothing has that name, they
 * count from where the server was started. */
static bool read_included(struct config *config, const struct config_validator *validator,
                          const char *pattern, uint32_t depth, struct buffer *error) {
    if (depth > INCLUDE_DEPTH_MAX) {
        buffer_append_format(error, "include directives are nested more than %d deep",
                             INCLUDE_DEPTH_MAX);
        return false;
    }
    struct buffer below = {0};
    glob_t found = {0};
    buffer_append_format(&below, "%s/%s", CONFIG_STRING(config, DIR), pattern);
    buffer_append_byte(&below, '\0');
    bool is_below =
        CONFIG_IS_GIVEN(config, DIR) && pattern[0] != '/' && glob(below.data, 0, NULL, &found) == 0;
    if (!is_below && pattern[0] != '/' && startup.directory != NULL) {
        below.size = 0;
        buffer_append_format(&below, "%s/%s", startup.directory, pattern);
        buffer_append_byte(&below, '\0');
        is_below = true;
    }
    bool done = read_matching(config, validator, is_below ? below.data : pattern, depth, error);
    globfree(&found);
    buffer_clear(&below);
    return done;
}

static size_t end_of_word(struct bytes line, size_t at) {
    while (at < line.size && byte_is_space(line.data[at]))
        at++;
    while (at < line.size && !byte_is_space(line.data[at]))
        at++;
    return at;
}

/* Without what may be a password: of a user its name is left, of a secret only whose it is. */
static struct bytes as_shown(struct bytes line) {
    size_t size = end_of_word(line, 0);
    enum config_id id = config_find(config_trimmed(bytes_slice(line, 0, size)));
    if (id == CONFIG_ROW_COUNT || (config_rows[id].flags & CONFIG_SECRET) == 0) return line;
    return bytes_slice(line, 0, id == CONFIG_USER_ROW ? end_of_word(line, size) : size);
}

static bool refuse_line(const struct place *place, struct bytes line, struct buffer *error) {
    if (config_line_has_comment(line))
        buffer_append_format(
            error, " (a comment must be on a line of its own: move the text from '#' on)");
    return fail_at(place, as_shown(line), error);
}

static bool read_text(struct config *config, const struct config_validator *validator,
                      struct bytes text, struct place *place, struct buffer *error) {
    struct config_words words = {0};
    struct bytes line;
    bool done = true;
    struct hidden_text_file file = hidden_text_begin(text, true);
    config_change_file(config);
    while (done && config_next_line(&text, &line)) {
        if (place->depth > 0) place->line++;
        size_t hidden = hidden_text_find(file, line, error);
        if (hidden < line.size) {
            done = fail_at(place, as_shown(bytes_slice(line, 0, hidden)), error);
            break;
        }
        switch (config_read_line(config, line, &words, error)) {
        case CONFIG_LINE_NOTHING:
            break;
        case CONFIG_LINE_TAKEN: {
            enum config_id id = config_find(words.at[0]);
            if (id != CONFIG_ROW_COUNT) config->values[id].is_argument = place->depth == 0;
            if (id != CONFIG_USER_ROW) break;
            done = validator->check_user(validator->context, &words, error) ||
                   refuse_line(place, line, error);
            break;
        }
        case CONFIG_LINE_WRONG:
            done = refuse_line(place, line, error);
            break;
        case CONFIG_LINE_INCLUDE: {
            if (place->skips_includes) break;
            struct buffer pattern = {0};
            buffer_append_bytes(&pattern, words.at[1]);
            buffer_append_byte(&pattern, '\0');
            done = read_included(config, validator, pattern.data, place->depth + 1, error);
            buffer_clear(&pattern);
            break;
        }
        }
    }
    config_change_file(config);
    config_words_clear(&words);
    return done;
}

/* "--port": its value is the next argument, whatever that looks like. Not so "--port 7001" in one
 * argument. --save and the options that are no directives may stand alone. */
static bool is_bare_name(const char *argument) {
    struct config_words words = {0};
    bool is_bare = config_split(bytes_of_text(argument), &words) && words.count == 1 &&
                   strcasecmp(argument, "--save") != 0 &&
                   config_find(bytes_of_text(argument + 2)) != CONFIG_ROW_COUNT;
    config_words_clear(&words);
    return is_bare;
}

void config_lines_of_arguments(int count, char *const *arguments, struct buffer *lines) {
    bool value_is_due = false;
    for (int i = 0; i < count; i++) {
        const char *argument = arguments[i];
        bool has_dashes = strncmp(argument, "--", 2) == 0;
        if (has_dashes && !value_is_due) {
            buffer_append_format(lines, "%s%s", lines->size > 0 ? "\n" : "", argument + 2);
            value_is_due = is_bare_name(argument);
        } else {
            buffer_append_byte(lines, ' ');
            config_print_quoted(lines, bytes_of_text(argument));
            value_is_due = false;
        }
    }
}

/* Directives from the environment, which every other source overrides. A container image uses them
 * to change defaults without taking the place of the user's configuration file. */
static bool read_defaults(struct config *config, const struct config_validator *validator,
                          struct buffer *error) {
    struct place place = {.name = "HAMOK_DEFAULTS", .depth = 1};
    const char *text = getenv(place.name);
    return text == NULL || read_text(config, validator, bytes_of_text(text), &place, error);
}

static bool read_arguments(struct config *config, const struct config_validator *validator,
                           struct buffer *error) {
    struct place place = {.name = "the command line", .depth = 0};
    return read_text(config, validator, buffer_bytes(&startup.arguments), &place, error);
}

/* The image's entry point cannot see included files or the arguments of a shell command. It passes
 * the name of the variable that demands a password, and the check is made here. */
bool config_check_required_password(const struct config *config, struct buffer *error) {
    const char *variable = getenv("HAMOK_PASSWORD_REQUIRED_BY");
    if (variable == NULL || CONFIG_BYTES(config, REQUIREPASS).size > 0 ||
        config_secret_file(config, CONFIG_REQUIREPASS_ROW) != CONFIG_ROW_COUNT)
        return true;
    if (strcmp(variable, "ALLOW_EMPTY_PASSWORD") != 0)
        buffer_append_format(error, "an empty requirepass would override %s: remove one of them",
                             variable);
    else if (CONFIG_STRING(config, ACLFILE)[0] == '\0' && CONFIG_STRING(config, USER)[0] == '\0')
        buffer_append_format(error, "there is no password: set REDIS_PASSWORD, VALKEY_PASSWORD or "
                                    "ALLOW_EMPTY_PASSWORD=yes");
    else
        return true;
    return false;
}

static bool check_input_is_unwatched(const struct config *config, struct buffer *error) {
    if (!CONFIG_IS_ON(config, EXIT_WITH_STDIN)) return true;
    buffer_append_format(error, "exit-with-stdin cannot be combined with a configuration from "
                                "standard input: use a file or arguments instead of '-'");
    return false;
}

/* With exit-with-stdin the input does not end, so the arguments are checked before it is read. */
static bool read_input(struct config *config, const struct config_validator *validator,
                       struct buffer *error) {
    struct config preview = {0};
    config_init(&preview);
    preview.system_memory = config->system_memory;
    CONFIG_NUMBER(&preview, EXIT_WITH_STDIN) = CONFIG_NUMBER(config, EXIT_WITH_STDIN);
    struct buffer ignored = {0}; /* The arguments are read again after the input. */
    (void)read_arguments(&preview, validator, &ignored);
    bool is_unwatched = check_input_is_unwatched(&preview, error);
    buffer_clear(&ignored);
    config_clear(&preview);
    return is_unwatched && text_file_read_all(STDIN_FILENO, &startup.input) &&
           read_whole(config, validator, &startup.input, "standard input", 1, error);
}

bool config_load(struct config *config, const struct config_validator *validator, int count,
                 char *const *arguments, struct buffer *path, struct buffer *error) {
    if (!read_defaults(config, validator, error)) return false;
    bool has_file = count > 0 && arguments[0][0] != '-';
    bool from_input = false;
    if (has_file) {
        char *absolute = realpath(arguments[0], NULL);
        if (absolute != NULL) buffer_append_bytes(path, bytes_of_text(absolute));
        buffer_append_byte(path, '\0');
        path->size--;
        free(absolute);
        if (!read_file(config, validator, arguments[0], 1, error)) return false;
        count--;
        arguments++;
    }
    for (int i = 0; i < count; i++)
        from_input |= strcmp(arguments[i], "-") == 0 && (i == 0 || i == count - 1);
    if (from_input) {
        bool first = strcmp(arguments[0], "-") == 0;
        count--;
        arguments += first ? 1 : 0;
    }
    /* As in Redis, the first name may stand without its dashes. */
    if (count > 0 && strncmp(arguments[0], "--", 2) != 0 &&
        config_find(bytes_of_text(arguments[0])) == CONFIG_ROW_COUNT) {
        buffer_append_format(error,
                             "invalid argument '%s': usage: hamok-server [/path/to/redis.conf] "
                             "[--directive value …]",
                             arguments[0]);
        return false;
    }
    config_lines_of_arguments(count, arguments, &startup.arguments);
    if (from_input && !read_input(config, validator, error)) return false;
    if (!read_arguments(config, validator, error)) return false;
    if (from_input && !check_input_is_unwatched(config, error)) return false;
    startup.directory = getcwd(NULL, 0);
    return config_check_required_password(config, error);
}

bool config_reload(struct config *config, const struct config_validator *validator,
                   const char *path, struct bytes text, struct buffer *error) {
    struct place place = {.name = path, .depth = 1};
    uint64_t system_memory = config->system_memory;
    config_clear(config);
    config_init(config);
    config->system_memory = system_memory;
    bool is_read = read_defaults(config, validator, error) &&
                   read_text(config, validator, text, &place, error) &&
                   read_whole(config, validator, &startup.input, "standard input", 1, error) &&
                   read_arguments(config, validator, error);
    config_apply_role(config);
    return is_read;
}

static bool has_directive(struct bytes text, enum config_id id) {
    struct config_words words = {0};
    bool is_found = false;
    for (struct bytes line; !is_found && config_next_line(&text, &line);)
        is_found = config_split(line, &words) && words.count > 0 && config_find(words.at[0]) == id;
    config_words_clear(&words);
    return is_found;
}

bool config_is_in_arguments(enum config_id id) {
    return has_directive(buffer_bytes(&startup.arguments), id) ||
           has_directive(buffer_bytes(&startup.input), id);
}

static void print_names(struct bytes text, struct buffer *out, const char **separator) {
    struct config_words words = {0};
    for (struct bytes line; config_next_line(&text, &line);) {
        if (!config_split(line, &words) || words.count == 0) continue;
        enum config_id id = config_find(words.at[0]);
        if (id == CONFIG_ROW_COUNT) continue;
        buffer_append_format(out, "%s%s", *separator, config_rows[id].name);
        if (config_rows[id].alias != NULL) buffer_append_format(out, " %s", config_rows[id].alias);
        *separator = " ";
    }
    config_words_clear(&words);
}

void config_print_argument_names(struct buffer *out) {
    const char *separator = "";
    print_names(buffer_bytes(&startup.input), out, &separator);
    print_names(buffer_bytes(&startup.arguments), out, &separator);
}

static void overwrite(char *text) {
    size_t size = strlen(text);
    memset(text, '\0', size);
    if (size > 0) text[0] = '*';
}

/* Splits the arguments into directives as config_lines_of_arguments() does. */
void config_hide_secrets(int count, char *const *arguments) {
    bool value_is_due = false, is_secret = false;
    for (int i = 0; i < count; i++) {
        char *argument = arguments[i];
        bool is_name = strncmp(argument, "--", 2) == 0 && !value_is_due;
        value_is_due = is_name && is_bare_name(argument);
        if (!is_name && is_secret) {
            overwrite(argument);
        } else if (is_name || i <= 1) { /* the first name, perhaps after a file, needs no dashes */
            char *line = is_name ? argument + 2 : argument;
            size_t size = end_of_word(bytes_of_text(line), 0);
            enum config_id id = config_find(config_trimmed(bytes_of(line, size)));
            is_secret = id != CONFIG_ROW_COUNT && (config_rows[id].flags & CONFIG_SECRET) != 0;
            if (is_secret && line[size] != '\0') overwrite(line + size + 1);
        }
    }
}

/* --- CONFIG REWRITE -----------------------------------------------------------------------------
 */

/* Whether a start would accept this text. Included files are not rewritten, and not checked. */
static bool would_load(const struct config_validator *validator, struct bytes text,
                       const char *path, struct buffer *error) {
    struct config scratch;
    struct place place = {.name = path, .depth = 1, .skips_includes = true};
    config_init(&scratch);
    bool loads = read_text(&scratch, validator, text, &place, error);
    config_clear(&scratch);
    return loads;
}

/* An included file may override the environment or a default. For a value that CONFIG SET has
 * assigned, that file's value then counts, unless the line would hold a secret of the environment.
 */
static void add_included_values(struct config *environment, const struct config *config,
                                const struct config_validator *validator, const char *path) {
    struct config next;
    struct buffer ignored = {0}; /* What was read before an error still counts. */
    config_init(&next);
    next.system_memory = config->system_memory;
    if (read_defaults(&next, validator, &ignored))
        (void)read_file(&next, validator, path, 1, &ignored);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        bool is_hidden = (config_rows[id].flags & CONFIG_SECRET) != 0 &&
                         environment->values[id].given && config_is_equal(config, environment, id);
        if (config->values[id].is_from_client && !is_hidden && !config_is_equal(config, &next, id))
            config_copy_value(environment, &next, id);
    }
    buffer_clear(&ignored);
    config_clear(&next);
}

static bool has_password(const struct config *config) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_SECRET) == 0 || id == CONFIG_RENAME_COMMAND_ROW)
            continue;
        struct buffer value = {0};
        config_print(config, id, &value);
        buffer_append_byte(&value, '\0');
        bool has_one = id == CONFIG_USER_ROW ? strpbrk(value.data, "#>") != NULL : value.size > 1;
        buffer_clear(&value);
        if (has_one) return true;
    }
    return false;
}

bool config_fetch(const char *path, struct buffer *text) {
    struct buffer file = {0};
    struct bytes lines;
    bool is_read = text_file_read(path, &file) || errno == ENOENT;
    bool is_text = is_read && config_begin_text(&file, &lines);
    int error_number = is_read ? EILSEQ : errno;
    if (is_text) buffer_append_bytes(text, lines);
    buffer_clear(&file);
    errno = error_number;
    return is_text;
}

bool config_rewrite_text(const struct config *config, const struct config_validator *validator,
                         const char *path, struct bytes old, struct buffer *text,
                         struct buffer *error) {
    struct config environment;
    config_init(&environment);
    environment.system_memory = config->system_memory;
    bool has_defaults = read_defaults(&environment, validator, error);
    add_included_values(&environment, config, validator, path);
    config_rewrite(config, &environment, old, text);
    config_clear(&environment);
    return has_defaults && would_load(validator, buffer_bytes(text), path, error);
}

bool config_write(const struct config *config, const char *path, struct bytes text) {
    struct stat status;
    mode_t mode = stat(path, &status) == 0 ? status.st_mode : 0644;
    return text_file_replace(path, text, mode & (has_password(config) ? 0770 : 0777));
}
