/* coverage.h: which command has run in which context, and what is still missing.
 *
 * A goal is one command in one context. The test generates units for the missing goals until none
 * is left, and fails if some cannot be reached. */
#pragma once

#include <stdio.h>

#include "tests/generator/units.h"

enum condition {
    CONDITION_PLAIN, /* without a prelude */
    CONDITION_DELETION,
    CONDITION_OVERWRITE,
    CONDITION_SNAPSHOT, /* while a snapshot is being read from the state */
    CONDITION_BLOCKED,  /* while clients are blocked on keys */
    CONDITION_USER,     /* as a user with ACL rules */
    CONDITIONS,
};

/* What was true when a call under test ran. */
struct occasion {
    const struct unit_plan *plan;
    uint32_t conditions; /* bits of SNAPSHOT, BLOCKED and USER; the plan gives the others */
    bool on_sample;      /* it named the sample, which had its proper type and encoding */
    bool succeeded;      /* no error reply */
};

struct coverage;

struct coverage *coverage_create(struct generator *generator); /* the generator is lent */
void coverage_destroy(struct coverage *coverage);

/* Whether the command runs in this mode at all. If not, sending it there meets the goal. */
bool coverage_can_run(const struct command *command, enum unit_mode mode);
void coverage_note(struct coverage *coverage, const struct occasion *occasion);

/* A plan for a random missing goal, and the bits of the conditions that it needs. False if none is
 * missing, or if the missing ones have been tried too often. */
bool coverage_next(struct coverage *coverage, struct unit_plan *plan, uint32_t *conditions);
uint32_t coverage_goal_count(const struct coverage *coverage);
/* Prints the goals that were not reached and returns their number. */
uint32_t coverage_print_missing(const struct coverage *coverage, FILE *out);
