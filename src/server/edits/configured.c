/* configured.c: see configured.h. The hashes are stored, so the way they are made cannot change. */
#include "src/server/edits/configured.h"

#include "base/hash.h"
#include "src/server/acl/logins.h"
#include "src/server/acl/user_lines.h"
#include "src/server/control/cluster_settings.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/storages.h"

void configured_clear(struct configured *files) {
    log_arguments_clear(&files->users);
}

void configured_set_directives(struct configured *files, const struct config *config) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_CLUSTER) == 0) continue;
        files->values[id] = config->values[id].number;
        files->is_given[id] = config->values[id].given;
    }
    files->only_adds_modules = config->loads_module && !CONFIG_IS_GIVEN(config, ENABLED_MODULES);
    files->is_given[CONFIG_ENABLED_MODULES_ROW] = config_chooses_modules(config);
    files->has_acl_file = CONFIG_STRING(config, ACLFILE)[0] != '\0';
    files->all_channels = CONFIG_NUMBER(config, ACL_PUBSUB_DEFAULT) == 0;
    struct bytes password = CONFIG_BYTES(config, REQUIREPASS);
    if (password.size > 0) {
        files->password[0] = '#';
        password_digest(password, files->password + 1);
    } else if (config_secret_file(config, CONFIG_REQUIREPASS_ROW) == CONFIG_ROW_COUNT) {
        memset(files->password, 0, sizeof(files->password));
    }
}

void configured_set_users(struct configured *files, const struct bytes *lines, uint32_t count) {
    log_arguments_clear(&files->users);
    log_arguments_add_all(&files->users, lines, count);
    log_arguments_end(&files->users);
}

static bool has_password(const struct configured *files) {
    return files->password[0] != '\0';
}

static struct bytes password_rule(const struct configured *files) {
    return has_password(files) ? bytes_of(files->password, sizeof(files->password))
                               : BYTES("nopass");
}

static const struct bytes *find_line(const struct log_arguments *users, struct bytes user) {
    for (uint32_t i = 0; i < users->count; i++)
        if (bytes_equal(user_line_name(users->args[i]), user)) return &users->args[i];
    return NULL;
}

static void list_users(const struct config *config, struct log_arguments *users) {
    user_lines_add(config, users);
    log_arguments_end(users);
}

static void take_written_users(struct configured *files, const struct server *server,
                               const struct config *reloaded) {
    struct log_arguments written = {0}, read = {0}, users = {0};
    list_users(&server->config, &written);
    list_users(reloaded, &read);
    for (uint32_t i = 0; i < read.count; i++) {
        struct bytes name = user_line_name(read.args[i]);
        const struct bytes *line = find_line(&written, name);
        if (line == NULL || !bytes_equal(*line, read.args[i]))
            line = find_line(&files->users, name);
        if (line != NULL) log_arguments_add(&users, *line);
    }
    log_arguments_end(&users);
    configured_set_users(files, users.args, users.count);
    log_arguments_clear(&written);
    log_arguments_clear(&read);
    log_arguments_clear(&users);
}

void configured_take_rewrite(struct configured *files, const struct server *server,
                             const struct config *reloaded) {
    const struct configured before = *files;
    configured_set_directives(files, reloaded);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!files->is_given[id] || config_is_equal(&server->config, reloaded, id)) continue;
        files->values[id] = before.values[id];
        files->is_given[id] = before.is_given[id];
    }
    if (!config_is_equal(&server->config, reloaded, CONFIG_REQUIREPASS_ROW))
        memcpy(files->password, before.password, sizeof(files->password));
    if (!files->has_acl_file) take_written_users(files, server, reloaded);
}

static struct bytes rules_of(struct bytes line) {
    return bytes_slice(line, user_line_name(line).size, SIZE_MAX);
}

/* --- items ------------------------------------------------------------------------------------ */

static uint64_t hash_user(struct bytes line) {
    uint64_t hash = 0;
    struct bytes rest = rules_of(line);
    for (struct bytes rule; user_line_next_rule(&rest, &rule);)
        hash = bytes_equal(rule, BYTES("reset")) ? 0 : hash_bytes(rule, hash);
    return hash;
}

static void put(struct config_record *record, struct bytes name, uint64_t hash) {
    config_record_item(record, name)->value = hash | 1;
}

void configured_describe(const struct configured *files, struct config_record *record) {
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        config_record_at(record, i)->value = 0;
        config_record_at(record, i)->is_unsettled = false;
    }
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (files->is_given[id])
            put(record, bytes_of_text(config_rows[id].name),
                hash_bytes(bytes_of(&files->values[id], sizeof(int64_t)), 0));
    if (files->has_config_file) put(record, ITEM_CONFIG_FILE, 0);
    if (files->has_acl_file) put(record, ITEM_ACL_FILE, 0);
    if (has_password(files)) put(record, ITEM_PASSWORD, hash_bytes(password_rule(files), 0));
    struct buffer name = {0};
    for (uint32_t i = 0; i < files->users.count; i++) {
        name.size = 0;
        buffer_append_bytes(&name, BYTES(ITEM_USER));
        buffer_append_bytes(&name, user_line_name(files->users.args[i]));
        put(record, buffer_bytes(&name), hash_user(files->users.args[i]));
    }
    buffer_clear(&name);
}

bool configured_user_of(struct bytes item, struct bytes *user) {
    if (bytes_equal(item, ITEM_PASSWORD)) item = ITEM_DEFAULT_USER;
    if (!bytes_equal(bytes_slice(item, 0, strlen(ITEM_USER)), BYTES(ITEM_USER))) return false;
    *user = bytes_slice(item, strlen(ITEM_USER), SIZE_MAX);
    return true;
}

