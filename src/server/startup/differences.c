/* differences.c: finds and logs the configured values that the cluster does not have. */
#include "src/server/startup/machine.h"
#include "src/server/startup/setting_values.h"
#include "storages/core/acl/users.h"

/* Until the log has its passwords, that of this node's requirepass counts. */
static void take_default_user(const struct step *step, const struct user_rules *by,
                              struct user *user) {
    const struct user *stored =
        storages_user(step->storages, step->startup->registry, USER_DEFAULT);
    if (stored == NULL)
        user_init_default(user, by);
    else
        user_copy(user, stored);
    user_settle_own(user, configured_password(&step->startup->files));
}

bool users_match_cluster(const struct step *step, const struct log_arguments *users) {
    struct user_rules by = step_user_rules(step);
    struct user standard;
    take_default_user(step, &by, &standard);
    bool is_same = storages_has_users(step->storages, &by, &standard, users->args, users->count);
    user_clear(&standard);
    return is_same;
}

static bool users_differ(const struct step *step, bool logs) {
    const struct configured *files = &step->startup->files;
    if (!files->has_acl_file && files->users.count == 0) return false;
    if (users_match_cluster(step, &files->users)) return false;
    if (logs)
        step_log(
            step, LOG_LEVEL_WARNING,
            "Without effect: %s (the cluster's users take precedence; %s; removing a line deletes "
            "its user)",
            files->has_acl_file ? CONFIG_STRING(step->startup->config, ACLFILE) : "user directives",
            files->has_acl_file
                ? "ACL LOAD replaces them with the file's, ACL SAVE writes them to the file"
                : "ACL SETUSER changes them, CONFIG REWRITE writes them to the file");
    return true;
}

static bool password_differs(const struct step *step, bool logs) {
    const struct configured *files = &step->startup->files;
    if (configured_password(files).size == 0) return false;
    struct user_rules by = step_user_rules(step);
    struct user user;
    take_default_user(step, &by, &user);
    bool is_open = (user.flags & USER_NEEDS_NO_PASSWORD) != 0 && (user.flags & USER_ON) != 0;
    bool is_overridden = configured_line(files, BYTES("default")) != NULL;
    bool is_accepted = user_accepts(&user, configured_password(files));
    user_clear(&user);
    if (!is_open && is_accepted) return false;
    if (logs)
        step_log(step, LOG_LEVEL_WARNING,
                 "Without effect: requirepass (the cluster's default user %s; %s)",
                 is_open ? "needs no password" : "does not accept it",
                 is_overridden
                     ? "as in Redis, a line for user default overrides it: put the password there, "
                       "and remove requirepass"
                     : "set the file's password with CONFIG SET requirepass, or write the "
                       "cluster's into the file");
    return true;
}

static bool setting_differs(const struct step *step, enum config_id id, bool logs) {
    const struct configured *files = &step->startup->files;
    if (id == CONFIG_MAXMEMORY_ROW) {
        int64_t limit = storages_settings(step->storages)->maxmemory;
        if (limit == MAXMEMORY_UNSET) return false;
        if (logs && !files->is_given[id] && limit != 0)
            step_log(step, LOG_LEVEL_NOTICE,
                     "The limit of an earlier CONFIG SET maxmemory applies");
    }
    if (!files->is_given[id] || configured_value(files, step->storages, id) ==
                                    setting_in_force(step->storages, id, files->values[id]))
        return false;
    if (!logs) return true;
    if (id == CONFIG_ENABLED_MODULES_ROW && files->only_adds_modules) {
        step_log(step, LOG_LEVEL_WARNING,
                 "Without effect: loadmodule (the cluster's value takes precedence; CONFIG SET "
                 "enabled-modules changes it)");
        return true;
    }
    struct buffer value = {0};
    config_print_number(id, files->values[id], &value);
    step_log(step, LOG_LEVEL_WARNING,
             "Without effect: %s %.*s (the cluster's value takes precedence; %s SET changes it, "
             "and removing the line resets it)",
             config_rows[id].name, (int)value.size, value.data,
             id == CONFIG_DATABASES_ROW ? "RAFT" : "CONFIG");
    buffer_clear(&value);
    return true;
}

const char *find_difference(const struct step *step, bool logs) {
    const char *name = NULL;
    if (users_differ(step, logs)) name = step->startup->files.has_acl_file ? "aclfile" : "user";
    if (password_differs(step, logs)) name = "requirepass";
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (id != CONFIG_RENAME_COMMAND_ROW && setting_differs(step, id, logs))
            name = config_rows[id].name;
    return name;
}
