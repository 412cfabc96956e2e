/* config_store.c: see config_store.h. */
#include "src/server/commands/config_store.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/config/config_edit.h"
#include "src/replica/state/memory_plan.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/file_users.h"
#include "src/server/acl/logins.h"
#include "src/server/acl/user_files.h"
#include "src/server/client/file_command.h"
#include "src/server/commands/config_edits.h"
#include "src/server/commands/registry.h"
#include "src/server/commands/user_validator.h"
#include "src/server/config/config_lines.h"
#include "src/server/config/config_loss.h"
#include "src/server/config/secret_files.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/directive_check.h"
#include "src/server/control/startup_driver.h"
#include "src/server/history/history.h"
#include "src/server/os/file_access.h"
#include "src/server/psync/min_replicas.h"
#include "src/server/state/process_memory.h"
#include "storages/core/acl/users.h"
#include "storages/generic/replaced_values.h"

void config_store_refresh(struct server *server, enum config_id first, enum config_id end) {
    for (enum config_id id = first; id < end; id++)
        cluster_settings_refresh_row(server, id);
    process_memory_refresh_maxmemory(server);
    auth_cache_refresh_password(server);
    startup_driver_refresh_source(server);
}

/* --- the values to store ---------------------------------------------------------------------- */

static bool has_acl_file(const struct config *config) {
    return CONFIG_STRING(config, ACLFILE)[0] != '\0';
}

/* Whether the value of directive `id` makes a start refuse the directive `other`. */
static bool excludes(const struct config *config, enum config_id id, enum config_id other) {
    if (id == CONFIG_CLUSTER_ROW) return other == CONFIG_JOIN_ROW && config->values[id].size > 0;
    return id == CONFIG_CLUSTER_ENABLED_ROW && !CONFIG_IS_ON(config, CLUSTER_ENABLED) &&
           !config_is_witness(config) &&
           (other == CONFIG_CLUSTER_MEET_ROW || other == CONFIG_CLUSTER_SLOTS_ROW);
}

static void assign(struct config *config, enum config_id id, struct bytes value) {
    struct buffer error = {0}; /* CONFIG SET reports it. */
    if (!config_assign(config, id, CONFIG_FROM_CLIENT, &value, 1, &error)) buffer_clear(&error);
}

static void drop_excluded(struct config *config, enum config_id id) {
    for (enum config_id other = 0; other < CONFIG_ROW_COUNT; other++)
        if (excludes(config, id, other) && config->values[other].size > 0)
            assign(config, other, BYTES(""));
}

/* An argument of CONFIG STORE or CHECK. */
struct item {
    enum config_id id; /* CONFIG_ROW_COUNT: unknown */
    struct bytes user; /* empty for all users */
    struct bytes value;
    bool has_value;
};

static struct item read_item(struct bytes text) {
    const struct bytes prefix = BYTES(EDIT_ITEM_USER);
    if (bytes_equal(bytes_slice(text, 0, prefix.size), prefix)) {
        struct bytes user = bytes_slice(text, prefix.size, SIZE_MAX);
        bool is_valid = user.size > 0 && !bytes_have_space(user);
        return (struct item){is_valid ? CONFIG_USER_ROW : CONFIG_ROW_COUNT, user};
    }
    const char *sign = text.size == 0 ? NULL : memchr(text.data, '=', text.size);
    size_t size = sign == NULL ? text.size : (size_t)(sign - text.data);
    return (struct item){.id = config_find(bytes_slice(text, 0, size)),
                         .value = bytes_slice(text, size + (sign != NULL), SIZE_MAX),
                         .has_value = sign != NULL};
}

/* A witness has only its files' users and cluster settings. */
static void add_item(struct config_items *items, const struct config *config, struct item item) {
    if (item.id == CONFIG_ROW_COUNT) return;
    if (config_is_witness(config) &&
        (item.id == CONFIG_USER_ROW || (config_rows[item.id].flags & CONFIG_CLUSTER) != 0))
        return;
    if (item.user.size > 0) {
        config_items_add_user(items, item.user);
        return;
    }
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        items->has_row[id] |= id == item.id || excludes(config, item.id, id);
}

