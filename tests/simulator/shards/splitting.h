/* splitting.h: the last stage of some seeds. Links between groups are cut, and the operators on
 * both sides remove the other side with FORCE. Slots then have two owners, so ownership.c stops
 * following the groups. After the cut has ended, each slot must have exactly one owner again. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

/* Notes which nodes exist. Call it before the faults resume. */
void splitting_note_nodes(struct coordinator *coordinator);
/* Whether this is the last data node of those noted, in all groups. It has to stay one: the sides
 * of a partition do not find each other again if all addresses have changed. */
bool splitting_needs_node(const struct world *world, uint32_t id);

/* Chooses the cut, and which operator removes which shard. */
void splitting_begin(struct coordinator *coordinator);
/* For the operator, instead of anything else. Writes a request, or returns false. */
bool splitting_ask(struct world *world, struct buffer *out);
bool splitting_is_complete(struct coordinator *coordinator); /* No FORCE is left to send. */
void splitting_end_cut(struct coordinator *coordinator);

/* NULL if the groups have agreed on the survivors and their slots. Otherwise what is missing. */
const char *splitting_unsettled(const struct coordinator *coordinator);
bool splitting_is_settled(struct coordinator *coordinator);
bool splitting_has_survived(const struct world *world);
