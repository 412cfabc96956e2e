/* config_lines.c: see config_lines.h. */
#include "src/server/config/config_lines.h"

#include "src/server/config/module_lines.h"
#include "storages/core/structures/setting_rows.h"
#include <stdio.h>

/* --- directives that are no rows ----------------------------------------------------------------
 */

static const struct {
    const char *name, *error;
} refused_directives[] = {
    {"sentinel",
     "the nodes need no separate Sentinel: remove it, and set sentinel-port for Sentinel clients"},
};

static enum config_line refuse_unknown(struct bytes name, struct buffer *error) {
    for (size_t i = 0; i < COUNT_OF(refused_directives); i++) {
        if (!bytes_equal_ignoring_case(name, bytes_of_text(refused_directives[i].name))) continue;
        buffer_append_bytes(error, bytes_of_text(refused_directives[i].error));
        return CONFIG_LINE_WRONG;
    }
    buffer_append_format(error, "Bad directive or wrong number of arguments");
    const char *nearest = config_nearest(name);
    for (size_t i = 0; i < name.size; i++) {
        if ((unsigned char)name.data[i] < 128) continue;
        buffer_append_format(
            error,
            ": the name contains a space, a quote or a non-ASCII look-alike character, retype it");
        return CONFIG_LINE_WRONG;
    }
    if (nearest != NULL)
        buffer_append_format(error, ": did you mean '%s'?", nearest);
    else
        buffer_append_format(error, ": no such directive, remove it");
    return CONFIG_LINE_WRONG;
}

/* The cluster setting that hides this command from scripts; CONFIG_ROW_COUNT if it has none. */
static enum config_id script_denial(struct bytes command) {
    char name[64];
    snprintf(name, sizeof(name), "lua-deny-%.*s", (int)command.size,
             command.size > 0 ? command.data : "");
    return config_find(bytes_of_text(name));
}

/* The setting's own line takes precedence, wherever it is. */
static void deny_in_scripts(struct config *config, struct bytes command) {
    enum config_id id = script_denial(command);
    if (id == CONFIG_ROW_COUNT || config->values[id].given) return;
    config->values[id].number = 1;
    config->values[id].given = config->values[id].implied = true;
}

/* What the words mean: registry_rename(). */
static enum config_line note_renaming(struct config *config, const struct config_words *words,
                                      struct buffer *error) {
    if (words->count != 3) {
        buffer_append_format(error, "wrong number of arguments");
        return CONFIG_LINE_WRONG;
    }
    if (!bytes_equal_ignoring_case(words->at[1], words->at[2]))
        deny_in_scripts(config, words->at[1]);
    renamed_commands_rename(&config->renamed_commands, words->at[1], words->at[2]);
    struct config_value *value = &config->values[CONFIG_RENAME_COMMAND_ROW];
    value->number = renamed_commands_hash(&config->renamed_commands);
    value->given = value->number != 0;
    config_quote(&config->renamings, words->at[1]);
    buffer_append_byte(&config->renamings, ' ');
    config_quote(&config->renamings, words->at[2]);
    buffer_append_byte(&config->renamings, '\n');
    return CONFIG_LINE_TAKEN;
}

enum config_line config_read_line(struct config *config, struct bytes line,
                                  struct config_words *words, struct buffer *error) {
    line = config_trimmed(line);
    if (line.size == 0 || line.data[0] == '#') return CONFIG_LINE_NOTHING;
    if (!config_split(line, words)) {
        buffer_append_format(error, "Unbalanced quotes in configuration line");
        return CONFIG_LINE_WRONG;
    }
    if (words->count == 0) return CONFIG_LINE_NOTHING;
    if (bytes_equal_ignoring_case(words->at[0], BYTES("include"))) {
        if (words->count == 2) return CONFIG_LINE_INCLUDE;
        buffer_append_format(error, "wrong number of arguments");
        return CONFIG_LINE_WRONG;
    }
    if (bytes_equal_ignoring_case(words->at[0], BYTES("rename-command")))
        return note_renaming(config, words, error);
    if (module_lines_have(words->at[0]))
        return module_lines_read(config, words, error) ? CONFIG_LINE_TAKEN : CONFIG_LINE_WRONG;
    enum config_id id = config_find(words->at[0]);
    if (id == CONFIG_ROW_COUNT) return refuse_unknown(words->at[0], error);
    if (!config_assign(config, id, CONFIG_FROM_FILE, words->at + 1, words->count - 1, error))
        return CONFIG_LINE_WRONG;
    return CONFIG_LINE_TAKEN;
}

