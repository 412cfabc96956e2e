/* charts.h: the last five minutes of the figures that the status page plots, one point a second. */
#pragma once

#include "base/duration_buckets.h"
#include "src/server/http/observation.h"

enum { CHART_POINTS_MAX = 300 };

enum chart_series {
    CHART_UPTIME_MS,
    CHART_COMMANDS,     /* per second, of this node's clients */
    CHART_WRITES,       /* per second, of the whole cluster */
    CHART_WRITE_P50_US, /* latencies are 0 if nothing was measured */
    CHART_WRITE_P99_US,
    CHART_FSYNC_P99_US,
    CHART_MEMORY_BYTES,
    CHART_RSS_BYTES,
    CHART_LOG_BYTES,
    CHART_SNAPSHOT_BYTES,
    CHART_APPLIED_INDEX,
    CHART_WRITES_UNKNOWN, /* 1: the node may have applied old entries, so CHART_WRITES is 0 */
    CHART_SERIES_COUNT
};

/* Contains no pointers, so a copy can be handed to another thread. A zeroed struct is empty. */
struct charts {
    uint64_t points[CHART_POINTS_MAX][CHART_SERIES_COUNT]; /* a ring */
    uint64_t added;
    /* The counters at the last point. */
    uint64_t commands, writes;
    struct duration_buckets write_durations, sync_durations;
    uint64_t barrier; /* begun at the last point; 0: none */
    bool was_current; /* at the last point, the node had no old entries left to apply */
};

void charts_add_point(struct charts *charts, const struct observation *now);
/* A JSON object with an array for each series, oldest point first. */
void charts_write_json(const struct charts *charts, struct buffer *out);
