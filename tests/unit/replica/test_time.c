/* test_time.c: log time, wall time, and the level from which on they are two things. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/replica/state/log_clock.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000, HOUR_MS = 3600 * 1000 };
static const int64_t YEAR_MS = 365ll * 24 * HOUR_MS;
static const uint64_t NOON_MS = 1700000000000;

/* --- the clocks of a majority -------------------------------------------------------------------
 */

/* Nodes 1 to 5; what each clock is ahead of NOON_MS, which is log time. */
enum { SILENT = INT32_MIN, IN_1970 = INT32_MIN + 1 };
static const struct {
    const char *name;
    uint32_t voters; /* how many: ids from 1 on */
    int32_t ahead_ms[5];
    int64_t offset_ms, wanted_ms;
} clock_cases[] = {
    {"alone and right", 1, {0}, 0, 0},
    {"alone, a little off", 1, {90}, 0, 0},
    {"alone, ahead", 1, {HOUR_MS}, 0, HOUR_MS},
    {"alone, back", 1, {-HOUR_MS}, 0, -HOUR_MS},
    {"alone, put right again", 1, {0}, HOUR_MS, 0},
    {"alone, not set yet", 1, {IN_1970}, 0, 0},
    {"one of three is wrong", 3, {HOUR_MS, 0, 20}, 0, 0},
    {"two of three are wrong", 3, {HOUR_MS, 2 * HOUR_MS, 0}, 0, HOUR_MS},
    {"two of three are heard, and differ", 3, {HOUR_MS, 0, SILENT}, 0, 0},
    {"two of three are heard, and agree", 3, {HOUR_MS, HOUR_MS, SILENT}, 0, HOUR_MS},
    {"one of three is heard", 3, {HOUR_MS, SILENT, SILENT}, 0, 0},
    {"of two one steps", 2, {0, -HOUR_MS}, 0, 0},
    {"of two both step", 2, {-HOUR_MS, -HOUR_MS}, 0, -HOUR_MS},
    {"outside of the middle two", 4, {1000, 2000, 3000, 4000}, 0, 2000},
    {"the nearer one from above", 4, {1000, 2000, 3000, 4000}, 9000, 3000},
    {"five, two of them wrong", 5, {-HOUR_MS, HOUR_MS, 0, 0, 0}, 0, 0},
};

static void hear(struct log_clock *clock, const int32_t ahead_ms[5], uint64_t now_us) {
    for (uint32_t i = 0; i < 5; i++) {
        uint64_t wall_ms = NOON_MS + now_us / 1000 + (uint64_t)(int64_t)ahead_ms[i];
        if (ahead_ms[i] == SILENT) continue;
        log_clock_hear(clock, i + 1, ahead_ms[i] == IN_1970 ? 5000 : wall_ms, now_us);
    }
}

Test(time, late_reports_alone_do_not_move_wall_time) {
    const uint32_t voters = 1 << 1 | 1 << 2 | 1 << 3;
    struct log_clock clock = {0};
    int64_t offset_ms = 0;
    log_clock_set(&clock, NOON_MS, 0);
    log_clock_hear(&clock, 2, NOON_MS, 2 * SECOND);
    log_clock_hear(&clock, 3, NOON_MS, 2 * SECOND);
    for (uint64_t now_us = 2 * SECOND; now_us < 10 * SECOND; now_us += SECOND / 4) {
        log_clock_hear(&clock, 1, NOON_MS + now_us / 1000, now_us);
        cr_expect_not(log_clock_wants_offset(&clock, voters, now_us, &offset_ms));
    }
}

