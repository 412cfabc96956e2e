/* rdb_effect.h: DUMP payloads in the replication stream. Neither function takes a hash with
 * expiring fields, for which Redis and Valkey have different payloads. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

/* Call before a change whose effect is a payload of this item. `is_new`: the command also adds a
 * value of that size. False after an -OOM reply. */
bool rdb_effect_require_room(struct command_call *call, const struct item *item,
                             bool is_new) MUST_USE;

/* Fills the empty `out`, in RDB 10 where possible. That lacks the active times of consumers, which
 * are not replicated. */
void rdb_effect_payload(struct storages *storages, const struct item *item, struct buffer *out);

/* Emits the key args[1] as RESTORE, after a change that no command repeats on every replica. */
void rdb_effect_of_key(struct command_call *call);
