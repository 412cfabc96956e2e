/* agents.h: seeds in which some clients connect through the agent's core (src/agent/core).
 *
 *   agents.c         the core's driver, the network between it and the nodes, and its errors
 *   single_faults.c  the schedule of the seeds in which only one node is faulty at a time
 *
 * These clients use the ordinary workloads and checkers. In other seeds, no function here has an
 * effect or draws a random number. */
#pragma once

#include "tests/simulator/world.h"

/* agents.c */
bool agents_are_used(const struct world_options *options);
void agents_create(struct world *world);
void agents_destroy(struct world *world);
void agents_tick(struct world *world);
/* In some seeds, the agent loses its connections and is suspended until its ledgers have expired.
 */
void agents_outlast_ledgers(struct world *world);
void agents_accept(struct connection *connection);
/* From a client or a node. NULL: it has closed the connection. */
void agents_receive(struct connection *connection, const struct chunk *chunk);
/* Delays all bytes between the agent and this node until `until_us`. */
void agents_partition(struct world *world, uint32_t node, uint64_t until_us);
bool agents_are_partitioned(const struct connection *connection);
/* Runs briefly until the agent sends a round of a random kind. Returns its node, or 0. */
uint32_t agents_await_request(struct world *world);
void agents_note_node(struct world *world, const struct node *node); /* after each iteration */
/* For a client of the agent. `value` NULL: its connection was closed. */
void agents_check_reply(struct world *world, uint32_t client, uint64_t sent_us,
                        const struct reply_value *value);
/* Runs until each of the agent's clients that waits has had a reply. False if that takes too long.
 */
bool agents_await_replies(struct world *world);

/* single_faults.c */
void single_faults_choose(struct world *world); /* after faults_choose() */
/* Whether a change of the members may remove or replace this node. */
bool single_faults_allow_loss(const struct world *world, uint32_t id, bool is_replaced);
void single_faults_run(struct world *world, uint64_t end_us);