Test(time, wall_time_is_what_a_majority_of_the_clocks_shows) {
    for (size_t i = 0; i < COUNT_OF(clock_cases); i++) {
        struct log_clock clock = {0};
        uint32_t voters = ((1u << clock_cases[i].voters) - 1) << 1;
        int64_t offset_ms = clock_cases[i].offset_ms;
        log_clock_set(&clock, NOON_MS, 0);
        bool wants = false;
        for (uint64_t now_us = 0; now_us <= 2 * SECOND && !wants; now_us += SECOND / 4) {
            hear(&clock, clock_cases[i].ahead_ms, now_us);
            wants = log_clock_wants_offset(&clock, voters, now_us, &offset_ms);
            bool is_in_time = clock_cases[i].voters == 1 ? now_us == 0 : now_us >= SECOND;
            cr_expect(!wants || is_in_time, "%s: too early or too late", clock_cases[i].name);
        }
        cr_expect_eq(offset_ms, clock_cases[i].wanted_ms, "%s: %lld", clock_cases[i].name,
                     (long long)offset_ms);
    }
}

Test(time, a_clock_that_was_not_heard_for_long_does_not_count) {
    struct log_clock clock = {0};
    struct wall_range range;
    log_clock_hear(&clock, 1, NOON_MS, 0);
    cr_expect_eq(log_clock_wall(&clock, 2, 4 * SECOND, &range), 1);
    cr_expect_eq(range.first_ms, NOON_MS + 4000); /* It has run on. */
    cr_expect_eq(log_clock_wall(&clock, 2, 6 * SECOND, &range), 0);
    cr_expect_eq(log_clock_wall(&clock, 4, 0, &range), 0);
}

Test(time, log_time_is_elapsed_time_and_loses_no_fraction) {
    struct log_clock clock = {0};
    log_clock_follow(&clock, NOON_MS, 0);
    cr_expect_not(clock.is_known);
    log_clock_set(&clock, NOON_MS, 0);
    for (uint64_t now_us = 0; now_us < 10 * SECOND; now_us += 999)
        log_clock_follow(&clock, log_clock_ms(&clock, now_us), now_us);
    cr_expect_eq(log_clock_ms(&clock, 10 * SECOND), NOON_MS + 10000);
    log_clock_follow(&clock, NOON_MS + 5000, 10 * SECOND); /* an old entry's */
    cr_expect_eq(log_clock_ms(&clock, 10 * SECOND), NOON_MS + 10000);
    log_clock_follow(&clock, NOON_MS + 11000, 10 * SECOND);
    cr_expect_eq(log_clock_ms(&clock, 10 * SECOND), NOON_MS + 11000);
}

/* Twelve reports, each of which is behind the follower's original clock. */
static const struct {
    const char *name;
    uint64_t interval_ms;
    int64_t first_lag_ms, lag_step_ms, set_back_ms;
} report_cases[] = {
    {"a queue that is read at once", 0, 10000, -250, 0},
    {"a queue that is read slowly", 100, 10000, -150, 0},
    {"one report after each long script", 3000, 2900, 0, 0},
    {"the follower is ahead", 250, 10000, 0, 10000},
    {"the follower is behind", 250, -10000, 0, -10000},
    {"the freshest report applies", 100, 20, 50, 20},
};

Test(time, only_regular_reports_set_log_time_back) {
    for (size_t i = 0; i < COUNT_OF(report_cases); i++) {
        struct log_clock clock = {0};
        log_clock_follow_report(&clock, NOON_MS, 0);
        uint64_t now_ms = 10000;
        for (int64_t k = 0; k < 12; k++, now_ms += report_cases[i].interval_ms) {
            int64_t lag_ms = report_cases[i].first_lag_ms + k * report_cases[i].lag_step_ms;
            log_clock_follow_report(&clock, NOON_MS + now_ms - (uint64_t)lag_ms, now_ms * 1000);
        }
        cr_expect_eq((int64_t)(NOON_MS + now_ms - log_clock_ms(&clock, now_ms * 1000)),
                     report_cases[i].set_back_ms, "%s", report_cases[i].name);
    }
}

/* --- keys in a cluster whose clocks step --------------------------------------------------------
 */

static struct replica_box box;

