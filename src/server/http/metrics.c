/* metrics.c: see metrics.h. One row per metric. Names that start with redis_ are redis_exporter's,
 * so that its dashboards and alerts work. After a change, update docs/reference/metrics.md with
 * `HAMOK_WRITE=yes pytest tests/cluster/monitoring/test_metrics.py`. */
#include "src/server/http/metrics.h"

#include <stdio.h>

#include "src/replica/state/write_durations.h"
#include "src/server/cluster/status.h"
#include "src/server/http/quoted.h"
#include "src/server/state/process_memory.h"

struct metric;
typedef void metric_writer(const struct metric *metric, const struct observation *now,
                           struct buffer *out);

struct metric {
    const char *name, *type, *help;
    metric_writer *write;
    const char *field;  /* of INFO; for a family of fields, their common prefix */
    const char *part;   /* the key within a value such as calls=1,usec=2 */
    const char *equals; /* the sample is 1 if the field has this text, otherwise 0 */
    double divisor;     /* converts to the base unit; 0: none */
    bool omits_zero;    /* INFO's 0 stands for "none" */
    bool needs_data;    /* a witness has no sample, because a 0 would set off alerts */
    bool omits_unknown; /* INFO's -1 stands for "unknown" */
    bool needs_report;  /* a shard has a sample only while its reports arrive */
};

/* --- samples --------------------------------------------------------------------------------- */

/* A sample is written as begin_sample(), any number of add_label(), and one of the end_ functions.
 */
struct sample {
    struct buffer *out;
    bool has_labels;
};

static struct sample begin_sample(const struct metric *metric, const char *suffix,
                                  struct buffer *out) {
    buffer_append_bytes(out, bytes_of_text(metric->name));
    buffer_append_bytes(out, bytes_of_text(suffix));
    return (struct sample){.out = out};
}

static void add_label(struct sample *sample, const char *name, struct bytes value) {
    buffer_append_byte(sample->out, sample->has_labels ? ',' : '{');
    buffer_append_bytes(sample->out, bytes_of_text(name));
    buffer_append_byte(sample->out, '=');
    quoted_append(sample->out, value);
    sample->has_labels = true;
}

static void add_peer_label(struct sample *sample, const struct member *member) {
    char id[NUMBER_TEXT_MAX];
    add_label(sample, "peer", bytes_of(id, number_print_u64(id, member->id)));
}

static void end_with_text(const struct sample *sample, struct bytes value) {
    buffer_append_bytes(sample->out, sample->has_labels ? BYTES("} ") : BYTES(" "));
    buffer_append_bytes(sample->out, value);
    buffer_append_byte(sample->out, '\n');
}

static void end_with_integer(const struct sample *sample, uint64_t value) {
    char text[NUMBER_TEXT_MAX];
    end_with_text(sample, bytes_of(text, number_print_u64(text, value)));
}

static void end_with_fraction(const struct sample *sample, double value) {
    char text[NUMBER_DOUBLE_TEXT_MAX];
    snprintf(text, sizeof(text), "%.15g", value);
    end_with_text(sample, bytes_of_text(text));
}

/* Only numbers pass, so a row cannot leak a field that quotes a key. */
static void end_with_info(const struct sample *sample, const struct metric *metric,
                          struct bytes value) {
    double number = 0;
    CHECK(info_value_is_number(value));
    if (metric->divisor != 0 && number_parse_double(value, &number))
        end_with_fraction(sample, number / metric->divisor);
    else
        end_with_text(sample, value);
}

static void write_integer(const struct metric *metric, uint64_t value, struct buffer *out) {
    struct sample sample = begin_sample(metric, "", out);
    end_with_integer(&sample, value);
}

/* --- metrics from INFO ----------------------------------------------------------------------- */

/* A field that INFO does not show in the node's present state has no sample. */
static void write_field(const struct metric *metric, const struct observation *now,
                        struct buffer *out) {
    struct bytes value = info_values_text(&now->info, metric->field);
    if (value.size > 0 && metric->equals != NULL)
        value = bytes_equal(value, bytes_of_text(metric->equals)) ? BYTES("1") : BYTES("0");
    if (!info_value_is_number(value)) return;
    if (metric->omits_zero && bytes_equal(value, BYTES("0"))) return;
    if (metric->omits_unknown && bytes_equal(value, BYTES("-1"))) return;
    struct sample sample = begin_sample(metric, "", out);
    end_with_info(&sample, metric, value);
}

/* Whether the field belongs to the metric's family. If so, sets the rest of its name and its
 * number. */
static bool is_in_family(const struct metric *metric, const struct info_value *field,
                         struct info_value *member) {
    struct bytes prefix = bytes_of_text(metric->field);
    if (!bytes_equal(bytes_slice(field->name, 0, prefix.size), prefix)) return false;
    member->name = bytes_slice(field->name, prefix.size, SIZE_MAX);
    member->value = info_value_part(field->value, metric->part);
    return info_value_is_number(member->value);
}

/* INFO has the commands' original names, never those given by rename-command. */
static void write_commands(const struct metric *metric, const struct observation *now,
                           struct buffer *out) {
    struct info_value command;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &command)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "cmd", command.name);
        end_with_info(&sample, metric, command.value);
    }
}

/* INFO omits empty databases. Database 0 always has a sample, so that sums over them exist. */
static void write_databases(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    if (info_values_text(&now->info, "db0").size == 0) {
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "db", BYTES("db0"));
        end_with_integer(&sample, 0);
    }
    struct info_value database;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &database)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "db", now->info.at[i].name);
        end_with_info(&sample, metric, database.value);
    }
}

/* Several replicas can announce the same address, but a series may have only one sample. */
static bool repeats_replica(const struct metric *metric, const struct info_values *info,
                            size_t at) {
    struct bytes line = info->at[at].value;
    struct info_value replica;
    while (at-- > 0 && is_in_family(metric, &info->at[at], &replica)) {
        struct bytes other = info->at[at].value;
        if (bytes_equal(info_value_part(line, "ip"), info_value_part(other, "ip")) &&
            bytes_equal(info_value_part(line, "port"), info_value_part(other, "port")))
            return true;
    }
    return false;
}

