/* allowance.h: limits how much the keyspace grows while one log entry is applied, equally on all
 * nodes (docs/internals/memory.md).
 *
 * The state has a counter, its *growth*: the net change in logical size (keyspace.h) of all writes
 * that ran under an allowance. An allowance names the growth at which maxmemory is reached. No
 * function here looks at a node's real memory.
 *
 *     allowance_begin(storages, &allowance);
 *     for each command or transaction:
 *         if (allowance_admit(storages, demand) == ADMISSION_RUN)   and forecast.h for a MULTI
 *             storages_run() each of its commands;
 *     allowance_end(storages);
 *
 * Without an allowance no command is measured.
 *
 * From LEVEL_OF_MEMORY on, the state also names the growth at which the smallest member runs out of
 * memory (memory_limit.h). That caps the overshoot. It limits single large results, scripts' values
 * and change feeds even without an allowance. From LEVEL_OF_MEMORY_GATE on, every batch has an
 * allowance, for the sake of its gate (intake.h). Without maxmemory, its ceiling is never reached.
 */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/core/structures/meter.h"

#define REPLY_NO_MEMORY "OOM command not allowed when used memory > 'maxmemory'."
#define REPLY_TOO_LARGE "OOM command not allowed when its result would far exceed 'maxmemory'."

/* Every command or transaction that starts may add this many bytes, however full memory is. */
enum { ALLOWANCE_MINIMUM_BYTES = 64 << 10 };

/* What a retry may add whatever other nodes have added since it was sealed. Without it a distant
 * node could be deferred forever, and a long batch near the limit would be logged again and again
 * for a few commands each time. */
enum { ALLOWANCE_RETRY_BYTES = 256 << 10 };

/* The member's limit leaves each command or transaction at least this much, because it is only an
 * estimate. A process keeps that much in reserve. */
enum { MEMBER_MINIMUM_BYTES = 4 << 20 };

struct meter *storages_meter(struct storages *storages);
uint64_t meter_digest(const struct meter *meter, uint64_t digest);

/* The bytes that the smallest member has left; ALLOWANCE_BYTES_MAX if the log names no limit. */
static inline uint64_t meter_member_room(const struct meter *meter) {
    if (meter->limit.node == 0) return (uint64_t)ALLOWANCE_BYTES_MAX;
    return meter->growth < meter->limit.growth ? (uint64_t)(meter->limit.growth - meter->growth)
                                               : 0;
}

/* The same, if a flush has deleted all data. Use it only together with a gate. */
static inline uint64_t meter_possible_room(const struct meter *meter) {
    uint64_t room = meter_member_room(meter), of_empty = meter->limit.capacity / 3 * 2;
    return UNLIKELY(meter->has_flushed) && of_empty > room ? of_empty : room;
}

/* What one command, transaction or script may take there. If less is left, it gets a part of the
 * reserve of that process, as far as the gate permits. */
static inline uint64_t meter_unit_room(const struct meter *meter) {
    bool has_gate = meter->gate.logged.node != 0 && meter->is_active;
    uint64_t room = has_gate ? meter_possible_room(meter) : meter_member_room(meter);
    uint64_t least = meter->limit.process_bytes / 64;
    if (least < MEMBER_MINIMUM_BYTES) least = MEMBER_MINIMUM_BYTES;
    if (room < least) room = least;
    if (!has_gate) return room;
    int64_t left = meter->gate.unit_limit - meter->growth;
    return left < 0 ? 0 : (uint64_t)left < room ? (uint64_t)left : room;
}

/* Under an allowance: the growth that the running command or transaction may reach. */
static inline int64_t meter_unit_limit(const struct meter *meter) {
    int64_t member_limit = meter->member_limit - (int64_t)meter->scratch_bytes;
    return member_limit < meter->unit_limit ? member_limit : meter->unit_limit;
}

/* Whether that comes from the smallest member's memory, and not from maxmemory. */
static inline bool meter_is_bound_by_member(const struct meter *meter) {
    return meter_unit_limit(meter) < meter->unit_limit;
}

/* The error for a command or transaction whose result exceeds one of the two limits. */
void meter_reply_too_large(const struct meter *meter, bool exceeds_member, const char *prefix,
                           struct reply *reply);

/* --- for the code that applies entries -------------------------------------------------------- */

/* Requires numbers that are in range. */
void allowance_begin(struct storages *storages, const struct allowance *allowance);
void allowance_end(struct storages *storages);

