/* log_clock.c: see log_clock.h. */
#include "src/replica/state/log_clock.h"

enum {
    HEARD_US = 5 * 1000 * 1000, /* older news of a clock does not count */
    WRONG_US = 1000 * 1000,     /* wall time moves when it has been wrong for so long */
    REPORT_GAP_US = 600 * 1000, /* a longer gap between reports suggests that a node was stalled */
};
/* 2020: a clock that shows less has not been set since its machine's start. */
static const uint64_t WALL_MIN_MS = 1577836800000;

uint64_t log_clock_ms(const struct log_clock *clock, uint64_t now_us) {
    CHECK(clock->is_known);
    uint64_t elapsed_us = now_us > clock->at_us ? now_us - clock->at_us : 0;
    return (clock->log_us + elapsed_us) / 1000;
}

void log_clock_set(struct log_clock *clock, uint64_t log_ms, uint64_t now_us) {
    clock->is_known = true;
    clock->log_us = log_ms * 1000;
    clock->at_us = now_us;
    clock->lag.ms = 0;
}

void log_clock_follow(struct log_clock *clock, uint64_t stamp_ms, uint64_t now_us) {
    if (clock->is_known && stamp_ms > log_clock_ms(clock, now_us))
        log_clock_set(clock, stamp_ms, now_us);
}

/* The clock must be able to go back, or one that runs fast would get ahead without limit. */
void log_clock_follow_report(struct log_clock *clock, uint64_t log_ms, uint64_t now_us) {
    uint64_t own_ms = clock->is_known ? log_clock_ms(clock, now_us) : 0;
    if (log_ms >= own_ms) {
        log_clock_set(clock, log_ms, now_us);
        return;
    }
    uint64_t lag_ms = own_ms - log_ms;
    bool is_queue_draining = lag_ms + LOG_CLOCK_TOLERANCE_MS < clock->lag.ms;
    bool begins =
        clock->lag.ms == 0 || now_us - clock->lag.last_us > REPORT_GAP_US || is_queue_draining;
    if (begins) clock->lag.since_us = now_us;
    if (begins || lag_ms < clock->lag.ms) clock->lag.ms = lag_ms;
    clock->lag.last_us = now_us;
    if (now_us - clock->lag.since_us >= WRONG_US)
        log_clock_set(clock, own_ms - clock->lag.ms, now_us);
}

void log_clock_hear(struct log_clock *clock, uint32_t node, uint64_t wall_ms, uint64_t now_us) {
    CHECK(node >= 1 && node <= RAFT_NODES_MAX);
    clock->told[node].wall_ms = wall_ms;
    clock->told[node].at_us = now_us;
    clock->told[node].is_told = true;
}

/* Between two pieces of news a clock runs on by elapsed time. */
static bool shown_by(const struct log_clock *clock, uint32_t node, uint64_t now_us,
                     uint64_t *wall_ms) {
    uint64_t age_us = now_us - clock->told[node].at_us;
    if (!clock->told[node].is_told || age_us > HEARD_US) return false;
    *wall_ms = clock->told[node].wall_ms + age_us / 1000;
    return *wall_ms >= WALL_MIN_MS;
}

uint32_t log_clock_wall(const struct log_clock *clock, uint32_t voters, uint64_t now_us,
                        struct wall_range *range) {
    uint64_t shown[RAFT_NODES_MAX], wall_ms;
    uint32_t count = 0;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        if ((voters >> node & 1) == 0 || !shown_by(clock, node, now_us, &wall_ms)) continue;
        uint32_t at = count++;
        for (; at > 0 && shown[at - 1] > wall_ms; at--)
            shown[at] = shown[at - 1];
        shown[at] = wall_ms;
    }
    if (count > 0) *range = (struct wall_range){shown[(count - 1) / 2], shown[count / 2]};
    return count;
}

/* A report that has waited for a busy leader makes its sender's clock look slow. So a majority must
 * have reported again since wall time began to look wrong. */
static bool is_confirmed(const struct log_clock *clock, uint32_t voters, uint64_t now_us) {
    int count = 0;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
        count += (voters >> node & 1) != 0 &&
                 clock->told[node].at_us >= clock->wrong_since_us + WRONG_US / 2;
    return now_us - clock->wrong_since_us >= WRONG_US && count > __builtin_popcount(voters) / 2;
}

bool log_clock_wants_offset(struct log_clock *clock, uint32_t voters, uint64_t now_us,
                            int64_t *offset_ms) {
    struct wall_range range;
    uint32_t count = log_clock_wall(clock, voters, now_us, &range);
    int64_t log_ms = (int64_t)log_clock_ms(clock, now_us);
    int64_t present_ms = log_ms + *offset_ms, right_ms = present_ms;
    if (count > (uint32_t)__builtin_popcount(voters) / 2) {
        if (present_ms + LOG_CLOCK_TOLERANCE_MS < (int64_t)range.first_ms)
            right_ms = (int64_t)range.first_ms;
        if (present_ms - LOG_CLOCK_TOLERANCE_MS > (int64_t)range.last_ms)
            right_ms = (int64_t)range.last_ms;
    }
    if (right_ms == present_ms) {
        clock->wrong_since_us = 0;
        return false;
    }
    if (clock->wrong_since_us == 0) clock->wrong_since_us = now_us;
    /* The delay lets the voters' clocks be compared. A single voter has nothing to wait for. */
    bool is_single = __builtin_popcount(voters) == 1;
    if (!is_single && !is_confirmed(clock, voters, now_us)) return false;
    *offset_ms = right_ms - log_ms;
    return true;
}
