/* limits.h: the two reasons for which a step must not happen: a slot that is larger than
 * cluster-migration-max-slot-size, and a target without memory. Each is in a part of the seeds. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

struct limits *limits_create(struct world *world);
/* Whether migrations of this seed may be refused until the faults are healed. */
bool limits_are_used(const struct coordinator *coordinator);

/* For the operator. Writes a request, or returns false. */
bool limits_ask(struct world *world, const struct node *node, bool is_finishing,
                struct buffer *out);
/* Sets *slot to the oversized slot: at random, and at the end until it has moved. */
void limits_prefer_slot(struct world *world, uint16_t *slot);
bool limits_are_done(const struct coordinator *coordinator); /* It has moved, if there is one. */

void limits_report_memory(struct world *world, struct node *node); /* before each turn's end */
void limits_note_message(struct world *world, struct node *node);  /* to another shard */
/* For each committed state. */
void limits_check(struct world *world, const struct storages *storages);
void limits_judge(struct world *world);