/* The running configuration, with the values of the call's first `count` arguments. */
static void take_config(struct config *config, const struct command_call *call, uint32_t count) {
    struct server *server = call_server(call);
    config_store_refresh(server, 0, CONFIG_ROW_COUNT);
    config_copy(config, &server->config);
    config->system_memory = server->config.system_memory;
    for (uint32_t i = 2; i < count; i++) {
        struct item item = read_item(call->args[i]);
        if (item.has_value && item.id != CONFIG_ROW_COUNT &&
            (config_rows[item.id].flags & (CONFIG_MUTABLE | CONFIG_SECRET)) == CONFIG_MUTABLE)
            assign(config, item.id, item.value);
    }
    drop_excluded(config, CONFIG_CLUSTER_ROW);
    /* Cluster mode also seems to be off while the node loads, or has not bootstrapped it. */
    if (replica_state(server->replica) == REPLICA_RUNNING && !server->startup->expects_cluster_mode)
        drop_excluded(config, CONFIG_CLUSTER_ENABLED_ROW);
}

static bool has_line_for_default(const struct server *server) {
    const struct log_arguments *users = startup_driver_stored_users(server);
    for (uint32_t i = 0; i < users->count; i++)
        if (bytes_equal(user_line_name(users->args[i]), BYTES("default"))) return true;
    return false;
}

/* The users in force take the place of the `user` lines. While a node loads, the lines stay. A line
 * for "default" would override a later edit of requirepass, so it is not added needlessly. */
static void take_users(struct config *config, const struct command_call *call) {
    struct server *server = call_server(call);
    if (has_acl_file(config) || !server_knows_users(server) || config_is_witness(config)) return;
    if (storages_users(call->storages)->changes == 0 && CONFIG_STRING(config, USER)[0] == '\0')
        return;
    struct buffer all = {0}, implied = {0}, kept = {0};
    struct bytes password = CONFIG_BYTES(config, REQUIREPASS);
    char rule[2 + PASSWORD_SIZE + 1] = "";
    if (password.size > 0) {
        memcpy(rule, " #", 2);
        password_digest(password, rule + 2);
    }
    if (!has_line_for_default(server))
        buffer_append_format(
            &implied, "user default on%s%s%s ~* &* +@all", password.size > 0 ? "" : " nopass",
            storages_replies_as_redis_8(call->storages) ? " sanitize-payload" : "", rule);
    acl_print_users(call, &all);
    struct bytes users = buffer_bytes(&all);
    for (struct bytes line; config_next_line(&users, &line);) {
        if (bytes_equal(line, buffer_bytes(&implied))) continue;
        buffer_append_bytes(&kept, line);
        buffer_append_byte(&kept, '\n');
    }
    config_set_users(config, buffer_bytes(&kept));
    buffer_clear(&all);
    buffer_clear(&implied);
    buffer_clear(&kept);
}

static void take_path(struct file_work *work, const struct server *server) {
    buffer_append_bytes(&work->path, buffer_bytes(&server->config_path));
    buffer_append_byte(&work->path, '\0');
}

/* --- on the thread ---------------------------------------------------------------------------- */

static bool check_directives(const struct config *next, struct buffer *error) {
    bool has_peers = next->values[CONFIG_CLUSTER_ROW].size + next->values[CONFIG_JOIN_ROW].size > 0;
    return directive_check(next, error) && directive_check_ports(next, has_peers, error) &&
           config_check_required_password(next, error) && file_users_check_place(next, error);
}

/* The error of a renaming would show the new name. */
static bool check_commands(const struct config *next, struct bytes acl_text, struct buffer *error) {
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct rights *rights = rights_create(registry);
    struct user_rules by = {.rights = rights};
    struct log_arguments users = {0};
    struct buffer hidden = {0};
    bool is_valid =
        user_files_read_text(CONFIG_STRING(next, ACLFILE), acl_text, &by, &users, error);
    if (is_valid && !registry_rename(registry, next, &hidden))
        buffer_append_format(error, "a rename-command line is wrong: see --check-config");
    buffer_clear(&hidden);
    log_arguments_clear(&users);
    rights_destroy(rights);
    command_registry_destroy(registry);
    return error->size == 0;
}

