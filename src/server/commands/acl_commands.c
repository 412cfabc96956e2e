/* acl_commands.c: ACL: users as they are shown, made and tried; categories of commands.
 *
 * SETUSER is on its way into the log here: passwords become digests, and RAFT USER stands there in
 * its place. */
#include <stdlib.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/server/acl/logins.h"
#include "src/server/acl/user_files.h"
#include "src/server/client/file_command.h"
#include "src/server/commands/commands.h"
#include "src/server/config/log_arguments.h"
#include "src/server/control/startup_driver.h"
#include "src/server/monitor/acl_log.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/user_commands.h"

/* --- showing users ------------------------------------------------------------------------------
 */

static const struct rights *rights_of(const struct command_call *call) {
    return storages_rights(call->storages, call->registry);
}

/* A copy of what the user of this name has; false: there is none. */
static bool take_user(const struct command_call *call, struct bytes name, struct user *user) {
    const struct account *account = storages_find_user(call->storages, name);
    bool is_default = bytes_equal(name, BYTES("default"));
    if (is_default)
        logins_take_default(call_server(call), user);
    else if (account != NULL)
        user_copy(user, storages_user(call->storages, call->registry, account->number));
    return is_default || account != NULL;
}

static int compare_names(const void *one, const void *other) {
    return bytes_compare(*(const struct bytes *)one, *(const struct bytes *)other);
}

/* In Redis's order; the array is the caller's to release. */
static struct bytes *list_names(const struct command_call *call, uint32_t *count) {
    const struct users *users = storages_users(call->storages);
    struct bytes *names = memory_allocate((users_count(users) + 1) * sizeof(*names));
    *count = 0;
    if (users->standard == NULL) names[(*count)++] = BYTES("default");
    for (uint32_t i = 0; i < users_count(users); i++)
        names[(*count)++] = account_name(users_at(users, i));
    qsort(names, *count, sizeof(*names), compare_names);
    return names;
}

static void run_whoami(struct command_call *call) {
    reply_bulk(call->reply, storages_user_name(call->storages, call_session(call)->user));
}

static void run_users(struct command_call *call) {
    uint32_t count;
    struct bytes *names = list_names(call, &count);
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++)
        reply_bulk(call->reply, names[i]);
    memory_release(names);
}

/* Redis 8 shows sanitize-payload, the default, unless the opposite was set. It also shows rules for
 * commands that have no effect. */
static bool take_shown_user(const struct command_call *call, struct bytes name, struct user *user) {
    if (!take_user(call, name, user)) return false;
    if (!storages_replies_as_redis_8(call->storages)) return true;
    if ((user->flags & USER_SKIPS_SANITIZING) == 0) user->flags |= USER_SANITIZES;
    for (uint32_t i = 0; i < user->selector_count; i++)
        command_rules_show_given(&user->selectors[i].commands);
    return true;
}

/* As a file has it: "user NAME RULES". */
static void print_user(const struct command_call *call, struct bytes name,
                       void (*print_rules)(const struct user *, struct buffer *),
                       struct buffer *line) {
    struct user user;
    bool is_there = take_shown_user(call, name, &user);
    CHECK(is_there);
    buffer_append_bytes(line, BYTES("user "));
    buffer_append_bytes(line, name);
    buffer_append_byte(line, ' ');
    print_rules(&user, line);
    user_clear(&user);
}

static void run_list(struct command_call *call) {
    uint32_t count;
    struct bytes *names = list_names(call, &count);
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        struct buffer line = {0};
        print_user(call, names[i], user_print, &line);
        reply_bulk(call->reply, buffer_bytes(&line));
        buffer_clear(&line);
    }
    memory_release(names);
}

void acl_print_users(const struct command_call *call, struct buffer *text) {
    uint32_t count;
    struct bytes *names = list_names(call, &count);
    for (uint32_t i = 0; i < count; i++) {
        print_user(call, names[i], user_print_for_file, text);
        buffer_append_byte(text, '\n');
    }
    memory_release(names);
}

static void reply_part(struct reply *reply, const char *name, struct buffer *text) {
    reply_bulk_text(reply, name);
    reply_bulk(reply, buffer_bytes(text));
    text->size = 0;
}

/* `databases` appears only if it restricts something, so other users look as they do in Redis. */
static uint64_t selector_parts(const struct selector *selector) {
    return selector->databases.is_restricted ? 4 : 3;
}

