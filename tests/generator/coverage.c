/* coverage.c: see coverage.h. */
#include "tests/generator/coverage.h"

#include "base/memory.h"
#include "storages/search/aggregate/aggregate_commands.h"
#include "storages/shards/shard_commands.h"
#include "tests/generator/samples.h"

enum { ATTEMPTS_MAX = 1200 };

enum goal_kind {
    GOAL_CONTEXT,        /* in a mode, under a condition */
    GOAL_SAMPLE,         /* on a sample */
    GOAL_SAMPLE_DELETED, /* on a sample, after a deletion in the same transaction or script */
    GOAL_SUCCESS,        /* without an error: shows that the generator finds valid arguments */
};

struct goal {
    const struct command *command;
    enum goal_kind kind;
    enum unit_mode mode;
    enum condition condition;
    uint32_t sample;
    uint32_t attempts;
    bool is_met;
};

struct coverage {
    struct generator *generator;
    struct goal *goals; /* those of one command are adjacent */
    uint32_t count;
    uint32_t first_goal[COMMAND_IDS];
    uint32_t *open, open_count; /* indexes of goals; those that are met are dropped when drawn */
};

static const char *const mode_names[UNIT_MODES] = {"alone", "in MULTI", "in a script"};
static const char *const condition_names[CONDITIONS] = {
    "without a prelude",    "after a deletion",     "after an overwrite",
    "with a snapshot open", "with blocked clients", "as a user",
};
static const enum condition prelude_conditions[UNIT_PRELUDES] = {
    [PRELUDE_NONE] = CONDITION_PLAIN,
    [PRELUDE_DELETION] = CONDITION_DELETION,
    [PRELUDE_OVERWRITE] = CONDITION_OVERWRITE,
};

static bool uses_state(const struct command *command) {
    return command->place == COMMAND_LOG || command->place == COMMAND_READ;
}

bool coverage_can_run(const struct command *command, enum unit_mode mode) {
    if (mode == UNIT_MULTI) return (command->flags & COMMAND_NO_MULTI) == 0;
    if (mode == UNIT_ALONE) return true;
    return uses_state(command) && (command->flags & COMMAND_NOSCRIPT) == 0;
}

static void add_goals(struct buffer *goals, const struct command *command) {
    struct goal goal = {.command = command, .kind = GOAL_CONTEXT};
    for (goal.mode = 0; goal.mode < UNIT_MODES; goal.mode++)
        for (goal.condition = 0; goal.condition < CONDITIONS; goal.condition++)
            buffer_append(goals, &goal, sizeof(goal));
    for (goal.sample = 0; call_takes_keys(command) && goal.sample < sample_count; goal.sample++) {
        goal.kind = GOAL_SAMPLE;
        buffer_append(goals, &goal, sizeof(goal));
        goal.kind = GOAL_SAMPLE_DELETED;
        if (coverage_can_run(command, UNIT_MULTI)) buffer_append(goals, &goal, sizeof(goal));
    }
    goal.kind = GOAL_SUCCESS;
    /* RAFT SHARDS succeeds only with a report of another group. FT.CURSOR needs an id from an
     * earlier reply, which only a script in programs.c has. */
    if (uses_state(command) && command->id != COMMAND_ID_RAFT_SHARDS &&
        command->id != COMMAND_ID_FT_CURSOR)
        buffer_append(goals, &goal, sizeof(goal));
}

struct coverage *coverage_create(struct generator *generator) {
    struct coverage *coverage = memory_allocate_zeroed(sizeof(*coverage));
    struct buffer goals = {0};
    for (uint32_t i = 0; i < generator->row_count; i++) {
        coverage->first_goal[generator->rows[i]->id] = (uint32_t)(goals.size / sizeof(struct goal));
        add_goals(&goals, generator->rows[i]);
    }
    coverage->generator = generator;
    coverage->goals = (struct goal *)(void *)goals.data;
    coverage->count = coverage->open_count = (uint32_t)(goals.size / sizeof(struct goal));
    coverage->open = memory_allocate(coverage->count * sizeof(uint32_t));
    for (uint32_t i = 0; i < coverage->count; i++)
        coverage->open[i] = i;
    return coverage;
}

