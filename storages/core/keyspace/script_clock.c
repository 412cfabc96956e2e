/* script_clock.c: see script_clock.h. */
#include "storages/core/keyspace/script_clock.h"

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

enum { LEAD_MAX_US = 1000 * 1000 };

static int64_t wall_us(const struct storages *storages, int64_t log_ms) {
    const int64_t max_ms = INT64_MAX / 2000; /* leaves room to count on */
    int64_t ms = storages_wall_ms(storages, (struct deadline){.at_ms = log_ms});
    return 1000 * (ms < 0 ? 0 : ms > max_ms ? max_ms : ms);
}

int64_t script_clock_read(struct command_call *call) {
    struct storages *storages = call->storages;
    int64_t now_us = wall_us(storages, call->present_ms), last_us = storages->script_time_us;
    if (call->only_reads) return now_us > last_us ? now_us : last_us;
    storages->script_time_us = now_us > last_us ? now_us : last_us + (last_us < INT64_MAX);
    return storages->script_time_us;
}

void script_clock_follow_step_back(struct storages *storages) {
    if (storages->script_time_us > wall_us(storages, storages->now_ms) + LEAD_MAX_US)
        storages->script_time_us = 0;
}
