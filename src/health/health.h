/* health.h: from the conditions that a node observes to its findings: what is wrong, what that
 * means for clients, and what to do. RAFT HEALTH, the status page and the metrics show them.
 *
 * Pure. Sets of nodes are bits 1 << id. */
#pragma once

#include "base/buffer.h"
#include "src/health/severity.h"

enum { HEALTH_NODES_MAX = 16, HEALTH_WORDS_MAX = 8 };

enum health_code {
#define CONDITION(name, ...) HEALTH_##name,
#include "src/health/conditions.h"
#undef CONDITION
    HEALTH_CODE_COUNT
};

enum health_kind {
    HEALTH_KIND_OUT,     /* the member does not work; the severity follows from the others' state */
    HEALTH_KIND_OUTAGE,  /* the reason why the group does not serve */
    HEALTH_KIND_SERVING, /* known only to a node that has a leader */
    HEALTH_KIND_LOCAL,   /* known in any state */
};

/* Of the answering node, for the status page. */
enum health_level {
    HEALTH_LEVEL_OK,
    HEALTH_LEVEL_STARTING,
    HEALTH_LEVEL_WARNING,
    HEALTH_LEVEL_CRITICAL
};

/* Commands that are advised only in a state in which they can work. */
enum health_step {
    HEALTH_STEP_NONE,
    HEALTH_STEP_REPLACE,
    HEALTH_STEP_READMIT,
    HEALTH_STEP_REMOVE,
    HEALTH_STEP_FREE_MEMORY,
    HEALTH_STEP_RAISE_LIMIT,
};

struct health_row {
    const char *code;
    enum health_kind kind;
    enum health_severity severity; /* at least */
    enum health_level level;
    const char *manual;        /* below docs/, or empty */
    const char *text, *advice; /* without a capital or a final period */
    const char *state;         /* the member's word in `hamok status`, or NULL */
    bool votes;                /* the member is out, but still counts for the quorum */
    enum health_step step;
    const char *purpose, *command; /* instead of a step; or NULL */
};

/* A zeroed struct has no conditions. */
struct health_facts {
    uint32_t self;                           /* 0 until this node is a member */
    const char *names[HEALTH_NODES_MAX + 1]; /* by id; NULL: unknown */
    uint32_t voters, learners, witnesses;
    bool is_running; /* it has its log and its data, so it can judge the other members */
    bool has_leader; /* that it can reach */
    bool has_fixed_config, has_other_shards;
    bool is_fullest_smallest; /* the other data nodes have higher limits, and enough memory */
    uint32_t raised[HEALTH_CODE_COUNT]; /* for each, the nodes that it concerns; 0 is the group */
    struct buffer texts;                /* the values and causes of those */
};

/* Notes a condition of a member, or of the group if `node` is 0. The value may be NULL. */
void health_raise(struct health_facts *facts, enum health_code code, uint32_t node,
                  const char *value);
/* Adds an error text, which the finding's text then ends with, in parentheses. */
void health_explain(struct health_facts *facts, enum health_code code, uint32_t node,
                    const char *cause);

/* All texts are owned by the findings, and none is NULL. */
struct health_finding {
    const char *code, *state, *manual, *purpose;
    enum health_severity severity;
    enum health_level level;
    uint32_t node;
    char *text, *advice;
    char *words[HEALTH_WORDS_MAX]; /* of a command that helps */
    size_t word_count;
};

/* The worst is first, and is not a note. */
struct health_findings {
    struct health_finding *at;
    size_t count;
};

/* Consumes the facts. */
struct health_findings health_assess(struct health_facts *facts);
void health_findings_clear(struct health_findings *findings);