/* Clients choose these labels, and the search for repetitions is quadratic, hence the limit. */
static void write_replicas(const struct metric *metric, const struct observation *now,
                           struct buffer *out) {
    enum { REPLICAS_MAX = 32 };
    struct info_value replica;
    for (size_t i = 0, seen = 0; i < now->info.count && seen < REPLICAS_MAX; i++) {
        if (!is_in_family(metric, &now->info.at[i], &replica)) continue;
        seen++;
        if (repeats_replica(metric, &now->info, i)) continue;
        struct bytes line = now->info.at[i].value;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "slave_ip", info_value_part(line, "ip"));
        add_label(&sample, "slave_port", info_value_part(line, "port"));
        add_label(&sample, "slave_state", info_value_part(line, "state"));
        end_with_info(&sample, metric, replica.value);
    }
}

/* A script chooses the first word of its errors, and may put data there. */
static bool is_standard_error(struct bytes code) {
    static const char *const codes[] = {
        "BUSY",      "BUSYGROUP", "BUSYKEY",    "CLUSTERDOWN", "ERR",       "EXECABORT",
        "LOADING",   "MISCONF",   "MASTERDOWN", "NOAUTH",      "NOGROUP",   "NOPERM",
        "NOPROTO",   "NOSCRIPT",  "OOM",        "READONLY",    "UNBLOCKED", "UNKNOWN",
        "WRONGPASS", "WRONGTYPE", "CROSSSLOT",  "MOVED",       "TRYAGAIN"};
    for (size_t i = 0; i < COUNT_OF(codes); i++)
        if (bytes_equal(code, bytes_of_text(codes[i]))) return true;
    return false;
}

static void write_errors(const struct metric *metric, const struct observation *now,
                         struct buffer *out) {
    uint64_t others = 0, count = 0;
    struct info_value error;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &error)) continue;
        if (is_standard_error(error.name)) {
            struct sample sample = begin_sample(metric, "", out);
            add_label(&sample, "err", error.name);
            end_with_info(&sample, metric, error.value);
        } else if (number_parse_u64(error.value, &count)) {
            others += count;
        }
    }
    struct sample sample = begin_sample(metric, "", out);
    add_label(&sample, "err", BYTES("other"));
    end_with_integer(&sample, others);
}

static void write_instance(const struct metric *metric, const struct observation *now,
                           struct buffer *out) {
    static const char *const fields[] = {"maxmemory_policy", "redis_mode", "redis_version", "role",
                                         "tcp_port"};
    struct sample sample = begin_sample(metric, "", out);
    for (size_t i = 0; i < COUNT_OF(fields); i++)
        add_label(&sample, fields[i], info_values_text(&now->info, fields[i]));
    end_with_integer(&sample, 1);
}

static void write_build(const struct metric *metric, const struct observation *now,
                        struct buffer *out) {
    struct sample sample = begin_sample(metric, "", out);
    add_label(&sample, "version", info_values_text(&now->info, "hamok_version"));
    add_label(&sample, "commit", info_values_text(&now->info, "hamok_commit"));
    end_with_integer(&sample, 1);
}

/* Only for fields whose values come from a fixed list. */
static void write_state(const struct metric *metric, const struct observation *now,
                        struct buffer *out) {
    struct sample sample = begin_sample(metric, "", out);
    add_label(&sample, "state", info_values_text(&now->info, metric->field));
    end_with_integer(&sample, 1);
}

static void write_failed_proposals(const struct metric *metric, const struct observation *now,
                                   struct buffer *out) {
    static const char *const replies[][2] = {{"clusterdown", "raft_clusterdown_replies"},
                                             {"unknown", "raft_unknown_replies"}};
    for (size_t i = 0; i < COUNT_OF(replies); i++) {
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "reply", bytes_of_text(replies[i][0]));
        end_with_integer(&sample, info_values_number(&now->info, replies[i][1]));
    }
}

/* --- other numbers --------------------------------------------------------------------------- */

static void write_findings(const struct metric *metric, const struct observation *now,
                           struct buffer *out) {
    const struct health_finding *all = now->findings.at, *end = all + now->findings.count;
    for (const struct health_finding *finding = all; finding < end; finding++) {
        uint64_t count = 0;
        bool is_first = true;
        for (const struct health_finding *other = all; other < end; other++) {
            if (other->code != finding->code || other->severity != finding->severity) continue;
            is_first &= other >= finding;
            count++;
        }
        if (!is_first) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "code", bytes_of_text(finding->code));
        add_label(&sample, "severity", bytes_of_text(health_severities[finding->severity].name));
        end_with_integer(&sample, count);
    }
}

#define DEFINE_INTEGER(function, expression)                                                       \
    static void function(const struct metric *metric, const struct observation *now,               \
                         struct buffer *out) {                                                     \
        (void)now;                                                                                 \
        write_integer(metric, (expression), out);                                                  \
    }

DEFINE_INTEGER(write_one, 1)
DEFINE_INTEGER(write_start_time, now->server->started_wall_ms / 1000)
DEFINE_INTEGER(write_ready, now->readiness.is_ready)
DEFINE_INTEGER(write_participates, now->readiness.participates)
DEFINE_INTEGER(write_data_voters_serving, now->members.data_voters_serving)
DEFINE_INTEGER(write_has_leader, info_values_number(&now->info, "raft_leader_id") != 0)
DEFINE_INTEGER(write_voters_up, now->members.voters_available)
DEFINE_INTEGER(write_memory_low, server_memory_condition(now->server) != MEMORY_IS_OK)
DEFINE_INTEGER(write_memory_full, server_memory_condition(now->server) >= MEMORY_IS_FULL)
DEFINE_INTEGER(write_disk_full,
               now->server->write_refusal != NULL || replica_disk_is_full(now->server->replica))

