/* test_health.c: from conditions to findings. */
#include <criterion/criterion.h>

#include "src/health/health.h"

#define A (1u << 1)
#define B (1u << 2)
#define C (1u << 3)
#define D (1u << 4)
#define E (1u << 5)
#define GROUP 1u
#define ON_A .self = 1, .names = {NULL, "a", "b", "c", "[::1]:7004"}
#define LEADERLESS(members) ON_A, .is_running = true, .voters = (members)
#define SERVING(members) LEADERLESS(members), .has_leader = true
#define THREE SERVING(A | B | C)
#define FIVE SERVING(A | B | C | D | E)
#define IS(code) .raised[HEALTH_##code]

/* Each finding as "code:node:severity", and the first one's command. */
static const struct {
    struct health_facts facts;
    const char *findings, *command;
} cases[] = {
    {{THREE}, "healthy:0:healthy"},
    {{THREE, IS(CONFIG_DIFFERS) = A}, "healthy:0:healthy config-differs:1:note"},
    {{THREE, IS(FOLLOWING) = GROUP}, "following:0:following", "hamok cut-over"},
    {{THREE, IS(DISK_LOW) = A, IS(LAGGING) = B | C, IS(MIN_REPLICAS) = GROUP},
     "min-replicas:0:no-writes lagging:2:degraded lagging:3:degraded disk-low:1:degraded",
     "hamok set min-replicas-to-write 0"},

    /* Members that do not work */
    {{THREE, IS(DOWN) = C}, "down:3:at-risk", "hamok add NEW --replace c"},
    {{FIVE, IS(DOWN) = C}, "down:3:degraded", "hamok add NEW --replace c"},
    {{FIVE, IS(DOWN) = E}, "down:5:degraded", "hamok add NEW --replace HOST"},
    {{FIVE, IS(DOWN) = C, IS(NOT_READY) = B},
     "down:3:at-risk not-ready:2:at-risk",
     "hamok add NEW --replace c"},
    {{THREE, .learners = D, IS(DOWN) = D, IS(CATCHING_UP) = D},
     "down:4:degraded",
     "hamok remove [::1]:7004"},
    {{THREE, IS(DOWN) = C, .has_other_shards = true},
     "down:3:at-risk",
     "hamok add NEW --replace c"},
    {{THREE, IS(DOWN) = C, .has_fixed_config = true}, "down:3:at-risk"},
    {{THREE, .learners = D, IS(DOWN) = C, IS(CATCHING_UP) = D},
     "down:3:at-risk catching-up:4:degraded"},
    {{THREE, IS(DOWN) = C, IS(VOLUME_LOST) = C, IS(QUORUM_LOST) = GROUP},
     "volume-lost:3:at-risk",
     "hamok add c --replace c"},
    {{THREE, IS(DOWN) = C, IS(BELOW_FLOOR) = A, IS(NOT_READY) = A},
     "upgrade-unfinished:1:at-risk down:3:at-risk"},
    {{THREE, IS(DISK_FULL) = B}, "disk-full:2:at-risk"},
    {{THREE, IS(DISK_FULL) = A | B, IS(DOWN) = C},
     "disks-full:0:no-writes disk-full:1:at-risk disk-full:2:at-risk down:3:at-risk"},
    {{SERVING(A), IS(DISK_FULL) = A}, "disks-full:0:no-writes disk-full:1:at-risk"},
    {{SERVING(A), IS(DISK_STALLED) = A}, "disk-stalled:1:stopped"},

    /* Outages, also before the leader has stepped down */
    {{LEADERLESS(A | B | C), IS(NOT_READY) = A | B, IS(MEMORY_FULL) = A}, "no-leader:0:stopped"},
    {{LEADERLESS(A | B | C), IS(NO_CANDIDATE) = GROUP}, "no-candidate:0:stopped"},
    {{THREE, IS(DOWN) = B | C, IS(NO_COMMIT) = GROUP},
     "no-quorum:0:stopped down:2:stopped down:3:stopped"},
    {{THREE, IS(NO_COMMIT) = GROUP, IS(NOT_READY) = A}, "no-commit:0:stopped"},
    {{LEADERLESS(A | B | C), IS(DOWN) = B, IS(VOLUME_LOST) = C, IS(QUORUM_LOST) = GROUP},
     "no-quorum:0:stopped volume-lost:3:stopped down:2:stopped"},

    /* A node that is not running judges only itself */
    {{IS(BOOTSTRAPPING) = GROUP, IS(NOT_READY) = GROUP}, "bootstrapping:0:stopped"},
    {{ON_A, .voters = A | B | C, IS(LOADING) = A}, "loading:1:at-risk"},
    {{ON_A, .voters = A | B | C, IS(LOADING) = A, IS(NOT_READY) = B, IS(DISK_LOW) = A},
     "loading:1:stopped disk-low:1:degraded"},
    {{ON_A, .voters = A | B | C, IS(DAMAGED) = A},
     "damaged:1:at-risk",
     "hamok add NEW --replace a"},
    {{ON_A, .voters = A, IS(DAMAGED) = A}, "damaged:1:stopped"},

    /* Witnesses */
    {{THREE, .witnesses = C}, "healthy:0:healthy"},
    {{THREE, .witnesses = C, IS(DOWN) = C},
     "down:3:at-risk",
     "hamok add NEW --witness --replace c"},
    {{THREE, .witnesses = B | C}, "healthy:0:healthy one-data-node:1:note"},
    {{FIVE, .witnesses = C | D | E, IS(DOWN) = B},
     "down:2:at-risk one-data-node:1:note",
     "hamok add NEW --replace b"},
    {{LEADERLESS(A | B | C), .witnesses = A | B, IS(DOWN) = C, IS(WITNESS_LEADS) = GROUP},
     "only-witnesses:0:stopped down:3:stopped"},
    {{LEADERLESS(A | B | C), .witnesses = A, IS(CATCHING_UP) = B, IS(DOWN) = C,
      IS(WITNESS_LEADS) = GROUP},
     "witness-leads:0:stopped down:3:stopped catching-up:2:stopped"},

    /* Memory */
    {{THREE, IS(MEMORY_FULL) = C}, "memory-full:3:no-writes", "hamok cli --memkeys"},
    {{THREE, IS(MEMORY_FULL) = C, .has_other_shards = true},
     "memory-full:3:no-writes",
     "hamok rebalance --dry-run"},
    {{THREE, IS(MEMORY_FULL) = C, .is_fullest_smallest = true},
     "memory-full:3:no-writes",
     "hamok add NEW --replace c"},
    {{THREE, IS(MEMORY_FULL) = C, IS(DOWN) = C, .is_fullest_smallest = true},
     "memory-full:3:no-writes down:3:at-risk",
     "hamok remove c"},
    {{THREE, IS(MAXMEMORY_FULL) = A}, "maxmemory-reached:1:no-writes", "hamok set maxmemory SIZE"},
    {{THREE, IS(MAXMEMORY_FULL) = A, IS(DOWN) = C}, "maxmemory-reached:1:no-writes down:3:at-risk"},
    {{THREE, IS(MAXMEMORY_FULL) = A, IS(MEMORY_LOW) = A},
     "maxmemory-reached:1:no-writes memory-low:1:degraded",
     "hamok cli --memkeys"},
};

