/* log_clock.h: what a node takes the log's time to be at present, and what the members' wall clocks
 * say about the distance between log time and wall time.
 *
 * Log time moves with elapsed time (CLOCK_BOOTTIME), whatever wall clocks do. The leader's counts;
 * the others estimate it from what the leader tells. Wall time is what the clocks of a majority of
 * the voters show, so that one wrong clock of three moves nothing. docs/internals/determinism.md
 * has the rules.
 *
 * Pure: a value of the replica's. Times are the boot clock's in microseconds, wall and log time
 * milliseconds since 1970. */
#pragma once

#include "base/bytes.h"
#include "raft/types/members.h"

/* Wall time is corrected only when it is further than this from the clocks. */
enum { LOG_CLOCK_TOLERANCE_MS = 100 };

struct log_clock {
    bool is_known;
    uint64_t log_us; /* log time, in microseconds lest fractions get lost, */
    uint64_t at_us;  /* at this moment */
    uint64_t
        wrong_since_us; /* leader: wall time has to move, as was first seen then; 0: it has not */
    /* Follower: the leader's reports have been at least `ms` behind this clock, without a gap. */
    struct {
        uint64_t ms; /* 0: they have not */
        uint64_t since_us, last_us;
    } lag;
    struct {
        uint64_t wall_ms, at_us;
        bool is_told;
    } told[RAFT_NODES_MAX + 1]; /* by node */
};

/* Requires is_known. */
uint64_t log_clock_ms(const struct log_clock *clock, uint64_t now_us);
void log_clock_set(struct log_clock *clock, uint64_t log_ms, uint64_t now_us);
/* An entry has this stamp: it is at least as late. Without effect while nothing is known. */
void log_clock_follow(struct log_clock *clock, uint64_t stamp_ms, uint64_t now_us);
/* The leader has reported this log time. The report may have waited in a queue, so an earlier time
 * takes effect only after a second of regular reports that confirm it. */
void log_clock_follow_report(struct log_clock *clock, uint64_t log_ms, uint64_t now_us);

/* What `node`'s wall clock shows now. */
void log_clock_hear(struct log_clock *clock, uint32_t node, uint64_t wall_ms, uint64_t now_us);
/* Wall time, as the clocks of these voters show it that count: the middle one, or the two middle
 * ones of an even number. Returns how many count. */
struct wall_range {
    uint64_t first_ms, last_ms;
};
uint32_t log_clock_wall(const struct log_clock *clock, uint32_t voters, uint64_t now_us,
                        struct wall_range *range);

/* The leader's judgement, some times a second: whether wall time has been wrong for so long that
 * the offset has to be another one, which is put there. */
bool log_clock_wants_offset(struct log_clock *clock, uint32_t voters, uint64_t now_us,
                            int64_t *offset_ms);
