/* status_json.c: see status_json.h. Hosts are the only text that comes from users. Error texts such
 * as INFO's source_error are left out, because they may quote keys and paths. */
#include "src/server/http/status_json.h"

#include <stdlib.h>

#include "src/replica/search/search.h"
#include "src/replica/source/source_link.h"
#include "src/replica/state/catch_up_status.h"
#include "src/server/cluster/status.h"
#include "src/server/http/quoted.h"
#include "src/server/monitor/elections.h"
#include "src/server/monitor/observer.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/psync.h"
#include "src/server/shards/migration_replies.h"
#include "src/server/shards/shard_overview.h"

enum { FINISHED_MIGRATIONS_SHOWN = 5 };

/* --- JSON ------------------------------------------------------------------------------------ */

static void separate(struct buffer *out) {
    if (out->size > 0 && strchr("{[", out->data[out->size - 1]) == NULL)
        buffer_append_byte(out, ',');
}

static void put_raw(struct buffer *out, const char *name, const char *value) {
    separate(out);
    buffer_append_format(out, "\"%s\":%s", name, value);
}

static void put_number(struct buffer *out, const char *name, uint64_t value) {
    separate(out);
    buffer_append_format(out, "\"%s\":%llu", name, (unsigned long long)value);
}

static void put_flag(struct buffer *out, const char *name, bool value) {
    put_raw(out, name, value ? "true" : "false");
}

static void put_text(struct buffer *out, const char *name, const char *value) {
    put_raw(out, name, "");
    quoted_append(out, bytes_of_text(value));
}

/* --- health ---------------------------------------------------------------------------------- */

static void put_step(const struct health_finding *finding, struct buffer *out) {
    struct buffer command = {0};
    for (size_t i = 0; i < finding->word_count; i++)
        buffer_append_format(&command, "%s%s", i == 0 ? "" : " ", finding->words[i]);
    put_text(out, "advice", finding->advice);
    put_text(out, "manual", finding->manual);
    put_raw(out, "command", "");
    quoted_append(out, buffer_bytes(&command));
    put_text(out, "command_purpose", finding->purpose);
    buffer_clear(&command);
}

static void put_finding(const struct health_finding *finding, struct buffer *out) {
    separate(out);
    buffer_append_byte(out, '{');
    put_text(out, "code", finding->code);
    put_text(out, "severity", health_severities[finding->severity].name);
    put_number(out, "node", finding->node);
    put_text(out, "text", finding->text);
    put_step(finding, out);
    buffer_append_byte(out, '}');
}

static void put_health(const struct observation *now, struct buffer *out) {
    static const char *const levels[] = {[HEALTH_LEVEL_OK] = "ok",
                                         [HEALTH_LEVEL_STARTING] = "starting",
                                         [HEALTH_LEVEL_WARNING] = "warning",
                                         [HEALTH_LEVEL_CRITICAL] = "critical"};
    const struct health_finding *worst = &now->findings.at[0];
    struct buffer summary = {0};
    buffer_append_format(&summary, "%s: %s.", health_severities[worst->severity].lead, worst->text);
    put_raw(out, "health", "{");
    put_text(out, "level", levels[worst->level]);
    put_raw(out, "summary", "");
    quoted_append(out, buffer_bytes(&summary));
    put_step(worst, out);
    put_text(out, "removal", now->server->startup->removal);
    put_raw(out, "findings", "[");
    for (size_t i = 0; i < now->findings.count; i++)
        put_finding(&now->findings.at[i], out);
    buffer_append_bytes(out, BYTES("]}"));
    buffer_clear(&summary);
}

/* --- this node, the members, the elections --------------------------------------------------- */

static uint64_t count_keys(const struct server *server) {
    const struct storages *storages = replica_storages(server->replica);
    uint64_t keys = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keys += storages_db_size(storages, (uint8_t)db);
    return keys;
}

static uint64_t available_memory(const struct observation *now) {
    uint64_t own = info_values_number(&now->info, "mem_free");
    struct system_memory system = memory_monitor_latest(now->server->memory_monitor);
    return system.host_total != 0 && system.host_available < own ? system.host_available : own;
}