static bool check_named_files(const struct config *next, struct buffer *error) {
    struct config copy;
    struct credentials_contexts contexts = {0};
    config_init(&copy);
    config_copy(&copy, next);
    bool is_valid = secret_files_read(&copy, error) && credentials_read(&copy, &contexts, error);
    if (is_valid) {
        credentials_clear(&contexts);
        error->size = 0;
    }
    config_clear(&copy);
    return is_valid;
}

/* The files as they are, and as they would be with the items of the work. */
struct draft {
    struct config before, after;
    struct buffer old_text, text, old_acl_text, acl_text;
};

static bool fetch_text(const char *path, struct buffer *text, struct buffer *error) {
    if (path[0] == '\0' || config_fetch(path, text)) return true;
    buffer_append_format(error, "%s", file_replace_error(path, NULL).text);
    return false;
}

static bool read_files(struct draft *draft, const struct config_validator *validator,
                       struct file_work *work) {
    const char *path = work->path.data;
    return fetch_text(path, &draft->old_text, &work->error) &&
           config_reload(&draft->before, validator, path, buffer_bytes(&draft->old_text),
                         &work->error) &&
           (!has_acl_file(&draft->before) ||
            user_files_fetch(CONFIG_STRING(&draft->before, ACLFILE), &draft->old_acl_text,
                             &work->error));
}

/* work->text has the users in force, as an ACL file. */
static bool change_files(struct draft *draft, const struct config_validator *validator,
                         struct file_work *work) {
    if (work->path.data[0] != '\0')
        config_rewrite_items(&work->config, &work->items, &draft->before,
                             buffer_bytes(&draft->old_text), &draft->text);
    if (has_acl_file(&draft->before))
        user_files_merge(buffer_bytes(&draft->old_acl_text), &work->items,
                         buffer_bytes(&work->text), &draft->acl_text);
    return config_reload(&draft->after, validator, work->path.data, buffer_bytes(&draft->text),
                         &work->error) &&
           check_directives(&draft->after, &work->error) &&
           check_commands(&draft->after, buffer_bytes(&draft->acl_text), &work->error) &&
           check_named_files(&draft->after, &work->error);
}

static void prepend(struct buffer *error, const char *text) {
    struct buffer cause = *error;
    *error = (struct buffer){0};
    buffer_append_format(error, "%s%.*s", text, (int)cause.size, cause.data);
    buffer_clear(&cause);
}

static const char would_fail[] = "left unchanged, because the result would fail at start-up: ";

/* Sets work->has_succeeded if the present files can be read, and work->error if the new ones would
 * not start. */
static void draft_create(struct draft *draft, struct file_work *work) {
    struct config_validator validator = user_validator_create();
    *draft = (struct draft){0};
    config_init(&draft->before);
    config_init(&draft->after);
    draft->before.system_memory = draft->after.system_memory = work->config.system_memory;
    work->has_succeeded = read_files(draft, &validator, work);
    if (work->has_succeeded) (void)change_files(draft, &validator, work);
    user_validator_destroy(&validator);
}

/* Leaves one of its configurations and one of its ACL files in the work. */
static void draft_destroy(struct draft *draft, struct file_work *work, bool is_stored) {
    config_clear(&work->config);
    work->config = is_stored ? draft->after : draft->before;
    config_clear(is_stored ? &draft->before : &draft->after);
    work->text.size = 0;
    buffer_append_bytes(&work->text,
                        buffer_bytes(is_stored ? &draft->acl_text : &draft->old_acl_text));
    buffer_clear(&draft->old_text);
    buffer_clear(&draft->text);
    buffer_clear(&draft->old_acl_text);
    buffer_clear(&draft->acl_text);
}

/* --- REWRITE ---------------------------------------------------------------------------------- */

