/* memory_admission.h: checks a command or transaction against its batch's memory allowance during
 * the apply (deferral.h). */
#pragma once

#include "src/replica/state/batch.h"
#include "storages/core/keyspace/allowance.h"

struct replica;

/* A command, or a transaction, in the body of a batch. */
struct batch_unit {
    const struct command_record *first;
    struct bytes behind; /* the body behind the first record */
    uint64_t entry_seed;
    uint32_t ordinal;
    /* Out, by deferral_admit(): */
    bool needs_forecast, subscribes, appends;
    bool pops_late; /* a transaction has a pop that is not its first command */
    /* Of a transaction with a read before a write: its records before the last write. Otherwise 0.
     */
    uint32_t owed_records;
    uint64_t stored_bytes; /* forecast_of_arguments() of its commands that need memory */
};
enum unit_admission deferral_admit(struct replica *replica, struct batch_unit *unit) MUST_USE;
/* False after an error reply: nothing of the unit may run. `session` may be NULL. */
bool deferral_confirm(struct replica *replica, const struct batch_unit *unit,
                      enum unit_admission admission, struct session *session,
                      struct reply *reply) MUST_USE;