/* --- CONFIG REWRITE -----------------------------------------------------------------------------
 */

/* Writes the lines of the users that are in `items` and not in `except`. */
static void write_users(const struct config *config, const struct config_items *items,
                        const struct config_items *except, struct buffer *out) {
    struct bytes rest = bytes_of_text(CONFIG_STRING(config, USER)), line;
    struct offset_index index = {0};
    struct config_words words = {0};
    while (config_next_user(config, &index, &rest, &line)) {
        struct bytes name = config_split(line, &words) && words.count > 0 ? words.at[0] : line;
        if (config_items_have_user(items, name) && !config_items_have_user(except, name))
            buffer_append_format(out, "user %.*s\n", (int)line.size, line.data);
    }
    config_words_clear(&words);
    offset_index_clear(&index);
}

static const struct config_items no_items, all_users = {.has_row[CONFIG_USER_ROW] = true};

/* The directive's lines, as many as a file needs for it. */
static void write_directive(const struct config *config, enum config_id id, struct buffer *out) {
    if (id == CONFIG_USER_ROW) {
        write_users(config, &all_users, &no_items, out);
        return;
    }
    if (id == CONFIG_REPLICAOF_ROW && config->values[id].size == 0) return;
    const struct config_row *row = &config_rows[id];
    struct buffer value = {0};
    if (config->values[id].percent != 0)
        buffer_append_format(&value, "%u%%", config->values[id].percent);
    else
        config_print(config, id, &value);
    uint32_t group = id == CONFIG_SAVE_ROW                         ? 2
                     : id == CONFIG_CLIENT_OUTPUT_BUFFER_LIMIT_ROW ? 4
                                                                   : UINT32_MAX;
    struct config_words words = {0};
    bool is_list = row->kind == CONFIG_LIST && value.size > 0;
    if (is_list) CHECK(config_split(buffer_bytes(&value), &words));
    for (uint32_t i = 0; i < words.count; i++) {
        bool starts = i % group == 0;
        if (starts) buffer_append_format(out, "%s%s", i > 0 ? "\n" : "", row->name);
        buffer_append_byte(out, ' ');
        config_quote(out, words.at[i]);
    }
    if (!is_list) {
        buffer_append_format(out, "%s ", row->name);
        config_quote(out, buffer_bytes(&value));
    }
    buffer_append_byte(out, '\n');
    config_words_clear(&words);
    buffer_clear(&value);
}

/* The line already says what is in force: then it stays as its writer put it, units and quotes
 * included. Lists may have several lines, which only count together. */
static bool says_the_same(const struct config *config, struct config *scratch, enum config_id id,
                          const struct config_words *words) {
    struct buffer error = {0};
    bool same =
        config_rows[id].kind != CONFIG_LIST &&
        config_assign(scratch, id, CONFIG_FROM_FILE, words->at + 1, words->count - 1, &error) &&
        config_is_equal(config, scratch, id);
    buffer_clear(&error);
    return same;
}

/* Applies the `loadmodule` lines of a file, whose arguments are settings. */
static void read_module_lines(struct config *config, struct bytes text) {
    struct config_words words = {0};
    struct buffer error = {0};
    for (struct bytes line; config_next_line(&text, &line);) {
        if (!config_split(line, &words) || words.count == 0 || !module_lines_have(words.at[0]))
            continue;
        if (!module_lines_read(config, &words, &error)) break;
    }
    buffer_clear(&error);
    config_words_clear(&words);
}

/* Whether a cluster setting may have got its value from a bootstrap, an upgrade, a new shard or
 * another directive. The log keeps it, and Redis or an older release would refuse its line. */
