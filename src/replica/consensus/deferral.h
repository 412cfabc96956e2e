/* deferral.h: how maxmemory and the members' free memory reach the apply
 * (docs/internals/memory.md).
 *
 * A node begins each batch with an allowance and a gate (allowance.h and intake.h in storages/).
 * If a command finds either used up, every node stops the batch in front of that command, and skips
 * the batches that the same node had already sealed behind it. That node puts their commands back
 * into its open batch, in order, and proposes them again with a new allowance.
 *
 * This header is the part that every node runs; consensus_internal.h declares the proposing side.
 */
#pragma once

#include "src/replica/state/batch.h"
#include "storages/core/keyspace/allowance.h"

struct replica;

/* Whether this batch of this node was sealed behind a deferred command, and is skipped. */
bool deferral_skips_batch(struct replica *replica, uint32_t node, uint32_t flags);
/* For RECORD_ALLOWANCE. The batch has to end with deferral_end(). */
void deferral_begin(struct replica *replica, const struct command_record *record);
void deferral_end(struct replica *replica);

/* After ADMISSION_DEFER of record `ordinal`, with which `rest` begins. `own`: the batch, if it is
 * this node's. */
void deferral_stop_batch(struct replica *replica, uint32_t node, struct batch *own,
                         uint32_t ordinal, size_t rest_size);
