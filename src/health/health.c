/* health.c: see health.h. */
#include "src/health/health.h"

#include <stdio.h>

#include "base/memory.h"
#include "base/printable.h"

static const struct health_row rows[HEALTH_CODE_COUNT] = {
#define CONDITION(name, code, kind, severity, level, ...)                                          \
    {code, HEALTH_KIND_##kind, HEALTH_SEVERITY_##severity, HEALTH_LEVEL_##level, __VA_ARGS__},
#include "src/health/conditions.h"
#undef CONDITION
};

/* --- facts ------------------------------------------------------------------------------------ */

/* `texts` is a sequence of these heads, each followed by its text and a NUL. */
struct text_head {
    uint8_t code, node, is_cause;
};

static void add_text(struct health_facts *facts, struct text_head head, const char *text) {
    if (text == NULL || text[0] == '\0') return;
    buffer_append(&facts->texts, &head, sizeof(head));
    printable_append(&facts->texts, bytes_of_text(text));
    buffer_append_byte(&facts->texts, '\0');
}

static const char *find_text(const struct health_facts *facts, struct text_head head) {
    for (size_t at = 0; at < facts->texts.size;) {
        const char *text = facts->texts.data + at + sizeof(head);
        if (memcmp(facts->texts.data + at, &head, sizeof(head)) == 0) return text;
        at += sizeof(head) + strlen(text) + 1;
    }
    return "";
}

void health_raise(struct health_facts *facts, enum health_code code, uint32_t node,
                  const char *value) {
    CHECK(node <= HEALTH_NODES_MAX);
    facts->raised[code] |= 1u << node;
    add_text(facts, (struct text_head){(uint8_t)code, (uint8_t)node, false}, value);
}

void health_explain(struct health_facts *facts, enum health_code code, uint32_t node,
                    const char *cause) {
    add_text(facts, (struct text_head){(uint8_t)code, (uint8_t)node, true}, cause);
}

/* --- the group -------------------------------------------------------------------------------- */

static int count(uint32_t nodes) {
    return __builtin_popcount(nodes);
}

static uint32_t first_of(uint32_t nodes) {
    return (uint32_t)__builtin_ctz(nodes);
}

struct census {
    uint32_t out;     /* the nodes that do not work */
    uint32_t working; /* voters */
    uint32_t able;    /* the voters that count for the quorum */
    bool has_quorum, serves;
    int tolerated; /* further failures, whichever nodes they hit */
};

/* Leaves each member the first of its reasons. A node without a leader is not ready because of
 * that. */
static struct census take_census(struct health_facts *facts) {
    struct census census = {.able = facts->voters};
    if (facts->is_running && !facts->has_leader) facts->raised[HEALTH_NOT_READY] = 0;
    for (enum health_code code = 0; rows[code].kind == HEALTH_KIND_OUT; code++) {
        facts->raised[code] &= ~census.out;
        census.out |= facts->raised[code];
        if (!rows[code].votes) census.able &= ~facts->raised[code];
    }
    census.working = facts->voters & ~census.out;
    int spare = count(census.working) - (count(facts->voters) / 2 + 1);
    int spare_data = count(census.working & ~facts->witnesses) - 1;
    census.tolerated = spare < spare_data ? spare : spare_data;
    census.has_quorum = 2 * count(census.able) > count(facts->voters);
    bool can_serve =
        facts->has_leader && census.has_quorum && (census.able & ~facts->witnesses) != 0;
    census.serves = facts->is_running ? can_serve : census.tolerated >= 0;
    return census;
}

/* If only this node is missing, its own finding is the explanation. */
static void raise_outage(struct health_facts *facts, struct census *census) {
    uint32_t missing = facts->voters & ~census->able, lost = facts->raised[HEALTH_VOLUME_LOST];
    if (2 * count(facts->voters & ~lost) > count(facts->voters))
        facts->raised[HEALTH_QUORUM_LOST] = 0;
    if (!census->has_quorum && (missing & ~(1u << facts->self)) != 0)
        health_raise(facts, HEALTH_NO_QUORUM, 0, NULL);
    bool is_electing = census->has_quorum && !facts->has_leader;
    if (is_electing && (census->able & ~facts->witnesses) == 0)
        health_raise(facts, HEALTH_ONLY_WITNESSES, 0, NULL);
    if (is_electing) health_raise(facts, HEALTH_NO_LEADER, 0, NULL);
    bool is_explained = false;
    for (enum health_code code = 0; code < HEALTH_CODE_COUNT; code++) {
        if (rows[code].kind != HEALTH_KIND_OUTAGE) continue;
        if (is_explained) facts->raised[code] = 0;
        is_explained |= facts->raised[code] != 0;
    }
    if (!is_explained) return;
    census->serves = false;
    facts->raised[HEALTH_NOT_READY] &= ~(1u << facts->self);
}

/* A witness keeps writes safe without keeping the cluster available. */
static void raise_reserves(struct health_facts *facts, const struct census *census) {
    uint32_t data = census->working & ~facts->witnesses;
    bool has_second_copy = count(census->working & ~facts->raised[HEALTH_LAGGING]) >= 2;
    if (facts->witnesses != 0 && count(data) == 1)
        health_raise(facts, HEALTH_ONE_DATA_NODE, first_of(data),
                     has_second_copy ? ", although no write would be lost" : NULL);
    uint32_t present = facts->voters & ~facts->witnesses & ~facts->raised[HEALTH_DOWN];
    if ((present & ~facts->raised[HEALTH_DISK_FULL]) == 0)
        health_raise(facts, HEALTH_DISKS_FULL, 0, NULL);
}

static void raise_healthy(struct health_facts *facts, const struct census *census) {
    char text[64] = "a single node, and no node may fail";
    int nodes = count(facts->voters | facts->learners);
    if (nodes > 1 && census->tolerated <= 0)
        snprintf(text, sizeof(text), "%d nodes, and no node may fail", nodes);
    else if (nodes > 1)
        snprintf(text, sizeof(text), "%d nodes, and any %d may fail", nodes, census->tolerated);
    health_raise(facts, HEALTH_HEALTHY, 0, text);
}

/* --- texts ------------------------------------------------------------------------------------ */

static void append_name(struct buffer *out, const struct health_facts *facts, uint32_t node) {
    if (facts->names[node] == NULL)
        buffer_append_format(out, "node %u", node);
    else
        printable_append(out, bytes_of_text(facts->names[node]));
}

/* "a is", "a and b are", "a, b and c are" */
static void append_subject(struct buffer *out, const struct health_facts *facts, uint32_t nodes) {
    for (uint32_t rest = nodes; rest != 0;) {
        append_name(out, facts, first_of(rest));
        rest &= rest - 1;
        if (rest != 0) buffer_append_format(out, count(rest) == 1 ? " and " : ", ");
    }
    buffer_append_format(out, count(nodes) == 1 ? " is" : " are");
}

struct subject {
    const struct health_facts *facts;
    const struct census *census;
    enum health_code code;
    uint32_t node;
};

static bool skip(struct bytes *rest, struct bytes prefix) {
    if (!bytes_equal(bytes_slice(*rest, 0, prefix.size), prefix)) return false;
    *rest = bytes_slice(*rest, prefix.size, SIZE_MAX);
    return true;
}

static char *expand(const struct subject *subject, struct bytes rest, const char *cause) {
    const struct health_facts *facts = subject->facts;
    struct text_head value = {(uint8_t)subject->code, (uint8_t)subject->node, false};
    struct buffer out = {0};
    while (rest.size > 0) {
        if (skip(&rest, BYTES("{node}"))) {
            append_name(&out, facts, subject->node != 0 ? subject->node : facts->self);
        } else if (skip(&rest, BYTES("{value}"))) {
            buffer_append_format(&out, "%s", find_text(facts, value));
        } else if (skip(&rest, BYTES("{missing}"))) {
            append_subject(&out, facts,
                           facts->voters &
                               (~subject->census->able | facts->raised[HEALTH_DISK_FULL]));
        } else {
            buffer_append_byte(&out, rest.data[0]);
            rest = bytes_slice(rest, 1, SIZE_MAX);
        }
    }
    if (cause[0] != '\0') buffer_append_format(&out, " (%s)", cause);
    char *text = memory_allocate_zeroed(out.size + 1);
    memcpy(text, out.size > 0 ? out.data : "", out.size);
    buffer_clear(&out);
    return text;
}

/* --- commands --------------------------------------------------------------------------------- */

struct step {
    const char *purpose, *command;
};

/* The commands rewrite the configuration files, and one change has to finish before the next. */
static struct step change_members(const struct subject *subject, enum health_step step) {
    const struct health_facts *facts = subject->facts;
    uint32_t bit = 1u << subject->node,
             changing = facts->raised[HEALTH_CATCHING_UP] | facts->raised[HEALTH_NOT_GAINING];
    bool is_witness = (facts->witnesses & bit) != 0;
    if (!subject->census->serves || facts->has_fixed_config || changing != 0 ||
        count(facts->voters | facts->learners) == 1)
        return (struct step){0};
    if (step == HEALTH_STEP_REMOVE || (facts->learners & bit) != 0)
        return (struct step){"To go on without it", "hamok remove {node}"};
    if (step == HEALTH_STEP_READMIT)
        return (struct step){"If its data is lost",
                             is_witness ? "hamok add {node} --witness --replace {node}"
                                        : "hamok add {node} --replace {node}"};
    return (struct step){subject->census->out & bit ? "To replace a lost machine"
                                                    : "To replace it with a larger machine",
                         is_witness ? "hamok add NEW --witness --replace {node}"
                                    : "hamok add NEW --replace {node}"};
}

static struct step choose_step(const struct subject *subject) {
    const struct health_facts *facts = subject->facts;
    const struct health_row *row = &rows[subject->code];
    const uint32_t *raised = facts->raised;
    enum health_step step = row->step;
    if (step == HEALTH_STEP_NONE) return (struct step){row->purpose, row->command};
    /* Replacing a full node helps only if the others would not be full too. */
    if (step == HEALTH_STEP_FREE_MEMORY && facts->is_fullest_smallest)
        step =
            subject->census->out & 1u << subject->node ? HEALTH_STEP_REMOVE : HEALTH_STEP_REPLACE;
    /* `hamok set` has to reach every node, and does not help if the memory itself is short. */
    if (step == HEALTH_STEP_RAISE_LIMIT &&
        (raised[HEALTH_MEMORY_LOW] | raised[HEALTH_MEMORY_FULL]) == 0) {
        uint32_t failed = subject->census->out | raised[HEALTH_SHARD_DEGRADED] |
                          raised[HEALTH_SHARD_UNREACHABLE] | raised[HEALTH_SLOTS_UNREACHABLE];
        if (failed != 0 || facts->has_fixed_config) return (struct step){0};
        return (struct step){"To set the limit on all nodes", "hamok set maxmemory SIZE"};
    }
    if (step < HEALTH_STEP_FREE_MEMORY) return change_members(subject, step);
    if (facts->has_other_shards)
        return (struct step){"To see whether other shards can take keys",
                             "hamok rebalance --dry-run"};
    return (struct step){"To find the largest keys", "hamok cli --memkeys"};
}

/* Operators paste the command into a shell, so it never has a host with other characters. */
static bool has_plain_name(const struct subject *subject) {
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]";
    const char *name = subject->facts->names[subject->node];
    return name != NULL && name[0] != '-' && name[strspn(name, plain)] == '\0';
}

