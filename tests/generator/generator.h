/* generator.h: the state from which commands are generated. Equal seeds give equal commands.
 *
 * The generator knows the command rows and nothing about the server's state, so it serves both the
 * in-process test and the torture scenario. */
#pragma once

#include "base/random.h"
#include "storages/core/command/command.h"
#include "tests/generator/words.h"

struct generator {
    struct random random;
    const struct command_registry *registry; /* lent */
    const struct command **rows;             /* those that may be generated */
    uint32_t row_count;
    struct words payloads;          /* DUMP replies, for RESTORE */
    struct buffer function_payload; /* a FUNCTION DUMP reply */
    int64_t wall_ms;                /* set by the caller: expiry times lie around it */
    uint64_t client_id;             /* set by the caller: of a client that may be blocked */

    /* Of the command being generated: */
    uint32_t sample;  /* the sample key that it works on (samples.h) */
    uint32_t element; /* the index of the element being added to a sample */
};

/* `includes` selects the rows; containers are never selected. */
struct generator *generator_create(const struct command_registry *registry, uint64_t seed,
                                   bool (*includes)(const struct command *command));
void generator_destroy(struct generator *generator);

static inline uint32_t generator_below(struct generator *generator, uint32_t bound) {
    return (uint32_t)random_below(&generator->random, bound);
}

static inline bool generator_one_in(struct generator *generator, uint32_t count) {
    return generator_below(generator, count) == 0;
}
