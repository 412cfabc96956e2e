/* print_commands.c: prints requests of tests/generator in RESP, for commands.py.
 *
 * usage: print_commands SEED ROUNDS WALL_MS
 * Each round creates a sample key and calls a few commands on it. */
#include <stdio.h>
#include <stdlib.h>

#include "src/server/commands/registry.h"
#include "tests/generator/samples.h"
#include "tests/generator/units.h"

enum { CALLS_PER_ROUND = 12 };

static bool uses_data(const struct command *command) {
    return (command->place == COMMAND_LOG || command->place == COMMAND_READ) &&
           (command->flags & COMMAND_ADMIN) == 0;
}

static void print_unit(struct unit unit) {
    struct bytes requests = buffer_bytes(&unit.requests);
    fwrite(requests.data, 1, requests.size, stdout);
    buffer_clear(&unit.requests);
}

static void print_round(struct generator *generator) {
    uint32_t sample = generator_below(generator, sample_count);
    for (int i = 0; i < CALLS_PER_ROUND; i++) {
        struct unit_plan plan = unit_plan_for_sample(generator, sample);
        plan.mode = UNIT_ALONE;
        plan.prelude = PRELUDE_NONE;
        plan.rebuilds = i == 0;
        plan.is_large = plan.is_greedy = false;
        print_unit(unit_generate(generator, &plan));
    }
}

int main(int count, char **arguments) {
    if (count != 4) {
        fputs("usage: print_commands SEED ROUNDS WALL_MS\n", stderr);
        return 2;
    }
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct generator *generator =
        generator_create(registry, strtoull(arguments[1], NULL, 10), uses_data);
    generator->wall_ms = strtoll(arguments[3], NULL, 10);
    print_unit(unit_setup(generator, ""));
    for (long rounds = strtol(arguments[2], NULL, 10); rounds > 0; rounds--)
        print_round(generator);
    generator_destroy(generator);
    command_registry_destroy(registry);
    return 0;
}
