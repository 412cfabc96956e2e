/* charts.c: see charts.h. */
#include "src/server/http/charts.h"

#include "src/replica/state/write_durations.h"

enum { BARRIER_AGE_MAX_MS = 2000 };

static const char *const series_names[CHART_SERIES_COUNT] = {
    [CHART_UPTIME_MS] = "uptime_ms",         [CHART_COMMANDS] = "commands_per_second",
    [CHART_WRITES] = "writes_per_second",    [CHART_WRITE_P50_US] = "write_p50_us",
    [CHART_WRITE_P99_US] = "write_p99_us",   [CHART_FSYNC_P99_US] = "fsync_p99_us",
    [CHART_MEMORY_BYTES] = "memory_bytes",   [CHART_RSS_BYTES] = "rss_bytes",
    [CHART_LOG_BYTES] = "log_bytes",         [CHART_SNAPSHOT_BYTES] = "snapshot_bytes",
    [CHART_APPLIED_INDEX] = "applied_index", [CHART_WRITES_UNKNOWN] = "writes_unknown",
};

/* CONFIG RESETSTAT restarts a counter at 0. */
static uint64_t per_second(uint64_t count, uint64_t *previous, uint64_t elapsed_ms) {
    uint64_t increase = count >= *previous ? count - *previous : count;
    *previous = count;
    return elapsed_ms == 0 ? 0 : (increase * 1000 + elapsed_ms / 2) / elapsed_ms;
}

static void add_latencies(struct charts *charts, const struct server *server, uint64_t *point) {
    const struct duration_buckets *writes = replica_write_durations(server->replica);
    const struct duration_buckets *syncs = disk_sync_durations(server->disk);
    point[CHART_WRITE_P50_US] = duration_buckets_quantile_us(writes, &charts->write_durations, 0.5);
    point[CHART_WRITE_P99_US] =
        duration_buckets_quantile_us(writes, &charts->write_durations, 0.99);
    point[CHART_FSYNC_P99_US] = duration_buckets_quantile_us(syncs, &charts->sync_durations, 0.99);
    charts->write_durations = *writes;
    charts->sync_durations = *syncs;
}

/* The counter includes old entries: those that a node replays after a start, and those that it
 * receives after a partition, a pause or a snapshot. It has none left when it has passed a recent
 * barrier, so only the intervals between two such points are charted. */
static void add_writes(struct charts *charts, const struct observation *now, uint64_t elapsed_ms,
                       uint64_t *point) {
    struct replica *replica = now->server->replica;
    bool applies = now->server->startup->has_served && replica_state(replica) == REPLICA_RUNNING &&
                   info_values_number(&now->info, "loading") == 0;
    bool is_current =
        applies && charts->barrier != 0 && replica_barrier_is_passed(replica, charts->barrier);
    uint64_t rate = per_second(info_values_number(&now->info, "raft_commands_applied"),
                               &charts->writes, elapsed_ms);
    bool is_known = charts->was_current && is_current;
    point[CHART_WRITES] = is_known ? rate : 0;
    point[CHART_WRITES_UNKNOWN] = !is_known;
    charts->was_current = is_current && elapsed_ms <= BARRIER_AGE_MAX_MS;
    charts->barrier = applies ? replica_barrier_begin(replica) : 0;
}

static uint32_t point_count(const struct charts *charts) {
    return charts->added < CHART_POINTS_MAX ? (uint32_t)charts->added : CHART_POINTS_MAX;
}

/* Of the point that is `age` points older than the newest; 0 if there is no such point. */
static uint64_t charts_value(const struct charts *charts, enum chart_series series, uint32_t age) {
    if (age >= point_count(charts)) return 0;
    return charts->points[(charts->added - 1 - age) % CHART_POINTS_MAX][series];
}

void charts_add_point(struct charts *charts, const struct observation *now) {
    const struct info_values *info = &now->info;
    uint64_t uptime_ms = (clock_us() - now->server->started_us) / 1000;
    uint64_t elapsed_ms =
        charts->added == 0 ? 0 : uptime_ms - charts_value(charts, CHART_UPTIME_MS, 0);
    uint64_t *point = charts->points[charts->added++ % CHART_POINTS_MAX];
    point[CHART_UPTIME_MS] = uptime_ms;
    point[CHART_COMMANDS] = per_second(info_values_number(info, "total_commands_processed"),
                                       &charts->commands, elapsed_ms);
    add_writes(charts, now, elapsed_ms, point);
    add_latencies(charts, now->server, point);
    point[CHART_MEMORY_BYTES] = info_values_number(info, "used_memory");
    point[CHART_RSS_BYTES] = info_values_number(info, "used_memory_rss");
    point[CHART_LOG_BYTES] = info_values_number(info, "raft_log_bytes");
    point[CHART_SNAPSHOT_BYTES] = info_values_number(info, "snapshot_bytes");
    point[CHART_APPLIED_INDEX] = replica_applied_index(now->server->replica); /* or scanned */
}

void charts_write_json(const struct charts *charts, struct buffer *out) {
    for (enum chart_series series = 0; series < CHART_SERIES_COUNT; series++) {
        buffer_append_format(out, "%c\"%s\":[", series == 0 ? '{' : ',', series_names[series]);
        for (uint32_t age = point_count(charts); age-- > 0;) {
            char *text = buffer_reserve(out, NUMBER_TEXT_MAX);
            out->size += number_print_u64(text, charts_value(charts, series, age));
            if (age > 0) buffer_append_byte(out, ',');
        }
        buffer_append_byte(out, ']');
    }
    buffer_append_byte(out, '}');
}
