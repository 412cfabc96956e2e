/* backups.h: CLUSTER BACKUP on random nodes, while clients write a chain of keys over all shards.
 *
 * Each link is a new key. It follows every link that was acknowledged before it was sent. The marks
 * of one cut must share no slot, and must not have a link without those that it follows. A complete
 * cut must also have each slot, and each link that was acknowledged before the command. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

struct backups *backups_create(struct world *world);
void backups_destroy(struct backups *backups);

/* For clients. Each request has one reply. */
bool backups_want_link(struct world *world); /* now, at random */
uint64_t backups_write_link(struct world *world, struct buffer *out);
bool backups_take_link(struct world *world, uint64_t number, const struct reply_value *value);

/* An additional delay for a message to that group, which provokes the races of a cut. */
uint64_t backups_delay_us(struct world *world, uint32_t to, struct bytes message);

/* The driver's part, within the node's turn. True: it must begin a snapshot now. */
bool backups_tend(struct world *world, struct node *node);
/* From the first call on, true once another backup is complete. Then no more are taken. */
bool backups_are_done(struct coordinator *coordinator);