static void add_command(const struct subject *subject, struct health_finding *finding) {
    struct step step = choose_step(subject);
    finding->purpose = step.purpose != NULL ? step.purpose : "";
    for (const char *rest = step.command; rest != NULL && rest[0] != '\0';) {
        struct bytes word = bytes_of(rest, strcspn(rest, " "));
        rest += word.size + (rest[word.size] == ' ');
        if (bytes_equal(word, BYTES("{node}")) && !has_plain_name(subject)) word = BYTES("HOST");
        CHECK(finding->word_count < HEALTH_WORDS_MAX);
        finding->words[finding->word_count++] = expand(subject, word, "");
    }
}

/* --- findings --------------------------------------------------------------------------------- */

static enum health_severity severity_of(const struct subject *subject) {
    const struct health_facts *facts = subject->facts;
    const struct health_row *row = &rows[subject->code];
    bool votes = (facts->voters & 1u << subject->node) != 0;
    if (row->kind != HEALTH_KIND_OUT) return row->severity;
    if (!subject->census->serves && (votes || subject->node == facts->self))
        return HEALTH_SEVERITY_STOPPED;
    return votes && subject->census->tolerated <= 0 ? HEALTH_SEVERITY_AT_RISK : row->severity;
}

/* The page of a node that is starting says so, and the other pages warn of it. */
static enum health_level level_of(const struct subject *subject) {
    const struct health_row *row = &rows[subject->code];
    bool is_own = subject->node == subject->facts->self;
    if (row->kind != HEALTH_KIND_OUT) return row->level;
    if (is_own && (subject->code == HEALTH_DISK_FULL || subject->code == HEALTH_DISK_STALLED))
        return HEALTH_LEVEL_CRITICAL;
    return !is_own && row->level == HEALTH_LEVEL_STARTING ? HEALTH_LEVEL_WARNING : row->level;
}