/* In ascending order: a transaction has the highest demand among its commands. */
enum demand {
    DEMAND_NONE,   /* Redis runs it above maxmemory too */
    DEMAND_SCRIPT, /* runs above maxmemory, but with command_call.is_out_of_memory */
    DEMAND_MEMORY,
};
static inline enum demand demand_of(const struct command *command) {
    if (command->flags & COMMAND_DENYOOM) return DEMAND_MEMORY;
    return command->flags & COMMAND_SCRIPTED ? DEMAND_SCRIPT : DEMAND_NONE;
}

enum unit_admission {
    ADMISSION_RUN,
    ADMISSION_RUN_OUT_OF_MEMORY, /* set command_call.is_out_of_memory */
    ADMISSION_REFUSE,            /* reply with REPLY_NO_MEMORY */
    ADMISSION_REFUSE_FULL,       /* reply with intake_refusal() */
    ADMISSION_DEFER,             /* do not run it; it needs a newer allowance */
};
/* Call before each command or transaction; sets its limits in the meter. */
enum unit_admission allowance_admit(struct storages *storages, enum demand demand) MUST_USE;

static inline bool command_names_one_key(const struct command *command) {
    const struct command_keys *keys = &command->keys;
    return keys->first == 1 && keys->last == 1 && keys->numkeys_at == 0 && keys->behind == NULL &&
           command->id != COMMAND_ID_MOVE;
}

/* Calls the command's function, and adds what it changed to the growth. */
void meter_run_measured(struct command_call *call);
static inline void meter_run(const struct meter *meter, struct command_call *call) {
    if (UNLIKELY(meter->is_active))
        meter_run_measured(call);
    else
        call->command->run(call);
}

/* --- for commands whose result can be much larger than their arguments ------------------------ */

/* How many more bytes the command may allocate; UINT64_MAX if nothing limits it. A read, and a
 * command without an allowance, is limited only by the smallest member's memory. */
uint64_t allowance_room(const struct command_call *call);
/* The same for memory that the command releases before it ends. */
uint64_t allowance_scratch_room(const struct command_call *call);
/* Call before changing anything. False after an -OOM reply. */
bool allowance_require(struct command_call *call, uint64_t bytes) MUST_USE;
/* The same without telling the driver (growth_watch.h): for a result that is built already. */
bool allowance_accept(struct command_call *call, uint64_t bytes) MUST_USE;
/* Call before each element of such a result, with the logical size so far. After false, stop and
 * call allowance_refuse(). */
bool allowance_has_room_for_element(struct command_call *call, uint64_t result_bytes,
                                    size_t size) MUST_USE;
/* Like allowance_require(), for memory that the command releases before it ends. Only the smallest
 * member's memory limits that. */
bool allowance_require_scratch(struct command_call *call, uint64_t bytes) MUST_USE;
/* The same where older versions had no limit: it refuses only from LEVEL_OF_MEMORY_GATE on. */
bool allowance_require_temporary(struct command_call *call, uint64_t bytes) MUST_USE;
/* Like allowance_require_scratch(), for a copy that may not be needed. */
bool allowance_permits_copy(struct command_call *call, uint64_t bytes) MUST_USE;
/* For a string that grows. It may be moved, and is then in memory twice. */
static inline MUST_USE bool allowance_require_string(struct command_call *call, uint64_t old_size,
                                                     uint64_t size) {
    return allowance_accept(call, size - old_size) &&
           (size == old_size || allowance_permits_copy(call, size));
}
/* The reply of allowance_require() alone. */
void allowance_refuse(struct command_call *call);
/* For a command that runs above maxmemory too, before it converts a value to a much larger
 * encoding. False after an -OOM reply: the smallest member has no memory left. */
bool allowance_permits_conversion(struct command_call *call) MUST_USE;
/* Before a client blocks with this much memory on every node. False after an -OOM reply. */
bool allowance_admit_waiter(struct command_call *call, uint64_t bytes) MUST_USE;
/* For entries that delivery.h does not limit: the largest reply of a pop. A reply of several
 * elements counts twice. */
uint64_t allowance_pop_room(const struct command_call *call);
/* Call before changing anything. False after an -OOM reply. */
bool allowance_permits_pop(struct command_call *call, uint64_t reply_bytes) MUST_USE;
/* Adds memory outside the keyspace to the growth. `bytes` must be equal on all nodes. */
void allowance_charge(struct command_call *call, uint64_t bytes);

/* For a write that reserves memory which later writes allocate unchecked. Without an allowance,
 * this takes it from the smallest member's room until the log names a newer limit. */
void allowance_note_reserved(struct command_call *call, uint64_t bytes);
/* The same for COPY and RESTORE, before they store a value like this one, of any type. */
void allowance_note_copy(struct command_call *call, const struct item *item);

/* Like storages_run(), for a command that a script calls. False if the script has to be stopped
 * because of its limit; the command may or may not have run then. */
bool allowance_run_in_script(struct command_call *call) MUST_USE;