static void expect_command(const struct health_finding *finding, const char *wanted) {
    struct buffer command = {0};
    for (size_t i = 0; i < finding->word_count; i++)
        buffer_append_format(&command, "%s%s", i == 0 ? "" : " ", finding->words[i]);
    buffer_append_byte(&command, '\0');
    cr_expect_str_eq(command.data, wanted, "%s: %s", finding->text, command.data);
    cr_expect_eq(finding->purpose[0] != '\0', finding->word_count > 0, "%s", finding->code);
    buffer_clear(&command);
}

Test(health, lists_all_findings_with_the_worst_first) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct health_facts facts = cases[i].facts;
        struct health_findings findings = health_assess(&facts);
        struct buffer list = {0};
        for (const struct health_finding *at = findings.at; at < findings.at + findings.count; at++)
            buffer_append_format(&list, "%s%s:%u:%s", list.size == 0 ? "" : " ", at->code, at->node,
                                 health_severities[at->severity].name);
        buffer_append_byte(&list, '\0');
        cr_expect_str_eq(list.data, cases[i].findings, "case %zu: %s", i, list.data);
        expect_command(&findings.at[0], cases[i].command != NULL ? cases[i].command : "");
        buffer_clear(&list);
        health_findings_clear(&findings);
    }
}