static void reply_selector(struct reply *reply, const struct selector *selector) {
    struct buffer text = {0};
    command_rules_print(&selector->commands, &text);
    reply_part(reply, "commands", &text);
    selector_print_keys(selector, &text);
    reply_part(reply, "keys", &text);
    selector_print_channels(selector, &text);
    reply_part(reply, "channels", &text);
    if (selector->databases.is_restricted) {
        database_rules_print(&selector->databases, &text);
        if (bytes_equal(buffer_bytes(&text), BYTES("resetdbs"))) text.size = 0;
        reply_part(reply, "databases", &text);
    }
    buffer_clear(&text);
}

static void reply_flags(struct reply *reply, uint32_t flags) {
    reply_bulk_text(reply, "flags");
    reply_set(reply, (uint64_t)__builtin_popcount(flags));
    for (uint32_t i = 0; i < USER_FLAGS; i++)
        if (flags >> i & 1) reply_bulk_text(reply, user_flag_name(i));
}

static void run_getuser(struct command_call *call) {
    struct reply *reply = call->reply;
    struct user user;
    if (!take_shown_user(call, call->args[2], &user)) {
        reply_null(reply);
        return;
    }
    reply_map(reply, 3 + selector_parts(&user.selectors[0]));
    reply_flags(reply, user.flags);
    reply_bulk_text(reply, "passwords");
    reply_array(reply, user.passwords.size / PASSWORD_SIZE);
    for (size_t at = 0; at < user.passwords.size; at += PASSWORD_SIZE)
        reply_bulk(reply, bytes_of(user.passwords.data + at, PASSWORD_SIZE));
    reply_selector(reply, &user.selectors[0]);
    reply_bulk_text(reply, "selectors");
    reply_array(reply, user.selector_count - 1);
    for (uint32_t i = 1; i < user.selector_count; i++) {
        reply_map(reply, selector_parts(&user.selectors[i]));
        reply_selector(reply, &user.selectors[i]);
    }
    user_clear(&user);
}

/* --- making and trying them ---------------------------------------------------------------------
 */

static bool is_open_to_channels(const struct command_call *call) {
    return CONFIG_NUMBER(&call_server(call)->config, ACL_PUBSUB_DEFAULT) == 0 /* allchannels */;
}

static bool has_rule(const struct command_call *call, struct bytes hidden) {
    struct buffer rule = {0};
    bool is_there = false;
    for (uint32_t i = 3; i < call->count; i++) {
        rule.size = 0;
        password_hide(call->args[i], &rule);
        is_there |= bytes_equal(buffer_bytes(&rule), hidden);
    }
    buffer_clear(&rule);
    return is_there;
}

/* "<secret" takes away what this node has of its own: the log has to know of it first. Whether that
 * counts still is decided there. */
static void tell_own(const struct command_call *call, struct log_arguments *arguments) {
    struct bytes password = CONFIG_BYTES(&call_server(call)->config, REQUIREPASS);
    if (!bytes_equal(call->args[2], BYTES("default")) || password.size == 0) return;
    char rule[1 + PASSWORD_SIZE] = "!";
    password_digest(password, rule + 1);
    if (!has_rule(call, bytes_of(rule, sizeof(rule)))) return;
    rule[0] = '<';
    log_arguments_add(arguments, bytes_of(rule, sizeof(rule)));
}

static void run_setuser(struct command_call *call) {
    struct server *server = call_server(call);
    struct log_arguments *arguments = server->user_arguments;
    bool is_open = is_open_to_channels(call);
    log_arguments_clear(arguments);
    log_arguments_add(arguments, BYTES("raft"));
    log_arguments_add(arguments, BYTES("user"));
    log_arguments_add(arguments, call->args[2]);
    log_arguments_add(arguments, is_open ? BYTES("allchannels") : BYTES("resetchannels"));
    tell_own(call, arguments);
    for (uint32_t i = 3; i < call->count; i++)
        log_arguments_add_rule(arguments, call->args[i]);
    log_arguments_end(arguments);
    call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_USER);
    call->instead_args = arguments->args;
    call->instead_count = arguments->count;
}

