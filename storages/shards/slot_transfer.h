/* slot_transfer.h: the keys of a range of slots on their way from one shard to another.
 *
 * The source's leader measures and encodes them. The bytes are staged in the target's replicated
 * state, validated by its leader, and become keys when TAKE is applied. Everything here concerns
 * database 0, requires cluster mode, and is not called inside a command or transaction. */
#pragma once

#include "base/buffer.h"
#include "storages/slots/key_slot.h"

struct storages;

struct slot_load {
    uint64_t keys, bytes; /* bytes: the sum of keyspace_logical_size() */
};

/* --- on a leader, outside the apply: these change nothing ------------------------------------- */

struct slot_selection {
    struct slot_range range; /* begins like the range that was offered */
    struct slot_load load;
};

/* As many slots from the start of `offered` as stay within both of `limit`'s numbers, but at least
 * one. The load exceeds `slot_bytes_max` only if the first slot does by itself, and that slot is
 * then not measured to its end. */
struct slot_selection slot_transfer_select(struct storages *storages, struct slot_range offered,
                                           struct slot_load limit, uint64_t slot_bytes_max);

/* Appends all keys of the range with all of their replicated state, and at least one byte. */
struct slot_load slot_transfer_encode(struct storages *storages, struct slot_range range,
                                      struct buffer *out);

/* Whether slot_transfer_insert() will accept all of these bytes, whatever the settings and the time
 * are by then. They come from the network. */
bool slot_transfer_validate(struct storages *storages, struct slot_range range, struct bytes keys);

/* --- in the apply, on every node -------------------------------------------------------------- */

/* Both notify WATCH, client-side caches and Redis replicas, but cause no keyspace events. WATCH and
 * the caches are notified for the whole range, even if it has no keys. Both end the atomic unit. */

struct slot_load slot_transfer_delete(struct storages *storages, struct slot_range range);

/* The source's clocks when it gave the slots away. */
struct slot_moment {
    int64_t log_ms, wall_ms;
};

/* Requires that the range has no keys. What was due at `given` is dropped. Every other time that
 * counts in log time keeps its distance: from `given` there, and from now here. Stops at malformed
 * bytes, on every node alike. */
struct slot_load slot_transfer_insert(struct storages *storages, struct slot_range range,
                                      struct bytes keys, struct slot_moment given);