static void write_disk_free(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    if (now->volume.size_bytes != 0) write_integer(metric, now->volume.free_bytes, out);
}

static void write_disk_size(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    if (now->volume.size_bytes != 0) write_integer(metric, now->volume.size_bytes, out);
}

static void write_peers_up(const struct metric *metric, const struct observation *now,
                           struct buffer *out) {
    for (uint32_t i = 0; i < now->members.count; i++) {
        const struct member_status *status = &now->members.at[i];
        const struct member *member = &status->figures.member;
        if (status->figures.is_self) continue;
        char address[sizeof(member->host) + 16];
        snprintf(address, sizeof(address), "%s:%u", member->host, member->port);
        struct sample sample = begin_sample(metric, "", out);
        add_peer_label(&sample, member);
        add_label(&sample, "address", bytes_of_text(address));
        end_with_integer(&sample, status->figures.is_available);
    }
}

/* For each follower, a part of its line in the leader's INFO. */
static void write_followers(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    struct info_value follower;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &follower)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "peer", follower.name);
        end_with_info(&sample, metric, follower.value);
    }
}

/* For each node that is catching up, a part of its line in INFO. An unknown time has no sample. */
static void write_catch_ups(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    struct info_value node;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &node) || bytes_equal(node.value, BYTES("-1")))
            continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "peer", node.name);
        add_label(&sample, "phase", info_value_part(now->info.at[i].value, "phase"));
        end_with_info(&sample, metric, node.value);
    }
}

/* For each other shard, a part of its line in INFO. */
static void write_shards(const struct metric *metric, const struct observation *now,
                         struct buffer *out) {
    struct info_value shard;
    for (size_t i = 0; i < now->info.count; i++) {
        if (!is_in_family(metric, &now->info.at[i], &shard)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "peer_shard", info_value_part(now->info.at[i].value, "id"));
        end_with_info(&sample, metric, shard.value);
    }
}

/* The lines `own_shard` and `shardN` of INFO. */
static bool describes_shard(const struct info_value *line) {
    return bytes_equal(line->name, BYTES("own_shard")) ||
           bytes_equal(bytes_slice(line->name, 0, 5), BYTES("shard"));
}

/* For every shard, a part of its line. A stale figure has no sample. */
static void write_all_shards(const struct metric *metric, const struct observation *now,
                             struct buffer *out) {
    for (const struct info_value *line = now->info.at; line < now->info.at + now->info.count;
         line++) {
        if (!describes_shard(line)) continue;
        struct bytes value = info_value_part(line->value, metric->part);
        bool is_current = bytes_equal(info_value_part(line->value, "figures"), BYTES("current"));
        if (!info_value_is_number(value) || (metric->needs_report && !is_current)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "shard_id", info_value_part(line->value, "id"));
        end_with_info(&sample, metric, value);
    }
}

static void write_shard_conditions(const struct metric *metric, const struct observation *now,
                                   struct buffer *out) {
    static const char *const parts[] = {"condition", "catalog", "figures"};
    for (const struct info_value *line = now->info.at; line < now->info.at + now->info.count;
         line++) {
        if (!describes_shard(line)) continue;
        struct sample sample = begin_sample(metric, "", out);
        add_label(&sample, "shard_id", info_value_part(line->value, "id"));
        for (size_t i = 0; i < COUNT_OF(parts); i++)
            add_label(&sample, parts[i], info_value_part(line->value, parts[i]));
        end_with_integer(&sample, 1);
    }
}

/* For a field that CLUSTER INFO omits while it is 0. */
static void write_shard_field(const struct metric *metric, const struct observation *now,
                              struct buffer *out) {
    if (info_values_text(&now->info, "cluster_shard_id").size > 0)
        write_integer(metric, info_values_number(&now->info, metric->field), out);
}

static void write_rebalance_state(const struct metric *metric, const struct observation *now,
                                  struct buffer *out) {
    if (info_values_text(&now->info, metric->field).size > 0) write_state(metric, now, out);
}

static void write_own_shard(const struct metric *metric, const struct observation *now,
                            struct buffer *out) {
    struct bytes id = info_values_text(&now->info, "cluster_shard_id");
    if (id.size == 0) return;
    struct sample sample = begin_sample(metric, "", out);
    add_label(&sample, "shard_id", id);
    add_label(&sample, "state", info_values_text(&now->info, "cluster_shard_state"));
    end_with_integer(&sample, 1);
}

/* --- histograms ------------------------------------------------------------------------------ */

/* `peer` may be NULL. */
static struct sample begin_series(const struct metric *metric, const char *suffix,
                                  const struct member *peer, struct buffer *out) {
    struct sample sample = begin_sample(metric, suffix, out);
    if (peer != NULL) add_peer_label(&sample, peer);
    return sample;
}

static void write_histogram(const struct metric *metric, const struct duration_buckets *buckets,
                            const struct member *peer, struct buffer *out) {
    uint64_t count = 0;
    for (uint32_t i = 0; i <= DURATION_BOUNDS; i++) {
        char bound[NUMBER_DOUBLE_TEXT_MAX] = "+Inf";
        if (i < DURATION_BOUNDS)
            snprintf(bound, sizeof(bound), "%g", (double)duration_bound_us(i) / 1e6);
        count += buckets->counts[i];
        struct sample sample = begin_series(metric, "_bucket", peer, out);
        add_label(&sample, "le", bytes_of_text(bound));
        end_with_integer(&sample, count);
    }
    struct sample sum = begin_series(metric, "_sum", peer, out);
    end_with_fraction(&sum, (double)buckets->sum_us / 1e6);
    struct sample total = begin_series(metric, "_count", peer, out);
    end_with_integer(&total, count);
}

static void write_syncs(const struct metric *metric, const struct observation *now,
                        struct buffer *out) {
    write_histogram(metric, disk_sync_durations(now->server->disk), NULL, out);
}

