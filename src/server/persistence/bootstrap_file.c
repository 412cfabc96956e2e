/* bootstrap_file.c: see bootstrap_file.h. The file holds the cluster's id on a line, then the plan.
 */
#include "src/server/persistence/bootstrap_file.h"

#include <errno.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/module_table.h"
#include "storages/core/effects/feeds.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/generic/feed_commands.h"
#include "storages/generic/settings_commands.h"
#include "storages/snapshot/rdb_read.h"

#define REMEDY "copy it from another node, or remove it"

struct bootstrap {
    struct bootstrap_plan own, merged;
    bool is_merged; /* with raft-log no: `merged` takes the place of the file */
};

/* --- this node's plan ------------------------------------------------------------------------- */

/* The two timeouts must fit together, so they always come from the same source. */
static bool is_given(const struct config *config, enum config_id id) {
    if (id == CONFIG_ENABLED_MODULES_ROW) return config_chooses_modules(config);
    if (config_has_no_choice(id)) return false;
    if (id != CONFIG_RAFT_HEARTBEAT_INTERVAL_ROW && id != CONFIG_RAFT_ELECTION_TIMEOUT_ROW)
        return config->values[id].given;
    return CONFIG_IS_GIVEN(config, RAFT_HEARTBEAT_INTERVAL) ||
           CONFIG_IS_GIVEN(config, RAFT_ELECTION_TIMEOUT);
}

struct bootstrap_plan *bootstrap_open(struct server *server) {
    server->bootstrap = memory_allocate_zeroed(sizeof(*server->bootstrap));
    struct bootstrap_plan *own = &server->bootstrap->own;
    own->is_of_witness = config_is_witness(&server->config);
    if (own->is_of_witness) return own;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_CLUSTER) == 0 || !is_given(&server->config, id))
            continue;
        own->settings[id] = (struct planned_setting){.source = SETTING_FROM_FILE,
                                                     .value = server->config.values[id].number};
    }
    return own;
}

void bootstrap_close(struct server *server) {
    memory_release(server->bootstrap);
    server->bootstrap = NULL;
}

const struct bootstrap_plan *bootstrap_own_plan(const struct server *server) {
    return &server->bootstrap->own;
}

static bool find_number(const struct rdb_reader *reader, const char *prefix, const char *name,
                        int64_t *number) {
    struct buffer field = {0};
    struct bytes value;
    buffer_append_format(&field, "%s%s", prefix, name);
    bool is_found = rdb_reader_find_pair(reader, buffer_bytes(&field), &value) &&
                    number_parse_i64(value, number);
    buffer_clear(&field);
    return is_found;
}

/* Without a log, each start takes its settings from its configuration alone, as in Redis. But the
 * import of a file chooses these, and must not change them at a restart. */
static bool is_kept_without_log(struct bytes name) {
    return bytes_equal(name, BYTES("enabled-modules")) ||
           bytes_equal(name, BYTES("redis-compatibility")) ||
           bytes_equal(name, BYTES("redis-version"));
}

/* A backup omits a setting that has the value in `omitted`. In the backup of an older version that
 * was also the default, so today's default applies instead. */
static void take_settings(struct bootstrap_plan *own, const struct rdb_reader *reader,
                          const struct storages_settings *omitted, bool is_memory_only) {
    int64_t level;
    bool is_current = find_number(reader, RDB_AUX_LEVEL, "", &level) && level >= LEVEL_OF_PARITY;
    for (uint32_t i = 0; settings_name(i) != NULL; i++) {
        struct bytes name = bytes_of_text(settings_name(i));
        struct planned_setting setting = {.source = SETTING_FROM_BACKUP,
                                          .value = settings_value(omitted, i)};
        enum config_id id = config_find(name);
        if (own->settings[id].source == SETTING_FROM_FILE) continue;
        if (config_has_no_choice(id) && id != CONFIG_REPORTED_VERSION_ROW) continue;
        /* The backup may be of a fenced cluster, or of a larger one. */
        if (id == CONFIG_MIN_REPLICAS_TO_WRITE_ROW) continue;
        if (is_memory_only && !is_kept_without_log(name)) continue;
        if (find_number(reader, RDB_AUX_SETTING, settings_name(i), &setting.value) || is_current)
            (void)bootstrap_plan_set(own, name, setting);
    }
}

bool bootstrap_take_backup(struct server *server, const struct rdb_reader *reader,
                           struct storages *storages) {
    struct bootstrap_plan *own = &server->bootstrap->own;
    struct bytes users;
    bool is_memory_only = config_is_memory_only(&server->config);
    take_settings(own, reader, storages_settings(storages), is_memory_only);
    if (is_memory_only) return true; /* As in Redis, its users come from its configuration. */
    own->restores_users = rdb_reader_find_pair(reader, BYTES(RDB_AUX_USERS), &users);
    if (own->restores_users && !storages_restore_users(storages, users)) return false;
    int64_t level, modules;
    if (find_number(reader, RDB_AUX_LEVEL, "", &level) &&
        find_number(reader, RDB_AUX_SETTING, "enabled-modules", &modules) &&
        (modules & MODULE_SEARCH) != 0)
        storages_keep_search_rights(storages, server->registry, (uint32_t)level);
    return true;
}

