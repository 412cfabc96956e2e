/* config_commands.c: CONFIG GET, SET, RESETSTAT, EXPORT and HELP, and the rows of config_store.h.
 */
#include "base/glob.h"
#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/logins.h"
#include "src/server/client/appearance.h"
#include "src/server/cluster/config_transaction.h"
#include "src/server/cluster/placement.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/config_store.h"
#include "src/server/config/config_file.h"
#include "src/server/config/config_lines.h"
#include "src/server/config/log_arguments.h"
#include "src/server/control/cluster_directives.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/control.h"
#include "src/server/control/startup_driver.h"
#include "src/server/net/bind_names.h"
#include "src/server/os/memory_usage.h"
#include "src/server/persistence/memory_only.h"
#include "src/server/startup/setting_values.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/process_memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/module_table.h"
#include "storages/generic/enabled_modules.h"
#include "storages/generic/settings_commands.h"
#include "storages/generic/user_commands.h"

static void run_config(struct command_call *call) {
    CHECK(call == NULL && "the registry answers for the container itself");
}

static bool is_pattern(struct bytes text) {
    for (size_t i = 0; i < text.size; i++) {
        if (memchr("[*?", text.data[i], 3) != NULL) return true;
    }
    return false;
}

/* Whether an argument asks for this name; *shown is the name as Redis answers it: as it was typed,
 * unless a pattern was. */
static bool matches_any(const struct command_call *call, const char *name, bool is_hidden,
                        struct bytes *shown) {
    for (uint32_t i = 2; i < call->count; i++) {
        if (!glob_match(call->args[i], bytes_of_text(name), true)) continue;
        bool by_pattern = is_pattern(call->args[i]);
        if (by_pattern && is_hidden) continue;
        *shown = by_pattern ? bytes_of_text(name) : call->args[i];
        return true;
    }
    return false;
}

static bool asks_for_shared(const struct command_call *call) {
    for (uint32_t i = 2; i < call->count; i++)
        if (command_option(call, i, "@shared")) return true;
    return false;
}

static void reply_pair(struct command_call *call, enum config_id id, struct bytes name) {
    const struct config *config = &call_server(call)->config;
    struct buffer value = {0};
    if (id == CONFIG_CLUSTER_ENABLED_ROW && appearance_is_standalone(call_client(call)))
        config_print_number(id, 0, &value);
    else if (id == CONFIG_TLS_CLUSTER_ROW && config->values[id].number == CONFIG_TLS_AUTO &&
             config_link_tls(config) != CONFIG_TLS_AUTO)
        config_print_number(id, CONFIG_TLS_NO, &value); /* as in Redis, where auto has no effect */
    else
        config_print(config, id, &value);
    reply_bulk(call->reply, name);
    reply_bulk(call->reply, buffer_bytes(&value));
    buffer_clear(&value);
}

static bool is_on_witness(const struct command_call *call) {
    return replica_is_witness(call_server(call)->replica);
}

/* A witness has only its file's value of a cluster setting, which may not be the one in force. */
static bool is_beyond_witness(const struct command_call *call, enum config_id id) {
    return (config_rows[id].flags & CONFIG_CLUSTER) != 0 && is_on_witness(call);
}

/* A node that lags may have missed the cluster's first password. */
static bool is_withheld(struct command_call *call, enum config_id id) {
    if ((config_rows[id].flags & (CONFIG_SECRET | CONFIG_FILE_ONLY)) != CONFIG_SECRET ||
        !logins_is_unconfirmed(call_session(call)))
        return false;
    struct buffer value = {0};
    config_print(&call_server(call)->config, id, &value);
    bool is_set = value.size > 0;
    buffer_clear(&value);
    return is_set;
}

static bool names_withheld_secret(struct command_call *call) {
    for (uint32_t i = 2; i < call->count; i++) {
        enum config_id id = config_find(call->args[i]);
        if (id != CONFIG_ROW_COUNT && is_withheld(call, id)) return true;
    }
    return false;
}

