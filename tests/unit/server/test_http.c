/* test_http.c: the parts of the HTTP port that need no server: probes, INFO
 * parsing, quoting, histograms and the list of elections. */
#include <criterion/criterion.h>

#include "src/server/http/quoted.h"
#include "src/server/http/routes.h"
#include "src/server/monitor/elections.h"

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