static void put_node(const struct observation *now, struct buffer *out) {
    static const char *const info_numbers[][2] = {
        {"id", "raft_node_id"},
        {"port", "tcp_port"},
        {"leader", "raft_leader_id"},
        {"term", "raft_current_term"},
        {"commit_index", "raft_commit_index"},
        {"clients", "connected_clients"},
        {"blocked_clients", "blocked_clients"},
        {"maxmemory_bytes", "maxmemory"},
        {"system_memory_bytes", "total_system_memory"},
        {"loaded_bytes", "loading_loaded_bytes"},
        {"loading_total_bytes", "loading_total_bytes"},
        {"saves", "rdb_saves"},
        {"last_save_time", "rdb_last_save_time"},
        {"restorable_since", "raft_history_since"},
    };
    const struct server *server = now->server;
    put_raw(out, "node", "{");
    put_text(out, "version", HAMOK_VERSION);
    put_text(out, "state", status_state_name(server));
    put_text(out, "role", status_role_name(server));
    put_text(out, "node_role", status_node_role_name(now->readiness.is_witness));
    put_flag(out, "ready", now->readiness.is_ready);
    put_flag(out, "memory_only", config_is_memory_only(&server->config));
    put_flag(out, "has_saved", saver_figures(server->saver)->has_saved);
    put_number(out, "time_ms", wall_clock_ms());
    put_number(out, "uptime_ms", (clock_us() - server->started_us) / 1000);
    put_number(out, "keys", count_keys(server));
    put_number(out, "redis_replicas", psync_replica_count(server));
    put_number(out, "free_memory_bytes", available_memory(now));
    put_number(out, "disk_free_bytes", now->volume.free_bytes);
    put_number(out, "disk_size_bytes", now->volume.size_bytes);
    for (size_t i = 0; i < COUNT_OF(info_numbers); i++)
        put_number(out, info_numbers[i][0], info_values_number(&now->info, info_numbers[i][1]));
    buffer_append_byte(out, '}');
}

static void put_witness(const struct server *server, struct buffer *out) {
    if (!replica_is_witness(server->replica)) return;
    struct witness_status witness = replica_witness_status(server->replica);
    put_raw(out, "witness", "{");
    put_number(out, "snapshot_index", replica_snapshot_status(server->replica).position.index);
    put_number(out, "wanted_index", witness.wanted_index);
    put_number(out, "snapshot_source", witness.source);
    put_number(out, "scrubs", witness.scrubs);
    put_number(out, "scrub_errors", witness.scrub_errors);
    buffer_append_byte(out, '}');
}

/* Sums only: the page needs no login, so it shows no index's name. */
static void put_search(const struct observation *now, struct buffer *out) {
    static const char *const numbers[][2] = {
        {"indexes", "search_number_of_indexes"},
        {"scanning", "search_indexes_scanning"},
        {"out_of_memory", "search_indexes_out_of_memory"},
        {"disabled", "search_indexes_disabled"},
        {"documents", "search_total_num_docs_in_indexes"},
        {"backlog_keys", "search_backlog_keys"},
        {"unlinked_vectors", "search_unlinked_vectors"},
        {"waiting_clients", "search_waiting_clients"},
        {"memory_bytes", "search_used_memory_indexes"},
    };
    const struct info_values *info = &now->info;
    if (info_values_number(info, "search_number_of_indexes") == 0) return;
    put_raw(out, "search", "{");
    put_flag(out, "graphs_crashed", replica_search_graphs_crashed(now->server->replica));
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        put_number(out, numbers[i][0], info_values_number(info, numbers[i][1]));
    buffer_append_byte(out, '}');
}

static void put_source(struct replica *replica, struct buffer *out) {
    const struct source_state *source = storages_source(replica_storages(replica));
    if (!source_is_followed(source)) return;
    put_raw(out, "source", "{");
    put_text(out, "host", source->host);
    put_number(out, "port", source->port);
    put_text(out, "state", source_phase_name(source->phase));
    put_flag(out, "link_up", source_link_is_currently_up(replica));
    int64_t lag_bytes = source_current_lag_bytes(replica);
    if (lag_bytes >= 0) put_number(out, "lag_bytes", (uint64_t)lag_bytes);
    buffer_append_byte(out, '}');
}