static void run_get(struct command_call *call) {
    /* A single name concerns only its own row. */
    enum config_id named = call->count == 3 ? config_find(call->args[2]) : CONFIG_ROW_COUNT;
    enum config_id first = named == CONFIG_ROW_COUNT ? 0 : named;
    enum config_id end = named == CONFIG_ROW_COUNT ? CONFIG_ROW_COUNT : named + 1;
    config_store_refresh(call_server(call), first, end);
    if (names_withheld_secret(call)) {
        reply_error(call->reply, logins_unknown_error(call_server(call)));
        return;
    }
    uint32_t hidden = CONFIG_HIDDEN;
    if (!CONFIG_IS_ON(&call_server(call)->config, REDIS_COMPATIBILITY))
        hidden |= CONFIG_NEWER | CONFIG_NEWER_ALIAS;
    uint64_t count = 0;
    bool wants_shared = asks_for_shared(call);
    size_t mark = reply_deferred_open(call->reply);
    for (enum config_id id = first; id < end; id++) {
        const char *const names[] = {config_rows[id].name, config_rows[id].alias};
        const uint32_t hiding[] = {hidden & ~(uint32_t)CONFIG_NEWER_ALIAS, hidden};
        if ((config_rows[id].flags & CONFIG_FILE_ONLY) != 0 || is_beyond_witness(call, id) ||
            is_withheld(call, id))
            continue;
        for (size_t i = 0; i < COUNT_OF(names); i++) {
            struct bytes shown = bytes_of_text(names[0]);
            bool is_hidden = (config_rows[id].flags & hiding[i]) != 0;
            bool is_shared = i == 0 && wants_shared && config_is_shared(id);
            if (names[i] == NULL || !(matches_any(call, names[i], is_hidden, &shown) || is_shared))
                continue;
            reply_pair(call, id, shown);
            count++;
        }
    }
    reply_deferred_map(call->reply, mark, count);
}

/* --- SET ------------------------------------------------------------------------------------- */

static bool is_known(struct bytes name) {
    enum config_id id = config_find(name);
    return id != CONFIG_ROW_COUNT && (config_rows[id].flags & CONFIG_FILE_ONLY) == 0;
}

/* Whether requirepass has no effect on a witness, because its files have rules for that user. */
static bool has_configured_default(const struct command_call *call) {
    const struct user *user = storages_user(call->storages, call->registry, USER_DEFAULT);
    return user != NULL && (user->flags & USER_KEEPS_OWN) == 0;
}

/* A client that chooses the secret can connect as a peer, like one that reads it. */
static const char *why_secret_is_locked(const struct command_call *call) {
    if (!commands_may_run(call, "config", "get", "raft-secret"))
        return "this requires the permission for CONFIG GET too";
    if (config_secret_file(&call_server(call)->config, CONFIG_RAFT_SECRET_ROW) != CONFIG_ROW_COUNT)
        return "this node reads it from raft-secret-file: change that file, which needs no restart";
    if (config_is_in_arguments(CONFIG_RAFT_SECRET_ROW))
        return "the next start would take the old secret from the command line or standard input: "
               "move it to the configuration file, and restart this node first";
    return NULL;
}

/* Why a client may not change this row at all; NULL if it may. */
static const char *why_locked(const struct command_call *call, enum config_id id) {
    const struct config_row *row = &config_rows[id];
    const struct client *client = call->session != NULL ? call_client(call) : NULL;
    int64_t protection = CONFIG_NUMBER(&client->server->config, ENABLE_PROTECTED_CONFIGS);
    bool is_open = protection == 1 || (protection == 2 && client->is_local);
    if ((row->flags & CONFIG_PROTECTED) != 0 && !is_open) return "can't set protected config";
    if (is_beyond_witness(call, id))
        return "this node is a witness: change cluster settings on a data node";
    if (id == CONFIG_REQUIREPASS_ROW && is_on_witness(call) && has_configured_default(call))
        return "this witness has its default user from user or aclfile: edit that, and restart it";
    if (id == CONFIG_RAFT_SECRET_ROW) return why_secret_is_locked(call);
    bool may_try = (row->flags & (CONFIG_MUTABLE | CONFIG_PROTECTED)) != 0;
    return may_try ? NULL : "can't set immutable config";
}

static void refuse_set(struct command_call *call, struct bytes name, struct bytes reason) {
    reply_error_format(call->reply,
                       "ERR CONFIG SET failed (possibly related to argument '%.*s') - %.*s",
                       (int)name.size, name.data, (int)reason.size, reason.data);
}

