/* search_pair.h: two storages that run the same commands, like two nodes of a cluster.
 *
 * They differ in their hash seeds and vector kernels, in when they index, and in when they load a
 * snapshot. Their replies, counted work and digests must be equal, and reads and indexing must
 * change neither work nor digests. With SEARCH_TRACE set, each step is printed. */
#pragma once

#include "base/random.h"
#include "resp/parse_reply.h"
#include "storages/core/keyspace/storages.h"

enum { WORDS_MAX = 160 };

/* The arguments of a command. Zeroed: none. */
struct words {
    char text[12 << 10];
    size_t ends[WORDS_MAX];
    uint32_t count;
};

void words_add_bytes(struct words *words, struct bytes word);
/* Adds the parts between the spaces. */
PRINTF_LIKE(2, 3) void words_add(struct words *words, const char *format, ...);

struct answer {
    struct buffer text;
    struct reply_value *value; /* borrows from the text */
};
void answer_clear(struct answer *answer);

struct search_pair {
    uint64_t seed;
    struct random random;
    struct command_registry *registry;
    struct storages *nodes[2];
    unsigned eagerness[2]; /* the percentage of commands before which the node indexes */
    uint8_t db;
    bool in_group, is_traced;
    int64_t deadline_met_ms; /* of the last command: the later of both nodes', or INT64_MAX */
    struct buffer last_command;
};

/* Those of the second node: the best that this processor can run. */
const struct vector_kernels *fastest_kernels(void);

void pair_init(struct search_pair *pair, uint64_t seed);
void pair_clear(struct search_pair *pair);

static inline unsigned pair_below(struct search_pair *pair, size_t bound) {
    return (unsigned)random_below(&pair->random, bound);
}
static inline bool pair_chance(struct search_pair *pair, unsigned percent) {
    return pair_below(pair, 100) < percent;
}
#define PAIR_PICK(pair, array) ((array)[pair_below(pair, COUNT_OF(array))])

/* Fails the test, and names the seed and the last command of pair_run(). */
__attribute__((noreturn))
PRINTF_LIKE(2, 3) void pair_fail(const struct search_pair *pair, const char *format, ...);
PRINTF_LIKE(2, 3) void pair_trace(const struct search_pair *pair, const char *format, ...);

/* Runs a command on both nodes, and replaces the answer. */
void pair_run(struct search_pair *pair, const struct words *words, struct answer *answer);
/* Runs a read on the first node. Its arguments are separated by spaces. */
PRINTF_LIKE(3, 4)
void pair_read(struct search_pair *pair, struct answer *answer, const char *format, ...);
/* The same on both nodes, for a reply that has node-local parts. */
void pair_run_locally(struct search_pair *pair, const struct words *words,
                      struct answer answers[2]);

void pair_end_group(struct search_pair *pair);
/* One node saves a snapshot, and either installs it or restarts from it. */
void pair_reload(struct search_pair *pair);
/* Checks the invariants and the full digests. */
void pair_check(struct search_pair *pair);
