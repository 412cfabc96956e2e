/* settings_commands.c: see settings_commands.h. A node's CONFIG SET of such a directive travels as
 * RAFT SET; so do the values of the founding node's file. */
#include "storages/generic/settings_commands.h"

#include <stddef.h>

#include "base/hash.h"
#include "base/number.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/core/structures/event_classes.h"
#include "storages/core/structures/renamed_commands.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/replaced_values.h"

static bool is_databases(const struct setting *setting) {
    return setting->offset == offsetof(struct storages_settings, databases);
}

static bool is_event_classes(const struct setting *setting) {
    return setting->offset == offsetof(struct storages_settings, notify_keyspace_events);
}

static bool is_policy(const struct setting *setting) {
    return setting->offset == offsetof(struct storages_settings, maxmemory_policy);
}

static bool is_cluster_enabled(const struct setting *setting) {
    return setting != NULL &&
           setting->offset == offsetof(struct storages_settings, cluster_enabled);
}

static bool is_renamed_commands(const struct setting *setting) {
    return setting != NULL &&
           setting->offset == offsetof(struct storages_settings, renamed_commands_hash);
}

static bool is_compatibility(const struct setting *setting) {
    return setting->offset == offsetof(struct storages_settings, redis_compatibility);
}

/* NX: only what the log has not told yet. */
static bool only_if_untold(const struct command_call *call) {
    return call->count % 2 != 0 && command_option(call, 2, "NX");
}

/* The reason why a setting without a choice can't have this value, or NULL. The first settings of a
 * cluster, which include the timing or have NX, may restore the version of a backup. */
static const char *why_fixed(const struct command_call *call, const struct setting *setting,
                             int64_t value) {
    struct storages_settings present = *storages_settings(call->storages), wanted = present;
    *settings_field_of(&wanted, setting) = value;
    if (!command_has_level(call, LEVEL_OF_ONE_VERSION) || is_compatibility(setting) ||
        only_if_untold(call) || present.raft_heartbeat_interval == 0)
        return NULL;
    if (compatibility_reports_redis_8(&wanted) != compatibility_reports_redis_8(&present))
        return "set redis-compatibility, which selects the version too";
    bool is_safe = wanted.lua_rename_commands != 0 && wanted.strict_scripts != STRICT_SCRIPTS_NO;
    return is_safe ? NULL : "it is always yes";
}

/* Whether the pair at `at` turns cluster mode on, and keeps the other databases in use. */
static bool keeps_databases_at(const struct command_call *call, uint32_t at) {
    int64_t value;
    return storages_has_whole_databases(call->storages) &&
           is_cluster_enabled(settings_find(call->args[at])) &&
           number_parse_i64(call->args[at + 1], &value) && value == CLUSTER_ENABLED_WITH_DATABASES;
}

static int64_t maximum_of(const struct storages *storages, const struct setting *setting) {
    bool is_modules = setting->offset == offsetof(struct storages_settings, enabled_modules);
    uint32_t level = storages_level(storages);
    return is_modules ? modules_of_level(level) : settings_maximum(setting, level);
}

/* Databases that hold keys can't be taken away. */
static bool hides_keys(const struct storages *storages, const struct setting *setting,
                       int64_t value) {
    return is_databases(setting) && storages_has_keys_from(storages, value);
}

