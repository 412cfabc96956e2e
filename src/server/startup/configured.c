/* configured.c: see configured.h. The hashes are stored, so the way they are made cannot change. */
#include "src/server/startup/configured.h"

#include "base/hash.h"
#include "src/server/config/user_lines.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/settings_commands.h"

void configured_clear(struct configured *files) {
    log_arguments_clear(&files->users);
    log_arguments_clear(&files->user_lines);
}

static void note_overridden_lines(struct configured *files, const struct config *config) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct config_value *value = &config->values[id];
        files->overridden[id] =
            value->overrides ? replaced_hash_of_setting(value->overridden) | 1 : 0;
    }
    char digest[PASSWORD_SIZE];
    if (config->overridden_password.size > 0) /* The first hash takes OpenSSL a millisecond. */
        password_digest(buffer_bytes(&config->overridden_password), digest);
    files->overridden[CONFIG_REQUIREPASS_ROW] =
        config->overridden_password.size > 0
            ? configured_hash_of_password(bytes_of(digest, sizeof(digest)))
            : 0;
    log_arguments_clear(&files->user_lines);
    user_lines_add_all(config, &files->user_lines);
    log_arguments_end(&files->user_lines);
}

static int64_t standard_value(enum config_id id) {
    struct config usual;
    config_init(&usual);
    int64_t value = usual.values[id].number;
    config_clear(&usual);
    return value;
}

void configured_set_directives(struct configured *files, const struct config *config) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_CLUSTER) == 0) continue;
        bool is_ignored = config_has_no_choice(id);
        files->values[id] = is_ignored ? standard_value(id) : config->values[id].number;
        files->is_given[id] = !is_ignored && config->values[id].given;
    }
    files->is_given[CONFIG_MAXMEMORY_ROW] = CONFIG_IS_GIVEN(config, MAXMEMORY);
    files->values[CONFIG_MAXMEMORY_ROW] =
        CONFIG_IS_GIVEN(config, MAXMEMORY) ? config_maxmemory_setting(config) : MAXMEMORY_UNSET;
    note_overridden_lines(files, config);
    files->only_adds_modules = config->loads_module && !CONFIG_IS_GIVEN(config, ENABLED_MODULES);
    files->is_given[CONFIG_ENABLED_MODULES_ROW] = config_chooses_modules(config);
    files->has_acl_file = CONFIG_STRING(config, ACLFILE)[0] != '\0';
    files->has_source = CONFIG_STRING(config, REPLICAOF)[0] != '\0';
    files->all_channels = CONFIG_NUMBER(config, ACL_PUBSUB_DEFAULT) == 0;
    struct bytes password = CONFIG_BYTES(config, REQUIREPASS);
    if (password.size > 0) {
        password_digest(password, files->password);
    } else if (config_secret_file(config, CONFIG_REQUIREPASS_ROW) == CONFIG_ROW_COUNT) {
        memset(files->password, 0, sizeof(files->password));
    }
}

void configured_set_users(struct configured *files, const struct log_arguments *users) {
    log_arguments_clear(&files->users);
    log_arguments_add_all(&files->users, users->args, users->count);
    log_arguments_end(&files->users);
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

static void take_written_users(struct configured *files, const struct config *rewritten,
                               const struct config *reloaded) {
    struct log_arguments written = {0}, read = {0}, users = {0};
    list_users(rewritten, &written);
    list_users(reloaded, &read);
    for (uint32_t i = 0; i < read.count; i++) {
        struct bytes name = user_line_name(read.args[i]);
        const struct bytes *line = find_line(&written, name);
        if (line == NULL || !bytes_equal(*line, read.args[i]))
            line = find_line(&files->users, name);
        if (line != NULL) log_arguments_add(&users, *line);
    }
    log_arguments_end(&users);
    configured_set_users(files, &users);
    log_arguments_clear(&written);
    log_arguments_clear(&read);
    log_arguments_clear(&users);
}

void configured_take_rewrite(struct configured *files, const struct config *written,
                             const struct config *reloaded) {
    const struct configured before = *files;
    configured_set_directives(files, reloaded);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!files->is_given[id] || config_is_equal(written, reloaded, id)) continue;
        files->values[id] = before.values[id];
        files->is_given[id] = before.is_given[id];
    }
    if (!config_is_equal(written, reloaded, CONFIG_REQUIREPASS_ROW))
        memcpy(files->password, before.password, sizeof(files->password));
    if (!files->has_acl_file) take_written_users(files, written, reloaded);
}

static void take_lines(struct log_arguments *lines, const struct config_items *items,
                       const struct log_arguments *newer) {
    struct log_arguments merged = {0};
    for (uint32_t i = 0; i < lines->count; i++)
        if (!config_items_have_user(items, user_line_name(lines->args[i])))
            log_arguments_add(&merged, lines->args[i]);
    for (uint32_t i = 0; i < newer->count; i++)
        if (config_items_have_user(items, user_line_name(newer->args[i])))
            log_arguments_add(&merged, newer->args[i]);
    log_arguments_end(&merged);
    log_arguments_clear(lines);
    *lines = merged;
}

