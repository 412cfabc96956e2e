/* runner.c: runs test cases for scripts/mutate, each in a process of its own.
 *
 *   runner list                         prints the names of the unit tests
 *   runner survey CASE...               prints for each case its CPU time in microseconds, and the
 *                                       guards that acted, or its name if it fails
 *   runner GUARD[,GUARD...] CASE=US...  removes the guards, gives each case that much CPU time, and
 *                                       prints the first case that fails
 *
 * A case is a unit test (SUITE/NAME, or cells/SUITE/NAME with HAMOK_TEST_CELLS), a scenario's path,
 * or a random schedule (schedule/SEED, or losses/SEED for one in which disks lose data). */
#include <stdio.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/mutation/criterion/criterion.h"
#include "tests/mutation/guard.h"
#include "tests/unit/raft/raft_chance.h"
#include "tests/unit/raft/scenario.h"

enum { TESTS_MAX = 512, SCHEDULE_STEPS = 6000 };
static const rlim_t MEMORY_MAX = (rlim_t)1 << 30; /* A removal may cause endless allocation. */

bool guard_is_removed[GUARDS_MAX], guard_has_acted[GUARDS_MAX];

static struct {
    const char *name;
    void (*run)(void);
} tests[TESTS_MAX];
static size_t test_count;

void runner_add_test(const char *name, void (*run)(void)) {
    CHECK(test_count < TESTS_MAX);
    tests[test_count].name = name;
    tests[test_count++].run = run;
}

static bool passes(const char *name) {
    if (strstr(name, "cells/") == name) {
        CHECK(setenv("HAMOK_TEST_CELLS", "yes", 1) == 0);
        name += strlen("cells/");
    }
    for (size_t i = 0; i < test_count; i++) {
        if (strcmp(tests[i].name, name) != 0) continue;
        tests[i].run();
        return true;
    }
    if (strstr(name, ".scenario") != NULL) {
        struct buffer failure = {0};
        scenario_run(name, 0, &failure, NULL);
        if (failure.size > 0)
            (void)fprintf(stderr, "%s: %.*s\n", name, (int)failure.size, failure.data);
        return failure.size == 0;
    }
    struct chance_options options = {.seed = strtoull(strchr(name, '/') + 1, NULL, 10),
                                     .steps = SCHEDULE_STEPS,
                                     .loses = strstr(name, "losses/") == name};
    struct chance_result result;
    chance_run(&options, &result);
    return result.violation[0] == '\0' && (result.healed || (options.loses && result.hopeless));
}

static void print_survey(void) {
    printf("%ld", (long)clock());
    for (int guard = 0; guard < GUARDS_MAX; guard++)
        if (guard_has_acted[guard]) printf(" %d", guard);
    printf("\n");
}

/* A limit of 0 means a survey. */
static bool passes_in_child(const char *name, long limit_us) {
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        struct itimerval timer = {.it_value = {limit_us / 1000000, limit_us % 1000000}};
        CHECK(setitimer(ITIMER_PROF, &timer, NULL) == 0);
        if (!passes(name)) _Exit(1);
        if (limit_us == 0) print_survey();
        _Exit(fflush(stdout) != 0);
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    return status == 0;
}

int main(int count, char **arguments) {
    CHECK(count >= 2);
    CHECK(setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}) == 0);
    CHECK(setrlimit(RLIMIT_DATA, &(struct rlimit){MEMORY_MAX, MEMORY_MAX}) == 0);
    if (strcmp(arguments[1], "list") == 0) {
        for (size_t i = 0; i < test_count; i++)
            puts(tests[i].name);
        return 0;
    }
    bool surveys = strcmp(arguments[1], "survey") == 0;
    for (char *rest = arguments[1]; !surveys && rest != NULL;) {
        unsigned long guard = strtoul(strsep(&rest, ","), NULL, 10);
        CHECK(guard < GUARDS_MAX);
        guard_is_removed[guard] = true;
    }
    for (int i = 2; i < count; i++) {
        char *limit = arguments[i];
        const char *name = strsep(&limit, "=");
        if (passes_in_child(name, surveys ? 0 : strtol(limit, NULL, 10))) continue;
        puts(name);
        if (!surveys) break;
        CHECK(fflush(stdout) == 0);
    }
    return 0;
}
