/* standalone_errors.h: which errors a standalone client may get, and what a gateway may keep.
 *
 * - It is never redirected.
 * - An error that ends a wait comes only after that time limit.
 * - A gateway gives up its origin, and replies -UNKNOWN, only if the shard has closed the origin, a
 *   leader has loaded a snapshot in place of the results, or a batch has reached its time limit.
 * - In a gentle seed, only a snapshot or the end of the client's own node excuses an error. */
#pragma once

#include "tests/simulator/shards/standalone.h"

struct standalone_errors *standalone_errors_create(void);
/* After each step of a node. */
void standalone_errors_note_node(struct world *world, const struct node *node);
/* For each reply to a standalone client. `sent_us`: when it sent the request. */
void standalone_errors_check(struct world *world, const struct connection *connection,
                             uint64_t sent_us, const struct reply_value *value);

/* Whether the node's gateway has no write to send or in flight, not even one of its own. */
bool standalone_gateway_rests(const struct node *node);
/* A shard keeps the results of a dead gateway for longer than a run may take, so this shortens that
 * limit to the one for silence. */
void standalone_hurry_closing(struct coordinator *coordinator);
/* Whether no node has a remote origin or results for one. */
bool standalone_origins_are_closed(struct coordinator *coordinator);
