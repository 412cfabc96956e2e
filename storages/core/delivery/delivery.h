/* delivery.h: decides, equally on all nodes, whether a reply fits before its data is removed
 * (docs/internals/memory.md#deliveries).
 *
 * A *delivery* is such a reply. It may use all memory that the batch's gate names, and counts as
 * intake. Without a gate of level 23, nothing here refuses anything. Sizes are in bytes.
 */
#pragma once

#include "storages/core/keyspace/allowance.h"

/* What a process keeps free beyond memory_reserve() while it stores an element of this size. */
uint64_t delivery_reserve(uint64_t process_bytes, uint64_t element_bytes, bool has_gateways);

/* Whether the write may return what it removes or replaces. */
static inline bool command_delivers(const struct command *command) {
    return (command->flags & COMMAND_WRITE) != 0 && command->key_flags != NULL &&
           command->key_flags[1] == 'W' &&
           strncmp(command->key_flags, "RW ACCESS", strlen("RW ACCESS")) == 0;
}

bool delivery_is_limited(const struct command_call *call);

/* These two require meter_limits_deliveries(). `origin` is that of the batch. */
uint64_t delivery_room(const struct meter *meter, uint64_t origin);
void delivery_charge(struct meter *meter, uint64_t origin, uint64_t bytes);

/* Call before the command changes anything, with the total size and the number of the strings that
 * it is about to return. False if they do not fit; otherwise they are charged, and owed to the
 * client. */
bool delivery_take(struct command_call *call, uint64_t bytes, uint64_t count) MUST_USE;
/* Replies with -OOM. A script is stopped, and a transaction runs no further write. */
void delivery_refuse(struct meter *meter, struct reply *reply);
/* Both together. */
bool delivery_require(struct command_call *call, uint64_t bytes, uint64_t count) MUST_USE;

/* --- reads whose data a later write of their transaction may remove --------------------------- */

/* Whether the call is a read of keys with the same reply on all nodes. */
bool delivery_covers_read(const struct command_call *call);
/* A cheap estimate of its reply that is rarely too low. */
uint64_t delivery_estimate_read(const struct command_call *call);
/* Whether replies with this estimate need no measuring. */
bool delivery_is_negligible(const struct meter *meter, uint64_t origin, uint64_t estimate);
/* Runs the read without any trace, in the protocol of call->reply, which stays unchanged. Returns
 * the size of its reply, or more than `room`. */
uint64_t delivery_measure_read(const struct command_call *call, uint64_t room);

/* --- pops whose transaction has written before them ------------------------------------------- */

enum pop_kind { POP_NONE, POP_COUNTED /* NAME key [count] */, POP_OTHER };
enum pop_kind delivery_pop_kind(const struct command *command);
/* What delivery_take() would charge for such a pop now. Changes nothing. */
uint64_t delivery_measure_pop(const struct command_call *call);