/* The directive that rules out the durability that this value promises, or NULL. */
static const char *why_not_durable(const struct config *wanted, enum config_id id) {
    if (id == CONFIG_APPENDFSYNC_ROW && CONFIG_NUMBER(wanted, APPENDFSYNC) == CONFIG_SYNC_ALWAYS)
        return config_why_unsynced(wanted);
    bool needs_log = id == CONFIG_APPENDONLY_ROW ? CONFIG_IS_ON(wanted, APPENDONLY)
                                                 : memory_only_conflicts_with(wanted, id);
    return needs_log && config_is_memory_only(wanted) ? "raft-log" : NULL;
}

/* Whether there is a secret decides which ports are open and which certificates are accepted. */
static bool check_secret(const struct server *server, const struct config *wanted,
                         struct buffer *error) {
    if ((CONFIG_BYTES(&server->config, RAFT_SECRET).size == 0) ==
        (CONFIG_BYTES(wanted, RAFT_SECRET).size == 0))
        return true;
    buffer_append_format(error, "a running node can't add or remove the secret: edit the "
                                "configuration of all nodes, and restart them together");
    return false;
}

/* The names of modules, including "all", are those of the cluster's feature level. */
static bool take_value(const struct command_call *call, struct config *wanted, enum config_id id,
                       struct bytes value, struct buffer *error) {
    int64_t modules = 0;
    bool is_modules = id == CONFIG_ENABLED_MODULES_ROW;
    if (is_modules &&
        !modules_parse_at_level(value, level_of_proposals(call->storages), &modules, error))
        return false;
    if (!config_assign(wanted, id, CONFIG_FROM_CLIENT, &value, 1, error)) return false;
    if (is_modules) wanted->values[id].number = modules;
    if (id == CONFIG_RAFT_SECRET_ROW) return check_secret(call_server(call), wanted, error);
    const char *obstacle = why_not_durable(wanted, id);
    if (obstacle != NULL) {
        buffer_append_format(error, "this node has %s no: remove that, and restart it", obstacle);
        return false;
    }
    return id != CONFIG_CLUSTER_ROW || placement_take_list(call_server(call), wanted, error);
}

