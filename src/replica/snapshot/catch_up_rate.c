/* catch_up_rate.c: the leader slows writes down for a node that would otherwise never catch up.
 *
 * A slowdown limits the growth of the whole log to no less than half of the rate that was measured
 * just before, without any throttling. It ends when the node has finished its phase or stops making
 * progress. Demand may have changed since the measurement, so it also ends after SLOWDOWN_MAX_US,
 * and after a write that is far too large for the limit. The rate is then measured again.
 *
 * A transfer that starts again for lack of disk space has made no progress, and the next one will
 * probably fail too. So the writers are left alone for PAUSE_US. */
#include "raft/journal/log_shape.h"
#include "src/replica/snapshot/snapshot_internal.h"

enum {
    SLOWDOWN_MAX_US = 60 * 1000 * 1000,
    PAUSE_US = 5 * 60 * 1000 * 1000,
    EXCESS_MAX_SECONDS = 3,
    GAIN_MIN_DIVISOR = 16, /* a smaller gain, as a share of the writes, counts as none */
    /* Each node is limited separately. These multiples of the cluster's rate steer their sum. */
    BELOW_LIMIT_FACTOR = 2,
    ABOVE_LIMIT_DIVISOR = 8,
};

static bool makes_progress(const struct replica *replica, uint32_t node) {
    const struct catch_up *catch_up = &replica->catch_ups->nodes[node];
    return catch_up->is_retained && replica->link_up[node] &&
           replica->now.now_us - catch_up->progress_us < catch_up_window_us(replica);
}

/* The limit that this node needs, in bytes per second, or 0 if it needs none. */
static double needed_rate(const struct replica *replica, const struct catch_up *catch_up) {
    const struct catch_up_sample *older = &catch_up->older, *latest = &catch_up->latest;
    if (latest->at_us - older->at_us < catch_up_window_us(replica) ||
        older->at_us <= replica->catch_ups->throttled_us)
        return 0;
    double seconds = (double)(latest->at_us - older->at_us) / 1e6;
    double written = (double)(latest->log_bytes - older->log_bytes), half = written / seconds / 2;

    if (catch_up->report.phase != CATCH_UP_LOG) {
        if (replica->now.now_us < replica->catch_ups->paused_until_us) return 0;
        double retained = (double)journal_bytes_after(replica->journal, catch_up->report.index);
        double expected = retained + written / seconds * catch_up_seconds_left(catch_up);
        return expected >= (double)replica->disk_space.budget.catch_up_max ? half : 0;
    }
    /* A node that lags by less may only have a slow disk or a distant link. */
    bool is_far_behind = (double)latest->left_bytes > written + LOG_SHAPE_POINT_BYTES;
    double gained = (double)older->left_bytes - (double)latest->left_bytes;
    if (!is_far_behind || gained >= written / GAIN_MIN_DIVISOR) return 0;
    double sufficient = (written + gained) / seconds * 2 / 3;
    return sufficient > half ? sufficient : half;
}

static void begin_if_needed(struct replica *replica) {
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        const struct catch_up *catch_up = &replica->catch_ups->nodes[node];
        double rate = makes_progress(replica, node) ? needed_rate(replica, catch_up) : 0;
        if (rate < ABOVE_LIMIT_DIVISOR) continue;
        replica->catch_ups->slowdown = (struct slowdown){.node = node,
                                                         .phase = catch_up->report.phase,
                                                         .index = catch_up->report.index,
                                                         .rate = (uint64_t)rate,
                                                         .began_us = replica->now.now_us,
                                                         .log_bytes = replica->snapshots.log_bytes};
        return;
    }
}

static bool was_in_vain(const struct slowdown *slowdown, const struct catch_up *catch_up) {
    return catch_up->lacks_space && slowdown->phase != CATCH_UP_LOG &&
           catch_up->report.phase != CATCH_UP_LOG &&
           (!catch_up->is_retained || catch_up->report.index != slowdown->index);
}

uint64_t catch_up_write_rate(struct replica *replica) {
    struct catch_ups *catch_ups = replica->catch_ups;
    struct slowdown *slowdown = &catch_ups->slowdown;
    if (replica->disk_space.rate != DISK_UNLIMITED) catch_ups->throttled_us = replica->now.now_us;
    if (slowdown->node == 0 && replica->leading) begin_if_needed(replica);
    if (LIKELY(slowdown->node == 0)) return DISK_UNLIMITED;

    uint64_t elapsed_us = replica->now.now_us - slowdown->began_us;
    double written = (double)(replica->snapshots.log_bytes - slowdown->log_bytes);
    double excess_seconds = written / (double)slowdown->rate - (double)elapsed_us / 1e6;
    bool is_in_vain = was_in_vain(slowdown, &catch_ups->nodes[slowdown->node]);
    if (is_in_vain) catch_ups->paused_until_us = replica->now.now_us + PAUSE_US;
    bool goes_on = !is_in_vain && replica->leading && makes_progress(replica, slowdown->node) &&
                   catch_ups->nodes[slowdown->node].report.phase == slowdown->phase &&
                   elapsed_us < SLOWDOWN_MAX_US && excess_seconds < EXCESS_MAX_SECONDS;
    if (!goes_on) {
        slowdown->node = 0;
        return DISK_UNLIMITED;
    }
    return excess_seconds > 0 ? slowdown->rate / ABOVE_LIMIT_DIVISOR
                              : slowdown->rate * BELOW_LIMIT_FACTOR;
}