static void begin(uint32_t count) {
    replica_box_begin(&box, count);
    for (int i = 0; i < 100; i++) {
        bool is_reached = true;
        for (uint32_t node = 1; node <= count; node++)
            is_reached &= storages_level(replica_storages(box.replicas[node])) == LEVEL_NEWEST;
        if (is_reached) return;
        replica_box_run(&box, SECOND / 100);
    }
    cr_assert(false, "the level was not reached");
}

static void end(void) {
    replica_box_clear(&box);
}

static void step_clocks(int64_t ahead_ms) {
    for (uint32_t node = 1; node <= box.count; node++)
        box.ahead_ms[node] = ahead_ms;
}

static void expect(uint32_t node, const char *command, const char *reply) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, command);
    cr_expect(box_client_expect(&box, client, reply), "%s gives %.*s", command,
              (int)client->replies.size, client->replies.data);
    box_client_close(&box, client);
}

static long long number(uint32_t node, const char *command) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, command);
    for (int i = 0; i < 200 && client->replies.size == 0; i++)
        replica_box_run(&box, SECOND / 100);
    cr_assert_gt(client->replies.size, 1);
    buffer_append_byte(&client->replies, '\0');
    long long value = atoll(client->replies.data + 1);
    box_client_close(&box, client);
    return value;
}

/* Seconds since the Epoch by a right clock. */
static long long date(long long in_s) {
    return (long long)(box.wall_ms + box.now_us / 1000) / 1000 + in_s;
}

static void set_at(const char *key, long long date_s) {
    char command[128];
    snprintf(command, sizeof(command), "SET %s v EXAT %lld\r\n", key, date_s);
    expect(1, command, "+OK\r\n");
}

Test(time, what_is_left_counts_down_on_every_node_while_nobody_writes, .fini = end) {
    begin(3);
    expect(1, "SET key v EX 100\r\n", "+OK\r\n");
    for (int passed_s = 0; passed_s <= 40; passed_s += 20) {
        for (uint32_t node = 1; node <= 3; node++) {
            long long left_ms = number(node, "PTTL key\r\n");
            cr_expect(left_ms <= 100000 - passed_s * 1000 && left_ms > 99000 - passed_s * 1000,
                      "node %u after %d s: %lld", node, passed_s, left_ms);
        }
        replica_box_run(&box, 20 * SECOND);
    }
    int64_t average_ms = storages_db_average_ttl_ms(replica_storages(box.replicas[2]), 0,
                                                    replica_log_ms(box.replicas[2]));
    cr_expect(average_ms <= 40000 && average_ms > 39000, "%lld", (long long)average_ms);
}

static const struct {
    const char *name;
    uint32_t nodes;
    int64_t step_ms;
} steps[] = {
    {"one node, an hour back", 1, -HOUR_MS},
    {"one node, an hour ahead", 1, HOUR_MS},
    {"three nodes, an hour back", 3, -HOUR_MS},
    {"three nodes, an hour ahead", 3, HOUR_MS},
    {"one node, a year back", 1, -365ll * 24 * HOUR_MS},
    {"three nodes, a year back", 3, -365ll * 24 * HOUR_MS},
};

Test(time, a_span_runs_by_elapsed_time_and_a_date_follows_the_clocks, .fini = end) {
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        int64_t step_ms = steps[i].step_ms;
        begin(steps[i].nodes);
        expect(1, "SET span v EX 60\r\n", "+OK\r\n");
        set_at("date", date(2 * 3600));
        set_at("soon", date(step_ms / 1000 + 60)); /* a minute from now, by the clocks to come */
        step_clocks(step_ms);
        replica_box_run(&box, 3 * SECOND);
        bool soon_is_gone = step_ms < 0; /* It was given as a date of the past. */
        expect(steps[i].nodes, "EXISTS span soon\r\n", soon_is_gone ? ":1\r\n" : ":2\r\n");
        long long left_s = number(1, "TTL date\r\n"), wanted_s = 2 * 3600 - step_ms / 1000 - 3;
        cr_expect(llabs(left_s - wanted_s) <= 1, "%s: %lld s", steps[i].name, left_s);
        cr_expect_eq(number(1, "EXPIRETIME date\r\n"), date(0) - 3 + 2 * 3600, "%s", steps[i].name);
        long long span_s = number(1, "TTL span\r\n");
        cr_expect(llabs(span_s - 57) <= 1, "%s: %lld s", steps[i].name, span_s);
        long long error_s = number(1, "EXPIRETIME span\r\n") - (date(step_ms / 1000) + span_s);
        cr_expect(llabs(error_s) <= 1, "%s: EXPIRETIME is %lld s off", steps[i].name, error_s);
        replica_box_run(&box, 58 * SECOND);
        expect(1, "EXISTS span soon\r\n", ":0\r\n");
        expect(1, "EXISTS date\r\n", ":1\r\n");
        if (i + 1 < COUNT_OF(steps)) end();
    }
}

