/* settings_commands.c: see settings_commands.h. A node's CONFIG SET of such a directive travels as
 * RAFT SET; so do the values of the founding node's file. */
#include "storages/generic/settings_commands.h"

#include <stddef.h>

#include "base/hash.h"
#include "base/number.h"
#include "storages/keyspace/event_classes.h"
#include "storages/keyspace/events.h"
#include "storages/keyspace/key_usage.h"
#include "storages/keyspace/storages.h"

static const struct setting {
    const char *name;
    size_t offset;
    int64_t minimum, maximum;
    uint32_t protocol; /* it came with, where the log may leave it open; 0: as old as all */
    int64_t usual;     /* with `protocol`: what it is while the log says nothing */
} settings[] = {
#define SETTING(text, field, low, high)                                                            \
    { text, offsetof(struct storages_settings, field), low, high, 0, 0 }
#define LATER_SETTING(text, field, low, high, version, value)                                      \
    { text, offsetof(struct storages_settings, field), low, high, version, value }
    SETTING("hash-max-listpack-entries", hash_max_listpack_entries, 0, INT64_MAX),
    SETTING("hash-max-listpack-value", hash_max_listpack_value, 0, INT64_MAX),
    SETTING("set-max-intset-entries", set_max_intset_entries, 0, INT64_MAX),
    SETTING("zset-max-listpack-entries", zset_max_listpack_entries, 0, INT64_MAX),
    SETTING("zset-max-listpack-value", zset_max_listpack_value, 0, INT64_MAX),
    SETTING("list-max-listpack-size", list_max_listpack_size, INT32_MIN, INT32_MAX),
    SETTING("databases", databases, 1, STORAGES_DATABASES_MAX),
    SETTING("proto-max-bulk-len", proto_max_bulk_len, 1024 * 1024, INT64_MAX),
    LATER_SETTING("raft-heartbeat-interval", raft_heartbeat_interval, 1, 60000, LEVEL_RELEASED, 0),
    LATER_SETTING("raft-election-timeout", raft_election_timeout, 10, 600000, LEVEL_RELEASED, 0),
    LATER_SETTING("notify-keyspace-events", notify_keyspace_events, 0, EVENTS_ALL,
                  LEVEL_OF_MESSAGES, 0),
    LATER_SETTING("stream-node-max-bytes", stream_node_max_bytes, 0, INT64_MAX, LEVEL_OF_DATA,
                  STREAM_NODE_MAX_BYTES),
    LATER_SETTING("stream-node-max-entries", stream_node_max_entries, 0, INT64_MAX, LEVEL_OF_DATA,
                  STREAM_NODE_MAX_ENTRIES),
    LATER_SETTING("hll-sparse-max-bytes", hll_sparse_max_bytes, 0, INT64_MAX, LEVEL_OF_DATA,
                  HLL_SPARSE_MAX_BYTES),
    LATER_SETTING("lua-budget", lua_budget, 1000000, INT64_MAX, LEVEL_OF_SCRIPTS,
                  STANDARD_LUA_BUDGET),
    /* The directive's default is larger, and a new cluster writes it to its log. */
    LATER_SETTING("lua-memory", lua_memory, 1 << 20, LUA_MEMORY_MAX, LEVEL_OF_SCRIPTS,
                  STANDARD_LUA_MEMORY),
    LATER_SETTING("maxmemory-policy", maxmemory_policy, 0, EVICT_NOTHING, LEVEL_OF_EVICTION,
                  EVICT_NOTHING),
    LATER_SETTING("maxmemory-samples", maxmemory_samples, 1, INT32_MAX, LEVEL_OF_EVICTION, 5),
    LATER_SETTING("lfu-log-factor", lfu_log_factor, 0, INT32_MAX, LEVEL_OF_EVICTION, 10),
    LATER_SETTING("lfu-decay-time", lfu_decay_time, 0, INT32_MAX, LEVEL_OF_EVICTION, 1),
    LATER_SETTING("lua-write-budget", lua_write_budget, 0, INT64_MAX, LEVEL_OF_LIMITS, 0),
    LATER_SETTING("command-budget", command_budget, 1000000, INT64_MAX, LEVEL_OF_LIMITS,
                  STANDARD_COMMAND_BUDGET),
#undef SETTING
#undef LATER_SETTING
};
_Static_assert(COUNT_OF(settings) * sizeof(int64_t) == sizeof(struct storages_settings),
               "each setting has its row");

static const struct setting *find_setting(struct bytes name) {
    for (size_t i = 0; i < COUNT_OF(settings); i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(settings[i].name))) return &settings[i];
    return NULL;
}

static int64_t *field_of(struct storages_settings *all, const struct setting *setting) {
    return (int64_t *)(void *)((char *)all + setting->offset);
}

int64_t *settings_field(struct storages_settings *all, struct bytes name) {
    const struct setting *setting = find_setting(name);
    return setting == NULL ? NULL : field_of(all, setting);
}

const char *settings_name(uint32_t index) {
    return index < COUNT_OF(settings) ? settings[index].name : NULL;
}