/* Puts all pairs into `wanted`; false after an error reply. */
static bool take_pairs(struct command_call *call, struct config *wanted) {
    bool seen[CONFIG_ROW_COUNT] = {false};
    if (call->count % 2 != 0) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    /* Unknown names are told before any value is looked at. */
    for (uint32_t i = 2; i < call->count; i += 2) {
        if (is_known(call->args[i])) continue;
        reply_error_format(call->reply,
                           "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                           (int)call->args[i].size, call->args[i].data);
        return false;
    }
    struct buffer error = {0};
    for (uint32_t i = 2; i < call->count && error.size == 0; i += 2) {
        enum config_id id = config_find(call->args[i]);
        const char *locked = why_locked(call, id);
        if (seen[id]) locked = "duplicate parameter";
        seen[id] = true;
        if (locked != NULL)
            buffer_append_bytes(&error, bytes_of_text(locked));
        else if (!take_value(call, wanted, id, call->args[i + 1], &error))
            CHECK(error.size > 0);
        if (error.size > 0) refuse_set(call, call->args[i], buffer_bytes(&error));
        wanted->names_contents |= (config_rows[id].flags & CONFIG_CONTENTS) != 0;
    }
    if (error.size == 0 && wanted->values[CONFIG_CLUSTER_MEET_ROW].size > 0 &&
        seen[CONFIG_CLUSTER_MEET_ROW] && !cluster_directives_check_claim(wanted, &error))
        refuse_set(call, BYTES("cluster-meet"), buffer_bytes(&error));
    bool done = error.size == 0;
    buffer_clear(&error);
    return done;
}

static const char *why_without_effect(const struct config *config, const struct config *wanted,
                                      enum config_id id) {
    int64_t number = wanted->values[id].number;
    if ((config_rows[id].flags & CONFIG_REFUSED) != 0) return NULL; /* what it says is so */
    if (id == CONFIG_APPENDONLY_ROW && number == 0 && !config_is_memory_only(config))
        return CONFIG_NOTE_LOG;
    if (id == CONFIG_IO_THREADS_ROW && !config_is_equal(config, wanted, id))
        return "it applies at the next start, after CONFIG REWRITE";
    return config_note(config, id);
}

/* Such a value is stored, because configuration tools repeat CONFIG SET until they read it back. */
static void note_without_effect(struct command_call *call, const struct config *wanted) {
    struct server *server = call_server(call);
    for (uint32_t i = 2; i + 1 < call->count; i += 2) {
        enum config_id id = config_find(call->args[i]);
        const char *why = why_without_effect(&server->config, wanted, id);
        if (why == NULL) continue;
        struct bytes value = config_rows[id].flags & CONFIG_SECRET
                                 ? BYTES("...")
                                 : bytes_slice(call->args[i + 1], 0, 128);
        log_line(&server->log,
                 config_is_unenforced(wanted, id) ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                 "Without effect: CONFIG SET %s %.*s (%s)", config_rows[id].name, (int)value.size,
                 value.data, why);
    }
}

/* NULL: it is not about requirepass. */
static const struct bytes *find_password(const struct command_call *call) {
    for (uint32_t i = 2; i + 1 < call->count; i += 2)
        if (config_find(call->args[i]) == CONFIG_REQUIREPASS_ROW) return &call->args[i + 1];
    return NULL;
}

/* On a data node, requirepass is the default user's password. */
static bool sets_password(const struct command_call *call) {
    return !is_on_witness(call) && find_password(call) != NULL;
}

/* Until a node knows the users it can't say whose password that becomes, nor tell the log. */
static const char *why_not_yet(struct command_call *call) {
    for (uint32_t i = 2; i + 1 < call->count; i += 2)
        if (config_find(call->args[i]) == CONFIG_RAFT_SECRET_ROW &&
            is_withheld(call, CONFIG_RAFT_SECRET_ROW))
            return logins_unknown_error(call_server(call));
    bool is_early = find_password(call) != NULL && !server_knows_users(call_server(call));
    return is_early ? commands_still_loading : NULL;
}

/* Redis ignores an empty requirepass that is already empty, so tools send it to servers whose
 * password is in an ACL. Unless the log ignores it too, this node's files may show that case. */
static const char *why_password_stays(const struct command_call *call) {
    const struct server *server = call_server(call);
    bool is_ignored = users_requirepass(call->storages, call->registry) == REQUIREPASS_EMPTY;
    if (!sets_password(call) || find_password(call)->size > 0 || is_ignored ||
        !auth_cache_has_empty_password(server) || !server_has_password(server) ||
        !startup_driver_has_password_of_line(server))
        return NULL;
    return "ERR requirepass is already empty on this node, and the default user's password may "
           "come from its aclfile or user line: to remove it, use ACL SETUSER default nopass";
}

/* Both are entries of the log, and one command brings one. */
static const char *why_not_together(const struct command_call *call) {
    if (call->instead_count == 0 || !sets_password(call)) return NULL;
    return "ERR requirepass is the default user's password and can't be set together with "
           "settings of the cluster";
}

/* How many words the log's part of it has, the two in front of the pairs included; 0: none. */
static uint32_t logged_words(const struct command_call *call) {
    enum { WITH_ONE_PAIR = 4 };
    return call->instead_count > 0 ? call->instead_count : sets_password(call) ? WITH_ONE_PAIR : 0;
}

/* This node's own part must not change if the log can't take the other. */
static const char *why_not_in_part(const struct command_call *call) {
    const struct replica *replica = call_server(call)->replica;
    const char *refusal = replica_serves(replica) ? replica_write_refusal(replica) : NULL;
    if (refusal != NULL || status_takes_writes(call_server(call))) return refusal;
    return replica_unavailable_error(replica);
}

static bool sets_row(const struct command_call *call, enum config_id id) {
    for (uint32_t i = 2; i + 1 < call->count; i += 2)
        if (config_find(call->args[i]) == id) return true;
    return false;
}

/* On a witness, the value stays local and has no effect. */
static bool sets_maxmemory(const struct command_call *call) {
    return sets_row(call, CONFIG_MAXMEMORY_ROW) && !is_on_witness(call);
}

/* Where a cluster setting would be refused, maxmemory is deferred: programs rely on its OK. */
static bool logs_maxmemory(const struct command_call *call) {
    return sets_maxmemory(call) && why_not_in_part(call) == NULL && !sets_password(call) &&
           !(call->is_alone && call->in_group);
}

/* This node may not have applied the latest change of a cluster setting, so the named ones go to
 * the log even if they look unchanged. Not where that would turn OK into an error, except for
 * cluster-enabled: programs may rely on that OK. */
static void mark_forced(const struct command_call *call, bool is_forced[CONFIG_ROW_COUNT]) {
    bool log_takes_them = why_not_in_part(call) == NULL && !sets_password(call) && !call->is_alone;
    for (uint32_t i = 2; i + 1 < call->count; i += 2) {
        enum config_id id = config_find(call->args[i]);
        is_forced[id] = log_takes_them || id == CONFIG_CLUSTER_ENABLED_ROW;
    }
    is_forced[CONFIG_MAXMEMORY_ROW] = logs_maxmemory(call);
}

/* This node's part is done. */
static void answer_set(struct command_call *call) {
    const struct bytes *password = find_password(call);
    if (sets_password(call)) { /* the log's part answers */
        logins_propose_password(call, *password);
        return;
    }
    if (password != NULL) auth_cache_note_password(call_server(call));
    if (call->instead_count > 0)
        call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SET);
    else
        reply_ok(call->reply);
}

