/* settings_table.c: see settings_table.h. */
#include "storages/keyspace/settings_table.h"

#include "base/hash.h"
#include "storages/command/levels.h"
#include "storages/keyspace/key_usage.h"
#include "storages/structures/event_classes.h"

static const struct setting settings[] = {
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
    LATER_SETTING("redis-compatibility", redis_compatibility, COMPATIBILITY_REDIS_7_0,
                  COMPATIBILITY_REDIS_8, LEVEL_OF_REDIS_8, COMPATIBILITY_REDIS_7_0),
    LATER_SETTING("rdb-version-check", rdb_version_is_relaxed, 0, 1, LEVEL_OF_FOREIGN_FILES, 0),
    LATER_SETTING("set-max-listpack-entries", set_max_listpack_entries, 0, INT64_MAX,
                  LEVEL_OF_REDIS_8, SET_MAX_LISTPACK_ENTRIES),
    LATER_SETTING("set-max-listpack-value", set_max_listpack_value, 0, INT64_MAX, LEVEL_OF_REDIS_8,
                  SET_MAX_LISTPACK_VALUE),
    LATER_SETTING("stream-idmp-duration", stream_idmp_duration, 1, STREAM_IDMP_DURATION_MAX,
                  LEVEL_OF_REDIS_8, STREAM_IDMP_DURATION),
    LATER_SETTING("stream-idmp-maxsize", stream_idmp_maxsize, 1, STREAM_IDMP_MAXSIZE_MAX,
                  LEVEL_OF_REDIS_8, STREAM_IDMP_MAXSIZE),
    LATER_SETTING("cluster-enabled", cluster_enabled, 0, 1, LEVEL_OF_SLOTS, 0),
    LATER_SETTING("cluster-migration-max-slot-size", cluster_migration_max_slot_size, 1, 1 << 30,
                  LEVEL_OF_SHARDS, STANDARD_MAX_SLOT_SIZE),
    LATER_SETTING("cluster-migration-pace", cluster_migration_pace, 1, 100, LEVEL_OF_SHARDS,
                  STANDARD_MIGRATION_PACE),
    /* The directive's default is 0, and a new cluster writes it to its log. */
    LATER_SETTING("cluster-shard-wide-numsub", cluster_shard_wide_numsub, 0, 1,
                  LEVEL_OF_LOCAL_COUNTS, 1),
#undef SETTING
#undef LATER_SETTING
};
_Static_assert(COUNT_OF(settings) * sizeof(int64_t) == sizeof(struct storages_settings),
               "each setting has its row");

const struct setting *settings_find(struct bytes name) {
    for (size_t i = 0; i < COUNT_OF(settings); i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(settings[i].name))) return &settings[i];
    return NULL;
}

int64_t *settings_field_of(struct storages_settings *all, const struct setting *setting) {
    return (int64_t *)(void *)((char *)all + setting->offset);
}

int64_t *settings_field(struct storages_settings *all, struct bytes name) {
    const struct setting *setting = settings_find(name);
    return setting == NULL ? NULL : settings_field_of(all, setting);
}

const char *settings_name(uint32_t index) {
    return index < COUNT_OF(settings) ? settings[index].name : NULL;
}

int64_t settings_value(const struct storages_settings *all, uint32_t index) {
    CHECK(index < COUNT_OF(settings));
    return *(const int64_t *)(const void *)((const char *)all + settings[index].offset);
}

bool settings_is_told(const struct storages_settings *all, struct bytes name) {
    const struct setting *setting = settings_find(name);
    if (setting == NULL) return false;
    int64_t value = *(const int64_t *)(const void *)((const char *)all + setting->offset);
    return value != setting->usual || setting->protocol == 0;
}

uint32_t settings_protocol(struct bytes name) {
    const struct setting *setting = settings_find(name);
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
    *settings_field_of(all, &settings[index]) = value;
    return true;
}