static void write_writes(const struct metric *metric, const struct observation *now,
                         struct buffer *out) {
    write_histogram(metric, replica_write_durations(now->server->replica), NULL, out);
}

static void write_round_trips(const struct metric *metric, const struct observation *now,
                              struct buffer *out) {
    for (uint32_t i = 0; i < now->members.count; i++) {
        const struct node_figures *node = &now->members.at[i].figures;
        if (!node->is_self)
            write_histogram(metric, &now->round_trips[node->member.id], &node->member, out);
    }
}

/* --- the table ------------------------------------------------------------------------------- */

#define GAUGE(metric, description, ...)                                                            \
    { (metric), "gauge", (description), __VA_ARGS__ }
#define COUNTER(metric, description, ...)                                                          \
    { (metric), "counter", (description), __VA_ARGS__ }
#define HISTOGRAM(metric, description, ...)                                                        \
    { (metric), "histogram", (description), __VA_ARGS__ }
#define FIELD(info_name) write_field, .field = (info_name)
#define FAMILY(writer, prefix, key) (writer), .field = (prefix), .part = (key)
#define REPORTED(key) write_all_shards, .part = (key), .needs_report = true

/* clang-format off */
static const struct metric metrics[] = {
    GAUGE("redis_up", "Always 1. For a node that is down, use Prometheus's own metric up.", write_one),
    GAUGE("redis_instance_info", "Always 1, with the Redis version, role and eviction policy.", write_instance),
    GAUGE("redis_start_time_seconds", "Unix time at which the process started.", write_start_time),
    GAUGE("redis_uptime_in_seconds", "Time since the process started.", FIELD("uptime_in_seconds")),
    COUNTER("redis_cpu_sys_seconds_total", "System CPU time.", FIELD("used_cpu_sys")),
    COUNTER("redis_cpu_user_seconds_total", "User CPU time.", FIELD("used_cpu_user")),
    COUNTER("redis_cpu_sys_main_thread_seconds_total", "System CPU time of the event loop.",
            FIELD("used_cpu_sys_main_thread")),
    COUNTER("redis_cpu_user_main_thread_seconds_total", "User CPU time of the event loop.",
            FIELD("used_cpu_user_main_thread")),

    GAUGE("redis_connected_clients", "Connected clients.", FIELD("connected_clients")),
    GAUGE("redis_blocked_clients", "Clients waiting in a blocking command.", FIELD("blocked_clients")),
    GAUGE("redis_pubsub_clients", "Clients with a subscription.", FIELD("pubsub_clients")),
    GAUGE("redis_tracking_clients", "Clients that use client-side caching.", FIELD("tracking_clients")),
    GAUGE("redis_max_clients", "The maxclients limit.", FIELD("maxclients")),
    GAUGE("redis_config_maxclients", "The same as redis_max_clients.", FIELD("maxclients")),
    COUNTER("redis_connections_received_total", "Accepted connections.", FIELD("total_connections_received")),
    COUNTER("redis_rejected_connections_total", "Rejected connections.", FIELD("rejected_connections")),
    COUNTER("redis_net_input_bytes_total", "Bytes received from clients.", FIELD("total_net_input_bytes")),
    COUNTER("redis_net_output_bytes_total", "Bytes sent to clients.", FIELD("total_net_output_bytes")),
    COUNTER("redis_acl_access_denied_auth_total", "Failed logins.", FIELD("acl_access_denied_auth")),
    COUNTER("redis_acl_access_denied_cmd_total", "Commands denied by an ACL.", FIELD("acl_access_denied_cmd")),
    COUNTER("redis_acl_access_denied_key_total", "Key accesses denied by an ACL.", FIELD("acl_access_denied_key")),
    COUNTER("redis_acl_access_denied_channel_total", "Channel accesses denied by an ACL.",
            FIELD("acl_access_denied_channel")),

    COUNTER("redis_commands_processed_total", "Commands of this node's clients.", FIELD("total_commands_processed")),
    COUNTER("redis_commands_total", "Calls by command (cmd).", FAMILY(write_commands, "cmdstat_", "calls")),
    COUNTER("redis_commands_duration_seconds_total", "Execution time by command (cmd), without replication.",
            FAMILY(write_commands, "cmdstat_", "usec"), .divisor = 1e6),
    COUNTER("redis_commands_rejected_calls_total", "Calls rejected before execution, by command (cmd).",
            FAMILY(write_commands, "cmdstat_", "rejected_calls")),
    COUNTER("redis_commands_failed_calls_total", "Calls that returned an error, by command (cmd).",
            FAMILY(write_commands, "cmdstat_", "failed_calls")),
    COUNTER("redis_errors_total", "Error replies by code (err). Nonstandard codes count as other.",
            FAMILY(write_errors, "errorstat_", "count")),

    GAUGE("redis_db_keys", "Keys by database (db).", FAMILY(write_databases, "db", "keys"), .needs_data = true),
    GAUGE("redis_db_keys_expiring", "Keys with an expiry, by database (db).", FAMILY(write_databases, "db", "expires"),
          .needs_data = true),
    COUNTER("redis_keyspace_hits_total", "Lookups that found a key.", FIELD("keyspace_hits")),
    COUNTER("redis_keyspace_misses_total", "Lookups that found no key.", FIELD("keyspace_misses")),
    COUNTER("redis_expired_keys_total", "Expired keys.", FIELD("expired_keys")),
    COUNTER("redis_expired_subkeys_total", "Expired hash fields.", FIELD("expired_subkeys")),
    COUNTER("redis_evicted_keys_total", "Keys evicted because of maxmemory.", FIELD("evicted_keys")),
    GAUGE("redis_pubsub_channels", "Channels with subscribers in the cluster.", FIELD("pubsub_channels")),
    GAUGE("redis_pubsub_patterns", "Patterns with subscribers in the cluster.", FIELD("pubsub_patterns")),

    GAUGE("redis_memory_used_bytes", "Allocated memory.", FIELD("used_memory")),
    GAUGE("redis_memory_used_rss_bytes", "Resident set size.", FIELD("used_memory_rss")),
    GAUGE("redis_memory_used_peak_bytes", "The highest allocated memory.", FIELD("used_memory_peak")),
    GAUGE("redis_memory_used_dataset_bytes", "Memory allocated since start-up.", FIELD("used_memory_dataset")),
    GAUGE("redis_memory_used_lua_bytes", "Memory of the Lua engine.", FIELD("used_memory_lua")),
    GAUGE("redis_memory_max_bytes", "The maxmemory limit, or 0.", FIELD("maxmemory"), .needs_data = true),
    GAUGE("redis_config_maxmemory", "The same as redis_memory_max_bytes.", FIELD("maxmemory"), .needs_data = true),
    GAUGE("redis_total_system_memory_bytes", "Memory of the machine or container.", FIELD("total_system_memory")),
    GAUGE("redis_mem_fragmentation_ratio", "Resident set size divided by allocated memory.",
          FIELD("mem_fragmentation_ratio")),
    GAUGE("redis_mem_not_counted_for_eviction_bytes", "Memory that does not count toward maxmemory.",
          FIELD("mem_not_counted_for_evict")),

    GAUGE("redis_loading_dump_file", "1 while the node loads its data.", FIELD("loading")),
    GAUGE("redis_rdb_bgsave_in_progress", "1 while a snapshot is written.", FIELD("rdb_bgsave_in_progress")),
    GAUGE("redis_rdb_changes_since_last_save", "Writes since the last save.", FIELD("rdb_changes_since_last_save"),
          .needs_data = true),
    GAUGE("redis_rdb_last_save_timestamp_seconds", "Unix time of the last save, as in LASTSAVE.",
          FIELD("rdb_last_save_time"), .needs_data = true),
    GAUGE("redis_rdb_last_bgsave_status", "0 if the last snapshot or backup failed, otherwise 1.",
          FIELD("rdb_last_bgsave_status"), .equals = "ok"),
    COUNTER("redis_rdb_saves_total", "Snapshots written.", FIELD("rdb_saves")),

    GAUGE("redis_connected_slaves", "Replicas listed by INFO replication.", FIELD("connected_slaves")),
    GAUGE("redis_connected_slave_lag_seconds", "Time since each of the first 32 replicas responded.",
          FAMILY(write_replicas, "slave", "lag")),
    GAUGE("redis_connected_slave_offset_bytes", "The replication offset of each of these replicas.",
          FAMILY(write_replicas, "slave", "offset")),
    GAUGE("redis_master_link_up", "On a node with the role slave, 1 if its master is reachable.",
          FIELD("master_link_status"), .equals = "up"),
    GAUGE("redis_master_repl_offset", "The replication offset.", FIELD("master_repl_offset"), .needs_data = true),
    GAUGE("redis_master_sync_in_progress", "On a node with the role slave, 1 during a full sync.",
          FIELD("master_sync_in_progress")),
    GAUGE("redis_master_last_io_seconds_ago", "Time since the last data from the master.",
          FIELD("master_last_io_seconds_ago")),
    GAUGE("redis_replica_resyncs_full", "Full syncs served to Redis replicas.", FIELD("sync_full")),
    GAUGE("redis_replica_partial_resync_accepted", "Partial resyncs served.", FIELD("sync_partial_ok")),
    GAUGE("redis_replica_partial_resync_denied", "Partial resyncs refused.", FIELD("sync_partial_err")),
    GAUGE("redis_repl_backlog_is_active", "1 while there is a replication backlog.", FIELD("repl_backlog_active")),
    GAUGE("redis_repl_backlog_history_bytes", "Data in the replication backlog.", FIELD("repl_backlog_histlen")),
    COUNTER("redis_net_repl_output_bytes_total", "Bytes sent to Redis replicas.", FIELD("total_net_repl_output_bytes")),

    GAUGE("redis_cluster_enabled", "1 in cluster mode.", FIELD("cluster_enabled")),
    GAUGE("redis_cluster_state", "In cluster mode, 1 if CLUSTER INFO has cluster_state:ok.", FIELD("cluster_state"),
          .equals = "ok"),
    GAUGE("redis_cluster_slots_assigned", "Slots whose owner is known.", FIELD("cluster_slots_assigned")),
    GAUGE("redis_cluster_slots_ok", "Slots whose shard has a reachable leader.", FIELD("cluster_slots_ok")),
    GAUGE("redis_cluster_slots_fail", "Slots whose shard has no reachable leader.", FIELD("cluster_slots_fail")),
    GAUGE("redis_cluster_slots_pfail", "Always 0, because each node detects failures by itself.",
          FIELD("cluster_slots_pfail")),
    GAUGE("redis_cluster_known_nodes", "Nodes of all shards.", FIELD("cluster_known_nodes")),
    GAUGE("redis_cluster_size", "Shards that own slots.", FIELD("cluster_size")),
    GAUGE("redis_cluster_current_epoch", "The highest Raft term of all shards.", FIELD("cluster_current_epoch")),
    GAUGE("redis_cluster_my_epoch", "The Raft term of this shard.", FIELD("cluster_my_epoch")),

    GAUGE("hamok_build_info", "Always 1, with the labels version and commit.", write_build),
    GAUGE("hamok_node_id", "This node's ID, which other nodes use in the label peer.", FIELD("raft_node_id")),
    GAUGE("hamok_state", "Always 1, with INFO's raft_state in the label state.", write_state, .field = "raft_state"),
    GAUGE("hamok_health_findings", "The findings of RAFT HEALTH, counted by their code and severity.", write_findings),
    GAUGE("hamok_ready", "1 if the checks of /readyz pass.", write_ready, .needs_data = true),
    GAUGE("hamok_participates", "1 if the checks of /member pass.", write_participates),
    GAUGE("hamok_is_witness", "1 if this node is a witness.", FIELD("raft_node_role"), .equals = "witness"),
    GAUGE("hamok_has_leader", "1 if this node knows a leader.", write_has_leader),
    GAUGE("hamok_is_leader", "1 if this node is the leader.", FIELD("raft_role"), .equals = "leader"),
    GAUGE("hamok_term", "The current Raft term.", FIELD("raft_current_term")),
    COUNTER("hamok_leader_changes_seen_total", "Leader changes seen by this node.", FIELD("raft_leader_changes")),
    GAUGE("hamok_members", "Members of the cluster.", FIELD("raft_num_nodes")),
    GAUGE("hamok_voters", "Members that vote.", FIELD("raft_num_voting_nodes")),
    GAUGE("hamok_voters_up", "Reachable voters whose disk is not stalled, including this node.", write_voters_up),
    GAUGE("hamok_witnesses", "Members that are witnesses.", FIELD("raft_num_witnesses")),
    GAUGE("hamok_data_voters_serving", "Those of hamok_voters_up that have the data loaded.",
          write_data_voters_serving),
    GAUGE("hamok_peer_up", "1 for each other member (peer, address) that is reachable and not stalled.",
          write_peers_up),
    GAUGE("hamok_peer_lag_seconds", "On the leader, the age of the oldest entry that a follower (peer) lacks.",
          FAMILY(write_followers, "raft_node", "lag_ms"), .divisor = 1e3),
    GAUGE("hamok_peer_lag_entries", "On the leader, the number of entries that a follower (peer) lacks.",
          FAMILY(write_followers, "raft_node", "lag_entries")),
    HISTOGRAM("hamok_peer_round_trip_time_seconds", "Sampled heartbeat round trips to a follower (peer).",
              write_round_trips),
    GAUGE("hamok_catch_up_done_bytes", "For a node (peer) that is catching up, the bytes done in its phase.",
          FAMILY(write_catch_ups, "raft_catch_up", "done_bytes")),
    GAUGE("hamok_catch_up_size_bytes", "The total bytes of that phase.",
          FAMILY(write_catch_ups, "raft_catch_up", "total_bytes")),
    GAUGE("hamok_catch_up_remaining_seconds", "The time left in that phase, if it can be estimated.",
          FAMILY(write_catch_ups, "raft_catch_up", "eta_seconds")),

    GAUGE("hamok_commit_index", "The last log entry known to be committed.", FIELD("raft_commit_index")),
    GAUGE("hamok_oldest_uncommitted_entry_seconds", "How long the oldest uncommitted entry has waited, or 0.",
          FIELD("raft_oldest_uncommitted_ms"), .divisor = 1e3),
    GAUGE("hamok_applied_index", "The last log entry applied on this node.", FIELD("raft_last_applied_index"),
          .needs_data = true),
    COUNTER("hamok_commands_applied_total", "Writes applied from the log, from the clients of all nodes.",
            FIELD("raft_commands_applied"), .needs_data = true),
    HISTOGRAM("hamok_write_duration_seconds", "Time until a write of this node's clients is committed.", write_writes),
    GAUGE("hamok_proposals_pending", "Batches that this node has proposed and not yet applied.",
          FIELD("raft_inflight_batches")),
    COUNTER("hamok_proposals_failed_total", "Replies -CLUSTERDOWN and -UNKNOWN, by kind (reply).",
            write_failed_proposals),
    COUNTER("hamok_proposals_throttled_total", "Batches slowed down for lack of disk space.",
            FIELD("raft_batches_throttled")),
    COUNTER("hamok_successor_slowdowns_total", "Times that this leader slowed writes down for a data follower.",
            FIELD("raft_successor_slowdowns")),
    COUNTER("hamok_commands_skipped_total", "Commands skipped because they crash the server.",
            FIELD("raft_commands_skipped")),

    GAUGE("hamok_memory_only", "1 with raft-log no: a restart loses all data that was not saved.",
          FIELD("memory_only")),
    HISTOGRAM("hamok_log_fsync_duration_seconds", "Time to write and sync a group of log entries.", write_syncs),
    COUNTER("hamok_log_written_bytes_total", "Bytes appended to the Raft log.", FIELD("raft_log_append_bytes")),
    GAUGE("hamok_log_bytes", "The size of the Raft log's files.", FIELD("raft_log_bytes")),
    GAUGE("hamok_snapshot_bytes", "The size of the current snapshot.", FIELD("snapshot_bytes")),
    COUNTER("hamok_snapshots_failed_total", "Failed attempts to write a snapshot.", FIELD("raft_snapshots_failed")),
    COUNTER("hamok_snapshots_installed_total", "Snapshots installed from other nodes.",
            FIELD("raft_snapshots_installed")),
    GAUGE("hamok_memory_free_bytes", "Memory that this process may still use.", FIELD("mem_free")),
    GAUGE("hamok_memory_headroom_bytes", "What the fullest member has left until writes are refused.",
          FIELD("raft_memory_headroom_bytes"), .needs_data = true),
    GAUGE("hamok_memory_low", "1 if that is less than a tenth of its limit.", write_memory_low),
    GAUGE("hamok_memory_full", "1 if writes that add data are refused for lack of memory on a member.",
          write_memory_full),
    GAUGE("hamok_disk_free_bytes", "Available space on the data directory's file system.", write_disk_free),
    GAUGE("hamok_disk_size_bytes", "The size of that file system.", write_disk_size),
    GAUGE("hamok_disk_stalled", "1 if this node's disk has completed no write for raft-disk-timeout.",
          FIELD("raft_disk_state"), .equals = "stalled"),
    GAUGE("hamok_oldest_disk_write_seconds", "How long the oldest unfinished log or vote write has waited, or 0.",
          FIELD("raft_oldest_write_ms"), .divisor = 1e3),
    GAUGE("hamok_disk_full", "1 if this node's log has no space, or writes are refused for lack of it.",
          write_disk_full),
    COUNTER("hamok_lapses_total", "Losses of synced entries on this node or its followers.", FIELD("raft_lapses")),
    COUNTER("hamok_repairs_total", "Repairs of this node's disk by re-replication.", FIELD("raft_repairs")),
    COUNTER("hamok_rollbacks_total", "Reloads of the data to take back a stopped script or transaction.", FIELD("raft_rollbacks")),
    COUNTER("hamok_partial_scripts_total", "Scripts that were cut short after a write.", FIELD("raft_partial_scripts")),
    GAUGE("hamok_config_edits_skipped", "Edits of this node's configuration that were skipped.",
          FIELD("raft_config_edits_skipped")),
    GAUGE("hamok_config_edits_pending", "Edits of the configuration that wait for other nodes.",
          FIELD("raft_config_edits_pending")),
    GAUGE("hamok_restorable_since_seconds", "With raft-history, the earliest Unix time that can be restored.",
          FIELD("raft_history_since"), .omits_zero = true),
    GAUGE("hamok_history_bytes", "The size of the files kept only for raft-history.", FIELD("raft_history_bytes")),
    GAUGE("hamok_history_gaps", "Periods within the history that cannot be restored.", FIELD("raft_history_gaps")),
    GAUGE("hamok_source_state", "Always 1, with INFO's source_state in the label state.", write_state,
          .field = "source_state"),
    GAUGE("hamok_source_lag_bytes", "How far the cluster is behind its Redis source. Absent if that is unknown.",
          FIELD("source_lag_bytes"), .omits_unknown = true, .needs_data = true),
    GAUGE("hamok_certificate_expiry_timestamp_seconds", "Unix time at which a certificate or its CA expires, with TLS.",
          FIELD("tls_certificate_expires"), .omits_zero = true),

    GAUGE("hamok_witness_scanned_index", "On a witness, the last committed entry that it has read.",
          FIELD("raft_witness_scanned_index")),
    GAUGE("hamok_witness_wanted_index", "The index that its next snapshot must reach, or 0 if none is due.",
          FIELD("raft_witness_wanted_index")),
    GAUGE("hamok_witness_replaces_files", "1 while it needs that snapshot because its files are unusable.",
          FIELD("raft_witness_replaces_files")),
    GAUGE("hamok_witness_disagreement_index", "The index at which the data nodes' digests differ, or 0.",
          FIELD("raft_witness_disagreement_index")),
    COUNTER("hamok_witness_scrubs_total", "Completed verifications of a witness's files.",
            FIELD("raft_witness_scrubs")),
    COUNTER("hamok_witness_scrub_errors_total", "Corrupt or unreadable files that they found.",
            FIELD("raft_witness_scrub_errors")),

    GAUGE("hamok_search_indexes", "Search indexes.", FIELD("search_number_of_indexes"), .needs_data = true),
    GAUGE("hamok_search_indexes_scanning", "Search indexes that this node is still building.",
          FIELD("search_indexes_scanning"), .needs_data = true),
    GAUGE("hamok_search_indexes_out_of_memory", "Search indexes that do not fit in this node's memory.",
          FIELD("search_indexes_out_of_memory"), .needs_data = true),
    GAUGE("hamok_search_indexes_disabled", "Search indexes that are disabled on this node after two crashes.",
          FIELD("search_indexes_disabled"), .needs_data = true),
    GAUGE("hamok_search_documents", "Documents in all search indexes.", FIELD("search_total_num_docs_in_indexes"),
          .needs_data = true),
    GAUGE("hamok_search_invalid_documents", "Keys that an index omits, because a value does not fit its field.",
          FIELD("search_errors_indexing_failures"), .needs_data = true),
    GAUGE("hamok_search_backlog_keys", "Keys that are not indexed yet.", FIELD("search_backlog_keys"),
          .needs_data = true),
    GAUGE("hamok_search_unlinked_vectors", "Vectors that are not yet in their graph, and slow its queries down.",
          FIELD("search_unlinked_vectors"), .needs_data = true),
    GAUGE("hamok_search_memory_bytes", "Memory of all search indexes.", FIELD("search_used_memory_indexes"),
          .needs_data = true),
    GAUGE("hamok_search_waiting_clients", "Clients whose query waits for a backlog.",
          FIELD("search_waiting_clients"), .needs_data = true),
    COUNTER("hamok_search_query_timeouts_total", "Queries that exceeded their time limit.",
            FIELD("search_total_query_timeouts"), .needs_data = true),

    GAUGE("hamok_shard_info", "Always 1, with the labels shard_id and state (member or forgotten).", write_own_shard),
    GAUGE("hamok_shards", "Shards of the cluster, including this one.", FIELD("cluster_shards")),
    GAUGE("hamok_shard_up", "1 for each other shard (peer_shard) that this shard's leader can reach.",
          FAMILY(write_shards, "shard", "reachable")),
    GAUGE("hamok_shard_joining", "1 while this group waits to join a cluster of shards.", write_shard_field,
          .field = "cluster_joining"),
    GAUGE("hamok_shard_status", "Always 1 for every shard (shard_id), with its condition, catalog and figures.",
          write_shard_conditions),
    GAUGE("hamok_shard_slots", "Slots of every shard (shard_id).", write_all_shards, .part = "slots"),
    GAUGE("hamok_shard_keys", "Keys of every shard (shard_id) whose figures are current.", REPORTED("keys")),
    GAUGE("hamok_shard_data_bytes", "The size of its keys, by which shards are balanced.", REPORTED("data_bytes")),
    GAUGE("hamok_shard_memory_used_bytes", "Memory that its leader has allocated.", REPORTED("used_memory")),
    GAUGE("hamok_shard_memory_limit_bytes", "Its leader's maxmemory, or else the memory that it may use.",
          REPORTED("memory_limit")),
    GAUGE("hamok_shard_voters", "Its members that vote.", REPORTED("voters")),
    GAUGE("hamok_shard_voters_up", "Those of them that are available.", REPORTED("voters_up")),
    GAUGE("hamok_shard_tolerated_failures", "Node failures after which it still serves.",
          REPORTED("tolerated_failures")),
    GAUGE("hamok_shard_migrations_open", "Running and waiting migrations from it.", REPORTED("migrations_open")),
    GAUGE("hamok_shard_migration_pending_slots", "Slots that the first of them has yet to move.",
          REPORTED("migration_pending_slots")),
    GAUGE("hamok_shard_rebalance_state", "Always 1, with cluster_rebalance_state in the label state.",
          write_rebalance_state, .field = "cluster_rebalance_state"),
    GAUGE("hamok_shards_draining", "Shards that CLUSTER DRAIN has yet to remove.", FIELD("cluster_rebalance_draining")),
    GAUGE("hamok_slots_vacant", "Slots that no shard serves, because none has claimed them.", write_shard_field,
          .field = "cluster_slots_vacant"),
    GAUGE("hamok_slots_owned", "Slots that this shard owns.", FIELD("cluster_slots_owned")),
    GAUGE("hamok_slots_unavailable", "Slots whose owner is unreachable or unknown.",
          FIELD("cluster_slots_unavailable")),
    GAUGE("hamok_slots_unconfirmed_seconds", "Time since slots were given to a shard that has not confirmed them.",
          FIELD("cluster_unconfirmed_ms"), .divisor = 1e3),
    GAUGE("hamok_slot_migrations_open", "Running and waiting migrations from this shard.",
          FIELD("cluster_migrations_open")),
    GAUGE("hamok_slot_migration_pending_slots", "Slots that these migrations have yet to move.",
          FIELD("cluster_migration_pending_slots")),
    GAUGE("hamok_slot_migration_staged_bytes", "Data received for slots that this shard does not own yet.",
          FIELD("cluster_staged_bytes")),
    GAUGE("hamok_slot_migration_failure_timestamp_seconds", "Unix time at which a migration last failed.",
          FIELD("cluster_migration_last_failure_time"), .omits_zero = true),
    COUNTER("hamok_slot_migration_aborted_steps_total", "Steps of migrations that were aborted.",
            FIELD("cluster_migration_aborted_steps")),
    COUNTER("hamok_slots_exported_total", "Slots moved to other shards.", FIELD("cluster_slots_exported")),
    COUNTER("hamok_slots_imported_total", "Slots moved to this shard.", FIELD("cluster_slots_imported")),
    COUNTER("hamok_slot_keys_exported_total", "Keys moved to other shards.", FIELD("cluster_keys_exported")),
    COUNTER("hamok_slot_keys_imported_total", "Keys moved to this shard.", FIELD("cluster_keys_imported")),
    COUNTER("hamok_slot_exported_bytes_total", "Data moved to other shards.", FIELD("cluster_bytes_exported")),
    COUNTER("hamok_slot_imported_bytes_total", "Data moved to this shard.", FIELD("cluster_bytes_imported")),

    GAUGE("hamok_cluster_backup_timestamp_seconds", "Unix time of the last complete CLUSTER BACKUP with files.",
          FIELD("cluster_backup_time"), .omits_zero = true),
    GAUGE("hamok_cluster_restore_point_timestamp_seconds", "The same, with or without files.",
          FIELD("cluster_restore_point_time"), .omits_zero = true),
    GAUGE("hamok_cluster_backup_pause_seconds", "How long the last one held this shard's writes.",
          FIELD("cluster_backup_pause_ms"), .divisor = 1e3),
    COUNTER("hamok_cluster_backup_aborted_cuts_total", "Attempts that held this shard's writes and were aborted.",
            FIELD("cluster_backup_aborted_cuts")),

    GAUGE("hamok_standalone_clients", "Connections to this node's standalone ports.", FIELD("standalone_clients")),
    COUNTER("hamok_gateway_commands_total", "Commands and transactions forwarded for standalone clients.",
            FIELD("gateway_commands")),
    COUNTER("hamok_gateway_spanning_commands_total", "Those that concerned several slots or shards.",
            FIELD("gateway_spanning_commands")),
    COUNTER("hamok_gateway_rerouted_commands_total", "Times that a shard returned a command without running it.",
            FIELD("gateway_rerouted_commands")),
    COUNTER("hamok_gateway_batches_total", "Batches of forwarded writes.", FIELD("gateway_batches")),
    COUNTER("hamok_gateway_resent_batches_total", "Batches that were sent again.", FIELD("gateway_resent_batches")),
    COUNTER("hamok_gateway_lost_sessions_total", "Times that the commands in flight at a shard got -UNKNOWN.",
            FIELD("gateway_lost_sessions")),
    GAUGE("hamok_gateway_unreachable_shards", "Shards that this node's clients need, and that do not answer.",
          FIELD("gateway_unreachable_shards")),
    GAUGE("hamok_gateway_served_sessions", "Nodes that forward writes to this shard.",
          FIELD("gateway_served_sessions")),
    GAUGE("hamok_gateway_reply_bytes", "Replies that this node keeps for those nodes.", FIELD("gateway_reply_bytes")),
};

static const struct metric stall_metric =
    GAUGE("hamok_event_loop_stall_seconds", "How long the event loop has been blocked. Other metrics are that old.",
          NULL);
/* clang-format on */

static void write_header(const struct metric *metric, struct buffer *out) {
    buffer_append_format(out, "# HELP %s %s\n# TYPE %s %s\n", metric->name, metric->help,
                         metric->name, metric->type);
}

void metrics_write(const struct observation *now, struct buffer *out) {
    for (size_t i = 0; i < COUNT_OF(metrics); i++) {
        write_header(&metrics[i], out);
        if (!metrics[i].needs_data || !now->readiness.is_witness)
            metrics[i].write(&metrics[i], now, out);
    }
}

void metrics_write_stall(uint64_t stalled_us, struct buffer *out) {
    write_header(&stall_metric, out);
    struct sample sample = begin_sample(&stall_metric, "", out);
    end_with_fraction(&sample, (double)stalled_us / 1e6);
}
