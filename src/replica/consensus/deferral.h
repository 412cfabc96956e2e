/* deferral.h: how maxmemory reaches the apply (docs/design.md, "maxmemory in the apply").
 *
 * A node with a maxmemory begins each batch with an allowance (storages/keyspace/allowance.h). If a
 * command finds it used up, every node stops the batch in front of that command, and skips the
 * batches that the same node had already sealed behind it. That node puts their commands back into
 * its open batch, in order, and proposes them again with a new allowance.
 *
 * This header is the part that every node runs; replica_internal.h declares the proposing side. */
#pragma once

#include "src/replica/state/batch.h"
#include "storages/keyspace/allowance.h"

struct replica;

/* Whether this batch of this node was sealed behind a deferred command, and is skipped. */
bool deferral_skips_batch(struct replica *replica, uint32_t node, uint32_t flags);
/* For RECORD_ALLOWANCE. The batch has to end with allowance_end(). */
void deferral_begin(struct replica *replica, const struct command_record *record);

/* A command, or a transaction, in the body of a batch. */
struct batch_unit {
    const struct command_record *first;
    struct bytes behind; /* the body behind the first record */
    uint64_t entry_seed;
    uint32_t ordinal;
    bool needs_forecast, subscribes; /* out, by deferral_admit() */
};
enum unit_admission deferral_admit(struct replica *replica, struct batch_unit *unit) MUST_USE;
/* False after an error reply: nothing of the unit may run. `session` may be NULL. */
bool deferral_confirm(struct replica *replica, const struct batch_unit *unit,
                      enum unit_admission admission, struct session *session,
                      struct reply *reply) MUST_USE;
/* After ADMISSION_DEFER of record `ordinal`, with which `rest` begins. `own`: the batch, if it is
 * this node's. */
void deferral_stop_batch(struct replica *replica, uint32_t node, struct batch *own,
                         uint32_t ordinal, size_t rest_size);