static void defer_maxmemory(struct command_call *call, const struct config *wanted) {
    struct server *server = call_server(call);
    bool is_authorized = status_takes_writes(server) && !logins_is_unconfirmed(call_session(call));
    startup_driver_defer_maxmemory(server, config_maxmemory_setting(wanted), is_authorized);
    server_look_at_memory(server);
    process_memory_report_room(server);
    if (why_not_in_part(call) == NULL && call_client(call) != NULL)
        startup_driver_hold_for_maxmemory(call_client(call));
    if (identity_known(&server->identity).count > 1 && why_not_in_part(call) != NULL)
        log_line(
            &server->log, LOG_LEVEL_WARNING,
            "maxmemory was changed on this node only. The others follow when this node can write");
}

static bool lowers_maxmemory(const struct config *before, const struct config *wanted) {
    int64_t from = config_maxmemory(before), to = config_maxmemory(wanted);
    return to != 0 && (from == 0 || to < from);
}

static void try_set(struct file_work *tls_files, struct command_call *call);

static void change(struct command_call *call, const struct config *wanted, bool is_mixed,
                   struct file_work *tls_files) {
    struct server *server = call_server(call);
    if (server_lacks_tls_files(server, wanted, tls_files)) {
        call->instead_count = 0;
        file_command_run(call, (struct file_steps){.run = server_read_tls_files, .finish = try_set},
                         wanted);
        return;
    }
    struct config before;
    struct buffer error = {0};
    enum config_id wrong = 0;
    config_init(&before);
    config_copy(&before, &server->config);
    bool sets_limit_last = storages_shards(call->storages) != NULL && logs_maxmemory(call) &&
                           lowers_maxmemory(&before, wanted);
    if (!server_reconfigure(server, wanted, tls_files, &wrong, &error)) {
        refuse_set(call, bytes_of_text(config_rows[wrong].name), buffer_bytes(&error));
    } else {
        if (sets_maxmemory(call) && !logs_maxmemory(call)) defer_maxmemory(call, wanted);
        answer_set(call);
    }
    /* The rest of a pipeline waits for the limits that are checked before a write enters the log.
     */
    bool limits_writes = sets_maxmemory(call) || sets_row(call, CONFIG_MIN_REPLICAS_TO_WRITE_ROW);
    if (call->instead != NULL && (is_mixed || limits_writes) && !call->in_group)
        config_transaction_begin(server, call, &before, server_undo, sets_limit_last);
    buffer_clear(&error);
    config_clear(&before);
}

static const uint64_t names_limit_us = 5000L * 1000, names_limit_in_transaction_us = 1000L * 1000;

struct names_task {
    struct task task;
    char addresses[]; /* the new value of `bind` */
};

static bool poll_names(struct task *task, struct command_call *call) {
    const struct names_task *names = (struct names_task *)task;
    if (!bind_names_poll(call_server(call)->bind_names, names->addresses, call->waited_us,
                         names_limit_us))
        return false;
    try_set(NULL, call);
    return true;
}

static void await_names(struct command_call *call, const char *addresses) {
    size_t size = strlen(addresses) + 1;
    struct names_task *names = memory_allocate(sizeof(*names) + size);
    names->task = (struct task){.poll = poll_names, .release = task_free};
    memcpy(names->addresses, addresses, size);
    task_start(call, &names->task);
}