/* The pair at `at`; false after an error reply. */
static bool read_pair(struct command_call *call, uint32_t at, const struct setting **setting,
                      int64_t *value) {
    struct bytes name = call->args[at];
    *setting = settings_find(name);
    if (*setting == NULL) {
        reply_error_format(call->reply, "ERR no setting of the cluster is called '%.*s'",
                           (int)(name.size < 128 ? name.size : 128), name.data);
        return false;
    }
    if ((*setting)->protocol > storages_level(call->storages)) {
        reply_error_format(call->reply, "ERR %s is not known to all nodes yet", (*setting)->name);
        return false;
    }
    if (is_renamed_commands(*setting)) {
        reply_error(call->reply, "ERR rename-command must be set alone, and without NX");
        return false;
    }
    if (!command_integer(call, at + 1, value)) return false;
    if (keeps_databases_at(call, at)) *value = 1;
    int64_t maximum = maximum_of(call->storages, *setting);
    if (is_policy(*setting) && *value > maximum && eviction_by_modification(*value)) {
        reply_error_format(call->reply,
                           "ERR the lrm policies require feature level %d: upgrade all nodes first",
                           LEVEL_OF_LRM);
        return false;
    }
    if (*value < (*setting)->minimum || *value > maximum) {
        reply_error_format(call->reply, "ERR %s must be between %lld and %lld inclusive",
                           (*setting)->name, (long long)(*setting)->minimum, (long long)maximum);
        return false;
    }
    if (is_databases(*setting) &&
        settings_level_of_databases(*value) > storages_level(call->storages)) {
        reply_error_format(
            call->reply,
            "ERR more than %d databases require feature level %d: upgrade all nodes first",
            STORAGES_DATABASES_DEFAULT, LEVEL_OF_PARITY);
        return false;
    }
    if (is_event_classes(*setting) &&
        event_classes_level(*value) > storages_level(call->storages)) {
        reply_error_format(
            call->reply,
            "ERR the event classes 'aocSTIV' require feature level %d: upgrade all nodes first",
            LEVEL_OF_REDIS_8);
        return false;
    }
    if (hides_keys(call->storages, *setting, *value)) {
        reply_error(call->reply, "ERR a database above that number holds keys");
        return false;
    }
    return true;
}

/* A follower has to miss more than one heartbeat before it stands for election. */
static bool fit_together(const struct storages_settings *all) {
    return all->raft_election_timeout == 0 ||
           all->raft_election_timeout >= 2 * all->raft_heartbeat_interval;
}

static uint32_t first_pair(const struct command_call *call) {
    return only_if_untold(call) ? 3 : 2;
}

static bool is_passed_over(const struct command_call *call, const struct setting *setting,
                           int64_t value) {
    /* NX may raise `databases` above the default, but never lowers it. */
    if (is_databases(setting) && value > storages_database_count(call->storages)) return false;
    return only_if_untold(call) &&
           settings_is_told(storages_settings(call->storages), bytes_of_text(setting->name));
}

static bool keeps_databases(const struct command_call *call) {
    for (uint32_t at = first_pair(call); at + 1 < call->count; at += 2)
        if (keeps_databases_at(call, at)) return true;
    return false;
}

/* False after an error reply. */
static bool allows_cluster_mode(struct command_call *call, const struct storages_settings *wanted) {
    if (wanted->cluster_enabled == 0 && !cluster_mode_may_end(call->storages)) {
        reply_error(call->reply, "ERR cluster-enabled can't be turned off while there are other "
                                 "shards: move their slots here and use CLUSTER FORGET");
        return false;
    }
    if (wanted->cluster_enabled <= storages_settings(call->storages)->cluster_enabled) return true;
    char room[CLUSTER_OBSTACLE_SIZE];
    const char *obstacle = cluster_mode_obstacle(call->storages, keeps_databases(call), room);
    if (obstacle != NULL)
        reply_error_format(call->reply, "ERR cluster-enabled can't be turned on: %s", obstacle);
    enum { SLOT_INDEX_BYTES_PER_KEY = 3 };
    return obstacle == NULL &&
           (storages_level(call->storages) < LEVEL_OF_MEMORY_GATE ||
            allowance_permits_copy(call, SLOT_INDEX_BYTES_PER_KEY *
                                             (uint64_t)storages_db_size(call->storages, 0)));
}

/* All pairs are sound, and what they lead to is; false after an error reply. */
static bool check_pairs(struct command_call *call) {
    struct storages_settings wanted = *storages_settings(call->storages);
    const struct setting *setting;
    int64_t value;
    for (uint32_t at = first_pair(call); at < call->count; at += 2) {
        if (!read_pair(call, at, &setting, &value)) return false;
        const char *reason = why_fixed(call, setting, value);
        if (reason != NULL) {
            reply_error_format(call->reply, "ERR %s can't be changed: %s", setting->name, reason);
            return false;
        }
        if (!is_passed_over(call, setting, value)) *settings_field_of(&wanted, setting) = value;
    }
    if (fit_together(&wanted)) return allows_cluster_mode(call, &wanted);
    reply_error(call->reply, "ERR raft-election-timeout has to be twice raft-heartbeat-interval at "
                             "least, eight times as by default is better");
    return false;
}