static bool is_automatic(const struct config *config, enum config_id id) {
    const struct config_value *value = &config->values[id];
    if ((config_rows[id].flags & CONFIG_CLUSTER) == 0 || (value->given && !value->implied))
        return false;
    return value->number == config_rows[id].setting_default || id == CONFIG_ENABLED_MODULES_ROW ||
           config_has_no_choice(id) || id == CONFIG_LUA_DENY_FLUSHALL_ROW ||
           id == CONFIG_LUA_DENY_FLUSHDB_ROW || id == CONFIG_LUA_DENY_KEYS_ROW;
}

/* These lines are neither changed nor added. raft-fsync no overrides the value of appendfsync.
 * A run with --raft-log no must not change the durability of later starts from the file, and
 * one inside an application must not leave its temporary socket there. */
static bool is_left_alone(const struct config *config, enum config_id id) {
    if (id == CONFIG_APPENDFSYNC_ROW) return config_why_unsynced(config) != NULL;
    if (id == CONFIG_APPENDONLY_ROW) return config_is_memory_only(config);
    if (id == CONFIG_RAFT_LOG_ROW || id == CONFIG_EXIT_WITH_STDIN_ROW) return true;
    if (id == CONFIG_UNIXSOCKET_ROW) return CONFIG_IS_ON(config, EXIT_WITH_STDIN);
    return (config_rows[id].flags & CONFIG_FILE_ONLY) != 0 && id != CONFIG_USER_ROW;
}

/* "appendonly yes" is never written. With it, Redis would ignore the dump and start empty. Without
 * a line, CONFIG GET shows yes too. */
static bool is_never_written(const struct config *config, enum config_id id) {
    return id == CONFIG_APPENDONLY_ROW && CONFIG_IS_ON(config, APPENDONLY);
}

/* For a directive that the file does not name. `modules`: see read_module_lines(). */
static bool needs_line(const struct config *config, const struct config *environment,
                       const struct config *modules, enum config_id id) {
    if (is_left_alone(config, id) || is_never_written(config, id)) return false;
    if (modules->values[id].given) return !config_is_equal(config, modules, id);
    if (environment != NULL && environment->values[id].given && id != CONFIG_USER_ROW &&
        !environment->values[id].implied)
        return !config_is_equal(config, environment, id);
    /* Redis has other defaults for these, and the node may use its save points too. */
    if (id == CONFIG_SAVE_ROW || id == CONFIG_APPENDFSYNC_ROW || id == CONFIG_REPLICA_READ_ONLY_ROW)
        return config->values[id].given;
    return !config_is_standard(config, id) && !is_automatic(config, id);
}

void config_rewrite(const struct config *config, const struct config *environment, struct bytes old,
                    struct buffer *out) {
    static const char banner[] = "# Generated by CONFIG REWRITE";
    bool written[CONFIG_ROW_COUNT] = {false};
    bool has_banner = false;
    struct config_words words = {0};
    struct config scratch, modules;
    struct bytes line;
    config_init(&modules);
    read_module_lines(&modules, old);
    config_init(&scratch);
    scratch.system_memory = config->system_memory;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        written[id] = config_secret_file(config, id) != CONFIG_ROW_COUNT; /* it stays in its file */
    while (config_next_line(&old, &line)) {
        has_banner |= bytes_equal(line, bytes_of_text(banner));
        enum config_id id = CONFIG_ROW_COUNT;
        if (line.size > 0 && line.data[0] != '#' && config_split(line, &words) && words.count > 0)
            id = config_find(words.at[0]);
        bool stays = id == CONFIG_ROW_COUNT || is_left_alone(config, id);
        if (!stays && !written[id] && says_the_same(config, &scratch, id, &words))
            stays = written[id] = true;
        if (stays) {
            buffer_append_bytes(out, line);
            buffer_append_byte(out, '\n');
        } else if (!written[id] && !is_never_written(config, id)) {
            write_directive(config, id, out);
            written[id] = true;
        }
    }
    config_words_clear(&words);
    config_clear(&scratch);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (written[id] || !needs_line(config, environment, &modules, id)) continue;
        if (!has_banner) buffer_append_format(out, "%s\n", banner);
        has_banner = true;
        write_directive(config, id, out);
    }
    config_clear(&modules);
}

/* --- CONFIG STORE ----------------------------------------------------------------------------- */