Test(time, one_wrong_clock_of_three_moves_nothing, .fini = end) {
    begin(3);
    uint32_t leader = replica_box_leader(&box);
    set_at("date", date(60));
    box.ahead_ms[leader] = YEAR_MS;
    replica_box_run(&box, 10 * SECOND);
    expect(1, "EXISTS date\r\n", ":1\r\n");
    cr_expect_eq(storages_offset_ms(replica_storages(box.replicas[leader])), 0);
    cr_expect_gt(replica_clock_error_ms(box.replicas[leader]), YEAR_MS - 1000);
    /* Neither does it when that node dies, or another one leads. */
    replica_box_kill(&box, leader);
    cr_assert(replica_box_settle(&box));
    uint32_t node = replica_box_leader(&box);
    expect(node, "EXISTS date\r\n", ":1\r\n");
    replica_box_run(&box, 60 * SECOND);
    expect(node, "EXISTS date\r\n", ":0\r\n");
}

/* A year ahead for a while: as in Redis, what had a date within it is gone for good. */
Test(time, what_was_seen_expired_does_not_come_back, .fini = end) {
    begin(1);
    set_at("date", date(3600));
    expect(1, "SET span v EX 3600\r\n", "+OK\r\n");
    step_clocks(YEAR_MS);
    replica_box_run(&box, 3 * SECOND);
    expect(1, "EXISTS date span\r\n", ":1\r\n");
    step_clocks(0);
    replica_box_run(&box, 3 * SECOND);
    expect(1, "EXISTS date span\r\n", ":1\r\n");
    cr_expect_lt(llabs(storages_offset_ms(replica_storages(box.replicas[1]))), 1000);
}

/* Down time counts, by the wall clock; but a clock that was put back lets log time go on. */
Test(time, all_nodes_were_down, .fini = end) {
    static const struct {
        const char *name;
        int64_t ahead_ms;
        long long left_s; /* of 7200 */
    } cases[] = {{"for an hour", 0, 3600},
                 {"and the clocks were put back", -2 * HOUR_MS, 7200},
                 {"and the clocks are not set", -50ll * 365 * 24 * HOUR_MS, 7200}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        for (uint32_t count = 1; count <= 3; count += 2) {
            begin(count);
            expect(1, "SET span v EX 7200\r\n", "+OK\r\n");
            for (uint32_t node = 1; node <= count; node++)
                replica_box_kill(&box, node);
            box.now_us += (uint64_t)HOUR_MS * 1000;
            step_clocks(cases[i].ahead_ms);
            replica_box_boot_all(&box);
            cr_assert(replica_box_settle(&box));
            long long left_s = number(1, "TTL span\r\n");
            cr_expect(llabs(left_s - cases[i].left_s) <= 2, "%s, %u nodes: %lld s", cases[i].name,
                      count, left_s);
            if (i + 1 < COUNT_OF(cases) || count == 1) end();
        }
    }
}

