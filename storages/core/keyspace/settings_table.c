/* settings_table.c: see settings_table.h. */
#include "storages/core/keyspace/settings_table.h"

#include "base/hash.h"

#define SETTING_ENTRY(symbol, field, name, preset, low, high, level)                               \
    {name, offsetof(struct storages_settings, field), low, high, level, preset},
static const struct setting settings[] = {SETTING_ROWS(SETTING_ENTRY)};

struct storages_settings settings_defaults(void) {
    struct storages_settings all = {0};
    for (size_t i = 0; i < COUNT_OF(settings); i++)
        *settings_field_of(&all, &settings[i]) = settings[i].usual;
    return all;
}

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

int64_t settings_maximum(const struct setting *setting, uint32_t level) {
    bool is_policy = setting->offset == offsetof(struct storages_settings, maxmemory_policy);
    if (is_policy && level < LEVEL_OF_LRM) return EVICT_NOTHING;
    bool is_timeout = setting->offset == offsetof(struct storages_settings, search_timeout_ms);
    return is_timeout && level < LEVEL_OF_LONG_QUERIES ? QUERY_SHORT_MS : setting->maximum;
}

bool settings_is_left_out(const struct storages_settings *all, uint32_t index) {
    return settings[index].protocol > LEVEL_RELEASED &&
           settings_value(all, index) == settings[index].usual;
}

static uint64_t hash_with_name(const struct storages_settings *all, uint32_t index, uint64_t hash) {
    hash = hash_chain(hash, hash_bytes(bytes_of_text(settings[index].name), 0));
    return hash_chain(hash, (uint64_t)settings_value(all, index));
}

/* Newer settings count only if they are set, so older snapshots keep their digests. */
uint64_t settings_digest(const struct storages_settings *all, uint64_t digest) {
    size_t oldest_size = offsetof(struct storages_settings, raft_heartbeat_interval);
    digest = hash_bytes(bytes_of(all, oldest_size), digest);
    if (all->raft_heartbeat_interval != 0 || all->raft_election_timeout != 0) {
        digest = hash_chain(digest, (uint64_t)all->raft_heartbeat_interval);
        digest = hash_chain(digest, (uint64_t)all->raft_election_timeout);
    }
    for (uint32_t i = 0; i < COUNT_OF(settings); i++)
        if (settings[i].protocol > LEVEL_RELEASED && !settings_is_left_out(all, i))
            digest = hash_with_name(all, i, digest);
    return digest;
}

/* Released versions hash every setting up to LEVEL_OF_LOCAL_COUNTS, with or without its default. */
uint64_t settings_shard_hash(const struct storages_settings *all) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < COUNT_OF(settings); i++) {
        if (strncmp(settings[i].name, "raft-", strlen("raft-")) == 0) continue;
        if (settings[i].offset == offsetof(struct storages_settings, enabled_modules)) continue;
        if (i == SETTING_REPORTED_VERSION_ROW || i == SETTING_STANDALONE_STRICT_SCRIPTS_ROW)
            continue;
        if (i == SETTING_MAXMEMORY_ROW) continue;
        if (i == SETTING_LUA_RENAME_COMMANDS_ROW || i == SETTING_RENAME_COMMAND_ROW) continue;
        if (settings[i].protocol <= LEVEL_OF_LOCAL_COUNTS)
            hash = hash_chain(hash, (uint64_t)settings_value(all, i));
        else if (!settings_is_left_out(all, i))
            hash = hash_with_name(all, i, hash);
    }
    return hash;
}

bool settings_put(struct storages_settings *all, uint32_t index, int64_t value) {
    CHECK(index < COUNT_OF(settings));
    bool is_unset = value == settings[index].usual && settings[index].protocol > 0;
    bool is_within = value >= settings[index].minimum && value <= settings[index].maximum;
    if (!is_within && !is_unset) return false;
    *settings_field_of(all, &settings[index]) = value;
    return true;
}