enum config_id configured_setting_of(struct bytes item) {
    enum config_id id = config_find(item);
    bool is_shared = id != CONFIG_ROW_COUNT && (config_rows[id].flags & CONFIG_CLUSTER) != 0;
    return is_shared ? id : CONFIG_ROW_COUNT;
}

/* --- commands --------------------------------------------------------------------------------- */

static int64_t value_of(const struct configured *files, struct server *server, enum config_id id) {
    if (id != CONFIG_ENABLED_MODULES_ROW) return files->values[id];
    int64_t known = modules_of_level(storages_level(replica_storages(server->replica)));
    if (!files->is_given[id]) return known;
    int64_t kept = files->only_adds_modules ? cluster_settings_value(server, id) : 0;
    return (files->values[id] & known) | kept;
}

static void add_words(struct log_arguments *arguments, struct bytes rest) {
    for (struct bytes word; user_line_next_rule(&rest, &word);)
        log_arguments_add(arguments, word);
}

static void add_user_command(const struct configured *files, struct bytes user,
                             struct log_arguments *arguments) {
    const struct bytes *line = find_line(&files->users, user);
    bool is_deleted = line == NULL && !bytes_equal(user, BYTES("default"));
    add_words(arguments, is_deleted ? BYTES("acl deluser") : BYTES("raft user"));
    log_arguments_add(arguments, user);
    if (is_deleted) return;
    add_words(arguments,
              files->all_channels ? BYTES("allchannels reset") : BYTES("resetchannels reset"));
    add_words(arguments, line != NULL ? rules_of(*line) : BYTES("on ~* &* +@all"));
    if (line == NULL) log_arguments_add(arguments, password_rule(files));
}

void configured_add_command(const struct configured *files, struct server *server,
                            struct bytes item, struct log_arguments *arguments) {
    struct bytes user;
    if (bytes_equal(item, ITEM_PASSWORD)) {
        add_words(arguments, BYTES("raft password default allchannels resetpass"));
        log_arguments_add(arguments, password_rule(files));
    } else if (configured_user_of(item, &user)) {
        add_user_command(files, user, arguments);
    } else {
        enum config_id id = configured_setting_of(item);
        CHECK(id != CONFIG_ROW_COUNT);
        cluster_settings_add_command(server, id, value_of(files, server, id), arguments);
    }
}

/* --- differences ------------------------------------------------------------------------------ */

bool configured_users_apply(const struct configured *files, const struct server *server,
                            const struct log_arguments *users) {
    struct storages *storages = replica_storages(server->replica);
    struct user_rules by = {storages_rights(storages, server->registry), files->all_channels};
    struct user standard;
    logins_take_default(server, &standard);
    bool is_same = storages_has_users(storages, &by, &standard, users->args, users->count);
    user_clear(&standard);
    return is_same;
}

static bool users_differ(const struct configured *files, const struct server *server,
                         const struct log *log) {
    if (!files->has_acl_file && files->users.count == 0) return false;
    if (configured_users_apply(files, server, &files->users)) return false;
    if (log != NULL)
        log_line(log, LOG_LEVEL_WARNING,
                 "Without effect: %s (the cluster's users take precedence; %s)",
                 files->has_acl_file ? CONFIG_STRING(&server->config, ACLFILE) : "user directives",
                 files->has_acl_file
                     ? "ACL LOAD replaces them with the file's, ACL SAVE writes them to the file"
                     : "ACL SETUSER changes them, CONFIG REWRITE writes them to the file");
    return true;
}

static bool password_differs(const struct configured *files, const struct server *server,
                             const struct log *log) {
    if (!has_password(files)) return false;
    struct user user;
    logins_take_default(server, &user);
    bool is_open = (user.flags & USER_NEEDS_NO_PASSWORD) != 0 && (user.flags & USER_ON) != 0;
    bool is_overridden = find_line(&files->users, BYTES("default")) != NULL;
    bool is_accepted = user_accepts(&user, bytes_of(files->password + 1, PASSWORD_SIZE));
    user_clear(&user);
    if (!is_open && is_accepted && (is_overridden || !files->has_acl_file)) return false;
    const char *state = is_open       ? "needs no password"
                        : is_accepted ? "loses it at the next ACL LOAD"
                                      : "does not accept it";
    if (log != NULL)
        log_line(log, LOG_LEVEL_WARNING,
                 "Without effect: requirepass (the cluster's default user %s; %s)", state,
                 is_overridden || files->has_acl_file
                     ? "as in Redis, aclfile and user default override it: put the password there, "
                       "and remove requirepass"
                     : "CONFIG SET requirepass changes that");
    return true;
}

static bool setting_differs(const struct configured *files, struct server *server,
                            enum config_id id, const struct log *log) {
    if (!files->is_given[id] || value_of(files, server, id) == cluster_settings_value(server, id))
        return false;
    if (log == NULL) return true;
    if (id == CONFIG_ENABLED_MODULES_ROW && files->only_adds_modules) {
        log_line(log, LOG_LEVEL_WARNING,
                 "Without effect: loadmodule (the cluster's value takes precedence; CONFIG SET "
                 "enabled-modules changes it)");
        return true;
    }
    struct buffer value = {0};
    config_print_number(id, files->values[id], &value);
    log_line(log, LOG_LEVEL_WARNING,
             "Without effect: %s %.*s (the cluster's value takes precedence; %s SET changes it)",
             config_rows[id].name, (int)value.size, value.data,
             id == CONFIG_DATABASES_ROW ? "RAFT" : "CONFIG");
    buffer_clear(&value);
    return true;
}

bool configured_differs(const struct configured *files, struct server *server,
                        const struct log *log) {
    bool differs = users_differ(files, server, log);
    differs |= password_differs(files, server, log);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        differs |= setting_differs(files, server, id, log);
    return differs;
}
