/* whole_unit.h: follows a script or transaction in the log, so that nothing of it remains if a
 * limit stops it (docs/internals/rollback.md).
 *
 *     whole_unit_begin(storages);
 *     run its commands until storages_unit(storages)->stop is set;
 *     whole_unit_end(storages);
 *
 * Outside these calls, a limit fails one command and leaves the earlier writes. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/structures/unit_progress.h"

struct unit_progress *storages_unit(struct storages *storages);
struct stopped_units *storages_stopped_units(struct storages *storages);

void whole_unit_begin(struct storages *storages);
/* Returns false if the unit was stopped after a change. The state must then be replaced without
 * running another command. Its outbox and replication stream have nothing of the unit. */
bool whole_unit_end(struct storages *storages) MUST_USE;
/* For the state that a replay has built in place of such an `old` one: takes over the connections
 * of Redis replicas, and what only this node knows about its blocked clients. */
void whole_unit_continue(struct storages *storages, struct storages *old);

/* The memory limit that has just refused this call. */
enum unit_stop whole_unit_memory_stop(const struct command_call *call);
/* Call on every node after each logged command of a transaction. */
void whole_unit_note_command(const struct command_call *call, uint64_t digest_before);
/* A script has put back all that it has popped. */
void whole_unit_note_undo(struct storages *storages);

enum forward_kind { FORWARD_PUBLISH, FORWARD_SHARDED };
/* Passes a message to the node's relay or tap. Inside a unit, that waits for its end. */
void whole_unit_forward(struct storages *storages, enum forward_kind kind, struct bytes channel,
                        struct bytes text);
