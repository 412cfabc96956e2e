/* restores.h: a run of another kind. Two operators restore all shards by the plan of `hamok
 * restore`, and die and repeat at any step, while slots move and clients count on a few keys.
 *
 * Each load of a file has a number, and gives every key the value number * LOAD_STEP. A value thus
 * shows which data it belongs to. The invariants are in restore_checks.c. */
#pragma once

#include "src/replica/source/source_link.h"
#include "tests/simulator/shards/coordinator.h"

enum { RESTORE_KEYS = 8, LOAD_STEP = 1000 * 1000, LOADS_MAX = 400 };

/* restores.c */
bool restores_are_wanted(const struct world_options *options);
struct restores *restores_create(struct world *first);
void restores_destroy(struct restores *restores); /* NULL is allowed. */
void restores_begin(struct coordinator *coordinator);
void restores_act(struct world *world);                     /* at EVENT_RESTORE */
bool restores_have_loaded(struct coordinator *coordinator); /* in the first group, right now */
/* Both operators die, and one repeats its command until it succeeds. */
void restores_finish(struct coordinator *coordinator);
bool restores_are_done(struct coordinator *coordinator);
void restores_judge(struct coordinator *coordinator);
/* For each mark of a cut. *load is that of the earlier marks, or -1. Does nothing in other runs. */
void restores_check_mark(struct world *world, const struct storages *storages, int64_t *load);

/* restore_pipes.c: connections, and the part of a node's driver that serves RAFT RESTORE */
struct pipe;
struct pipes *pipes_create(struct world *first);
void pipes_destroy(struct pipes *pipes);
struct pipe *pipe_open(struct node *node, bool is_standalone); /* NULL if that fails */
void pipe_send(struct pipe *pipe, const struct bytes *words, uint32_t count);
/* NULL if none has arrived. The caller destroys it, before it uses the pipe again. */
struct reply_value *pipe_receive(struct pipe *pipe);
bool pipe_is_broken(const struct pipe *pipe);
/* NULL is allowed. The node may get the last requests, and notice the end, much later. */
void pipe_close(struct pipe *pipe);
/* For node.c. These do nothing in other runs. */
void pipes_tend(struct world *world, struct node *node); /* before the end of a turn */
bool pipes_hear(struct world *world, struct node *node, struct session *session);
uint64_t pipes_due_us(const struct world *world,
                      const struct node *node); /* by the world's clock */
void pipes_node_stops(struct world *world, struct node *node);

/* restore_checks.c */
struct restore_checks {
    int64_t load; /* the newest that a client has seen, or that an operator was promised */
    int64_t seen[RESTORE_KEYS][LOADS_MAX];  /* the highest value that a client has got */
    int64_t saved[RESTORE_KEYS][LOADS_MAX]; /* the same for safety backups */
    bool is_lost[RESTORE_KEYS];             /* with its shard */
};
struct bytes restore_key(uint32_t key);
/* The lowest value that a request may get if it is sent now. */
int64_t restore_checks_floor(const struct restore_checks *checks, uint32_t key);
void restore_checks_reply(struct world *world, struct restore_checks *checks, uint32_t key,
                          int64_t floor, int64_t value);
void restore_checks_backup(struct restore_checks *checks, uint32_t key, int64_t value);
int64_t restore_checks_stored(const struct storages *storages, uint32_t key); /* -1: absent */
void restore_checks_judge(struct coordinator *coordinator, const struct restore_checks *checks);
