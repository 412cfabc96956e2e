/* clock_warnings.c: see clock_warnings.h. */
#include "src/server/monitor/clock_warnings.h"

#include <stdlib.h>

#include "storages/core/keyspace/storages.h"

enum {
    ERROR_MS = 1000,
    ERROR_US = 5 * 1000 * 1000, /* for so long, lest a step be told before the cluster follows */
};

static void note_offset(struct clock_warnings *logged, struct server *server) {
    int64_t offset_ms = storages_offset_ms(replica_storages(server->replica));
    int64_t moved_ms = offset_ms - logged->offset_ms;
    if (logged->offset_is_known && moved_ms != 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Wall time has moved %s by %lld ms, following the clocks of a majority: this "
                 "affects absolute expiry times, but not TTLs",
                 moved_ms > 0 ? "forward" : "back", llabs(moved_ms));
    logged->offset_is_known = true;
    logged->offset_ms = offset_ms;
}

static void note_error(struct clock_warnings *logged, struct server *server) {
    int64_t error_ms = replica_clock_error_ms(server->replica);
    if (llabs(error_ms) < ERROR_MS) {
        if (logged->is_wrong)
            log_line(&server->log, LOG_LEVEL_NOTICE,
                     "This machine's clock agrees with the cluster's wall time again");
        logged->is_wrong = false;
        logged->wrong_since_us = 0;
        return;
    }
    uint64_t now_us = clock_us();
    if (logged->wrong_since_us == 0) logged->wrong_since_us = now_us;
    if (logged->is_wrong || now_us - logged->wrong_since_us < ERROR_US) return;
    logged->is_wrong = true;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Clock skew: this machine's clock is %lld ms %s the cluster's wall time, which "
             "follows the majority. Correct the clock",
             llabs(error_ms), error_ms > 0 ? "ahead of" : "behind");
}

void clock_warnings_log(struct clock_warnings *logged, struct server *server) {
    if (!server->startup->is_ready) return; /* What is being caught up with is old. */
    note_offset(logged, server);
    note_error(logged, server);
}
