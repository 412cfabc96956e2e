/* test_http.c: the parts of the HTTP port that need no server: health summaries, probes, INFO
 * parsing, quoting, histograms and the list of elections. */
#include <criterion/criterion.h>

#include "src/server/http/health.h"
#include "src/server/http/quoted.h"
#include "src/server/http/routes.h"
#include "src/server/monitor/elections.h"

#define SERVING .state = "up", .has_leader = true, .is_ready = true
#define THREE_UP SERVING, .voters = 3, .voters_available = 3
#define TWO_AND_ONE .voters = 3, .witnesses = 1 << 3
#define THREE_AND_TWO .voters = 5, .witnesses = 1 << 4 | 1 << 5
#define WITNESS_UP                                                                                 \
    SERVING, TWO_AND_ONE, .voters_available = 3, .data_available = 1 << 1 | 1 << 2,                \
                          .is_witness = true

static const struct {
    struct health_facts facts;
    const char *level, *text;
} health_cases[] = {
    {{SERVING, .voters = 1, .voters_available = 1}, "ok", "a single node"},
    {{SERVING, .voters = 2, .voters_available = 2}, "ok", "2 voters cannot tolerate a failure"},
    {{THREE_UP}, "ok", "can tolerate 1 node failure."},
    {{SERVING, .voters = 5, .voters_available = 5}, "ok", "can tolerate 2 node failures."},
    {{SERVING, .voters = 5, .voters_available = 4, .unreachable = 1 << 16},
     "warning",
     "Node 16 is unreachable; the cluster is serving and can tolerate 1 more failure."},
    {{SERVING, .voters = 7, .voters_available = 4, .unreachable = 1 << 2 | 1 << 3 | 1 << 5},
     "warning",
     "Nodes 2, 3 and 5 are unreachable; the cluster is serving, but cannot tolerate another"},
    {{SERVING, .voters = 3, .voters_available = 2, .not_serving = 1 << 1},
     "warning",
     "Node 1 is not ready"},
    {{SERVING, .voters = 3, .voters_available = 2, .stalled = 1 << 2},
     "warning",
     "Node 2 is down with a stalled disk; the cluster is serving, but cannot tolerate another"},
    {{SERVING, .voters = 3, .voters_available = 2, .outage = OUTAGE_OWN_DISK},
     "critical",
     "This node's disk is stalled, so clients must use the other nodes."},
    {{SERVING, .voters = 1, .outage = OUTAGE_OWN_DISK}, "critical", "writes cannot be committed"},
    {{SERVING, .voters = 1, .outage = OUTAGE_OWN_DISK, .lacks_space = true},
     "critical",
     "disk is full"},
    {{.state = "up", .voters = 5, .voters_available = 2, .outage = OUTAGE_DISKS},
     "critical",
     "only 2 of 5 voters are reachable and have a working disk."},
    {{THREE_UP, .outage = OUTAGE_NO_COMMIT}, "critical", "no entry is being committed"},
    {{.state = "up", .voters = 3, .voters_available = 1, .outage = OUTAGE_NO_COMMIT},
     "critical",
     "reaches only 1 of 3"},
    {{THREE_UP, .outage = OUTAGE_OWN_DISK, .refuses_writes = true}, "critical", "disk is full"},
    {{THREE_UP, .lagging = 1 << 3}, "warning", "Node 3 is lagging"},
    {{.state = "up", .voters = 3, .voters_available = 2}, "warning", "electing"},
    {{.state = "up", .voters = 4, .voters_available = 2}, "critical", "only 2 of 4"},
    {{.state = "up", .has_leader = true}, "starting", "catching up"},
    {{THREE_UP, .is_learner = true}, "starting", "learner"},
    {{.state = "loading", .voters = 3}, "starting", "loading"},
    {{.state = "halted", .has_leader = true}, "critical", "halted"},
    {{THREE_UP, .is_stopping = true}, "warning", "shutting down"},
    {{THREE_UP, .refuses_writes = true, .unreachable = 2}, "critical", "disk is full"},
    {{THREE_UP, .is_out_of_memory = true}, "critical", "maxmemory"},
    {{THREE_UP, .low_on_memory = 3}, "warning", "node 3 is almost full"},
    {{THREE_UP, .low_on_memory = 3, .full_memory = 3, .lagging = 2}, "critical", "node 3 is full"},
    {{THREE_UP, .source = HEALTH_SOURCE_UP}, "ok", "read-only replica"},
    {{THREE_UP, .source = HEALTH_SOURCE_DOWN}, "warning", "source is down"},
    {{THREE_UP, .source = HEALTH_SOURCE_STOPPED, .lagging = 2}, "critical", "has stopped"},
    {{THREE_UP, .source = HEALTH_SOURCE_CUT_OVER}, "warning", "cut-over"},
    {{THREE_UP, .source = HEALTH_SOURCE_CUT_OVER_STUCK, .unreachable = 2}, "critical", "cut-over"},
    {{THREE_UP, .is_disk_low = true}, "warning", "almost full"},
    {{THREE_UP, .awaits_indexes = true}, "starting", "building its search indexes"},
    {{THREE_UP, .has_disabled_index = true}, "warning", "index is disabled"},
    {{THREE_UP, .has_oversized_index = true}, "warning", "does not fit"},
    {{THREE_UP, .differing_directive = "user"}, "warning", "in the directive user."},
    {{THREE_UP, .has_skipped_edit = true}, "warning", "has skipped an edit"},
    {{THREE_UP, .awaits_edits = true}, "starting", "edited configuration"},
    {{THREE_UP, .awaits_edits = true, .edit_error = "MISCONF"}, "starting", "the error MISCONF"},
    {{THREE_UP, .is_promoted = true}, "warning", "REPLICAOF NO ONE"},
    {{THREE_UP, .is_fenced = true}, "warning", "refuses writes"},
    {{THREE_UP, .has_crashed_graphs = true}, "warning", "Vector graphs are disabled"},
    {{THREE_UP, .save_error = ERROR_DISK_FULL}, "warning", "backup on this node failed: no space"},
    {{THREE_UP, .save_error = ERROR_IO, .cannot_store_level = true}, "warning", "feature level"},
    {{THREE_UP, .expiring_certificate = "tls-cert-file"},
     "warning",
     "certificate in tls-cert-file"},
    {{THREE_UP, .expiring_certificate = "tls-cert-file", .is_ca_expiring = true},
     "warning",
     "A CA"},
    {{THREE_UP, .unreachable_shards = 1}, "warning", "1 other shard is unreachable, with 0 slots"},
    {{THREE_UP, .unreachable_shards = 2, .unavailable_slots = 1, .lagging = 2},
     "critical",
     "2 other shards are unreachable, with 1 slot."},
    {{THREE_UP, .has_unconfirmed_slots = true, .unreachable_shards = 1}, "critical", "confirmed"},
    {{THREE_UP, .has_failed_migration = true}, "warning", "migration"},
    {{THREE_UP, .has_failed_rebalance = true}, "warning", "rebalance or drain failed"},
    {{THREE_UP, .vacant_slots = 1, .lagging = 2}, "critical", "1 slot is vacant"},
    {{THREE_UP, .vacant_slots = 9, .unreachable_shards = 1}, "critical", "9 slots are vacant"},
    {{THREE_UP, .is_joining = true}, "starting", "has not joined"},
    {{THREE_UP, .is_joining = true, .has_claim_problem = true}, "warning", "has not joined"},
    {{THREE_UP, .degraded_shards = 2}, "warning", "2 other shards have a node that is down."},
    {{THREE_UP, .full_shards = 1, .degraded_shards = 1}, "warning", "1 other shard has run out"},
    {{THREE_UP, .apart_shards = 3}, "warning", "3 shards have separate users"},
    {{THREE_UP, .behind_shards = 1}, "warning", "1 shard has not received the last change"},
    {{THREE_UP, .is_forgotten = true, .unreachable_shards = 1}, "warning", "has been removed"},
    {{WITNESS_UP}, "ok", "can tolerate 1 node failure"},
    {{SERVING, TWO_AND_ONE, .voters_available = 2, .data_available = 1 << 1, .unreachable = 1 << 2},
     "warning",
     "Node 2 is unreachable; the cluster is serving, but only node 1 has the data loaded. Another "
     "failure would stop the service, although no write would be lost."},
    {{SERVING, TWO_AND_ONE, .voters_available = 2, .data_available = 1 << 2, .not_serving = 1 << 1},
     "warning",
     "Node 1 is not ready; the cluster is serving, but only node 2 has"},
    {{SERVING, TWO_AND_ONE, .voters_available = 2, .data_available = 1 << 1, .unreachable = 1 << 2,
      .lagging = 1 << 3},
     "warning",
     "would stop the service."},
    {{SERVING, TWO_AND_ONE, .voters_available = 2, .data_available = 1 << 1 | 1 << 2,
      .unreachable = 1 << 3},
     "warning",
     "Witness 3 is unreachable; the cluster is serving, but another failure would stop the "
     "service, although no write would be lost."},
    {{SERVING, THREE_AND_TWO, .voters_available = 5, .data_available = 1 << 1 | 1 << 2 | 1 << 3},
     "ok",
     "tolerate 2 node failures"},
    {{SERVING, THREE_AND_TWO, .voters_available = 4, .data_available = 1 << 1 | 1 << 2,
      .unreachable = 1 << 3},
     "warning",
     "tolerate 1 more failure"},
    {{SERVING, THREE_AND_TWO, .voters_available = 3, .data_available = 1 << 1,
      .unreachable = 1 << 2 | 1 << 3},
     "warning",
     "Nodes 2 and 3 are unreachable; the cluster is serving, but only node 1 has"},
    {{SERVING, .voters = 2, .voters_available = 2, .witnesses = 1 << 2, .data_available = 1 << 1},
     "ok",
     "only node 1 has the data loaded. Any failure would"},
    {{THREE_UP, .witnesses = 1 << 3 | 1 << 4, .is_learner = true, .held_witnesses = 1 << 4},
     "warning",
     "Witness 4 stays a learner"},
    /* A quorum would remain, but no data node. */
    {{THREE_UP, .witnesses = 1 << 2 | 1 << 3, .data_available = 1 << 1},
     "ok",
     "only node 1 has the data loaded. Its failure would"},
    {{.state = "up", .voters = 3, .voters_available = 2, .witnesses = 1 << 2 | 1 << 3},
     "critical",
     "Only witnesses are reachable"},
    {{.state = "up",
      TWO_AND_ONE,
      .voters_available = 2,
      .data_available = 1 << 1,
      .interim_leader = 3},
     "critical",
     "Witness 3 leads until"},
    {{.state = "up", TWO_AND_ONE, .voters_available = 2, .data_available = 1 << 1},
     "warning",
     "electing"},
    {{.state = "up", TWO_AND_ONE, .voters_available = 1, .interim_leader = 3},
     "critical",
     "No quorum"},
    {{SERVING, TWO_AND_ONE, .voters_available = 3, .data_available = 1 << 1 | 1 << 2,
      .paced_successor = 2},
     "warning",
     "Node 2 is falling behind, so writes are slowed down"},
    {{.state = "loading", .is_witness = true}, "starting", "verifying its snapshot"},
    {{.state = "up", .is_witness = true, .sees_divergence = true}, "critical", "states differ"},
    {{.state = "up", .is_witness = true, .replaces_files = true, .interim_leader = 3},
     "critical",
     "No data node has the newest writes"},
    {{WITNESS_UP, .replaces_files = true}, "warning", "not a complete copy"},
    {{WITNESS_UP, .lacks_snapshot_source = true}, "warning", "cannot fetch a snapshot"},
    {{WITNESS_UP, .save_error = ERROR_IO}, "warning", "keeps growing: input or output failed"},
    {{WITNESS_UP, .save_error = ERROR_NOT_FOUND}, "warning", "no data node can supply"},
    {{WITNESS_UP, .source = HEALTH_SOURCE_UNKNOWN_LINK}, "ok", "only the data nodes know"},
};