static void reply_verdict(struct command_call *call, const struct acl_request *judged,
                          enum acl_verdict verdict, uint32_t at) {
    static const char *const kinds[] = {[VERDICT_NO_KEY] = "key", [VERDICT_NO_CHANNEL] = "channel"};
    struct buffer text = {0};
    if (storages_replies_as_redis_8(call->storages))
        buffer_append_format(&text, "User %.*s", (int)call->args[2].size, call->args[2].data);
    else
        buffer_append_bytes(&text, BYTES("This user"));
    if (verdict == VERDICT_NO_COMMAND)
        buffer_append_format(
            &text, " has no permissions to run the '%s' command",
            command_of_argument(judged->command, judged->args, judged->count, at)->name);
    else if (verdict == VERDICT_NO_DATABASE)
        buffer_append_format(&text, " has no permissions to access database %.*s",
                             (int)judged->args[at].size, judged->args[at].data);
    else
        buffer_append_format(&text, " has no permissions to access the '%.*s' %s",
                             (int)judged->args[at].size, judged->args[at].data, kinds[verdict]);
    reply_bulk(call->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void run_dryrun(struct command_call *call) {
    struct acl_request judged = {.args = call->args + 3,
                                 .count = call->count - 3,
                                 .db = call->db,
                                 .storages = call->storages,
                                 .databases =
                                     (uint32_t)storages_settings(call->storages)->databases};
    struct user user;
    uint32_t at = 0;
    judged.command = command_lookup(command_names(call->registry), judged.args, judged.count);
    if (judged.command != NULL && (judged.command->module & call->hidden_modules) != 0)
        judged.command = NULL;
    if (!take_user(call, call->args[2], &user)) {
        reply_error_format(call->reply, "ERR User '%.*s' not found", (int)call->args[2].size,
                           call->args[2].data);
        return;
    }
    if (judged.command == NULL) {
        reply_error_format(call->reply, "ERR Command '%.*s' not found", (int)judged.args[0].size,
                           judged.args[0].data);
    } else if (!command_arity_fits(judged.command, judged.count)) {
        command_reply_wrong_arity(judged.command, call->reply);
    } else {
        if (judged.command->id == COMMAND_ID_ONCE)
            once_restore_name(command_names(call->registry), judged.args, judged.count);
        enum acl_verdict verdict = acl_check(&user, rights_of(call), &judged, &at);
        if (verdict == VERDICT_ALLOWED)
            reply_ok(call->reply);
        else
            reply_verdict(call, &judged, verdict, at);
    }
    user_clear(&user);
}

/* --- the file -----------------------------------------------------------------------------------
 */

/* False after an error reply. */
static bool has_file(struct command_call *call) {
    if (CONFIG_STRING(&call_server(call)->config, ACLFILE)[0] != '\0') return true;
    reply_error(call->reply,
                "ERR This Redis instance is not configured to use an ACL file. You may want to "
                "specify users via the ACL SETUSER command and then issue a CONFIG REWRITE "
                "(assuming you have a Redis configuration file set) in order to store users in the "
                "Redis configuration.");
    return false;
}

static void name_file(struct file_work *work, const struct command_call *call) {
    const char *name = CONFIG_STRING(&call_server(call)->config, ACLFILE);
    buffer_append(&work->path, name, strlen(name) + 1);
}

static bool read_file(struct file_work *work) {
    return user_files_fetch(work->path.data, &work->text, &work->error);
}

/* RAFT USERS needs a line, also for a file without users. */
static void add_default_user(const struct command_call *call, struct log_arguments *arguments) {
    struct buffer line = {0};
    print_user(call, BYTES("default"), user_print_for_file, &line);
    log_arguments_add(arguments, bytes_slice(buffer_bytes(&line), strlen("user "), SIZE_MAX));
    buffer_clear(&line);
}

static void finish_load(struct file_work *work, struct command_call *call) {
    enum { HEAD_COUNT = 4 };
    struct server *server = call_server(call);
    struct log_arguments *arguments = server->user_arguments;
    bool is_open = is_open_to_channels(call);
    struct user_rules by = {rights_of(call), is_open};
    log_arguments_clear(arguments);
    log_arguments_add(arguments, BYTES("raft"));
    log_arguments_add(arguments, BYTES("users"));
    log_arguments_add(arguments, BYTES("all"));
    log_arguments_add(arguments, is_open ? BYTES("allchannels") : BYTES("resetchannels"));
    if (work->has_succeeded && user_files_read_text(work->path.data, buffer_bytes(&work->text), &by,
                                                    arguments, &work->error)) {
        if (arguments->count == HEAD_COUNT) add_default_user(call, arguments);
        log_arguments_end(arguments);
        startup_driver_note_acl_load(server, buffer_bytes(&work->text));
        call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_USERS);
        call->instead_args = arguments->args;
        call->instead_count = arguments->count;
    } else {
        reply_error_format(call->reply, "ERR %.*s", (int)work->error.size, work->error.data);
    }
}

static void run_load(struct command_call *call) {
    if (has_file(call))
        file_command_run(call, (struct file_steps){name_file, read_file, finish_load}, NULL);
}

static void prepare_save(struct file_work *work, const struct command_call *call) {
    name_file(work, call);
    acl_print_users(call, &work->text);
}

static bool write_file(struct file_work *work) {
    if (user_files_write(work->path.data, buffer_bytes(&work->text))) return true;
    buffer_append_format(&work->error, "%s", file_replace_error(work->path.data, NULL).text);
    return false;
}

static void finish_save(struct file_work *work, struct command_call *call) {
    struct server *server = call_server(call);
    if (work->has_succeeded) {
        startup_driver_note_acl_save(server, buffer_bytes(&work->text));
        startup_driver_reply_ok(call);
    } else {
        log_line(&server->log, LOG_LEVEL_WARNING, "ACL SAVE can't write %s: %.*s", work->path.data,
                 (int)work->error.size, work->error.data);
        reply_error_format(call->reply,
                           "ERR There was an error trying to save the ACLs. Please check the "
                           "server logs for more information (can't write the aclfile: %s)",
                           strerror(work->error_number));
    }
}

static void run_save(struct command_call *call) {
    if (!has_file(call)) return;
    if (server_knows_users(call_server(call)) && !call_server(call)->startup->has_edits)
        file_command_run(call, (struct file_steps){prepare_save, write_file, finish_save}, NULL);
    else
        reply_error(call->reply, commands_still_loading);
}

/* --- categories and passwords ----------------------------------------------------------------- */

static bool reply_if_in_category(struct reply *reply, const struct command *command,
                                 const char *category) {
    if (!command_has_category(command, category)) return false;
    reply_bulk_text(reply, command->name);
    return true;
}

static void reply_category(struct command_call *call, const char *category) {
    size_t mark = reply_deferred_open(call->reply);
    uint64_t found = 0;
    for (uint32_t i = 0; i < command_registry_count(call->registry); i++) {
        const struct command *command = command_registry_at(call->registry, i);
        if (command_is_container(call->registry, command)) continue;
        if ((command->module & call->hidden_modules) != 0) continue;
        found += reply_if_in_category(call->reply, command, category);
        for (uint32_t part = 0; part < command->part_count; part++)
            found += reply_if_in_category(call->reply, &command->parts[part], category);
    }
    reply_deferred_array(call->reply, mark, found);
}

/* Redis 7.0 lists no categories of modules, even if it has loaded some. */
static void reply_categories(struct command_call *call, const char *const *names, uint32_t count) {
    uint8_t unlisted = call->replies_as_redis_8 ? call->hidden_modules : MODULES_ALL;
    size_t mark = reply_deferred_open(call->reply);
    uint64_t listed = 0;
    for (uint32_t i = 0; i < count; i++) {
        if ((command_category_module(i) & unlisted) != 0) continue;
        reply_bulk_text(call->reply, names[i]);
        listed++;
    }
    reply_deferred_array(call->reply, mark, listed);
}

static void run_cat(struct command_call *call) {
    const char *names[COMMAND_CATEGORIES_MAX];
    uint32_t count = command_category_names(names);
    if (call->count > 3) {
        command_refuse_arguments(call);
        return;
    }
    if (call->count == 2) {
        reply_categories(call, names, count);
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!command_option(call, 2, names[i])) continue;
        if ((command_category_module(i) & call->hidden_modules) != 0) break;
        reply_category(call, names[i]);
        return;
    }
    reply_error_format(call->reply, "ERR Unknown category '%.*s'", (int)call->args[2].size,
                       call->args[2].data);
}