/* work->text is the secret that CONFIG SET has assigned, if it has assigned one. */
static void prepare_rewrite(struct file_work *work, const struct command_call *call) {
    struct server *server = call_server(call);
    config_store_refresh(server, 0, CONFIG_ROW_COUNT);
    take_users(&server->config, call);
    take_config(&work->config, call, 0);
    take_path(work, server);
    if (work->config.values[CONFIG_RAFT_SECRET_ROW].is_from_client &&
        config_secret_file(&work->config, CONFIG_RAFT_SECRET_ROW) == CONFIG_ROW_COUNT)
        buffer_append_bytes(&work->text, CONFIG_BYTES(&work->config, RAFT_SECRET));
}

static bool write_text(const struct config *config, struct bytes text, struct file_work *work) {
    if (config_write(config, work->path.data, text)) return true;
    buffer_append_format(&work->error, "%s", file_replace_error(work->path.data, NULL).text);
    return false;
}

/* As in Redis, it succeeds even if an included file is wrong, but then leaves an error. Otherwise
 * work->config becomes what the next start would read. */
static bool rewrite_file(struct file_work *work) {
    struct config_validator validator = user_validator_create();
    struct buffer old = {0}, text = {0}, unread = {0};
    struct config next;
    config_init(&next);
    next.system_memory = work->config.system_memory;
    const char *path = work->path.data;
    bool is_read = fetch_text(path, &old, &work->error);
    bool starts = is_read &&
                  config_rewrite_text(&work->config, &validator, path, buffer_bytes(&old), &text,
                                      &work->error) &&
                  (!config_reload(&next, &validator, path, buffer_bytes(&text), &unread) ||
                   check_directives(&next, &work->error));
    if (is_read && !starts) prepend(&work->error, would_fail);
    bool is_stored = starts && write_text(&work->config, buffer_bytes(&text), work);
    if (is_stored) buffer_append_bytes(&work->error, buffer_bytes(&unread));
    config_clear(&work->config);
    work->config = next;
    buffer_clear(&old);
    buffer_clear(&text);
    buffer_clear(&unread);
    user_validator_destroy(&validator);
    return is_stored;
}

static void reply_outcome(struct command_call *call, const char *name, bool is_done,
                          const struct buffer *error) {
    const struct log *log = &call_server(call)->log;
    if (is_done) {
        log_line(log, LOG_LEVEL_NOTICE, "CONFIG %s executed with success.", name);
        startup_driver_reply_ok(call);
        return;
    }
    log_line(log, LOG_LEVEL_WARNING, "CONFIG %s failed: Rewriting config file: %.*s", name,
             (int)error->size, error->data);
    reply_error_format(call->reply, "ERR Rewriting config file: %.*s", (int)error->size,
                       error->data);
}

/* Whether other sources can add to the written lines, so that the files do not give the running
 * value. That difference is no edit. */
static bool may_combine(const struct config *files, enum config_id id) {
    return id == CONFIG_SAVE_ROW ||
           (id == CONFIG_CLIENT_OUTPUT_BUFFER_LIMIT_ROW && files->values[id].is_argument);
}

static void note_rewrite(const struct command_call *call, const struct config *next) {
    struct server *server = call_server(call);
    struct config running;
    config_init(&running);
    take_config(&running, call, 0);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (config_hash(next, id) == config_hash(&running, id) || may_combine(next, id))
            server->config.values[id].stored_hash = config_hash(next, id);
    config_clear(&running);
}

static void finish_rewrite(struct file_work *work, struct command_call *call) {
    bool is_done = work->has_succeeded;
    if (is_done && work->error.size == 0) {
        startup_driver_note_rewrite(call_server(call), &work->config);
        note_rewrite(call, &work->config);
        is_done = work->text.size == 0 ||
                  bytes_equal(buffer_bytes(&work->text), CONFIG_BYTES(&work->config, RAFT_SECRET));
        if (!is_done)
            buffer_append_format(&work->error,
                                 "an included file overrides raft-secret at the next "
                                 "start: remove that line, and repeat CONFIG REWRITE");
    }
    reply_outcome(call, "REWRITE", is_done, &work->error);
}

