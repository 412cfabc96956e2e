/* eviction.h: what goes when memory is full, and the command that removes it.
 *
 * The leader chooses; the log carries it out, so every node loses the same keys (RAFT EVICT). The
 * choice is as good as its samples: each round draws some keys at random, puts them beside the best
 * of the rounds before, and takes those that were used least.
 *
 * A victim is named by its database, its position there, which is the same on every node, and some
 * bits of its name's hash: who is no longer there is passed over. */
#pragma once

#include "base/buffer.h"
#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_EVICT = 689, EVICTION_VICTIMS_MAX = 1000 };

struct victim;
struct eviction {           /* zeroed: nothing is known yet */
    struct victim *victims; /* the best that were left over, the best first; owned */
    uint32_t count, capacity;
    bool asks_others; /* only those go of whom other nodes have said how they are used there */
};

void eviction_clear(struct eviction *eviction);

/* Whether the policy and the state of the cluster allow eviction at all. */
bool eviction_is_enabled(const struct storages *storages);
/* Whether the policy allows some key to be evicted. Unlike a choice, it depends neither on chance
 * nor on other nodes. */
bool eviction_has_candidate(const struct storages *storages);
/* The number of keys that the policy does not allow to be evicted. */
uint64_t eviction_count_exempt(const struct storages *storages);

/* Appends the names of keys that take about so many bytes, or of as many as one entry may have;
 * returns what they take. 0: there is nothing that the policy lets go. */
uint64_t eviction_choose(struct eviction *eviction, struct storages *storages, uint64_t bytes,
                         struct buffer *names);

/* --- what other nodes know ----------------------------------------------------------------------
 *
 * Reads that a follower answers leave their trace there alone. So the leader asks about the keys
 * that would go next, and what the others have seen counts as if it had seen it. */

enum { EVICTION_ASKED_MAX = 512 };

/* Appends the names of the best of whom nobody was asked; false if there is none. */
bool eviction_ask(struct eviction *eviction, struct buffer *names);
/* Of those the answers are there now, or too late. */
void eviction_note_answers(struct eviction *eviction);
/* On the other node: how these keys are used there. False: such names there are none. */
bool eviction_tell_uses(const struct storages *storages, struct bytes names, struct buffer *uses);
bool eviction_hear_uses(struct storages *storages, struct bytes uses);

extern const struct command_family eviction_family;
