/* metrics.h: the node's metrics in the Prometheus text format, version 0.0.4. */
#pragma once

#include "src/server/http/observation.h"

#define METRICS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* Appends all metrics but the next one. Each has its HELP and TYPE lines, even without samples. */
void metrics_write(const struct observation *now, struct buffer *out);
/* Appends the metric that the event loop cannot report. Any thread may call it. */
void metrics_write_stall(uint64_t stalled_us, struct buffer *out);