/* The command line hides what the file says, so such a directive is always written. */
static bool must_write(const struct config *config, const struct config *files, enum config_id id) {
    if (id == CONFIG_USER_ROW || is_left_alone(config, id) ||
        config_secret_file(config, id) != CONFIG_ROW_COUNT)
        return false;
    return config_hash(config, id) != config_hash(files, id) || files->values[id].is_argument ||
           (!files->values[id].given && needs_line(config, NULL, files, id));
}

/* The size of the text after the last line that can set other directives. */
static size_t size_after_includes(struct bytes text) {
    struct config_words words = {0};
    size_t size = text.size;
    for (struct bytes line; config_next_line(&text, &line);)
        if (config_split(line, &words) && words.count > 0 &&
            (bytes_equal_ignoring_case(words.at[0], BYTES("include")) ||
             module_lines_have(words.at[0])))
            size = text.size;
    config_words_clear(&words);
    return size;
}

static void write_item(const struct config *config, const struct config *files, enum config_id id,
                       struct buffer *out) {
    /* Save points add up, also with those of included files and of HAMOK_DEFAULTS. */
    if (id == CONFIG_SAVE_ROW && files->values[id].given && config->values[id].size > 0)
        buffer_append_format(out, "save \"\"\n");
    if (!is_never_written(config, id)) write_directive(config, id, out);
}

static void write_user(const struct config *config, struct bytes name, struct buffer *out) {
    struct config_items one = {0};
    config_items_add_user(&one, name);
    write_users(config, &one, &no_items, out);
    buffer_clear(&one.users);
}

/* A line keeps its place, unless a later `include` could override it. */
void config_rewrite_items(const struct config *config, const struct config_items *items,
                          const struct config *files, struct bytes old, struct buffer *out) {
    struct config_items written = {0};
    struct config_words words = {0};
    size_t safe_size = size_after_includes(old);
    for (struct bytes line; config_next_line(&old, &line);) {
        enum config_id id = CONFIG_ROW_COUNT;
        if (config_split(line, &words) && words.count > 0) id = config_find(words.at[0]);
        bool is_safe = old.size < safe_size;
        if (id == CONFIG_USER_ROW && words.count > 1 &&
            config_items_have_user(items, words.at[1])) {
            if (is_safe) write_user(config, words.at[1], out);
            if (is_safe) config_items_add_user(&written, words.at[1]);
        } else if (id != CONFIG_ROW_COUNT && items->has_row[id] && must_write(config, files, id)) {
            if (is_safe && !written.has_row[id]) write_item(config, files, id, out);
            written.has_row[id] |= is_safe;
        } else {
            buffer_append_bytes(out, line);
            buffer_append_byte(out, '\n');
        }
    }
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (items->has_row[id] && !written.has_row[id] && must_write(config, files, id))
            write_item(config, files, id, out);
    buffer_append_bytes(&written.users, items->included_users);
    write_users(config, items, &written, out);
    config_words_clear(&words);
    buffer_clear(&written.users);
}

/* --- CONFIG EXPORT ---------------------------------------------------------------------------- */

bool config_is_exported(enum config_id id) {
    uint32_t flags = config_rows[id].flags;
    return (flags & (CONFIG_OWN | CONFIG_UNIQUE)) == 0 && config_rows[id].note == NULL &&
           (flags & (CONFIG_CLUSTER | CONFIG_BEFORE_JOIN)) != CONFIG_CLUSTER;
}

static bool needs_export(const struct config *config, enum config_id id) {
    uint32_t flags = config_rows[id].flags;
    if (!config_is_exported(id) || config_secret_file(config, id) != CONFIG_ROW_COUNT) return false;
    /* A node setting that is not given may have been adapted to this machine, like maxclients. */
    return (config->values[id].given || (flags & (CONFIG_CLUSTER | CONFIG_PER_NODE)) != 0) &&
           !config_is_standard(config, id);
}

void config_export(const struct config *config, struct buffer *out) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (id != CONFIG_RENAME_COMMAND_ROW && needs_export(config, id))
            write_directive(config, id, out);
    struct bytes rest = buffer_bytes(&config->renamings);
    for (struct bytes line; config_next_line(&rest, &line);)
        buffer_append_format(out, "rename-command %.*s\n", (int)line.size, line.data);
}