int64_t settings_value(const struct storages_settings *all, uint32_t index) {
    CHECK(index < COUNT_OF(settings));
    return *(const int64_t *)(const void *)((const char *)all + settings[index].offset);
}

bool settings_is_told(const struct storages_settings *all, struct bytes name) {
    const struct setting *setting = find_setting(name);
    if (setting == NULL) return false;
    int64_t value = *(const int64_t *)(const void *)((const char *)all + setting->offset);
    return value != setting->usual || setting->protocol == 0;
}

uint32_t settings_protocol(struct bytes name) {
    const struct setting *setting = find_setting(name);
    return setting == NULL ? 0 : setting->protocol;
}

uint32_t settings_level_of_databases(int64_t databases) {
    return databases > STORAGES_DATABASES_DEFAULT ? LEVEL_OF_PARITY : LEVEL_RELEASED;
}

bool settings_is_left_out(const struct storages_settings *all, uint32_t index) {
    return settings[index].protocol > LEVEL_RELEASED &&
           settings_value(all, index) == settings[index].usual;
}

uint64_t settings_digest(const struct storages_settings *all, uint64_t digest) {
    for (uint32_t i = 0; i < COUNT_OF(settings); i++) {
        if (settings[i].protocol <= LEVEL_RELEASED || settings_is_left_out(all, i)) continue;
        digest = hash_chain(digest, hash_bytes(bytes_of_text(settings[i].name), 0));
        digest = hash_chain(digest, (uint64_t)settings_value(all, i));
    }
    return digest;
}

bool settings_put(struct storages_settings *all, uint32_t index, int64_t value) {
    CHECK(index < COUNT_OF(settings));
    bool is_unset = value == settings[index].usual && settings[index].protocol > 0;
    bool is_within = value >= settings[index].minimum && value <= settings[index].maximum;
    if (!is_within && !is_unset) return false;
    *field_of(all, &settings[index]) = value;
    return true;
}

static bool is_databases(const struct setting *setting) {
    return setting->offset == offsetof(struct storages_settings, databases);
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
    *setting = find_setting(name);
    if (*setting == NULL) {
        reply_error_format(call->reply, "ERR no setting of the cluster is called '%.*s'",
                           (int)(name.size < 128 ? name.size : 128), name.data);
        return false;
    }
    if ((*setting)->protocol > storages_level(call->storages)) {
        reply_error_format(call->reply, "ERR %s is not known to all nodes yet", (*setting)->name);
        return false;
    }
    if (!command_integer(call, at + 1, value)) return false;
    if (*value < (*setting)->minimum || *value > (*setting)->maximum) {
        reply_error_format(call->reply, "ERR %s must be between %lld and %lld inclusive",
                           (*setting)->name, (long long)(*setting)->minimum,
                           (long long)(*setting)->maximum);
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

/* NX: only what the log has not told yet. */
static bool only_if_untold(const struct command_call *call) {
    return call->count % 2 != 0 && command_option(call, 2, "NX");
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

/* All pairs are sound, and what they lead to is; false after an error reply. */
static bool check_pairs(struct command_call *call) {
    struct storages_settings wanted = *storages_settings(call->storages);
    const struct setting *setting;
    int64_t value;
    for (uint32_t at = first_pair(call); at < call->count; at += 2) {
        if (!read_pair(call, at, &setting, &value)) return false;
        if (!is_passed_over(call, setting, value)) *field_of(&wanted, setting) = value;
    }
    if (fit_together(&wanted)) return true;
    reply_error(call->reply, "ERR raft-election-timeout has to be twice raft-heartbeat-interval at "
                             "least, eight times as by default is better");
    return false;
}

bool settings_accept(const struct command_call *call, const struct bytes *args, uint32_t count) {
    struct command_call asked = *call;
    asked.args = args;
    asked.count = count;
    return check_pairs(&asked);
}

static void run_set(struct command_call *call) {
    const struct setting *setting;
    int64_t value;
    if ((call->count - first_pair(call)) % 2 != 0) {
        reply_error(call->reply, "ERR wrong number of arguments for 'raft|set' command");
        return;
    }
    if (!check_pairs(call)) return;
    for (uint32_t at = first_pair(call); at < call->count; at += 2) {
        bool read = read_pair(call, at, &setting, &value);
        CHECK(read);
        if (is_passed_over(call, setting, value)) continue;
        *field_of(storages_settings(call->storages), setting) = value;
        storages_mix_digest(call->storages, hash_bytes(bytes_of_text(setting->name), 0));
        storages_mix_digest(call->storages, (uint64_t)value);
    }
    storages_follow_settings(call->storages);
    reply_ok(call->reply);
}

static const struct command settings_commands[] = {
    {.id = 670,
     .name = "raft",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "7.0.0",
     .complexity = "Depends on subcommand.",
     .summary = "A container for the commands of the Raft cluster"},
    {.id = COMMAND_ID_RAFT_SET,
     .name = "raft|set",
     .run = run_set,
     .arity = -4,
     .place = COMMAND_LOG,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_IGNORES_PAUSE,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) when N is the number of settings provided",
     .summary = "Change settings that are the same on every node"},
};

const struct command_family settings_family = {settings_commands, COUNT_OF(settings_commands)};
