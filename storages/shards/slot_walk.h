/* slot_walk.h: one shard's part of a SCAN, KEYS, DBSIZE or RANDOMKEY that covers all shards. See
 * docs/internals/gateway.md#commands-over-all-keys.
 *
 * A part begins at a slot, and ends at the latest where this shard's slots end. Its reply is an
 * error, or an array of `next`, `amount` and an array of keys:
 *
 *   command    next                    amount                       keys
 *   SCAN       the next cursor         the unused part of COUNT     the matches
 *   KEYS       the first slot left     0                            the matches
 *   DBSIZE     the first slot left     the number of keys           none
 *   RANDOMKEY  the first slot left     the number of keys           one, if any is live
 *
 * If the shard does not own the first slot, `next` is where the part began.
 *
 * For INFO keyspace, DBSIZE can list the figures of databases in place of keys: those of the whole
 * shard for database 0, and in a part that begins at slot 0 also those of the other databases that
 * have keys. Each is an array of the five integers of struct db_figures. */
#pragma once

#include "storages/core/keyspace/storages.h"
#include "storages/core/slots/key_slot.h"
#include "storages/generic/keys.h"

static inline bool slot_walk_is_command(const struct command *command) {
    return command->id == COMMAND_ID_KEYS || command->id == COMMAND_ID_SCAN ||
           command->id == COMMAND_ID_RANDOMKEY || command->id == COMMAND_ID_DBSIZE;
}

/* The slot at which a SCAN with this cursor continues. Any number is accepted. */
uint16_t slot_walk_cursor_slot(uint64_t cursor);

/* Runs the call, which is one of the four in database 0, as a part. Requires a shard state. SCAN
 * ignores `range`, and begins at its cursor. */
void slot_walk_run(struct command_call *call, struct slot_range range, bool lists_figures);

struct slot_walk_reply {
    uint64_t next, amount, key_count;
    struct bytes keys; /* encoded as bulk strings */
};

/* False for an error reply, and for any other bytes that do not begin like a part's reply. */
bool slot_walk_read_reply(struct bytes encoded, struct slot_walk_reply *reply) MUST_USE;
/* Takes the next figures off a reply's `keys`. False at their end, or if they are malformed. */
bool slot_walk_take_figures(struct bytes *rest, struct db_figures *figures) MUST_USE;
