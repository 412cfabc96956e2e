/* cost_box.h: runs scripts that repeat one command or library function on generated data, and
 * returns what they were charged. For bench_costs.c and the unit test `costs`. */
#pragma once

#include "storages/core/keyspace/storages.h"

struct cost_case {
    const char *body;    /* what is repeated */
    const char *prelude; /* Lua that runs once before, or NULL; what it assigns first is local */
};
extern const struct cost_case command_cases[], lua_cases[];
extern const size_t command_case_count, lua_case_count;

struct cost_box {
    struct command_witness witness;
    struct command_registry *registry;
    struct storages *storages;
    uint32_t size;                   /* elements of each collection, and keys */
    bool called[COMMAND_IDS];        /* by some script */
    struct command_witness *watcher; /* also sees the calls of scripts; or NULL */
    enum letter_kind last_letter;    /* that was taken from the outbox */
    struct buffer reply;             /* of the last command, followed by a zero */
};

/* At the newest feature level, without keys. */
void cost_box_init(struct cost_box *box, uint64_t hash_seed);
/* Adds the keys and the subscribers that the cases use. */
void cost_box_fill(struct cost_box *box, uint32_t size);
void cost_box_clear(struct cost_box *box);

/* These return the units of work. */
uint64_t cost_box_run(struct cost_box *box, const struct bytes *args, uint32_t count);
uint64_t cost_box_eval(struct cost_box *box, const char *text);
uint64_t cost_box_repeat(struct cost_box *box, const struct cost_case *one, bool is_command,
                         uint64_t times);