/* Only this client waits for the host names in `bind`. A transaction cannot be suspended. */
static bool waits_for_names(const struct command_call *call, const struct config *wanted) {
    struct server *server = call_server(call);
    const char *addresses = CONFIG_STRING(wanted, BIND);
    if (config_is_equal(&server->config, wanted, CONFIG_BIND_ROW) &&
        config_is_equal(&server->config, wanted, CONFIG_PORT_ROW) &&
        config_is_equal(&server->config, wanted, CONFIG_TLS_PORT_ROW))
        return false;
    if (call->in_group) {
        bind_names_await(server->bind_names, addresses, names_limit_in_transaction_us);
        return false;
    }
    return !bind_names_poll(server->bind_names, addresses, call->waited_us, names_limit_us);
}

/* Other clients may change the configuration while this one waits for host names or TLS files. So
 * after each wait, its pairs are applied to the current configuration and validated again. */
static void try_set(struct file_work *tls_files, struct command_call *call) {
    struct server *server = call_server(call);
    struct config wanted;
    config_store_refresh(server, 0, CONFIG_ROW_COUNT);
    config_init(&wanted);
    config_copy(&wanted, &server->config);
    wanted.system_memory = server->config.system_memory;
    bool is_taken = take_pairs(call, &wanted);
    const char *problem = is_taken ? why_not_yet(call) : NULL;
    if (is_taken && problem == NULL) problem = why_password_stays(call);
    if (is_taken && problem == NULL) problem = cluster_settings_problem(server, &wanted);
    if (problem != NULL) {
        reply_error(call->reply, problem);
    } else if (is_taken && waits_for_names(call, &wanted)) {
        await_names(call, CONFIG_STRING(&wanted, BIND));
    } else if (is_taken) {
        note_without_effect(call, &wanted);
        bool is_forced[CONFIG_ROW_COUNT] = {false};
        mark_forced(call, is_forced);
        call->instead_count =
            cluster_settings_arguments(server, &wanted, is_forced, &call->instead_args);
        /* The log's, which may refuse it. */
        if (sets_password(call))
            config_set_password(&wanted, CONFIG_BYTES(&server->config, REQUIREPASS));
        /* All or none, although the log has the last word on a part of them. */
        uint32_t logged = logged_words(call);
        bool is_mixed = logged > 0 && logged < call->count;
        bool is_sound = !is_mixed || call->instead_count == 0 || !replica_serves(server->replica) ||
                        settings_accept(call, call->instead_args, call->instead_count);
        problem = why_not_together(call);
        if (problem == NULL && is_mixed) problem = why_not_in_part(call);
        if (is_sound && problem != NULL) reply_error(call->reply, problem);
        if (!is_sound || problem != NULL)
            call->instead_count = 0; /* has answered */
        else if (call->is_alone && logged > 0)
            call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SET);
        else
            change(call, &wanted, is_mixed, tls_files);
    }
    config_clear(&wanted);
}

static bool sets_only_cluster(const struct bytes *args, uint32_t count) {
    for (uint32_t i = 2; i < count; i += 2) {
        enum config_id id = config_find(args[i]);
        if (id != CONFIG_ROW_COUNT && id != CONFIG_REQUIREPASS_ROW &&
            (config_rows[id].flags & (CONFIG_CLUSTER | CONFIG_PER_NODE)) == 0)
            return false;
    }
    return true;
}

static void run_set(struct command_call *call) {
    try_set(NULL, call);
}

/* --- the rest -------------------------------------------------------------------------------- */

static void run_resetstat(struct command_call *call) {
    server_reset_statistics(call_server(call));
    reply_ok(call->reply);
}

/* One selector must allow them all. A user who may do all that can also grant any permission. */
static bool may_administer(const struct command_call *call) {
    uint32_t number = call_session(call)->user;
    if (number == USER_OPERATOR || !users_may_bind(storages_users(call->storages), number))
        return true;
    const struct command_set *admin =
        &storages_rights(call->storages, call->registry)
             ->of_category[__builtin_ctz(rights_category(BYTES("admin")))];
    const struct user *user = storages_user(call->storages, call->registry, number);
    for (uint32_t i = 0; user != NULL && i < user->selector_count; i++) {
        uint64_t missing = 0;
        for (size_t word = 0; word < RIGHTS_WORDS; word++)
            missing |= admin->words[word] & ~user->selectors[i].commands.allowed[word];
        if (missing == 0) return true;
    }
    return false;
}