bool bootstrap_take_feeds(struct server *server, const struct rdb_reader *reader,
                          struct storages *storages) {
    struct bytes feeds;
    if (!rdb_reader_find_pair(reader, BYTES(RDB_AUX_FEEDS), &feeds)) return true;
    log_line(&server->log, LOG_LEVEL_NOTICE, "Restoring the backup's change feeds");
    return storages_restore_feeds(storages, feeds);
}

void bootstrap_prefer_replies(struct server *server, bool is_redis_8) {
    struct planned_setting *setting =
        &server->bootstrap->own.settings[CONFIG_REDIS_COMPATIBILITY_ROW];
    if (setting->source == SETTING_DEFAULT)
        *setting = (struct planned_setting){.source = SETTING_FROM_BACKUP,
                                            .value = is_redis_8 ? COMPATIBILITY_REDIS_8
                                                                : COMPATIBILITY_REDIS_7_0};
}

void bootstrap_need_modules(struct server *server, uint8_t modules) {
    struct planned_setting *setting = &server->bootstrap->own.settings[CONFIG_ENABLED_MODULES_ROW];
    if (setting->source == SETTING_DEFAULT)
        *setting = (struct planned_setting){.source = SETTING_FROM_BACKUP,
                                            .value = modules_implied_by(modules)};
}

/* --- the file --------------------------------------------------------------------------------- */

static bool remove_file(void) {
    return unlink(BOOTSTRAP_FILE_NAME) == 0 ? file_sync_directory(".") : errno == ENOENT;
}

bool bootstrap_store(struct server *server, const struct identity *identity,
                     const struct bootstrap_plan *plans, struct buffer *error) {
    struct bootstrap_plan merged;
    bool is_done;
    bool has_source = CONFIG_STRING(&server->config, REPLICAOF)[0] != '\0';
    bool has_plan = plans != NULL && !config_is_witness(&server->config) &&
                    (bootstrap_plan_merge(plans, identity->member_count, &merged) || has_source);
    if (config_is_memory_only(&server->config)) {
        server->bootstrap->is_merged = has_plan;
        if (has_plan) server->bootstrap->merged = merged;
        return true;
    }
    if (has_plan) {
        char cluster[2 * IDENTITY_ID_SIZE + 1];
        struct buffer text = {0};
        identity_print_id(identity->cluster, IDENTITY_ID_SIZE, cluster);
        buffer_append_format(&text, "%s\n", cluster);
        bootstrap_plan_encode(&merged, &text);
        is_done = text_file_replace(BOOTSTRAP_FILE_NAME, buffer_bytes(&text), 0600);
        buffer_clear(&text);
    } else {
        is_done = remove_file();
    }
    if (!is_done)
        buffer_append_format(
            error, "can't write %s/" BOOTSTRAP_FILE_NAME ": %s", server->directory,
            node_file_error(BOOTSTRAP_FILE_NAME, "free disk space, or repair the disk").text);
    return is_done;
}

static bool decode_file(const struct server *server, struct bytes text,
                        struct bootstrap_plan *plan) {
    char cluster[2 * IDENTITY_ID_SIZE + 1];
    struct bytes line;
    identity_print_id(server->identity.cluster, IDENTITY_ID_SIZE, cluster);
    return config_next_line(&text, &line) && bytes_equal(line, bytes_of_text(cluster)) &&
           bootstrap_plan_decode(text, plan);
}

bool bootstrap_load(struct server *server, const struct bootstrap_plan **plan,
                    struct buffer *error) {
    *plan = server->bootstrap->is_merged ? &server->bootstrap->merged : NULL;
    struct buffer text = {0};
    bool is_read = own_files_read(&server->config, BOOTSTRAP_FILE_NAME, &text);
    bool is_absent = !is_read && errno == ENOENT;
    struct file_error problem = {"it is corrupt or belongs to another cluster: " REMEDY};
    if (!is_read) problem = node_file_error(BOOTSTRAP_FILE_NAME, REMEDY);
    bool is_usable =
        is_read && decode_file(server, buffer_bytes(&text), &server->bootstrap->merged);
    buffer_clear(&text);
    if (is_absent) return true;
    if (!is_usable) {
        buffer_append_format(error, "can't use %s/" BOOTSTRAP_FILE_NAME ": %s", server->directory,
                             problem.text);
        return false;
    }
    *plan = &server->bootstrap->merged;
    return true;
}
