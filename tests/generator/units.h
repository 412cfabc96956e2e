/* units.h: generates what one client sends at a time: a call under test, the commands around it,
 * and the transaction or script that contains them. */
#pragma once

#include "tests/generator/calls.h"

enum unit_mode { UNIT_ALONE, UNIT_MULTI, UNIT_SCRIPT, UNIT_MODES };
/* What happens to the sample directly before the call, in the same transaction or script. */
enum unit_prelude { PRELUDE_NONE, PRELUDE_DELETION, PRELUDE_OVERWRITE, UNIT_PRELUDES };

struct unit_plan {
    const struct command *command;
    uint32_t sample;
    enum call_style style;
    enum unit_mode mode;
    enum unit_prelude prelude;
    bool rebuilds; /* the sample is created anew first */
    bool is_large; /* and in a large size */
    /* The call is repeated, often with another key or element each time: without end in a script,
     * otherwise many times. Only the server's limits keep its work and memory small. */
    bool is_greedy;
};

struct unit {
    struct buffer requests; /* RESP; owned by the caller */
    uint32_t request_count;
    uint64_t call_hash; /* words_hash() of the call under test */
    bool names_sample;  /* that call does */
    bool is_of_node;    /* some reply may differ between nodes with equal states */
    bool changes_setup; /* it may change scripts, users or settings: see unit_setup() */
};

/* A random plan for this command; NULL: for a random one. */
struct unit_plan unit_plan_random(struct generator *generator, const struct command *command);
/* A random plan for this sample, mostly with a command that suits its type. */
struct unit_plan unit_plan_for_sample(struct generator *generator, uint32_t sample);
struct unit unit_generate(struct generator *generator, const struct unit_plan *plan);
/* A blocking command that waits for this sample, or for another key. */
struct unit unit_blocking(struct generator *generator, uint32_t sample);
/* The commands of a template (templates.h). */
struct unit unit_of_template(struct generator *generator, const char *template);
/* The same, followed by commands that load the scripts and the library. */
struct unit unit_setup(struct generator *generator, const char *template);
