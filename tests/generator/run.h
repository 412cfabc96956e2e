/* run.h: one seed of the in-process test: generated units on twin clusters (twins.h) until every
 * command has run in every context (coverage.h), then a number of random units.
 *
 * Any failure aborts the process. */
#pragma once

#include "tests/generator/history.h"
#include "tests/generator/limits.h"

struct run_options {
    uint64_t seed;
    uint64_t random_units;
    bool traces; /* prints every request and reply */
};

/* Kept up to date during the run, and free of pointers. */
struct run_report {
    uint64_t goals, units, commands, script_calls, snapshots, restarts;
    struct usage largest; /* of any step */
    struct history history;
};

void run_seed(const struct run_options *options, struct run_report *report);