static void run_export(struct command_call *call) {
    struct server *server = call_server(call);
    if (!may_administer(call)) {
        reply_error(call->reply, "NOPERM CONFIG EXPORT needs all commands of @admin, because it "
                                 "shows secrets and renamed commands");
    } else if (logins_is_unconfirmed(call_session(call))) {
        reply_error(call->reply, logins_unknown_error(server));
    } else {
        struct buffer text = {0};
        config_store_refresh(server, 0, CONFIG_ROW_COUNT);
        config_export(&server->config, &text);
        reply_bulk(call->reply, buffer_bytes(&text));
        buffer_clear(&text);
    }
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "CHECK <directive>[=<value>]|user:<name> ...",
        "    Show what CONFIG SET and CONFIG STORE would overwrite or lose, and change nothing.",
        "EXPORT",
        "    Return a configuration file for a new member.",
        "GET <pattern>",
        "    Show each directive whose name fits the glob pattern, with its value.",
        "SET <directive> <value>",
        "    Change a directive of this node, or a setting of the whole cluster.",
        "RESETSTAT",
        "    Set this node's counters back to zero.",
        "REWRITE",
        "    Store the values in effect in this node's configuration file.",
        "STORE <directive>|user:<name> ...",
        "    Store only these, and keep the file's other lines as they are.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

#define CONFIG_FLAGS (COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE)

static const struct command config_commands[] = {
    {.id = 750,
     .name = "config",
     .run = run_config,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "2.0.0",
     .complexity = "That of the subcommand",
     .summary = "Read and change the directives of this node and the cluster's settings"},
    {.id = 751,
     .name = "config|get",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_get,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .flags = CONFIG_FLAGS | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(N*M) for N patterns and M known directives",
     .summary = "Show each directive that matches a pattern, with its value",
     .arguments = "b:parameter*(s:parameter)"},
    {.id = 752,
     .name = "config|set",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_set,
     .arity = -4,
     .place = COMMAND_SESSION,
     .only_substitutes = sets_only_cluster,
     .waits = true,
     .flags = CONFIG_FLAGS,
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(N) for N directives",
     .summary = "Change directives of this node, or settings of the whole cluster",
     .arguments = "b:parameter_value*(s:parameter s:value)"},
    {.id = 753,
     .name = "config|resetstat",
     .scope = SCOPE_NODE,
     .run = run_resetstat,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = CONFIG_FLAGS,
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(N) for N known commands",
     .summary = "Set this node's counters back to zero"},
    {.id = 754,
     .name = "config|rewrite",
     .scope = SCOPE_NODE,
     .run = config_store_run_rewrite,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = CONFIG_FLAGS | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "2.8.0",
     .complexity = "O(N) for N lines and directives",
     .summary = "Store the values in effect in this node's configuration file"},
    {.id = 756,
     .name = "config|store",
     .scope = SCOPE_NODE,
     .run = config_store_run_store,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .waits = true,
     .level = LEVEL_OF_LOCAL_COMMANDS,
     .flags = CONFIG_FLAGS | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N lines and directives",
     .summary = "Store some directives or users in this node's files, and keep the other lines",
     .arguments = "s:item*"},
    {.id = 757,
     .name = "config|check",
     .scope = SCOPE_NODE,
     .run = config_store_run_check,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .waits = true,
     .level = LEVEL_OF_LOCAL_COMMANDS,
     .flags = CONFIG_FLAGS | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N lines and directives",
     .summary = "Show what a change of directives or users would overwrite or lose",
     .arguments = "s:item*"},
    {.id = 758,
     .name = "config|export",
     .scope = SCOPE_NODE,
     .run = run_export,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .level = LEVEL_OF_LOCAL_COMMANDS,
     .flags = CONFIG_FLAGS | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N known directives",
     .summary = "Return a configuration file for a new member"},
    {.id = 755,
     .name = "config|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of CONFIG"},
};

const struct command_family *config_family(void) {
    static const struct command_family family = {config_commands, COUNT_OF(config_commands)};
    return &family;
}