static const struct {
    const char *name;
    uint32_t wrong_clocks; /* of three, ten minutes ahead */
    bool restarts;
    long long entries;
} retries[] = {
    {"all clocks jump while the cluster runs", 3, false, 1},
    {"a full restart", 0, true, 1},
    {"a full restart with one wrong clock", 1, true, 1},
    {"a full restart with two wrong clocks", 2, true, 2},
};

Test(time, an_idmp_record_expires_like_a_ttl, .fini = end) {
    static const char add[] = "XADD s IDMP producer message * a b\r\n";
    for (size_t i = 0; i < COUNT_OF(retries); i++) {
        begin(3);
        expect(1, "SET span v EX 100\r\n", "+OK\r\n");
        cr_assert_eq(number(1, add), 15, "the size of an ID");
        for (uint32_t node = 1; node <= retries[i].wrong_clocks; node++)
            box.ahead_ms[node] = HOUR_MS / 6;
        if (retries[i].restarts) {
            for (uint32_t node = 1; node <= 3; node++)
                replica_box_kill(&box, node);
            (void)replica_box_start(&box);
        }
        replica_box_run(&box, 3 * SECOND);
        cr_assert_eq(number(2, add), 15);
        cr_expect_eq(number(3, "XLEN s\r\n"), retries[i].entries, "%s", retries[i].name);
        cr_expect_eq(number(3, "EXISTS span\r\n"), retries[i].entries == 1, "%s", retries[i].name);
        if (i + 1 < COUNT_OF(retries)) end();
    }
}

Test(time, a_new_leader_goes_on_from_the_logs_time_whatever_its_clock_shows, .fini = end) {
    begin(3);
    expect(1, "SET span v EX 600\r\n", "+OK\r\n");
    step_clocks(-YEAR_MS);
    uint32_t old = replica_box_leader(&box);
    replica_box_kill(&box, old);
    cr_assert(replica_box_settle(&box));
    long long left_s = number(replica_box_leader(&box), "TTL span\r\n");
    cr_expect(left_s <= 600 && left_s >= 590, "%lld s", left_s);
    /* One that comes back learns it, and leads with it. */
    replica_box_boot(&box, old);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, SECOND);
    replica_box_kill(&box, replica_box_leader(&box));
    cr_assert(replica_box_settle(&box));
    long long then_s = number(replica_box_leader(&box), "TTL span\r\n");
    cr_expect(then_s <= left_s && then_s >= left_s - 15, "%lld s, then %lld s", left_s, then_s);
}

static struct replica_packet *queued_reports[4]; /* by receiver */

static bool queue_reports(uint32_t from, struct replica_packet *packet) {
    if (from != replica_box_leader(&box) || packet->head.data[0] != PACKET_CLOCK ||
        queued_reports[packet->to] != NULL)
        return false;
    queued_reports[packet->to] = packet;
    return true;
}

Test(time, a_stale_report_of_a_dead_leader_extends_no_ttl, .fini = end) {
    begin(3);
    expect(1, "SET span v EX 100\r\n", "+OK\r\n");
    uint32_t old = replica_box_leader(&box);
    box.delays = queue_reports;
    replica_box_run(&box, SECOND / 2);
    box.delays = NULL;
    box.now_us += 10 * SECOND;
    for (uint32_t node = 1; node <= 3; node++)
        if (node != old) replica_box_deliver(&box, old, queued_reports[node]);
    replica_box_kill(&box, old);
    cr_assert(replica_box_settle(&box));
    long long left_s = number(replica_box_leader(&box), "TTL span\r\n");
    cr_expect(left_s <= 90 && left_s >= 85, "%lld s", left_s);
}

Test(time, a_snapshot_keeps_both_kinds_of_deadline, .fini = end) {
    begin(1);
    step_clocks(HOUR_MS);
    replica_box_run(&box, 3 * SECOND);
    expect(1, "SET span v EX 600\r\n", "+OK\r\n");
    set_at("date", date(3600 + 600));
    expect(1, "APPEND date 1\r\n", ":2\r\n"); /* "raw", with a date */
    cr_assert(replica_box_snapshot(&box, 1));
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    cr_assert(replica_box_settle(&box));
    step_clocks(0); /* The date is an hour later now, the span is not. */
    replica_box_run(&box, 3 * SECOND);
    long long span_s = number(1, "TTL span\r\n"), date_s = number(1, "TTL date\r\n");
    cr_expect(span_s <= 600 && span_s > 590, "%lld s", span_s);
    cr_expect(date_s <= 3600 + 600 && date_s > 3600 + 590, "%lld s", date_s);
}