void configured_take_items(struct configured *files, const struct config_items *items,
                           const struct config *reloaded, const struct log_arguments *users) {
    struct configured next = {0};
    memcpy(next.password, files->password, sizeof(next.password));
    configured_set_directives(&next, reloaded);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!items->has_row[id]) continue;
        files->values[id] = next.values[id];
        files->is_given[id] = next.is_given[id];
        files->overridden[id] = next.overridden[id];
    }
    if (items->has_row[CONFIG_ENABLED_MODULES_ROW])
        files->only_adds_modules = next.only_adds_modules;
    if (items->has_row[CONFIG_REPLICAOF_ROW]) files->has_source = next.has_source;
    if (items->has_row[CONFIG_ACL_PUBSUB_DEFAULT_ROW]) files->all_channels = next.all_channels;
    if (items->has_row[CONFIG_REQUIREPASS_ROW])
        memcpy(files->password, next.password, sizeof(files->password));
    take_lines(&files->users, items, users);
    take_lines(&files->user_lines, items, &next.user_lines);
    configured_clear(&next);
}

struct bytes configured_password(const struct configured *files) {
    return bytes_of(files->password, files->password[0] != '\0' ? sizeof(files->password) : 0);
}

const struct bytes *configured_line(const struct configured *files, struct bytes user) {
    return find_line(&files->users, user);
}

void configured_print_default(const struct configured *files, struct buffer *line) {
    struct bytes password = configured_password(files);
    buffer_append_format(line, "default on %s%.*s ~* &* +@all", password.size > 0 ? "#" : "nopass",
                         (int)password.size, password.data);
}

int64_t configured_default(const struct storages *storages, enum config_id id) {
    if (id == CONFIG_ENABLED_MODULES_ROW) return modules_of_level(storages_level(storages));
    return standard_value(id);
}

int64_t configured_value(const struct configured *files, struct storages *storages,
                         enum config_id id) {
    if (id != CONFIG_ENABLED_MODULES_ROW) return files->values[id];
    int64_t known = modules_of_level(storages_level(storages));
    if (!files->is_given[id]) return known;
    int64_t kept = files->only_adds_modules ? storages_settings(storages)->enabled_modules : 0;
    return (files->values[id] & known) | kept;
}

/* --- items ------------------------------------------------------------------------------------ */

static uint64_t hash_line(struct bytes line) {
    uint64_t hash = 0;
    struct bytes rest = bytes_slice(line, user_line_name(line).size, SIZE_MAX);
    for (struct bytes rule; user_line_next_rule(&rest, &rule);)
        hash = bytes_equal(rule, BYTES("reset")) ? 0 : hash_bytes(rule, hash);
    return hash;
}

uint64_t configured_hash_of_password(struct bytes digest) {
    char rule[1 + PASSWORD_SIZE] = "#";
    CHECK(digest.size == PASSWORD_SIZE);
    memcpy(rule + 1, digest.data, PASSWORD_SIZE);
    return hash_bytes(bytes_of(rule, sizeof(rule)), 0) | 1;
}

static struct config_item *item_of_line(struct config_record *record, struct bytes line) {
    struct buffer name = {0};
    buffer_append_bytes(&name, BYTES(EDIT_ITEM_USER));
    buffer_append_bytes(&name, user_line_name(line));
    struct config_item *item = config_record_item(record, buffer_bytes(&name));
    buffer_clear(&name);
    return item;
}

void configured_describe(const struct configured *files, struct config_record *record) {
    for (uint32_t i = 0; i < config_record_count(record); i++)
        config_record_at(record, i)->current = config_record_at(record, i)->overrides = 0;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        /* The lack of a maxmemory line is recorded too, because release 0.22 records neither. */
        if (!files->is_given[id] && id != CONFIG_MAXMEMORY_ROW) continue;
        struct config_item *item = config_record_item(record, bytes_of_text(config_rows[id].name));
        item->current = replaced_hash_of_setting(files->values[id]) | 1;
        item->overrides = files->overridden[id];
    }
    struct bytes digest = configured_password(files);
    struct config_item *password = config_record_item(record, ITEM_PASSWORD);
    password->current = digest.size > 0 ? configured_hash_of_password(digest) : 0;
    password->overrides = files->overridden[CONFIG_REQUIREPASS_ROW];
    config_record_item(record, ITEM_CONFIG_FILE)->current = files->has_config_file;
    config_record_item(record, ITEM_ACL_FILE)->current = files->has_acl_file;
    config_record_item(record, ITEM_SOURCE)->current = files->has_source;
    (void)config_record_item(record, ITEM_DEFAULT_USER);
    for (uint32_t i = 0; i < files->users.count; i++)
        item_of_line(record, files->users.args[i])->current = hash_line(files->users.args[i]) | 1;
    for (uint32_t i = 0; i < files->user_lines.count; i++) {
        struct config_item *item = item_of_line(record, files->user_lines.args[i]);
        uint64_t hash = hash_line(files->user_lines.args[i]) | 1;
        if (hash != item->current) item->overrides = hash;
    }
}

bool item_is_user(struct bytes item, struct bytes *user) {
    const struct bytes prefix = BYTES(EDIT_ITEM_USER);
    if (!bytes_equal(bytes_slice(item, 0, prefix.size), prefix)) return false;
    *user = bytes_slice(item, prefix.size, SIZE_MAX);
    return true;
}

enum config_id item_setting(struct bytes item) {
    enum config_id id = config_find(item);
    bool is_shared =
        id != CONFIG_ROW_COUNT && (config_rows[id].flags & (CONFIG_CLUSTER | CONFIG_PER_NODE)) != 0;
    return is_shared ? id : CONFIG_ROW_COUNT;
}

enum edit_scope item_scope(struct bytes item) {
    bool is_of_group = settings_find(item) != NULL && !setting_is_in_catalog(item);
    return is_of_group ? EDIT_SCOPE_GROUP : EDIT_SCOPE_CATALOG;
}
