/* key_change.h: announces a change of keys to the parts of a node that follow changes.
 *
 * A producer describes what happened. The table in key_change.c decides which consumers get it, and
 * in which order. Commands use keyspace_changed() (keyspace.h), which goes through the same table.
 */
#pragma once

#include "base/hash.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/slots/key_slot.h"

struct subkeys;

/* Each comment ends with the members of struct key_change that the producer sets. */
enum change_cause {
    /* One key. These all set `db` and `key`. */
    CHANGE_COMMAND,      /* keyspace_changed(), also of an eviction: call, event, detail */
    CHANGE_WITHIN,       /* keyspace_changed_within(): call, event, detail */
    CHANGE_ENCODING,     /* a command may have changed a string's encoding, and nothing else */
    CHANGE_EXPIRY,       /* the key has expired and is about to be deleted: event, item */
    CHANGE_EXPIRY_REUSE, /* the same, but a command is about to overwrite it: event, item */
    CHANGE_FIELD_EXPIRY, /* fields of a hash have expired: event, fields, detail (their number) */
    CHANGE_EMPTIED,      /* those were the last fields, and the key is about to be deleted: event */
    CHANGE_LOAD,         /* the key was read from a file, a full sync or another shard */
    CHANGE_SLOT_OUT,     /* the key's slot is not this shard's, and it is about to be deleted */
    CHANGE_SLOT_IN,      /* the loaded key came from another shard: item, write_effect, context */

    /* Whole databases. These all set `db`. */
    CHANGE_FLUSH,  /* event, detail (the number of keys that it had) */
    CHANGE_SWAP,   /* event, other_db */
    CHANGE_RELOAD, /* the node has dropped or replaced its keys, or due keys are visible again */

    /* Summaries, which change no key by themselves. */
    CHANGE_FLUSH_END,      /* after CHANGE_FLUSH of one or several databases: call */
    CHANGE_SYNC_END,       /* a full sync is complete, and its keys become visible: db */
    CHANGE_SLOTS_MOVED,    /* after a portion of SLOT_OUT or SLOT_IN: slots, detail (the growth) */
    CHANGE_SLOTS_RELEASED, /* this shard may have lost these slots, but keeps their keys: slots */
};

/* All pointers are borrowed for the call. */
struct key_change {
    enum change_cause cause;
    uint8_t db, other_db;
    struct slot_range slots;
    struct bytes key;
    const char *event; /* its name in keyspace events and change feeds */
    uint64_t detail;   /* enters the rolling digest */
    struct command_call *call;
    const struct item *item;
    struct subkeys *fields; /* emptied by the announcement */
    /* Writes the item to the replication stream, which takes the codecs of a later folder. */
    void (*write_effect)(void *context, const struct item *item);
    void *context;
};

void keyspace_announce(struct storages *storages, const struct key_change *change);

/* A node-local consumer that misses no change, for data that is derived from the keys.
 *
 * It is called in the middle of a command, before or after the change, and sometimes more than once
 * or for a key that stays the same. So it must only note the name, and read the key after the
 * command. Expiry counts as a change when the key or field is deleted, not when it becomes due. */
struct key_observer {
    void (*key_changed)(struct key_observer *observer, uint8_t db, struct bytes key);
    /* Any key of the database may have been added, changed or deleted. */
    void (*database_changed)(struct key_observer *observer, uint8_t db);
    struct key_observer *next; /* private */
};

/* Adds the observer unless it is there already. It is borrowed, and observes one state at a time.
 * Existing keys are not announced. storages_take_followers() passes the observers on to the state
 * that replaces this one. */
void keyspace_observe(struct storages *storages, struct key_observer *observer);
/* Does nothing if the observer is not there. */
void keyspace_stop_observing(struct storages *storages, struct key_observer *observer);
/* Turns the contents of the search indexes, if there are any, into garbage. */
void storages_discard_indexes(struct storages *storages);
/* Announces CHANGE_RELOAD for every database. */
void keyspace_announce_reload(struct storages *storages);

/* An operation on a database's table, as the rolling digest records it. The numbers are released.
 */
enum table_operation {
    OPERATION_ADD = 1,
    OPERATION_REPLACE,
    OPERATION_DELETE,
    OPERATION_EXPIRE,
    OPERATION_DEADLINE,
    OPERATION_FLUSH,
    OPERATION_SWAP,
    OPERATION_DATE, /* an expiry in wall time */
};

static inline void keyspace_mix_operation(struct storages *storages, enum table_operation operation,
                                          uint8_t db, uint64_t value) {
    storages_mix_digest(storages, hash_chain((uint64_t)operation << 8 | db, value));
}
