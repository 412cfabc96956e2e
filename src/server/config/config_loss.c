/* config_loss.c: see config_loss.h. */
#include "src/server/config/config_loss.h"

#include "base/config/time_text.h"
#include "storages/core/keyspace/key_usage.h"

static double megabytes(uint64_t bytes) {
    return (double)bytes / (1 << 20);
}

void config_describe_absurdity(const struct config *wanted, enum config_id id, struct buffer *out) {
    enum { SIZE_MIN_BYTES = 1000 * 1000 };
    bool takes_percent = id == CONFIG_MAXMEMORY_ROW || id == CONFIG_MAXMEMORY_CLIENTS_ROW;
    long long bytes = wanted->values[id].number;
    if (!takes_percent && id != CONFIG_RAFT_HISTORY_MAX_SIZE_ROW) return;
    if (bytes <= 0 || bytes >= SIZE_MIN_BYTES || wanted->values[id].percent != 0) return;
    buffer_append_format(out, "%s would be only %lld bytes: add a unit, as in ",
                         config_rows[id].name, bytes);
    if (takes_percent && bytes <= 100) buffer_append_format(out, "%lld%% or ", bytes);
    buffer_append_format(out, "%lldmb", bytes);
}

/* 0 for a policy that evicts no key, 1 for keys with an expiry, and 2 for all keys. */
static int reach_of_eviction(const struct config *config) {
    int64_t policy = CONFIG_NUMBER(config, MAXMEMORY_POLICY);
    return policy == EVICT_NOTHING ? 0 : eviction_is_volatile(policy) ? 1 : 2;
}

/* A full cache stays just below its limit, so another policy applies to its next write. */
static void describe_memory(const struct config *now, const struct config *wanted,
                            const struct config_usage *usage, struct buffer *out) {
    enum { NEAR_SHARE = 20 };
    uint64_t old = (uint64_t)config_maxmemory(now), limit = (uint64_t)config_maxmemory(wanted);
    int reach = reach_of_eviction(wanted);
    bool is_lowered = (old == 0 || limit < old) && usage->data_bytes > limit;
    bool is_other_policy =
        reach != reach_of_eviction(now) && usage->data_bytes > limit - limit / NEAR_SHARE;
    static const char *const results[] = {
        "refuse writes", "evict keys that have an expiry, and then refuse writes", "evict keys"};
    if (limit != 0 && (is_lowered || is_other_policy))
        buffer_append_format(out, "would %s, because its data takes %.1f MB of %.1f MB",
                             results[reach], megabytes(usage->data_bytes), megabytes(limit));
    else if (usage->would_be_full)
        buffer_append_format(out, "would %s, because it would be full at a memory-limit of %.1f MB",
                             results[reach], megabytes(config_system_memory(wanted)));
}

static int64_t history_duration_ms(const struct config *config) {
    int64_t duration_ms;
    CHECK(time_text_parse_duration(CONFIG_BYTES(config, RAFT_HISTORY), &duration_ms));
    return duration_ms;
}

/* A node can have a history from an earlier start while raft-history is 0. */
static void describe_history(const struct config *now, const struct config *wanted,
                             const struct config_usage *usage, struct buffer *out) {
    int64_t old_ms = history_duration_ms(now), new_ms = history_duration_ms(wanted);
    if (!usage->has_history || (old_ms != 0 && new_ms >= old_ms)) return;
    if (new_ms == 0)
        buffer_append_format(out, "would delete its whole history");
    else if (new_ms < usage->history_ms)
        buffer_append_format(out, "would delete the history that is older than %s",
                             CONFIG_STRING(wanted, RAFT_HISTORY));
}

void config_describe_loss(const struct config *now, const struct config *wanted, enum config_id id,
                          const struct config_usage *usage, struct buffer *out) {
    int64_t old = now->values[id].number, value = wanted->values[id].number;
    if (id == CONFIG_MAXMEMORY_ROW || id == CONFIG_MAXMEMORY_POLICY_ROW ||
        id == CONFIG_MEMORY_LIMIT_ROW)
        describe_memory(now, wanted, usage, out);
    else if (id == CONFIG_RAFT_HISTORY_ROW)
        describe_history(now, wanted, usage, out);
    else if (id == CONFIG_RAFT_HISTORY_MAX_SIZE_ROW && value < old &&
             (uint64_t)value < usage->history_bytes)
        buffer_append_format(out, "would delete the oldest part of its history, which has %.1f MB",
                             megabytes(usage->history_bytes));
    else if (id == CONFIG_MIN_REPLICAS_TO_WRITE_ROW && value > old && value > usage->replicas)
        buffer_append_format(out, "would refuse writes, because its number of replicas is %u",
                             usage->replicas);
}