void coverage_destroy(struct coverage *coverage) {
    memory_release(coverage->goals);
    memory_release(coverage->open);
    memory_release(coverage);
}

static bool meets(const struct occasion *occasion, const struct goal *goal) {
    const struct unit_plan *plan = occasion->plan;
    uint32_t conditions = occasion->conditions | 1u << prelude_conditions[plan->prelude];
    bool on_sample = occasion->on_sample && plan->sample == goal->sample;
    switch (goal->kind) {
    case GOAL_CONTEXT:
        return plan->mode == goal->mode && (conditions >> goal->condition & 1) != 0;
    case GOAL_SAMPLE:
        return on_sample;
    case GOAL_SAMPLE_DELETED:
        return on_sample && plan->prelude == PRELUDE_DELETION && plan->mode != UNIT_ALONE;
    case GOAL_SUCCESS:
        return occasion->succeeded;
    }
    return false;
}

void coverage_note(struct coverage *coverage, const struct occasion *occasion) {
    const struct command *command = occasion->plan->command;
    for (uint32_t i = coverage->first_goal[command->id];
         i < coverage->count && coverage->goals[i].command == command; i++)
        coverage->goals[i].is_met |= meets(occasion, &coverage->goals[i]);
}

static void aim(struct generator *generator, const struct goal *goal, struct unit_plan *plan) {
    if (goal->kind == GOAL_CONTEXT) {
        plan->mode = goal->mode;
        for (enum unit_prelude prelude = 0; prelude < UNIT_PRELUDES; prelude++)
            if (prelude_conditions[prelude] == goal->condition) plan->prelude = prelude;
        return;
    }
    plan->rebuilds = true;
    if (goal->kind == GOAL_SUCCESS) {
        plan->style = CALL_PLAUSIBLE;
        return;
    }
    plan->sample = goal->sample;
    if (plan->style == CALL_MANGLED) plan->style = CALL_EXTREME;
    if (goal->kind == GOAL_SAMPLE_DELETED) {
        bool in_script =
            coverage_can_run(goal->command, UNIT_SCRIPT) && generator_one_in(generator, 2);
        plan->mode = in_script ? UNIT_SCRIPT : UNIT_MULTI;
        plan->prelude = PRELUDE_DELETION;
    }
}

bool coverage_next(struct coverage *coverage, struct unit_plan *plan, uint32_t *conditions) {
    while (coverage->open_count > 0) {
        uint32_t drawn = generator_below(coverage->generator, coverage->open_count);
        struct goal *goal = &coverage->goals[coverage->open[drawn]];
        if (goal->is_met || goal->attempts++ == ATTEMPTS_MAX) {
            coverage->open[drawn] = coverage->open[--coverage->open_count];
            continue;
        }
        *plan = unit_plan_random(coverage->generator, goal->command);
        aim(coverage->generator, goal, plan);
        *conditions = goal->kind == GOAL_CONTEXT ? 1u << goal->condition : 0;
        return true;
    }
    return false;
}

uint32_t coverage_goal_count(const struct coverage *coverage) {
    return coverage->count;
}

uint32_t coverage_print_missing(const struct coverage *coverage, FILE *out) {
    uint32_t missing = 0;
    for (uint32_t i = 0; i < coverage->count; i++) {
        const struct goal *goal = &coverage->goals[i];
        if (goal->is_met) continue;
        missing++;
        fprintf(out, "%s never ran ", goal->command->name);
        if (goal->kind == GOAL_CONTEXT)
            fprintf(out, "%s %s\n", mode_names[goal->mode], condition_names[goal->condition]);
        else if (goal->kind == GOAL_SUCCESS)
            fprintf(out, "without an error: add values for its arguments to values.c\n");
        else
            fprintf(out, "on the sample \"%s\"%s\n", samples[goal->sample].name,
                    goal->kind == GOAL_SAMPLE_DELETED ? " after a deletion" : "");
    }
    return missing;
}