static void run_genpass(struct command_call *call) {
    enum { BITS_MAX = 4096 };
    int64_t bits = 256;
    if (call->count > 3) {
        command_refuse_arguments(call);
        return;
    }
    if (call->count == 3 && !command_integer(call, 2, &bits)) return;
    if (bits <= 0 || bits > BITS_MAX) {
        reply_error(call->reply, "ERR ACL GENPASS argument must be the number of bits for the "
                                 "output password, a positive number up to 4096");
        return;
    }
    unsigned char random[BITS_MAX / 8];
    char text[BITS_MAX / 4 + 1];
    size_t digits = (size_t)(bits + 3) / 4;
    entropy_fill(random, sizeof(random));
    for (size_t i = 0; i < digits; i++)
        text[i] = "0123456789abcdef"[random[i / 2] >> (i % 2 * 4) & 15];
    reply_bulk(call->reply, bytes_of(text, digits));
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "CAT [<category>]",
        "    Name the categories that rules can use with @, or the members of <category>.",
        "DELUSER <username> [<username> ...]",
        "    Delete these users from every node, and close their connections.",
        "DRYRUN <username> <command> [<arg> ...]",
        "    Reply with OK, or with the reason why the user would be denied. Nothing is run.",
        "GETUSER <username>",
        "    Show one user's flags, password hashes and permissions.",
        "GENPASS [<bits>]",
        "    Return random hexadecimal digits for use as a password: 256 bits by default, and at",
        "    most 4096.",
        "LIST",
        "    Print every user as a line of an ACL file.",
        "LOAD",
        "    Replace the cluster's users with those in this node's aclfile.",
        "LOG [<count> | RESET]",
        "    Show or clear this node's record of denied commands and failed logins.",
        "SAVE",
        "    Write the cluster's users to this node's aclfile.",
        "SETUSER <username> <attribute> [<attribute> ...]",
        "    Apply these rules, in order, on every node. A new user starts without permissions.",
        "USERS",
        "    Show the names of the cluster's users.",
        "WHOAMI",
        "    Show as which user this connection is logged in.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- rows ---------------------------------------------------------------------------------------
 */

static bool always(const struct bytes *args, uint32_t count) {
    (void)args;
    (void)count;
    return true;
}

#define OPEN_FLAGS (COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE)
#define ADMIN_FLAGS (OPEN_FLAGS | COMMAND_ADMIN)

static const struct command acl_commands[] = {
    {.id = 820,
     .name = "acl",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "6.0.0",
     .complexity = "That of the subcommand",
     .summary = "Manage the cluster's users and their permissions"},
    {.id = 821,
     .name = "acl|whoami",
     .scope = SCOPE_NODE,
     .run = run_whoami,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = OPEN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Show as which user this connection is logged in"},
    {.id = 822,
     .name = "acl|users",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_users,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS | COMMAND_LOGS_IN | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for N users",
     .summary = "Show the names of the cluster's users"},
    {.id = 823,
     .name = "acl|list",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_list,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS | COMMAND_LOGS_IN | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for the N rules of all users",
     .summary = "Print every user as a line of an ACL file"},
    {.id = 824,
     .name = "acl|getuser",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_getuser,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS | COMMAND_LOGS_IN | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for the user's N rules",
     .summary = "Show one user's flags, password hashes and permissions",
     .arguments = "s:username"},
    {.id = 825,
     .name = "acl|cat",
     .scope = SCOPE_NODE,
     .run = run_cat,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = OPEN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for N known commands",
     .summary = "Name all command categories, or the members of one",
     .arguments = "s:categoryname?"},
    {.id = 826,
     .name = "acl|genpass",
     .scope = SCOPE_NODE,
     .run = run_genpass,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = OPEN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Return random hexadecimal digits for use as a password",
     .arguments = "i:bits?"},
    {.id = 827,
     .name = "acl|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of ACL"},
    {.id = 828,
     .name = "acl|setuser",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_setuser,
     .arity = -3,
     .place = COMMAND_SESSION,
     .only_substitutes = always,
     .flags = ADMIN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for N old and new rules",
     .summary = "Apply rules to a user on every node, and create it if it is new",
     .arguments = "s:username s:rule?*"},
    {.id = 829,
     .name = "acl|deluser",
     .scope = SCOPE_ALL_SHARDS,
     .run = users_run_delete,
     .arity = -3,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = ADMIN_FLAGS | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for N users, plus a pass over each node's connections",
     .summary = "Delete users from every node, and close their connections",
     .arguments = "s:username*"},
    {.id = 830,
     .name = "acl|dryrun",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_dryrun,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS | COMMAND_LOGS_IN | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N*M) for N keys or channels and the user's M patterns",
     .summary = "Check a command against a user's permissions, and do not run it",
     .arguments = "s:username s:command s:arg?*"},
    {.id = 831,
     .name = "acl|log",
     .scope = SCOPE_NODE,
     .run = acl_log_run,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for N records",
     .summary = "Show or clear this node's record of denied commands and failed logins",
     .arguments = "o:operation?(i:count t:reset=RESET)"},
    {.id = 832,
     .name = "acl|load",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_load,
     .arity = 2,
     .place = COMMAND_SESSION,
     .waits = true,
     .flags = ADMIN_FLAGS,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for the N rules of all users",
     .summary = "Replace the cluster's users with those in this node's aclfile"},
    {.id = 833,
     .name = "acl|save",
     .scope = SCOPE_NODE,
     .run = run_save,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = ADMIN_FLAGS | COMMAND_LOGS_IN | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "6.0.0",
     .complexity = "O(N) for the N rules of all users",
     .summary = "Write the cluster's users to this node's aclfile"},
};

const struct command_family *acl_family(void) {
    static const struct command_family family = {acl_commands, COUNT_OF(acl_commands)};
    return &family;
}
