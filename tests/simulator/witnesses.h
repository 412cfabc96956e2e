/* witnesses.h: seeds whose cluster has witnesses.
 *
 *   roles.c            which nodes are witnesses, and changes of role at restarts
 *   witness_checks.c   what must hold for a witness, after each step and at rest
 *   witness_stages.c   scripted stages: the loss of the only up-to-date data node, and the end
 *
 * In other seeds these functions draw no random number, so those keep their schedules. */
#pragma once

#include "tests/simulator/world.h"

/* roles.c */
bool roles_seed_has_witnesses(const struct world_options *options);
void roles_choose(struct world *world); /* for the founders */
/* Among three or more data nodes without a witness, only the operator overrides priority 0. */
void roles_restore_priority(struct world *world);
/* For a node that has just been let in. `replaced`: the member that it replaces, or 0. */
void roles_choose_for_joiner(struct world *world, struct node *node, uint32_t replaced);
/* Settles the role of a process that is about to start. */
void roles_configure(struct world *world, struct node *node, struct replica_config *config);
void roles_node_stops(struct node *node);
/* Ends the node's process soon. The next one has the other role, if that leaves a data voter. */
void roles_strike(struct world *world, struct node *node);
void roles_restart_in_other_role(struct world *world, struct node *node); /* at once */
/* The nodes that exist, as bits 1 << id. */
uint32_t roles_witnesses(const struct world *world);
uint32_t roles_data_nodes(const struct world *world);
/* No other data node is going to stay in the cluster. */
bool roles_is_last_data_node(const struct world *world, uint32_t id);
/* All nodes run, and know all roles. */
bool roles_are_known(const struct world *world);

/* witness_checks.c */
void witness_checks_tend(struct world *world, struct node *node); /* at a turn's beginning */
void witness_checks_node(struct world *world, struct node *node); /* after each step */
void witness_checks_message(struct world *world, const struct raft_message *message);
/* Called once for each entry, in log order. `image` is NULL if it has left memory. */
void witness_checks_committed(struct world *world, const char *image, bool is_of_witness);
void witness_checks_clock_jumps(struct world *world, const struct node *node);
/* In a healthy and idle cluster: NULL, or a phrase that says what a witness still has to do. */
const char *witness_checks_unfinished(const struct world *world);
bool witness_checks_has_bad_snapshot(const struct node *node);

/* witness_stages.c: each returns false if the run ends there */
/* At the end of the faults. Does nothing in most seeds. */
bool witness_stages_under_faults(struct world *world);
bool witness_stages_when_healthy(struct world *world);
void witness_stages_after_verdict(struct world *world);