/* Its machine was paused, and the boot clock with it: another node may lead by now. */
Test(time, a_leader_whose_machine_may_have_been_paused_has_no_lease, .fini = end) {
    static const struct {
        int64_t jump_ms;
        bool answers;
    } cases[] = {{0, true}, {-1000, true}, {300, false}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(3);
        uint32_t leader = replica_box_leader(&box);
        box.replicas[leader]->config.read_mode = REPLICA_READ_LEASE;
        expect(leader, "SET key value\r\n", "+OK\r\n");
        replica_box_run(&box, SECOND);
        struct box_client *client = replica_box_client(&box, leader);
        box.cut[leader] = true;
        box.ahead_ms[leader] = cases[i].jump_ms;
        box_client_send(&box, client, "GET key\r\n");
        replica_box_run(&box, 1000);
        cr_expect_eq(client->replies.size > 0, cases[i].answers, "%lld ms",
                     (long long)cases[i].jump_ms);
        box.cut[leader] = false;
        cr_expect(box_client_expect(&box, client, "$5\r\nvalue\r\n"));
        box_client_close(&box, client);
        if (i + 1 < COUNT_OF(cases)) end();
    }
}

/* --- the level ----------------------------------------------------------------------------------
 */

Test(time, the_level_waits_for_the_oldest_member, .fini = end) {
    replica_box_init(&box, 3);
    box.protocol = LEVEL_FLOOR;
    replica_box_start(&box);
    for (uint32_t node = 1; node <= 3; node++) { /* one after the other */
        for (uint32_t i = 1; i <= 3; i++)
            cr_expect_eq(storages_level(replica_storages(box.replicas[i])), LEVEL_FLOOR);
        replica_box_kill(&box, node);
        box.protocol = LEVEL_NEWEST;
        replica_box_boot(&box, node);
        for (uint32_t other = node + 1; other <= 3; other++) {
            replica_peer_speaks(box.replicas[node], other, LEVEL_FLOOR);
            replica_peer_speaks(box.replicas[other], node, LEVEL_FLOOR);
        }
        cr_assert(replica_box_settle(&box));
        expect(node, "SET key v EX 100\r\n", "+OK\r\n");
    }
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(storages_level(replica_storages(box.replicas[node])), LEVEL_NEWEST);
    long long left_s = number(1, "TTL key\r\n");
    cr_expect(left_s <= 100 && left_s > 90, "%lld s", left_s);
}

static void limit_to_floor(struct replica_config *config) {
    config->protocol = LEVEL_FLOOR;
}

/* From its log, and from its snapshot. */
Test(time, a_node_that_is_set_back_below_the_level_takes_no_part, .fini = end) {
    begin(1);
    for (int with_snapshot = 0; with_snapshot < 2; with_snapshot++) {
        if (with_snapshot) cr_assert(replica_box_snapshot(&box, 1));
        replica_box_kill(&box, 1);
        box.configure = limit_to_floor;
        replica_box_boot(&box, 1);
        replica_box_run(&box, SECOND);
        cr_expect_eq(replica_state(box.replicas[1]), REPLICA_DAMAGED);
        const char *trouble = replica_trouble(box.replicas[1]);
        cr_assert_not_null(trouble);
        cr_expect_not_null(strstr(trouble, "raft-peer-protocol"), "%s", trouble);
        replica_box_kill(&box, 1);
        box.configure = NULL;
        replica_box_boot(&box, 1);
        cr_assert(replica_box_settle(&box));
    }
}
