/* memory.h: the runs of --memory, in which clients fill the nodes (docs/internals/simulator.md).
 *
 *   node_memory.c  a model of each node's memory, and the driver of src/replica/memory/control.h
 *   filling.c      the workload, and what its replies promise about each key
 *   stages.c       the stages of a run, and the checks that writes go on
 *
 * Eviction would remove the keys of other checkers, so only this workload and that of jobs.c run.
 * Without --memory, nothing here is called. */
#pragma once

#include "tests/simulator/world.h"

/* --- node_memory.c: one model for each group --- */

/* Also adapts the group's configuration and faults, before it has nodes. */
void node_memory_create(struct world *world);
void node_memory_destroy(struct world *world);
void node_memory_configure(struct node *node, struct replica_config *config); /* at each start */
/* They measure when the server would. */
void node_memory_begin_turn(struct world *world, struct node *node);
void node_memory_end_turn(struct world *world, struct node *node);
uint64_t node_memory_due_us(const struct world *world, const struct node *node);
/* The output of a session without an owner, which is that of RAFT EVICT. */
void node_memory_hear(struct world *world, struct node *node, struct session *session);
void node_memory_check(struct world *world, struct node *node); /* after each step */
uint32_t node_memory_smallest(const struct world *world);       /* of the data nodes */
bool node_memory_has_maxmemory(const struct world *world);      /* It is the same in all groups. */

/* --- filling.c: shared by the groups --- */

void filling_create(struct world *world);
void filling_destroy(struct world *world);
bool filling_has_policy(const struct node *node); /* the seed's */
/* Writes the request for it, unless the node has it. */
bool filling_write_policy(const struct node *node, struct buffer *out);
bool filling_evicts_any_key(const struct world *world);

/* In a burst, some clients write about so many bytes. */
enum burst_promise {
    BURST_UNDER_FAULTS,
    BURST_IS_ANSWERED, /* with a result, or with -OOM */
    BURST_SUCCEEDS,    /* with a result */
};
void filling_begin_burst(struct world *world, uint64_t bytes, enum burst_promise promise);
void filling_begin_flush(struct world *world); /* in each group */
bool filling_has_sent_all(const struct world *world);

struct filling_request {
    enum { FILLING_WRITTEN, FILLING_PUSH, FILLING_POP } kind; /* The others are left to jobs.c. */
    uint64_t number;  /* which each of its replies is taken with */
    uint32_t replies; /* 0: nothing was written */
};
struct filling_request filling_ask(struct world *world, uint32_t client, struct buffer *out);
struct filling_request filling_ask_flush(struct world *world, struct buffer *out);
bool filling_take(struct world *world, uint64_t number, const struct reply_value *value);
void filling_lost(struct world *world, uint64_t number);
void filling_judge(struct world *world);

/* --- stages.c --- */

void memory_stages_run(struct world *first);
