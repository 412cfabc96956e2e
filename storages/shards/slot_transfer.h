/* slot_transfer.h: the keys of a range of slots on their way from one shard to another.
 *
 * The source's leader measures and encodes them. The bytes are staged in the target's replicated
 * state, validated by its leader, and become keys when TAKE is applied. Everything here concerns
 * database 0, requires cluster mode, and is not called inside a command or transaction.
 *
 * A slot may have millions of keys, so each of these jobs is done in portions. A portion ends with
 * the key that brings its logical size to `portion_bytes`, which must not be 0. */
#pragma once

#include "storages/core/cluster/shard_state.h"

struct table;

static const uint64_t SLOT_ALL_KEYS = UINT64_MAX; /* as `portion_bytes` */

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

/* The lowest slot that has a key and is not in the set, or SLOT_COUNT. Allowed in a command. */
uint32_t slot_transfer_find_outside(const struct storages *storages,
                                    const bool set[static SLOT_COUNT]);

/* The encoded keys, with all of their replicated state. If they exceed half of `memory_bytes`, they
 * are only measured at first, and are then encoded again, one window at a time. */
struct slot_copy {         /* zeroed: not begun */
    uint64_t memory_bytes; /* set by the caller before it begins; 0: no limit */
    bool has_stamps;       /* likewise: the target has LEVEL_OF_TABLE_STAMPS */
    uint64_t size;         /* of all bytes so far; at least one */
    struct slot_load load;
    bool is_complete;   /* `size` and `load` are final */
    struct buffer keys; /* the window: the bytes from `offset` on */
    uint64_t offset;

    /* The names are listed because their positions change meanwhile. If they need too much memory,
     * they are divided into groups by their hash. */
    struct buffer names;
    size_t next; /* in `names` */
    uint64_t groups, next_group;
    /* Of the next key: the parts that were in earlier windows. */
    uint64_t parts, parts_hash;
};

/* Encodes the next portion. Between the calls, keys of the range may expire. After any other change
 * the copy is of no use. */
void slot_transfer_encode(struct storages *storages, struct slot_range range,
                          struct slot_copy *copy, uint64_t portion_bytes);
/* Replaces the window of a complete copy with the next one, which must exist. False if keys or
 * fields have expired since they were measured. */
bool slot_transfer_advance(struct storages *storages, struct slot_range range,
                           struct slot_copy *copy, uint64_t portion_bytes) MUST_USE;
void slot_copy_clear(struct slot_copy *copy);

struct slot_validation { /* zeroed: not begun */
    bool is_complete;
    bool is_valid; /* slot_transfer_insert() will accept all bytes, at any time and settings */
    struct slot_load load;
    uint64_t largest_bytes; /* the logical size of one key */
    uint64_t offset;
    struct table *seen;  /* the names so far, which point into the bytes */
    struct buffer names; /* of struct buffer, one for each portion: the entries of `seen` */
};

/* Checks the next portion. The bytes come from the network, and must not move between the calls. */
void slot_transfer_validate(struct storages *storages, struct slot_range range, struct bytes keys,
                            struct slot_validation *validation, uint64_t portion_bytes);
void slot_validation_clear(struct slot_validation *validation);

/* --- in the apply, on every node -------------------------------------------------------------- */

/* Expires keys and hash fields of the range that are due, with their events. False if the portion
 * has ended before all were checked. Ends the atomic unit. */
bool slot_transfer_expire(struct storages *storages, struct slot_range range,
                          uint64_t portion_bytes);

/* The next two notify WATCH, client-side caches and Redis replicas, but cause no keyspace events.
 * WATCH and the caches are notified for the whole range, even if it has no keys. Both end the
 * atomic unit. */

struct slot_portion {
    struct slot_load load;
    bool is_last;
};

struct slot_portion slot_transfer_delete(struct storages *storages, struct slot_range range,
                                         uint64_t portion_bytes);
/* The same for slots that this shard does not serve. With slot 0, it also deletes the keys of the
 * whole databases (storages/core/keyspace/whole_databases.h). */
struct slot_portion slot_transfer_discard(struct storages *storages, struct slot_range range,
                                          uint64_t portion_bytes);

/* The source's clocks when it gave the slots away. */
struct slot_moment {
    int64_t log_ms, wall_ms;
};

/* Continues at *offset, and advances it. At 0, the range must have no keys. What was due at `given`
 * is dropped. Every other time that counts in log time keeps its distance: from `given` there, and
 * from now here. Malformed bytes end the last portion, on every node alike. */
struct slot_portion slot_transfer_insert(struct storages *storages, struct slot_range range,
                                         struct bytes keys, struct slot_moment given,
                                         uint64_t *offset, uint64_t portion_bytes);