static const char no_file[] = "ERR The server is running without a config file";

void config_store_run_rewrite(struct command_call *call) {
    if (call_server(call)->config_path.size == 0)
        reply_error(call->reply, no_file);
    else if (call_server(call)->startup->has_edits) /* It would overwrite the edits. */
        reply_error(call->reply, commands_still_loading);
    else
        file_command_run(call, (struct file_steps){prepare_rewrite, rewrite_file, finish_rewrite},
                         NULL);
}

/* --- STORE ------------------------------------------------------------------------------------ */

static void prepare_store(struct file_work *work, const struct command_call *call) {
    take_config(&work->config, call, 0);
    take_users(&work->config, call);
    take_path(work, call_server(call));
    for (uint32_t i = 2; i < call->count; i++)
        add_item(&work->items, &work->config, read_item(call->args[i]));
    if (has_acl_file(&work->config)) acl_print_users(call, &work->text);
}

static bool write_draft(const struct draft *draft, struct file_work *work) {
    const char *acl_file = CONFIG_STRING(&work->config, ACLFILE);
    if (config_items_have_users(&work->items)) {
        if (strcmp(acl_file, CONFIG_STRING(&draft->before, ACLFILE)) != 0) {
            buffer_append_format(&work->error, "an edit of aclfile awaits a restart");
            return false;
        }
        if (acl_file[0] != '\0' && !user_files_write(acl_file, buffer_bytes(&draft->acl_text))) {
            buffer_append_format(&work->error, "%s", file_replace_error(acl_file, NULL).text);
            return false;
        }
    }
    return bytes_equal(buffer_bytes(&draft->text), buffer_bytes(&draft->old_text)) ||
           write_text(&draft->after, buffer_bytes(&draft->text), work);
}

/* Updates the lines that this file has for the work's users, and appends their names to `stored`.
 */
static void store_in_included_file(const char *name, const struct draft *draft,
                                   const struct file_work *work, struct buffer *stored) {
    char path[PATH_MAX];
    struct buffer old = {0}, text = {0};
    struct config_items own = {0};
    struct config_words words = {0};
    if (realpath(name, path) != NULL && config_fetch(path, &old))
        for (struct bytes rest = buffer_bytes(&old); config_next_with_key(&rest, "user", &words);)
            if (words.count > 1 && config_items_have_user(&work->items, words.at[1]))
                config_items_add_user(&own, words.at[1]);
    config_rewrite_items(&work->config, &own, &draft->before, buffer_bytes(&old), &text);
    if (own.users.size > 0 && config_write(&draft->after, path, buffer_bytes(&text)))
        buffer_append_bytes(stored, buffer_bytes(&own.users));
    config_words_clear(&words);
    buffer_clear(&own.users);
    buffer_clear(&old);
    buffer_clear(&text);
}

/* A user stays in the included file that defines it, unless that is read-only. A line in the main
 * file would keep the user alive after its deletion from the other. */
static void store_included_users(struct draft *draft, struct file_work *work) {
    struct buffer stored = {0};
    struct bytes names = buffer_bytes(&draft->before.included);
    for (struct bytes name; config_next_line(&names, &name);) {
        char path[PATH_MAX];
        snprintf(path, sizeof(path), "%.*s", (int)name.size, name.data);
        store_in_included_file(path, draft, work, &stored);
    }
    if (stored.size == 0) return;
    struct config_validator validator = user_validator_create();
    work->items.included_users = buffer_bytes(&stored);
    draft->text.size = 0;
    (void)change_files(draft, &validator, work);
    work->items.included_users = BYTES("");
    user_validator_destroy(&validator);
    buffer_clear(&stored);
}

static bool store_items(struct file_work *work) {
    struct draft draft;
    draft_create(&draft, work);
    if (work->error.size == 0) store_included_users(&draft, work);
    if (work->error.size > 0) prepend(&work->error, would_fail);
    bool is_stored = work->error.size == 0 && write_draft(&draft, work);
    draft_destroy(&draft, work, is_stored);
    return is_stored;
}