static const char *role_name(const struct node_figures *figures) {
    if (figures->is_leader) return "leader";
    return figures->standing == RAFT_VOTER ? "follower" : "learner";
}

static void put_disk(struct disk_report disk, struct buffer *out) {
    if (disk.state != DISK_STATE_UNKNOWN) put_text(out, "disk", status_disk_name(disk));
    if (disk.state == DISK_STATE_STALLED) put_number(out, "disk_wait_ms", disk.waited_us / 1000);
}

static void put_memory(struct member_usage memory, struct buffer *out) {
    if (memory.limit_bytes == 0) return;
    put_text(out, "memory", memory.is_full ? "full" : memory.is_low ? "low" : "ok");
    put_number(out, "memory_bytes", memory.used_bytes);
    put_number(out, "memory_limit_bytes", memory.limit_bytes);
}

/* What this node does not know is left out. */
static void put_member(const struct member_status *member, struct buffer *out) {
    static const char *const conditions[] = {[MEMBER_UP] = "up",
                                             [MEMBER_NOT_SERVING] = "not-serving",
                                             [MEMBER_STALLED] = "failed",
                                             [MEMBER_UNREACHABLE] = "unreachable"};
    const struct node_figures *figures = &member->figures;
    bool lags = member->condition == MEMBER_UP && member->is_lagging;
    separate(out);
    buffer_append_byte(out, '{');
    put_number(out, "id", figures->member.id);
    put_text(out, "name", member->name);
    put_text(out, "host", figures->member.host);
    put_number(out, "port", figures->member.port);
    put_text(out, "role", role_name(figures));
    put_text(out, "node_role", status_node_role_name(figures->is_witness));
    put_text(out, "condition", lags ? "lagging" : conditions[member->condition]);
    put_disk(figures->disk, out);
    put_memory(member->memory, out);
    if (member->version[0] != '\0') put_text(out, "version", member->version);
    if (member->http_port != 0) put_number(out, "http_port", member->http_port);
    if (member->has_lag) put_number(out, "lag_entries", member->lag_entries);
    if (member->has_exact_lag) put_number(out, "lag_ms", figures->lag_ms);
    if (figures->round_trip_us != 0) put_number(out, "round_trip_us", figures->round_trip_us);
    if (member->silent_ms != 0) put_number(out, "silent_ms", member->silent_ms);
    buffer_append_byte(out, '}');
}

static void put_catch_ups(const struct server *server, struct buffer *out) {
    put_raw(out, "catch_ups", "[");
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        struct catch_up_status status = replica_catch_up_status(server->replica, id);
        if (status.phase == CATCH_UP_NONE) continue;
        separate(out);
        buffer_append_byte(out, '{');
        put_number(out, "id", id);
        put_text(out, "phase", catch_up_phase_name(status.phase));
        put_number(out, "done_bytes", status.done_bytes);
        put_number(out, "total_bytes", status.total_bytes);
        if (status.seconds_left >= 0) put_number(out, "eta_seconds", (uint64_t)status.seconds_left);
        put_flag(out, "slows_writes", status.slows_writes);
        buffer_append_byte(out, '}');
    }
    buffer_append_byte(out, ']');
}

static void put_election(const struct election *election, struct buffer *out) {
    separate(out);
    buffer_append_byte(out, '{');
    put_number(out, "time_ms", election->wall_ms);
    put_number(out, "term", election->term);
    put_number(out, "leader", election->leader);
    put_number(out, "leaderless_ms", election->leaderless_ms);
    put_text(out, "cause", election->cause);
    buffer_append_byte(out, '}');
}

/* --- slow commands --------------------------------------------------------------------------- */

enum { SLOW_ENTRIES_READ = 128, SLOW_COMMANDS_SHOWN = 5 };

