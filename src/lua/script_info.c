/* script_info.c: see script_info.h. */
#include "src/lua/script_info.h"

#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/size_estimate.h"

enum {
    COST_LINE = 100,
    EMPTY_SERVER_BYTES = 1 << 20, /* used_memory without keys: scripts divide by it */
};

/* Below this level, INFO had constants and estimates for the figures of a node. */
static bool has_substitutes(const struct command_call *call) {
    return !command_has_level(call, LEVEL_OF_TRUE_FIGURES);
}

static void print_size(struct buffer *out, const char *name, uint64_t bytes) {
    static const char units[] = "MGT";
    uint64_t unit_bytes = 1 << 20;
    size_t unit = 0;
    for (; units[unit + 1] != '\0' && bytes / unit_bytes >= 1024; unit++)
        unit_bytes *= 1024;
    buffer_append_format(out, "%s:%llu\r\n%s_human:%llu.%02llu%c\r\n", name,
                         (unsigned long long)bytes, name, (unsigned long long)(bytes / unit_bytes),
                         (unsigned long long)(bytes % unit_bytes * 100 / unit_bytes), units[unit]);
}

static void print_server(struct command_call *call, struct buffer *out) {
    buffer_append_format(out,
                         "redis_version:%s\r\nserver_name:hamok\r\nredis_mode:%s\r\n"
                         "arch_bits:64\r\n",
                         compatibility_version_text(storages_settings(call->storages)),
                         storages_settings(call->storages)->cluster_enabled ? "cluster"
                                                                            : "standalone");
}

static void print_cluster(struct command_call *call, struct buffer *out) {
    buffer_append_format(out, "cluster_enabled:%d\r\n",
                         (int)storages_settings(call->storages)->cluster_enabled);
}

static void print_memory(struct command_call *call, struct buffer *out) {
    static const char *const policies[] = {
        [EVICT_VOLATILE_LRU] = "volatile-lru",
        [EVICT_VOLATILE_LFU] = "volatile-lfu",
        [EVICT_VOLATILE_RANDOM] = "volatile-random",
        [EVICT_VOLATILE_TTL] = "volatile-ttl",
        [EVICT_ALL_LRU] = "allkeys-lru",
        [EVICT_ALL_LFU] = "allkeys-lfu",
        [EVICT_ALL_RANDOM] = "allkeys-random",
        [EVICT_NOTHING] = "noeviction",
        [EVICT_VOLATILE_LRM] = "volatile-lrm",
        [EVICT_ALL_LRM] = "allkeys-lrm",
    };
    const struct storages_settings *settings = storages_settings(call->storages);
    if (has_substitutes(call)) {
        uint64_t used = EMPTY_SERVER_BYTES + size_estimate_of_keys(call->storages);
        print_size(out, "used_memory", used);
        print_size(out, "used_memory_rss", used);
        print_size(out, "used_memory_peak", used);
        buffer_append_format(out, "maxmemory:0\r\nmaxmemory_human:0B\r\n");
    } else if (settings->maxmemory >= 0) { /* Otherwise it depends on the node. */
        buffer_append_format(out, "maxmemory:%lld\r\n", (long long)settings->maxmemory);
    }
    buffer_append_format(out, "maxmemory_policy:%s\r\n", policies[settings->maxmemory_policy]);
    work_add(call->storages, 10 * COST_LINE);
}

static void print_keyspace(struct command_call *call, struct buffer *out) {
    struct storages *storages = call->storages;
    int64_t databases = storages_settings(storages)->databases;
    work_add(storages, (uint64_t)databases);
    for (int64_t number = 0; number < databases; number++) {
        uint8_t db = (uint8_t)number;
        if (storages_db_size(storages, db) == 0) continue;
        storages_print_db_info(storages, db, call->present_ms, out);
        work_add(storages, COST_LINE);
    }
}

static const struct section {
    const char *name;
    const char *constants;
    void (*print)(struct command_call *call, struct buffer *out); /* or NULL */
    const char *substitutes;
} sections[] = {
    {"Server", "", print_server, "uptime_in_seconds:0\r\nuptime_in_days:0\r\n"},
    {"Clients", "", NULL, "connected_clients:1\r\nblocked_clients:0\r\n"},
    {"Memory", "", print_memory, "mem_fragmentation_ratio:1.00\r\n"},
    {"Persistence", "loading:0\r\n", NULL, ""},
    {"Replication", "role:master\r\n", NULL, "connected_slaves:0\r\n"},
    {"Cluster", "", print_cluster, ""},
    {"Keyspace", "", print_keyspace, ""},
};

static bool is_wanted(const struct command_call *call, const struct section *section) {
    for (uint32_t i = 1; i < call->count; i++)
        if (command_option(call, i, section->name) || command_option(call, i, "default") ||
            command_option(call, i, "all") || command_option(call, i, "everything"))
            return true;
    return call->count == 1;
}

void script_info_reply(struct command_call *call) {
    struct buffer text = {0};
    work_add(call->storages, (uint64_t)call->count * COST_LINE);
    for (size_t i = 0; i < COUNT_OF(sections); i++) {
        const struct section *section = &sections[i];
        if (!is_wanted(call, section)) continue;
        buffer_append_format(&text, "%s# %s\r\n%s", text.size > 0 ? "\r\n" : "", section->name,
                             section->constants);
        work_add(call->storages, COST_LINE);
        if (section->print != NULL) section->print(call, &text);
        if (has_substitutes(call)) buffer_append_bytes(&text, bytes_of_text(section->substitutes));
    }
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}
