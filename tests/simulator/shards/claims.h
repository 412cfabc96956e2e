/* claims.h: a run in which three groups bring keys, and form their cluster by claims. It has no
 * clients but the operators, and this file follows the groups in place of ownership.c.
 *
 * Two *rivals* claim some of the same slots, so one of them has to wait. In most seeds the other
 * one is then lost and forgotten with VACANT, and the waiting group restores its slots. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

/* This does not change any other choice of the seed. */
bool claims_are_wanted(const struct world_options *options);
struct claims *claims_create(struct world *world);
void claims_destroy(struct claims *claims); /* NULL is allowed. */

/* For the operator, once cluster mode is on. Writes a request, or returns false. */
bool claims_ask(struct world *world, const struct node *node, struct buffer *out);
void claims_poll(struct world *world, struct node *node); /* within the node's turn */
/* Call when a node may have applied entries. */
void claims_check(struct world *world, const struct node *node);

/* The operators stop moving slots. */
void claims_calm_down(struct coordinator *coordinator);
/* The rival that has got its slots. */
struct world *claims_winner(struct coordinator *coordinator);
/* The operators open the slots that remain vacant. */
void claims_finish(struct coordinator *coordinator);
/* NULL if the group has reached the goal of the present stage. Otherwise what is missing. */
const char *claims_unfinished(const struct world *world);