struct slow_command {
    const char *name;
    uint64_t count, longest_us, last_s;
};

/* Sums up the newest entries of the slow log by command. Returns the number of commands. */
static size_t gather_slow_commands(const struct command_log *log,
                                   struct slow_command commands[static SLOW_ENTRIES_READ]) {
    size_t count = 0, read = 0;
    for (const struct logged_command *entry = log->newest;
         entry != NULL && read++ < SLOW_ENTRIES_READ; entry = entry->older) {
        size_t i = 0;
        while (i < count && commands[i].name != entry->command)
            i++;
        if (i == count)
            commands[count++] =
                (struct slow_command){.name = entry->command, .last_s = entry->time_s};
        commands[i].count++;
        if (entry->value > commands[i].longest_us) commands[i].longest_us = entry->value;
    }
    return count;
}

static int slowest_first(const void *one, const void *other) {
    const struct slow_command *a = one, *b = other;
    return (a->longest_us < b->longest_us) - (a->longest_us > b->longest_us);
}

/* Names only: the page needs no login, so it shows no key, argument or client. */
static void put_slow_commands(struct observer *observer, struct buffer *out) {
    struct slow_command commands[SLOW_ENTRIES_READ];
    size_t count = gather_slow_commands(observer_command_log(observer, COMMAND_LOG_SLOW), commands);
    qsort(commands, count, sizeof(commands[0]), slowest_first);
    put_raw(out, "slow_commands", "[");
    for (size_t i = 0; i < count && i < SLOW_COMMANDS_SHOWN; i++) {
        separate(out);
        buffer_append_byte(out, '{');
        put_text(out, "name", commands[i].name);
        put_number(out, "count", commands[i].count);
        put_number(out, "longest_us", commands[i].longest_us);
        put_number(out, "time_ms", commands[i].last_s * 1000);
        buffer_append_byte(out, '}');
    }
    buffer_append_byte(out, ']');
}

/* --- shards and migrations ------------------------------------------------------------------- */

static uint32_t count_data_nodes(const struct member_statuses *members) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++)
        count += !members->at[i].figures.is_witness;
    return count;
}

static void put_shard_job(const struct shard_migrations *migrations, struct buffer *out) {
    put_number(out, "open_jobs", migrations->open_count);
    put_flag(out, "last_job_failed",
             migrations->last_number != 0 && migrations->last_state == JOB_FAILED);
    if (migrations->open_count == 0) return;
    char target[SHARD_ID_SIZE];
    shard_format_id(migrations->target, target);
    put_raw(out, "job", "{");
    put_text(out, "target", target);
    put_number(out, "slots", migrations->slots);
    put_number(out, "moved_slots", migrations->moved_slots);
    buffer_append_byte(out, '}');
}

static void put_shard_figures(const struct shard_figures *figures, struct buffer *out) {
    put_number(out, "keys", figures->data.keys);
    put_number(out, "data_bytes", figures->data.bytes);
    put_number(out, "memory_bytes", figures->condition.used_memory);
    put_number(out, "memory_limit_bytes", figures->condition.memory_limit);
    put_number(out, "voters", figures->condition.voters);
    put_number(out, "voters_up", figures->condition.available_voters);
    put_shard_job(&figures->migrations, out);
}

static void put_shard(const struct observation *now, const struct shard_state *state, uint8_t index,
                      struct buffer *out) {
    const struct shard_record *record = &state->records[index];
    struct shard_overview overview =
        shard_overview_read(state, index, status_is_serving(now->server));
    struct shard_outline shard;
    shard_outline_read(record, &shard);
    separate(out);
    buffer_append_byte(out, '{');
    put_text(out, "id", shard.id);
    put_text(out, "condition", shard_verdict_name(overview.verdict));
    put_text(out, "catalog", shard_sharing_name(overview.sharing));
    put_text(out, "figures", shard_freshness_name(overview.freshness));
    if (overview.figures != NULL) put_shard_figures(overview.figures, out);
    put_number(out, "nodes", index == SHARD_SELF ? count_data_nodes(&now->members) : shard.nodes);
    put_number(out, "slots", shard_state_count_slots(state, index));
    if (shard.port != 0) {
        put_text(out, "host", shard.host);
        put_number(out, "port", shard.port);
    }
    buffer_append_byte(out, '}');
}