static void add_finding(struct health_findings *findings, const struct subject *subject) {
    const struct health_row *row = &rows[subject->code];
    struct text_head cause = {(uint8_t)subject->code, (uint8_t)subject->node, true};
    struct health_finding finding = {
        .code = row->code,
        .state = row->state != NULL ? row->state : "",
        .manual = row->manual,
        .severity = severity_of(subject),
        .level = level_of(subject),
        .node = subject->node,
        .text = expand(subject, bytes_of_text(row->text), find_text(subject->facts, cause)),
        .advice = expand(subject, bytes_of_text(row->advice), ""),
    };
    add_command(subject, &finding);
    size_t at = findings->count++;
    findings->at = memory_resize(findings->at, findings->count * sizeof(finding));
    for (; at > 0 && findings->at[at - 1].severity < finding.severity; at--)
        findings->at[at] = findings->at[at - 1];
    findings->at[at] = finding;
}

static void add_findings(struct health_findings *findings, struct subject subject,
                         enum health_kind kind, uint32_t nodes) {
    for (subject.code = 0; subject.code < HEALTH_CODE_COUNT; subject.code++) {
        if (rows[subject.code].kind != kind) continue;
        for (uint32_t rest = subject.facts->raised[subject.code] & nodes; rest != 0;
             rest &= rest - 1) {
            subject.node = first_of(rest);
            add_finding(findings, &subject);
        }
    }
}

