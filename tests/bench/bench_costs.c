/* bench_costs.c: compares what scripts are charged with the CPU time that they take.
 *
 *     scripts/build tests/bench/bench_costs
 *     build/tests/bench/bench_costs [word [size...]]
 *
 * The word selects the cases that contain it; or "lua", "commands", or "" for all.
 *
 * Prints one line for each case of cost_cases.c, with one ratio for each size of the data: CPU time
 * divided by the charged units at 2.5 ns each. Above 1, a script runs longer than its budget
 * promises. A ratio outside of 1/3 to 3 is marked with '!', and makes the exit status 1. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "tests/bench/cost_box.h"

enum { SIZES_MAX = 8, ROUNDS = 2, REPEATS = 3, UNITS_MEASURED = 1000000 };
static const double unit_ns = 2.5, factor = 3;

struct range {
    double lowest, highest;
    uint32_t count, outside;
};

static double cpu_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (double)time.tv_sec * 1e9 + (double)time.tv_nsec;
}

/* The shortest of some runs, since other processes can only add to it. */
static double measure(struct cost_box *box, const struct cost_case *one, bool is_command,
                      uint64_t times, uint64_t *units) {
    double shortest_ns = 1e18;
    for (int round = 0; round < ROUNDS; round++) {
        double began_ns = cpu_ns();
        *units = cost_box_repeat(box, one, is_command, times);
        double taken_ns = cpu_ns() - began_ns;
        if (taken_ns < shortest_ns) shortest_ns = taken_ns;
    }
    return shortest_ns;
}

/* What the script does before its loop is measured alone, and subtracted. */
static double ratio_of(struct cost_box *box, const struct cost_case *one, bool is_command) {
    uint64_t before, units, times = 1;
    double before_ns = measure(box, one, is_command, 0, &before);
    uint64_t wanted = before + (before > UNITS_MEASURED ? before : UNITS_MEASURED);
    while ((units = cost_box_repeat(box, one, is_command, times)) < wanted) {
        if (box->reply.data[0] == '-') break;
        times *= units > before + (wanted - before) / 16 ? 2 : 8;
    }
    double taken_ns = measure(box, one, is_command, times, &units);
    if (box->reply.data[0] == '-') fprintf(stderr, "%s: %s", one->body, box->reply.data);
    return (taken_ns - before_ns) / ((double)(units - before) * unit_ns);
}

static bool is_within(double ratio, double limit) {
    return ratio <= limit && ratio >= 1 / limit;
}

/* A ratio near the limits is measured again: a process on the same core can double it. */
static void print_case(struct cost_box *boxes, int box_count, const struct cost_case *one,
                       bool is_command, struct range *range) {
    for (int i = 0; i < box_count; i++) {
        double ratio = ratio_of(&boxes[i], one, is_command);
        for (int again = 0; again < REPEATS && !is_within(ratio, factor * 0.8); again++) {
            double other = ratio_of(&boxes[i], one, is_command);
            if (ratio < 1 || other < ratio) ratio = other;
        }
        bool is_outside = !is_within(ratio, factor);
        printf("%7.2f%c", ratio, is_outside ? '!' : ' ');
        if (ratio < range->lowest) range->lowest = ratio;
        if (ratio > range->highest) range->highest = ratio;
        range->count++;
        range->outside += is_outside;
    }
    printf(" %.70s  %.40s\n", one->body, one->prelude == NULL ? "" : one->prelude);
    fflush(stdout);
}

int main(int argc, char **argv) {
    static const uint32_t usual_sizes[] = {8, 120, 20000};
    const char *word = argc > 1 ? argv[1] : "";
    int box_count = argc > 2 ? argc - 2 : (int)COUNT_OF(usual_sizes);
    if (box_count > SIZES_MAX) box_count = SIZES_MAX;
    struct cost_box boxes[SIZES_MAX];
    for (int i = 0; i < box_count; i++) {
        uint32_t size = argc > 2 ? (uint32_t)strtoul(argv[i + 2], NULL, 10) : usual_sizes[i];
        cost_box_init(&boxes[i], 1);
        storages_settings(boxes[i].storages)->lua_memory = 1 << 30;
        cost_box_fill(&boxes[i], size);
        printf("%7u ", size);
    }
    printf(" elements\n");

    struct range ranges[2] = {{.lowest = 1e9}, {.lowest = 1e9}};
    for (size_t i = 0; i < lua_case_count + command_case_count; i++) {
        bool is_command = i >= lua_case_count;
        const struct cost_case *one =
            is_command ? &command_cases[i - lua_case_count] : &lua_cases[i];
        bool is_kind = strcmp(word, "commands") == 0 || strcmp(word, "lua") == 0;
        if (is_kind ? is_command == (word[0] == 'c') : strstr(one->body, word) != NULL)
            print_case(boxes, box_count, one, is_command, &ranges[is_command]);
    }
    for (int i = 0; i < 2; i++)
        if (ranges[i].count > 0)
            printf("%s: %.2f to %.2f; %u of %u outside\n", i == 0 ? "Lua" : "commands",
                   ranges[i].lowest, ranges[i].highest, ranges[i].outside, ranges[i].count);
    for (int i = 0; i < box_count; i++)
        cost_box_clear(&boxes[i]);
    return ranges[0].outside + ranges[1].outside > 0;
}