/* Without the reason of a failure, which may quote a key. */
static void put_migration(const struct shard_state *state, const struct shard_job *job,
                          struct buffer *out) {
    static const char *const states[] = {[JOB_WAITING] = "waiting",
                                         [JOB_RUNNING] = "running",
                                         [JOB_SUCCEEDED] = "success",
                                         [JOB_FAILED] = "failed",
                                         [JOB_CANCELLED] = "cancelled"};
    char name[SHARD_ID_SIZE], target[SHARD_ID_SIZE];
    struct shard_job_progress progress = shard_job_progress(job);
    migration_format_name(state, job, name);
    shard_format_id(job->target.bytes, target);
    separate(out);
    buffer_append_byte(out, '{');
    put_text(out, "name", name);
    put_text(out, "target", target);
    put_text(out, "state", states[job->state]);
    put_number(out, "slots", progress.slots);
    put_number(out, "moved_slots", progress.moved_slots);
    put_number(out, "moved_keys", job->moved_keys);
    put_number(out, "time_ms", (uint64_t)job->updated_ms);
    buffer_append_byte(out, '}');
}

/* Without the reasons for waiting and failing, which may quote a key. */
static void put_cluster(const struct info_values *info, struct buffer *out) {
    static const char *const numbers[][2] = {
        {"vacant_slots", "cluster_slots_vacant"},
        {"claimed_slots", "cluster_slots_claimed"},
        {"draining_shards", "cluster_rebalance_draining"},
        {"backup_time", "cluster_backup_time"},
        {"restore_point_time", "cluster_restore_point_time"},
    };
    static const char *const texts[][2] = {{"rebalance", "cluster_rebalance_state"},
                                           {"backup_id", "cluster_backup_id"},
                                           {"restore_point_id", "cluster_restore_point_id"}};
    put_raw(out, "cluster", "{");
    put_flag(out, "is_joining", info_values_number(info, "cluster_joining") != 0);
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        put_number(out, numbers[i][0], info_values_number(info, numbers[i][1]));
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        put_raw(out, texts[i][0], "");
        quoted_append(out, info_values_text(info, texts[i][1]));
    }
    buffer_append_byte(out, '}');
}

static void put_shards(const struct observation *now, struct buffer *out) {
    const struct shard_state *state = storages_shards(replica_storages(now->server->replica));
    if (state == NULL) return;
    put_cluster(&now->info, out);
    put_raw(out, "shards", "[");
    for (uint32_t index = SHARD_SELF; index < state->record_count; index++)
        if (index == SHARD_SELF || shard_state_is_listed(state, (uint8_t)index))
            put_shard(now, state, (uint8_t)index, out);
    buffer_append_byte(out, ']');
    put_raw(out, "migrations", "[");
    for (uint32_t i = state->job_count, finished = 0; i > 0; i--) {
        const struct shard_job *job = &state->jobs[i - 1];
        if (shard_job_is_open(job) || finished++ < FINISHED_MIGRATIONS_SHOWN)
            put_migration(state, job, out);
    }
    buffer_append_byte(out, ']');
}

void status_json_write(const struct observation *now, struct buffer *out) {
    put_health(now, out);
    put_node(now, out);
    put_witness(now->server, out);
    put_source(now->server->replica, out);
    put_search(now, out);
    put_shards(now, out);
    put_catch_ups(now->server, out);
    put_raw(out, "members", "[");
    for (uint32_t i = 0; i < now->members.count; i++)
        put_member(&now->members.at[i], out);
    buffer_append_byte(out, ']');
    put_slow_commands(now->server->observer, out);
    const struct elections *elections = now->server->elections;
    put_raw(out, "elections", "[");
    for (uint32_t i = 0; i < elections->count; i++)
        put_election(&elections->recent[i], out);
    buffer_append_byte(out, ']');
}