struct health_findings health_assess(struct health_facts *facts) {
    struct health_findings findings = {0};
    struct census census = take_census(facts);
    struct subject subject = {.facts = facts, .census = &census};
    uint32_t self = 1u << facts->self;
    if (facts->is_running) raise_outage(facts, &census);
    if (census.serves) raise_reserves(facts, &census);
    add_findings(&findings, subject, HEALTH_KIND_OUT, self);
    if (facts->is_running) {
        add_findings(&findings, subject, HEALTH_KIND_OUTAGE, UINT32_MAX);
        add_findings(&findings, subject, HEALTH_KIND_OUT, ~self);
        if (facts->has_leader) add_findings(&findings, subject, HEALTH_KIND_SERVING, UINT32_MAX);
    }
    add_findings(&findings, subject, HEALTH_KIND_LOCAL, UINT32_MAX);
    if (findings.count == 0 || findings.at[0].severity == HEALTH_SEVERITY_NOTE) {
        raise_healthy(facts, &census);
        subject.code = HEALTH_HEALTHY;
        add_finding(&findings, &subject);
    }
    buffer_clear(&facts->texts);
    return findings;
}

void health_findings_clear(struct health_findings *findings) {
    for (size_t i = 0; i < findings->count; i++) {
        struct health_finding *finding = &findings->at[i];
        memory_release(finding->text);
        memory_release(finding->advice);
        while (finding->word_count > 0)
            memory_release(finding->words[--finding->word_count]);
    }
    memory_release(findings->at);
    *findings = (struct health_findings){0};
}