static void finish_store(struct file_work *work, struct command_call *call) {
    if (work->has_succeeded) {
        struct config running;
        struct config_edits edits;
        config_init(&running);
        take_config(&running, call, 0);
        config_edits_init(&edits, call, &work->config, buffer_bytes(&work->text), &running);
        config_edits_settle(&edits, &work->items);
        for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
            if (work->items.has_row[id] && may_combine(&work->config, id))
                call_server(call)->config.values[id].stored_hash = config_hash(&work->config, id);
        config_edits_clear(&edits);
        config_clear(&running);
    }
    reply_outcome(call, "STORE", work->has_succeeded, &work->error);
}

/* False after an error reply. An ACL file needs the permission that changes it otherwise. */
static bool accept_items(struct command_call *call, bool takes_values, bool *has_users) {
    *has_users = false;
    for (uint32_t i = 2; i < call->count; i++) {
        struct item item = read_item(call->args[i]);
        const char *error = NULL;
        *has_users |= item.id == CONFIG_USER_ROW;
        if (!takes_values && (item.id == CONFIG_ROW_COUNT || item.has_value))
            error = "ERR CONFIG STORE takes the names of directives, and user:NAME";
        else if (item.has_value && !commands_may_run(call, "config", "set", NULL))
            error = "NOPERM a value needs the permission for CONFIG SET too";
        else if (item.id == CONFIG_USER_ROW && has_acl_file(&call_server(call)->config) &&
                 !commands_may_run(call, "acl", "save", NULL))
            error = "NOPERM a user in the aclfile needs the permission for ACL SAVE too";
        if (error == NULL) continue;
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

/* Until the node has loaded its log, its cluster settings are defaults or old values. */
static bool names_unknown_setting(const struct command_call *call) {
    const struct server *server = call_server(call);
    if (replica_state(server->replica) == REPLICA_RUNNING || config_is_witness(&server->config))
        return false;
    for (uint32_t i = 2; i < call->count; i++)
        if ((config_rows[read_item(call->args[i]).id].flags & CONFIG_CLUSTER) != 0) return true;
    return false;
}

void config_store_run_store(struct command_call *call) {
    struct server *server = call_server(call);
    bool has_users;
    if (!accept_items(call, false, &has_users)) return;
    if (server->config_path.size == 0 && !(has_users && has_acl_file(&server->config)))
        reply_error(call->reply, no_file);
    else if (server->startup->has_edits || (has_users && !server_knows_users(server)) ||
             names_unknown_setting(call))
        reply_error(call->reply, commands_still_loading);
    else
        file_command_run(call, (struct file_steps){prepare_store, store_items, finish_store}, NULL);
}

/* --- CHECK ------------------------------------------------------------------------------------ */

/* The draft gets only the items with a value. */
static void prepare_check(struct file_work *work, const struct command_call *call) {
    take_config(&work->config, call, call->count);
    take_path(work, call_server(call));
    for (uint32_t i = 2; i < call->count; i++) {
        struct item item = read_item(call->args[i]);
        if (item.has_value && item.id != CONFIG_USER_ROW)
            add_item(&work->items, &work->config, item);
        if (item.id == CONFIG_USER_ROW && work->text.size == 0 && !config_is_witness(&work->config))
            buffer_append_byte(&work->text, '\n');
    }
}

/* work->text is not empty if a user is to be stored. */
static bool check_items(struct file_work *work) {
    struct draft draft;
    draft_create(&draft, work);
    if (work->error.size > 0) prepend(&work->error, "its configuration would fail at start-up: ");
    const char *acl_file = CONFIG_STRING(&work->config, ACLFILE);
    if (work->error.size == 0 && work->text.size > 0 && acl_file[0] != '\0' &&
        !file_can_replace(acl_file))
        buffer_append_format(&work->error, "it cannot write its aclfile %s", acl_file);
    draft_destroy(&draft, work, false);
    return work->has_succeeded;
}

static struct config_usage measure_usage(const struct server *server, const struct config *wanted) {
    struct history_figures history = history_figures(server->history);
    uint64_t limit = (uint64_t)CONFIG_NUMBER(wanted, MEMORY_LIMIT);
    return (struct config_usage){
        .data_bytes = server_counted_memory(server),
        .would_be_full = limit != 0 && limit < server->process_memory &&
                         memory_is_short(limit, server->footprint),
        .has_history = history.since_s > 0 || history.bytes > 0,
        .history_bytes = history.bytes,
        .history_ms = (int64_t)server->wall_ms - (int64_t)history.since_s * 1000,
        .replicas =
            replica_state(server->replica) == REPLICA_RUNNING ? min_replicas_count(server) : 0,
    };
}

static void print_flags(enum config_id id, struct buffer *out) {
    static const struct {
        uint32_t flags;
        const char *word;
    } words[] = {{CONFIG_CLUSTER | CONFIG_PER_NODE, "cluster"},
                 {CONFIG_SECRET, "secret"},
                 {CONFIG_UNIQUE, "unique"},
                 {CONFIG_MACHINE, "machine"},
                 {CONFIG_EXCLUSIVE, "exclusive"},
                 {CONFIG_LINKS, "links"},
                 {CONFIG_DATA_ONLY, "data-only"},
                 {CONFIG_BEFORE_JOIN, "before-join"}};
    if (config_is_exported(id)) buffer_append_format(out, "exported");
    for (size_t i = 0; i < COUNT_OF(words); i++)
        if ((config_rows[id].flags & words[i].flags) != 0)
            buffer_append_format(out, "%s%s", out->size > 0 ? " " : "", words[i].word);
}

/* A field of a map. It empties the text. */
static void reply_field(struct reply *reply, const char *name, struct buffer *text) {
    reply_bulk_text(reply, name);
    reply_bulk(reply, buffer_bytes(text));
    buffer_clear(text);
}

static void reply_item(struct command_call *call, const struct file_work *work,
                       const struct config_edits *edits, const struct config *wanted,
                       struct item item) {
    struct config_usage usage = measure_usage(call_server(call), wanted);
    struct config_items items = {0};
    struct buffer text = {0};
    bool is_known = item.id != CONFIG_ROW_COUNT, has_value = is_known && item.has_value;
    add_item(&items, wanted, item);
    reply_map(call->reply, 6);
    if (is_known) buffer_append_format(&text, "%s", config_rows[item.id].name);
    reply_field(call->reply, "name", &text);
    if (is_known) print_flags(item.id, &text);
    reply_field(call->reply, "flags", &text);
    if (has_value) config_describe_absurdity(wanted, item.id, &text);
    reply_field(call->reply, "mistake", &text);
    if (work->has_succeeded) config_edits_describe(edits, &items, wanted, &text);
    reply_field(call->reply, "edit", &text);
    buffer_append_bytes(&text, buffer_bytes(&work->error));
    reply_field(call->reply, "problem", &text);
    if (has_value && !config_is_witness(wanted))
        config_describe_loss(edits->running, wanted, item.id, &usage, &text);
    reply_field(call->reply, "loss", &text);
    /* Otherwise such a line would count as an edit after the CONFIG SET that follows. */
    if (work->has_succeeded && !call_server(call)->startup->has_edits)
        config_edits_settle(edits, &items);
    buffer_clear(&items.users);
}

static void finish_check(struct file_work *work, struct command_call *call) {
    struct config running, wanted;
    struct config_edits edits;
    config_init(&running);
    config_init(&wanted);
    take_config(&running, call, 0);
    take_config(&wanted, call, call->count);
    config_edits_init(&edits, call, &work->config, buffer_bytes(&work->text), &running);
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++)
        reply_item(call, work, &edits, &wanted, read_item(call->args[i]));
    config_edits_clear(&edits);
    config_clear(&running);
    config_clear(&wanted);
}

void config_store_run_check(struct command_call *call) {
    bool has_users;
    if (!accept_items(call, true, &has_users)) return;
    if (has_users && !server_knows_users(call_server(call)))
        reply_error(call->reply, commands_still_loading);
    else
        file_command_run(call, (struct file_steps){prepare_check, check_items, finish_check}, NULL);
}