static void note_change(struct command_call *call, const struct setting *setting, int64_t value) {
    bool is_shared = setting_is_in_catalog(bytes_of_text(setting->name));
    replaced_note_setting(call->storages, is_shared ? EDIT_SCOPE_CATALOG : EDIT_SCOPE_GROUP,
                          setting, value);
}

static bool changes_renamed_commands(const struct command_call *call) {
    return call->count == 4 && is_renamed_commands(settings_find(call->args[2])) &&
           storages_level(call->storages) >= LEVEL_OF_SCRIPT_NAMES;
}

/* False after an error reply. */
static bool change_renamed_commands(struct command_call *call, bool only_checks) {
    struct renamed_commands changed = {0};
    bool is_valid =
        renamed_commands_change(storages_renamed_commands(call->storages), call->args[3], &changed);
    if (!is_valid) {
        reply_error(call->reply, "ERR rename-command takes words such as -keys, which gives that "
                                 "command back to scripts, or an empty text for all commands");
    } else if (!only_checks) {
        note_change(call, settings_find(call->args[2]), renamed_commands_hash(&changed));
        (void)storages_load_renamed_commands(call->storages, buffer_bytes(&changed.entries));
        storages_mix_digest(call->storages, (uint64_t)renamed_commands_hash(&changed));
    }
    renamed_commands_clear(&changed);
    return is_valid;
}

bool settings_accept(const struct command_call *call, const struct bytes *args, uint32_t count) {
    struct command_call asked = *call;
    asked.args = args;
    asked.count = count;
    return changes_renamed_commands(&asked) ? change_renamed_commands(&asked, true)
                                            : check_pairs(&asked);
}

static void run_set(struct command_call *call) {
    const struct setting *setting;
    int64_t value;
    if ((call->count - first_pair(call)) % 2 != 0) {
        reply_error(call->reply, "ERR wrong number of arguments for 'raft|set' command");
        return;
    }
    if (changes_renamed_commands(call)) {
        if (change_renamed_commands(call, false)) reply_ok(call->reply);
        return;
    }
    if (!check_pairs(call)) return;
    const struct storages_settings *settings = storages_settings(call->storages);
    int64_t was_cluster_enabled = settings->cluster_enabled;
    for (uint32_t at = first_pair(call); at < call->count; at += 2) {
        bool read = read_pair(call, at, &setting, &value);
        CHECK(read);
        if (is_passed_over(call, setting, value)) continue;
        if (!only_if_untold(call)) note_change(call, setting, value);
        *settings_field_of(storages_settings(call->storages), setting) = value;
        if (is_compatibility(setting) && command_has_level(call, LEVEL_OF_ONE_VERSION))
            storages_settings(call->storages)->redis_version = REDIS_VERSION_AUTO;
        storages_mix_digest(call->storages, hash_bytes(bytes_of_text(setting->name), 0));
        storages_mix_digest(call->storages, (uint64_t)value);
    }
    if (settings->cluster_enabled < was_cluster_enabled) cluster_mode_end(call->storages);
    storages_follow_settings(call->storages);
    if (settings->cluster_enabled > was_cluster_enabled)
        waiters_begin_cluster_mode(call->storages, call->registry, keeps_databases(call));
    reply_ok(call->reply);
}

bool setting_is_in_catalog(struct bytes name) {
    const struct setting *setting = settings_find(name);
    return setting != NULL && strncmp(setting->name, "raft-", strlen("raft-")) != 0 &&
           !is_cluster_enabled(setting) &&
           setting->offset != offsetof(struct storages_settings, maxmemory);
}

static bool set_changes_catalog(const struct bytes *args, uint32_t count) {
    bool has_option = count % 2 != 0;
    if (has_option && !bytes_equal_ignoring_case(args[2], BYTES("NX"))) return false;
    for (uint32_t at = 2 + has_option; at < count; at += 2)
        if (setting_is_in_catalog(args[at])) return true;
    return false;
}

static const struct command settings_commands[] = {
    {.id = 670,
     .name = "raft",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "7.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect and administer this Raft group"},
    {.id = COMMAND_ID_RAFT_SET,
     .name = "raft|set",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_set,
     .arity = -4,
     .place = COMMAND_LOG,
     .changes_catalog = set_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N settings",
     .summary = "Change settings that are the same on every node"},
};

const struct command_family settings_family = {settings_commands, COUNT_OF(settings_commands)};
