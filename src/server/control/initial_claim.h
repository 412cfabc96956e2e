/* initial_claim.h: carries out `cluster-slots` and `cluster-meet` in a new group.
 *
 * The claim enters the Raft log before the bootstrap's settings, and commands on keys wait for it.
 * So a log that has settings but no claim belongs to a group that was bootstrapped without these
 * directives, and they are ignored. Once the users and settings are in the log too, the leader
 * joins a cluster or forms one. See docs/internals/shards.md#claims. */
#pragma once

#include "src/server/state/startup_proposal.h"

/* Checks the directives. Returns false with one line in `error`. */
bool initial_claim_check_config(const struct config *config, struct buffer *error) MUST_USE;
/* Call at start-up. */
void initial_claim_begin(struct server *server);
/* Whether the claim has yet to enter the log. */
bool initial_claim_is_pending(const struct server *server);

extern const struct startup_proposal initial_claim_proposal;