Test(http, health_advises_on_a_catch_up) {
    static const struct {
        struct health_facts facts;
        const char *summary, *advice;
    } cases[] = {
        {{THREE_UP, .catching_up = 1 << 4, .not_serving = 1 << 4},
         "Node 4 is catching up;",
         "No action"},
        {{THREE_UP, .catching_up = 1 << 4, .unreachable = 1 << 3, .being_replaced = 1 << 3},
         "Node 4 is catching up to replace node 3;",
         "No action"},
        {{THREE_UP, .catching_up = 1 << 4, .stalled = 1 << 3, .being_replaced = 1 << 3},
         "Node 4 is catching up to replace node 3;",
         "No action"},
        {{THREE_UP, .catching_up = 1 << 4, .stalled = 1 << 4},
         "Node 4 is down with a stalled disk",
         "Check the volume"},
        {{THREE_UP, .catching_up = 1 << 4, .unreachable = 1 << 3},
         "Node 3 is unreachable",
         "Restart"},
        {{.state = "loading", .is_catching_up = true, .unreachable = 1 << 3},
         "This node is catching up",
         "No action"},
        {{.state = "halted", .is_catching_up = true}, "halted", "RAFT STATUS"},
        {{THREE_UP, .catching_up = 1 << 4, .catch_up.slows_writes = true},
         "Node 4",
         "at most half"},
        {{THREE_UP, .catching_up = 1 << 4, .catch_up.falls_behind = true},
         "Node 4",
         "reduce the writes"},
        {{THREE_UP, .catching_up = 1 << 4, .catch_up.lacks_space = true}, "Node 4", "Enlarge"},
        {{THREE_UP, .catching_up = 1 << 4, .catch_up.is_stalled = true}, "Node 4", "stalled"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct health health = health_assess(&cases[i].facts);
        cr_expect_not_null(strstr(health.summary, cases[i].summary), "%s", health.summary);
        cr_expect_not_null(strstr(health.advice, cases[i].advice), "%s", health.advice);
    }
}

#define HOSTS .names = {NULL, "a.example", "b.example", "c.example", "[::1]:7004"}
#define THIRD_DOWN SERVING, HOSTS, .voters = 3, .voters_available = 2, .unreachable = 1 << 3
#define THIRD_FULL .low_on_memory = 3, .full_memory = 3

static const struct {
    struct health_facts facts;
    const char *summary, *command;
} command_cases[] = {
    {{THREE_UP, HOSTS}, "Healthy", ""},
    {{.state = "loading", HOSTS, .unreachable = 1 << 3}, "loading", ""},
    {{THIRD_DOWN}, "Node c.example is unreachable;", "hamok add NEW --replace c.example"},
    {{THIRD_DOWN, .witnesses = 1 << 3, .data_available = 1 << 1 | 1 << 2},
     "Witness c.example is unreachable;",
     "hamok add NEW --witness --replace c.example"},
    {{THIRD_DOWN, .witnesses = 1 << 2, .data_available = 1 << 1},
     "only node a.example has the data",
     "hamok add NEW --replace c.example"},
    {{THREE_UP, HOSTS, .unreachable = 1 << 4, .learners = 1 << 4},
     "Node [::1]:7004 is unreachable",
     "hamok remove [::1]:7004"},
    {{THREE_UP, .names[3] = "a;b", .unreachable = 1 << 3}, "a;b", "hamok add NEW --replace HOST"},
    {{THREE_UP, .names[3] = "--yes", .unreachable = 1 << 3},
     "--yes",
     "hamok add NEW --replace HOST"},
    {{THIRD_DOWN, .has_other_shards = true}, "c.example", "hamok status"},
    {{THIRD_DOWN, .has_read_only_config = true}, "c.example", "hamok status"},
    {{THIRD_DOWN, .catching_up = 1 << 4}, "c.example is unreachable", "hamok status"},
    {{THIRD_DOWN, .catching_up = 1 << 4, .being_replaced = 1 << 3},
     "Node [::1]:7004 is catching up to replace node c.example;",
     "hamok status"},
    {{.state = "up", HOSTS, .voters = 3, .voters_available = 1, .unreachable = 1 << 2 | 1 << 3},
     "cannot serve. Nodes b.example and c.example are unreachable.",
     "hamok status"},
    /* The leader has not stepped down yet. */
    {{SERVING, HOSTS, .voters = 3, .voters_available = 1, .unreachable = 1 << 2 | 1 << 3},
     "Nodes b.example and c.example",
     "hamok status"},
    {{THREE_UP, HOSTS, .witnesses = 1 << 4, .held_witnesses = 1 << 4},
     "Witness [::1]:7004 stays a learner",
     "hamok remove [::1]:7004"},
    {{THREE_UP, HOSTS, THIRD_FULL}, "node c.example is full", "hamok cli --memkeys"},
    {{THREE_UP, HOSTS, THIRD_FULL, .has_other_shards = true}, "is full", "hamok status"},
    {{THREE_UP, HOSTS, THIRD_FULL, .is_fullest_smallest = true},
     "is full",
     "hamok add NEW --replace c.example"},
    {{THIRD_DOWN, THIRD_FULL}, "is full", "hamok cli --memkeys"},
    {{THIRD_DOWN, THIRD_FULL, .is_fullest_smallest = true}, "is full", "hamok remove c.example"},
    {{THREE_UP, .is_out_of_memory = true}, "maxmemory", "hamok set maxmemory SIZE"},
    {{THREE_UP, .has_unenforced_maxmemory = true}, "maxmemory", "hamok set maxmemory SIZE"},
    {{THREE_UP, .is_out_of_memory = true, .low_on_memory = 1}, "maxmemory", "hamok cli --memkeys"},
    {{THREE_UP, .is_out_of_memory = true, .has_read_only_config = true},
     "maxmemory",
     "hamok status"},
    {{THREE_UP, .is_out_of_memory = true, .degraded_shards = 1}, "maxmemory", "hamok status"},
    {{THIRD_DOWN, .is_out_of_memory = true}, "maxmemory", "hamok status"},
    {{THREE_UP, .restore = HEALTH_RESTORE_PAUSED}, "about to replace the data", ""},
    {{THREE_UP, THIRD_FULL, .restore = HEALTH_RESTORE_LOADING}, "A restore is loading", ""},
    {{THIRD_DOWN, .restore = HEALTH_RESTORE_UNFINISHED}, "not finished", "hamok restore FILE"},
};

Test(http, health_names_hosts_and_a_command_that_can_work) {
    for (size_t i = 0; i < COUNT_OF(command_cases); i++) {
        struct health health = health_assess(&command_cases[i].facts);
        cr_expect_not_null(strstr(health.summary, command_cases[i].summary), "%s", health.summary);
        cr_expect_str_eq(health.command, command_cases[i].command, "case %zu: %s", i,
                         health.command);
        cr_expect_eq(health.purpose != NULL, health.command[0] != '\0', "case %zu", i);
    }
}

Test(http, health_keeps_the_longest_host_whole) {
    char host[MEMBER_HOST_MAX + 1] = "";
    memset(host, 'h', MEMBER_HOST_MAX);
    struct health health = health_assess(&(struct health_facts){
        SERVING, TWO_AND_ONE, .names = {NULL, host, host}, .voters_available = 2,
        .data_available = 1 << 1, .unreachable = 1 << 2});
    cr_expect_not_null(strstr(health.summary, "no write would be lost."));
    cr_expect_not_null(strstr(health.command, host));
}

Test(http, health_names_the_most_serious_problem) {
    for (size_t i = 0; i < COUNT_OF(health_cases); i++) {
        struct health health = health_assess(&health_cases[i].facts);
        cr_expect_str_eq(health.level, health_cases[i].level, "%s", health.summary);
        cr_expect_not_null(strstr(health.summary, health_cases[i].text), "%s", health.summary);
    }
}

static const struct {
    const char *path;
    uint64_t stalled_s;
    bool has_report;
    unsigned status;
} probe_cases[] = {
    {"/livez", 0, false, 200},   {"/readyz", 0, false, 503},      {"/leader", 0, false, 503},
    {"/metrics", 0, false, 503}, {"/status.json", 0, false, 503}, {"/", 0, false, 200},
    {"/livez", 59, true, 200},   {"/livez", 60, true, 503},       {"/readyz", 4, true, 200},
    {"/readyz", 5, true, 503},   {"/health", 5, true, 503},       {"/leader", 5, true, 503},
    {"/metrics", 99, true, 200}, {"/livez/", 0, true, 404},       {"/member", 0, false, 503},
    {"/member", 4, true, 200},   {"/member", 5, true, 503},
};

Test(http, probes_before_the_first_report_and_during_a_stall) {
    static struct http_report report = {.is_leader = true};
    for (size_t i = 0; i < READINESS_CHECK_COUNT; i++)
        report.readiness.checks[i] = (struct readiness_check){"check", true};
    for (size_t i = 0; i < COUNT_OF(probe_cases); i++) {
        struct route_inputs inputs = {probe_cases[i].has_report ? &report : NULL,
                                      probe_cases[i].stalled_s * 1000000};
        struct http_response response = {.status = 200};
        routes_respond(&inputs, &(struct http_request){.path = probe_cases[i].path}, &response);
        cr_expect_eq(response.status, probe_cases[i].status, "case %zu", i);
        buffer_clear(&response.body);
    }
}

static unsigned probe(const struct http_report *report, const char *path) {
    struct http_response response = {.status = 200};
    routes_respond(&(struct route_inputs){.report = report}, &(struct http_request){.path = path},
                   &response);
    buffer_clear(&response.body);
    return response.status;
}

Test(http, a_witness_is_a_member_but_never_ready) {
    static struct http_report report = {.readiness.is_witness = true};
    for (size_t i = 0; i < READINESS_CHECK_COUNT; i++)
        report.readiness.checks[i] = (struct readiness_check){"check", true};
    cr_expect_eq(probe(&report, "/member"), 200);
    cr_expect_eq(probe(&report, "/readyz"), 503);
    cr_expect_eq(probe(&report, "/health"), 503);
    report.readiness.checks[READINESS_CHECK_COUNT - 1].passed = false;
    cr_expect_eq(probe(&report, "/member"), 503);
}

Test(http, parses_info) {
    struct info_values values = {0};
    info_values_parse(&values, BYTES("# Head\r\na:1\r\n\r\nempty:\r\nb:ip=::1,lag=2,flag\r\nc:7"));
    cr_expect_eq(values.count, 3);
    cr_expect_eq(info_values_number(&values, "a"), 1);
    cr_expect_eq(info_values_number(&values, "c"), 7);
    cr_expect_eq(info_values_number(&values, "b"), 0);
    struct bytes line = info_values_text(&values, "b");
    cr_expect(bytes_equal(info_value_part(line, "ip"), BYTES("::1")));
    cr_expect(bytes_equal(info_value_part(line, "lag"), BYTES("2")));
    cr_expect_eq(info_value_part(line, "la").size, 0);
    info_values_clear(&values);

    static const char *const numbers[] = {"0", "-1", "0.25"};
    static const char *const others[] = {"", "-", ".5", "1e3", "inf", "1.2.3", "1 key", "12%"};
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        cr_expect(info_value_is_number(bytes_of_text(numbers[i])), "%s", numbers[i]);
    for (size_t i = 0; i < COUNT_OF(others); i++)
        cr_expect_not(info_value_is_number(bytes_of_text(others[i])), "%s", others[i]);
}

Test(http, quotes_any_bytes) {
    struct buffer out = {0};
    quoted_append(&out, BYTES("a\"\\\n\0\xff"));
    cr_expect(bytes_equal(buffer_bytes(&out), BYTES("\"a\\\"\\\\\\\\n\\\\x00\\\\xff\"")));
    buffer_clear(&out);
}

Test(http, duration_buckets_have_inclusive_bounds) {
    struct duration_buckets buckets = {0}, empty = {0};
    cr_expect_eq(duration_buckets_quantile_us(&buckets, &empty, 0.5), 0);
    duration_buckets_add(&buckets, 0, 1);
    duration_buckets_add(&buckets, 125, 1);
    duration_buckets_add(&buckets, 126, 1);
    duration_buckets_add(&buckets, 9000000, 1);
    cr_expect(buckets.counts[0] == 2 && buckets.counts[1] == 1);
    cr_expect_eq(buckets.counts[DURATION_BOUNDS], 1);
    cr_expect_eq(buckets.sum_us, 9000251);
    cr_expect_eq(duration_buckets_quantile_us(&buckets, &empty, 0.99), 8192000);

    struct duration_buckets earlier = buckets;
    duration_buckets_add(&buckets, 1900, 10);
    cr_expect_eq(duration_buckets_quantile_us(&buckets, &earlier, 0.5), 1500);
}

static void change_leader(struct elections *elections, struct raft_standpoint before,
                          struct raft_standpoint after, uint64_t now_ms) {
    struct raft_change change = {.before = before, .after = after};
    elections_note(elections, &change, after.leader == 0 ? BYTES("lost") : BYTES("found"),
                   (struct replica_moment){now_ms * 1000, now_ms});
}

Test(http, elections_are_listed_once_with_their_cause) {
    struct elections *elections = elections_create();
    struct raft_standpoint none = {.term = 1}, first = {.term = 1, .leader = 1};
    change_leader(elections, none, first, 10);
    change_leader(elections, first, none, 20);
    change_leader(elections, none, first, 30);
    cr_expect_eq(elections->count, 1);
    cr_expect_str_eq(elections->recent[0].cause, "");
    change_leader(elections, first, none, 100);
    change_leader(elections, none, (struct raft_standpoint){.term = 2, .leader = 3}, 350);
    cr_expect(elections->recent[0].leader == 3 && elections->recent[0].leaderless_ms == 250);
    cr_expect_str_eq(elections->recent[0].cause, "lost");
    for (uint64_t term = 3; term <= 20; term++)
        change_leader(elections, first, (struct raft_standpoint){.term = term, .leader = 2}, 400);
    cr_expect_eq(elections->count, ELECTIONS_MAX);
    cr_expect_eq(elections->recent[ELECTIONS_MAX - 1].term, 21 - ELECTIONS_MAX);
    elections_destroy(elections);
}
