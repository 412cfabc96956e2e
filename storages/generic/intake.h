/* intake.h: stops a batch before it fills the fullest member, equally on all nodes
 * (docs/internals/memory.md).
 *
 * The state has a counter, its *intake*: the bytes that commands may have added. Unlike the growth
 * (allowance.h) it never falls, because a deletion need not free any page. A batch's gate says how
 * much intake the members have room for. It is part of an allowance:
 *
 *     allowance_begin(storages, &allowance);
 *     intake_begin(meter, &gate);
 *     for each command or transaction:
 *         if (intake_admit_unmeasured(...) || (intake_admit(...) and then allowance_admit(...)))
 *             run it;
 *     intake_end(meter);
 *     allowance_end(storages); */
#pragma once

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/forecast.h"

/* The state from which the command is refused. A move only needs memory for a moment, and workers
 * use it to take jobs from a full queue. */
static inline enum memory_state intake_limit_of(const struct command *command) {
    if (command->place != COMMAND_LOG || (command->flags & COMMAND_NEVER_GROWS) != 0)
        return MEMORY_UNREACHABLE;
    bool needs_memory = (command->flags & COMMAND_DENYOOM) && command->growth != GROWTH_MOVES;
    return needs_memory ? MEMORY_FULL : MEMORY_EXHAUSTED;
}

/* What a command with `count` arguments of `bytes` is charged in addition to its growth. So even a
 * command whose growth is not measured leads to a new measurement of the real memory. */
static inline uint64_t intake_charge_of(uint64_t bytes, uint64_t count) {
    enum { NEW_KEY_BYTES = 128 };
    return forecast_of_arguments(bytes, count) + NEW_KEY_BYTES;
}

void intake_begin(struct meter *meter, const struct memory_gate *gate);
void intake_end(struct meter *meter);

/* Tells the driver how much room the gate still promises. This node may have less: it has had no
 * time to defragment if it replays the log, or if the running script has deleted much. */
void intake_expect_room(struct meter *meter);
/* Call before each command of a transaction or script. */
static inline void intake_prepare(struct meter *meter, const struct command *command) {
    if (UNLIKELY(meter->gate.turnover >= GROWTH_WATCH_STEP_BYTES) &&
        intake_limit_of(command) != MEMORY_UNREACHABLE)
        intake_expect_room(meter);
}

/* Part of the next function: ends the measuring of the commands before it. */
void intake_pause(struct meter *meter);

/* Without maxmemory, the charge of a small command with COMMAND_ADDS_ARGUMENTS stands for its
 * growth, so its keys are not looked up twice more. If this returns true, it runs as if the batch
 * had no allowance. */
static inline bool intake_admit_unmeasured(struct meter *meter, const struct command *command,
                                           uint64_t charge) {
    if (!(command->flags & meter->gate.unmeasured_flag) || charge > ALLOWANCE_MINIMUM_BYTES)
        return false;
    if (UNLIKELY(meter->is_active)) intake_pause(meter);
    if (UNLIKELY(meter->growth > meter->gate.unmeasured_ceiling)) return false;
    meter->growth += (int64_t)charge;
    return true;
}

/* Of a command, or of all commands of a transaction. */
struct intake_demand {
    enum memory_state limit; /* the least intake_limit_of() */
    uint64_t charge;
    bool has_script;
    bool may_block;    /* a pop is never refused, but a blocked client takes memory on every node */
    bool delivers;     /* it may return data that it removes (delivery.h) */
    bool may_be_large; /* its result, or its arguments */
};
/* Never ADMISSION_RUN_OUT_OF_MEMORY: a script on a full member learns that from the meter. */
enum unit_admission intake_admit(struct meter *meter, const struct intake_demand *demand) MUST_USE;

/* For what a command with COMMAND_NEVER_GROWS would like to cache. False if a member is full;
 * otherwise the bytes are charged. */
bool intake_admit_optional(struct meter *meter, uint64_t bytes) MUST_USE;

/* Whether a script that has not written yet must not run this command, or any write if it is NULL.
 */
static inline bool intake_refuses_script(const struct meter *meter, const struct command *command) {
    return UNLIKELY(meter->gate.is_full) &&
           (command == NULL || intake_limit_of(command) == MEMORY_FULL);
}

static inline struct memory_refusal intake_refusal(const struct meter *meter) {
    return memory_refusal_of(meter->gate.logged.node, meter->gate.logged.process_bytes);
}
