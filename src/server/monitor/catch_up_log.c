/* catch_up_log.c: see catch_up_log.h. */
#include "src/server/monitor/catch_up_log.h"

#include <stdio.h>

#include "src/server/cluster/status.h"

enum { LOOK_EVERY_US = 100 * 1000, PROGRESS_EVERY_US = 5 * 1000 * 1000 };

struct time_left catch_up_time_left(const struct catch_up_status *status) {
    struct time_left left = {""};
    if (status->seconds_left >= 0)
        snprintf(left.text, sizeof(left.text), ", about %lld s left",
                 (long long)status->seconds_left);
    return left;
}

struct catch_up_text catch_up_describe(const struct catch_up_status *status) {
    static const char *const activities[CATCH_UP_PHASES] = {
        [CATCH_UP_TRANSFER] = "receiving the snapshot",
        [CATCH_UP_VERIFY] = "verifying the snapshot",
        [CATCH_UP_LOAD] = "loading the snapshot",
        [CATCH_UP_LOG] = "receiving the Raft log"};
    struct catch_up_text progress;
    snprintf(progress.text, sizeof(progress.text), "%s, %llu of %llu MiB%s",
             activities[status->phase], (unsigned long long)(status->done_bytes >> 20),
             (unsigned long long)((status->total_bytes + (1 << 20) - 1) >> 20),
             catch_up_time_left(status).text);
    return progress;
}

static void log_remedies(struct catch_up_logged *logged, const struct server *server, uint32_t node,
                         const struct catch_up_status *status) {
    if (status->slows_writes && !logged->slows_writes)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Slowing writes down by at most half, so that node %u can catch up", node);
    if (!status->slows_writes && logged->slows_writes)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Writes are no longer slowed down for node %u",
                 node);
    if (status->lacks_space && !logged->lacks_space)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Not enough disk space to keep the snapshot and the Raft log that node %u needs, "
                 "so it may have to start again. Enlarge the volume, or reduce writes and saves "
                 "until it has caught up",
                 node);
    logged->slows_writes = status->slows_writes;
    logged->lacks_space = status->lacks_space;
}

void catch_up_log_update(struct catch_up_log *logged, const struct server *server) {
    uint64_t now_us = server->turn_began_us;
    if (now_us - logged->looked_us < LOOK_EVERY_US) return;
    logged->looked_us = now_us;
    bool leads = status_is_leader(server) || status_interim_leader(server) == server->identity.id;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        struct catch_up_logged *last = &logged->nodes[node];
        struct catch_up_status status = replica_catch_up_status(server->replica, node);
        status.slows_writes &= leads;
        log_remedies(last, server, node, &status);
        /* status_log.c logs this node's own progress with a snapshot. */
        bool is_own = node == server->identity.id && status.phase == CATCH_UP_LOG;
        if (status.phase == CATCH_UP_NONE || !(leads || is_own)) {
            last->progress_us = 0;
        } else if (last->progress_us == 0) {
            last->progress_us = now_us;
        } else if (now_us - last->progress_us >= PROGRESS_EVERY_US) {
            last->progress_us = now_us;
            log_line(&server->log, LOG_LEVEL_NOTICE, "Node %u is catching up: %s", node,
                     catch_up_describe(&status).text);
        }
    }
}