static void expect_first(struct health_facts facts, enum health_level level, const char *text) {
    struct health_findings findings = health_assess(&facts);
    cr_expect_str_eq(findings.at[0].text, text, "%s", findings.at[0].text);
    cr_expect_eq(findings.at[0].level, level, "%s", text);
    health_findings_clear(&findings);
}

Test(health, texts_name_the_nodes) {
    static const struct {
        struct health_facts facts;
        enum health_level level;
        const char *text;
    } texts[] = {
        {{SERVING(A)}, HEALTH_LEVEL_OK, "a single node, and no node may fail"},
        {{SERVING(A | B)}, HEALTH_LEVEL_OK, "2 nodes, and no node may fail"},
        {{FIVE}, HEALTH_LEVEL_OK, "5 nodes, and any 2 may fail"},
        {{FIVE, .witnesses = C | D | E}, HEALTH_LEVEL_OK, "5 nodes, and any 1 may fail"},
        {{FIVE, IS(DOWN) = B | C | E},
         HEALTH_LEVEL_CRITICAL,
         "there is no quorum, because b, c and node 5 are down"},
        {{SERVING(A | B), IS(DOWN) = B, IS(NOT_READY) = A},
         HEALTH_LEVEL_CRITICAL,
         "there is no quorum, because b is down"},
        {{THREE, IS(CATCHING_UP) = A}, HEALTH_LEVEL_STARTING, "a is catching up"},
        {{THREE, IS(CATCHING_UP) = B}, HEALTH_LEVEL_WARNING, "b is catching up"},
        {{THREE, IS(DISK_FULL) = A}, HEALTH_LEVEL_CRITICAL, "a has a full disk"},
        {{THREE, IS(DISK_FULL) = B}, HEALTH_LEVEL_WARNING, "b has a full disk"},
    };
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        expect_first(texts[i].facts, texts[i].level, texts[i].text);
}

Test(health, foreign_text_stays_text) {
    struct health_facts facts = {THREE};
    health_raise(&facts, HEALTH_SOURCE_STOPPED, 0, "{node}%s");
    health_explain(&facts, HEALTH_SOURCE_STOPPED, 0, "{value}\r\n");
    expect_first(facts, HEALTH_LEVEL_CRITICAL,
                 "the cluster is not in sync with Redis at {node}%s: replication has stopped "
                 "({value}\\r\\n)");
    static const char *const hosts[] = {"a;b", "--yes", "a b"};
    for (size_t i = 0; i < COUNT_OF(hosts); i++) {
        facts = (struct health_facts){THREE, IS(DOWN) = C};
        facts.names[3] = hosts[i];
        struct health_findings findings = health_assess(&facts);
        expect_command(&findings.at[0], "hamok add NEW --replace HOST");
        health_findings_clear(&findings);
    }
}

Test(health, a_majority_of_empty_volumes_needs_a_recovery) {
    struct health_facts facts = {LEADERLESS(A | B | C), IS(VOLUME_LOST) = B | C};
    health_raise(&facts, HEALTH_QUORUM_LOST, 0, NULL);
    struct health_findings findings = health_assess(&facts);
    cr_assert_eq(findings.count, 3);
    expect_command(&findings.at[0], "hamok recover");
    expect_command(&findings.at[1], "");
    health_findings_clear(&findings);
}

Test(health, every_condition_has_a_finding_and_a_code_of_its_own) {
    const char *codes[HEALTH_CODE_COUNT] = {0};
    for (enum health_code code = 0; code < HEALTH_CODE_COUNT; code++) {
        struct health_facts facts = {THREE};
        if (code == HEALTH_QUORUM_LOST) facts.raised[HEALTH_VOLUME_LOST] = B | C;
        health_raise(&facts, code, 1, "value");
        struct health_findings findings = health_assess(&facts);
        cr_expect_neq(findings.at[0].severity, HEALTH_SEVERITY_NOTE);
        for (const struct health_finding *at = findings.at; at < findings.at + findings.count;
             at++) {
            cr_expect(!strchr(at->text, '{') && !strchr(at->advice, '{'), "%s", at->code);
            if (at->node == 1) codes[code] = at->code;
        }
        cr_assert_not_null(codes[code], "row %d", (int)code);
        for (enum health_code other = 0; other < code; other++)
            cr_expect_str_neq(codes[code], codes[other]);
        health_findings_clear(&findings);
    }
}
