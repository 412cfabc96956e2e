/* keyspace.h: the databases of keys and values: what commands open, create, change and delete.
 *
 * Each database is a dense table (base/table.h) of items. An item is one allocation: an 8-byte
 * header, an optional deadline, the key, then a small value itself or a pointer to a larger one.
 *
 * Expiry: a key whose deadline is not after the log time (the last applied stamp) is absent, for
 * writes and reads alike; only the log expires. A write deletes such a key when it meets it, a
 * read leaves it and answers as if it were absent.
 *
 * Ownership: the keyspace owns items and values. Spans passed in are copied; spans handed out are
 * valid until the item next changes. Every change goes through keyspace_changed(), which feeds the
 * rolling digest (SAFETY 23). */
#pragma once

#include "base/allocation/defragment_step.h"
#include "storages/core/command/command.h"
#include "storages/core/command/levels.h"
#include "storages/core/structures/content_digest.h"

/* Values of up to this many elements are freed at once, larger ones in pieces. */
enum { KEYSPACE_FREE_AT_ONCE = 64 };

enum { COMMAND_ID_FLUSHDB = 111, COMMAND_ID_FLUSHALL = 112 };
/* The commands that reach keys outside of their own database. */
enum { COMMAND_ID_COPY = 131, COMMAND_ID_MOVE = 132, COMMAND_ID_SWAPDB = 133 };
/* It names two keys, and may convert the second to a larger encoding. */
enum { COMMAND_ID_SMOVE = 408 };

struct block_view;
struct extent;
struct field_expiry_class;
struct slot_clocks;
struct storages_settings;
struct table;
struct item; /* one key with its value; see databases.c for the layout */

/* The numbers enter the state digest, so new types go at the end. */
enum item_type {
    ITEM_RECORD = 1,  /* "string" */
    ITEM_QUEUE,       /* "list" */
    ITEM_SET,         /* "set" */
    ITEM_SORTED_SET,  /* "zset" */
    ITEM_MAP,         /* "hash" */
    ITEM_STREAM,      /* "stream" */
    ITEM_BLOOM,       /* "MBbloom--" */
    ITEM_CUCKOO,      /* "MBbloomCF" */
    ITEM_COUNT_MIN,   /* "CMSk-TYPE" */
    ITEM_JSON,        /* "ReJSON-RL" */
    ITEM_SUGGESTIONS, /* "trietype0" */
    ITEM_TOP_K,       /* "TopK-TYPE" */
    ITEM_T_DIGEST,    /* "TDIS-TYPE" */
    ITEM_TIME_SERIES, /* "TSDB-TYPE" */
    ITEM_VECTOR_SET,  /* "vectorset" */
};
enum { ITEM_TYPE_MAX = UINT8_MAX }; /* command.blocks_on holds a type in one byte */

/* What an aggregate type tells the keyspace about its values: one row per type, in the type's own
 * file, collected in types.c. The value of an aggregate is one pointer. */
struct item_class {
    enum item_type type;
    const char *name; /* TYPE's answer */
    void (*destroy)(void *value);
    /* Frees at most *budget elements and takes their number off *budget; true when the value is
     * gone altogether. Values of more than KEYSPACE_FREE_AT_ONCE elements are freed by this, a
     * piece after each command, when no command can reach them any more. NULL: destroy does it. */
    bool (*destroy_some)(void *value, uint64_t *budget);
    /* Fills the holes a table in the value may have (table_fill_holes): called at the end of an
     * atomic unit for items that were named to keyspace_note_holes(). NULL: never has holes. */
    void (*fill_holes)(void *value);
    void *(*copy)(const void *value); /* an equal value in the same encoding and order: COPY */
    /* Moves some of the value's blocks, and returns its address. Unless the value is finished,
     * it uses up the step's budget. A value that has a view keeps its own address. May be NULL. */
    void *(*defragment)(void *value, struct defragment_step *step);
    /* Digest of all contents in array order, with the encoding. Pure and seed-free. */
    uint64_t (*digest)(const void *value);
    /* DEBUG DIGEST-VALUE: Redis's number for the type, and a function that adds the contents.
     * Unlike `digest`, the result must not depend on the encoding or on the order of a table. */
    enum content_type content_type;
    void (*digest_contents)(struct content_digest *digest, const void *value);
    const char *(*encoding)(const void *value); /* OBJECT ENCODING */
    size_t (*memory)(const void *value);        /* MEMORY USAGE, bytes */
    /* An estimate of the value's memory in bytes, in constant time. It is equal on all nodes,
     * whether they loaded the value from a snapshot or replayed the log. The formulas belong to
     * LEVEL_OF_LIMITS: they decide what the apply computes (allowance.h). */
    uint64_t (*logical_size)(const void *value);
    uint64_t (*effort)(const void *value);      /* elements: large ones are freed in pieces */
    struct extent (*extent)(const void *value); /* for the cost of COPY and DUMP: costs.h */
    /* The table that finds an element by its hash, if there is one: for prefetches. NULL: never.
     * Whether a small set has one is node-local. */
    const struct table *(*elements)(const void *value);
    /* For types that are no tables but a row of blocks: block_view.h; NULL ends the view. */
    void (*view_blocks)(void *value, struct block_view *view);
    struct block_view *(*viewed_blocks)(const void *value); /* the view that is open, or NULL */
    void (*check)(const void *value);                       /* invariants; tests */
    const struct field_expiry_class *field_expiry;          /* of hashes: field_schedule.h */

    /* Most types leave the remaining members zero. */

    uint8_t module; /* the enum module that the type belongs to */
    /* Redis cannot COPY the type, so its replicas get the copy as RESTORE. */
    bool copies_as_restore;
    /* Later writes allocate most of `logical_size`, so a new copy reserves it: allowance.h. */
    bool reserves_memory;
    /* For a type whose whole old and new value goes to change feeds, as a string's does. Returns
     * the value's size, and appends the value to `out` unless that size exceeds `size_max`. */
    size_t (*feed_text)(const void *value, size_t size_max, struct buffer *out);
    /* Prefetches what most commands use of a value without `elements`. Stage 0 has prefetched the
     * value's own structure. Stages 1 and 2 may each read what the stage before has prefetched. */
    void (*prefetch)(const void *value, unsigned stage);
    /* Whether Redis 8 would keep the value in a listpack, although `encoding` names another. */
    bool (*fits_listpack)(struct storages *storages, const void *value);
    /* For a type with a scan: whether the value is returned in pages. It is equal on all nodes. */
    bool (*has_pages)(const void *value);
    /* Bytes to add to `logical_size` that depend on a cluster setting. */
    uint64_t (*overhead_size)(const void *value, const struct storages_settings *settings);
    /* The part of `logical_size` that a node-local form may not take. It is equal on all nodes. */
    uint64_t (*surplus)(const void *value);
    /* For forecast.h: how many times larger the value can get when a command stores the elements
     * of its table as another type. 0 means 1. */
    uint8_t copy_expansion;
    bool is_read_by_patterns; /* the BY and GET patterns of SORT can read the value */
    bool wakes_on_removal;    /* clients blocked on the key are checked when the value is removed */
    /* Converts the log times in a value that arrives from another shard (slot_clocks.h). Returns
     * false if the whole value had expired. */
    bool (*convert_times)(void *value, const struct slot_clocks *clocks);
    /* For values that have no DUMP payload which every Redis replica accepts: the largest number
     * of commands that emit_rebuild() needs, each of which repeats the key. If that is 0, the
     * replicas get RESTORE. emit_rebuild() emits commands that replace the key call->args[1]. */
    uint64_t (*rebuild_commands)(const void *value);
    void (*emit_rebuild)(struct command_call *call, const void *value);
    /* For a value that knows its key, or is in the label index: the item has entered the database,
     * or is about to leave it. A flush destroys values without this. */
    void (*note_database)(struct storages *storages, uint8_t db, struct item *item, bool enters);
    /* These are for values that name other keys. RENAME calls the first one before it changes
     * anything; false after an error reply. A DUMP payload omits such links. */
    bool (*prepare_rename)(struct command_call *call, void *value, struct bytes key);
    bool (*has_links)(const void *value);
};

/* When a key expires. What a client gives as a span (EX, EXPIRE) is a moment of log time, which
 * moves with elapsed time whatever wall clocks do; what it gives as a date (EXAT, EXPIREAT) is one
 * of wall time, and follows the clocks when they are put right (storages_wall_ms()). */
struct deadline {
    int64_t at_ms; /* -1: there is none */
    bool is_date;
};
static const struct deadline no_deadline = {-1, false};

/* --- looking up ---------------------------------------------------------------------------- */

/* The live item or NULL. For reads and writes alike: never changes the keyspace. */
struct item *keyspace_find(struct command_call *call, struct bytes key);
/* For who only looks at the key from outside: nobody hears that it is not there. */
struct item *keyspace_find_silently(struct command_call *call, struct bytes key);
/* As keyspace_find, but an item of another type answers WRONGTYPE and sets *wrong_type. */
struct item *keyspace_find_typed(struct command_call *call, struct bytes key, enum item_type type,
                                 bool *wrong_type);

/* The aggregate value at this key, or NULL when absent or after WRONGTYPE (then *wrong_type). */
void *keyspace_open(struct command_call *call, struct bytes key, enum item_type type,
                    bool *wrong_type);

/* Whether something that expires at this log time is still visible. If so, the call notes the
 * deadline (command_call.deadline_met_ms). */
bool keyspace_meet_deadline(struct command_call *call, int64_t deadline_ms);

/* To be called for each key that a command which may write only reads: who listens hears if it is
 * not there. (Of reads keyspace_find() tells that.) */
void keyspace_note_source(struct command_call *call, struct bytes key);

/* --- items --------------------------------------------------------------------------------- */

enum item_type item_type(const struct item *item);
struct bytes item_key(const struct item *item);
struct deadline item_deadline(const struct item *item);
/* The aggregate's value; requires a type other than ITEM_RECORD. */
void *item_value(const struct item *item);

/* See item_class.logical_size. The item's includes its key and its value. */
uint64_t keyspace_logical_size(const struct storages *storages, const struct item *item);
uint64_t keyspace_value_logical_size(const struct storages *storages, enum item_type type,
                                     const void *value);
uint64_t keyspace_surplus(const struct storages *storages, const struct item *item);

/* --- changing (LOG commands only) ------------------------------------------------------------ */

/* Creates the key, which must be absent, with this aggregate value; the keyspace owns it now. An
 * expired item under this key is deleted first (as after keyspace_find gave NULL). */
struct item *keyspace_add(struct command_call *call, struct bytes key, enum item_type type,
                          void *value);
/* Puts a value under the key, absent or present, in its array position (SAFETY 25); an old value
 * of any type is destroyed; the deadline is removed. */
struct item *keyspace_put(struct command_call *call, struct bytes key, enum item_type type,
                          void *value);
/* Deletes; false if absent. */
bool keyspace_delete(struct command_call *call, struct bytes key);
/* Deletes an item found before: an aggregate that became empty. */
void keyspace_delete_item(struct command_call *call, struct item *item);
/* Sets or (no_deadline) removes the deadline; the item may move: the new address is returned. */
struct item *keyspace_set_deadline(struct command_call *call, struct item *item,
                                   struct deadline deadline);

/* Says that the item's value has holes (table_remove_leaving_hole): its class's fill_holes is
 * called at the end of the atomic unit, a command or a MULTI group (SAFETY 25). */
void keyspace_note_holes(struct command_call *call, struct item *item);
/* The same for a type that counts the holes that the command has left. */
void keyspace_note_new_holes(struct command_call *call, struct item *item, uint32_t count);

/* Notes a change: `event` is the keyspace event's name ("hset"), one of events.c; `detail` a number
 * that the command computed (new size, new sum, hash of new bytes that are not its arguments: those
 * are covered by the hash of the batch). Command, event and detail enter the rolling digest. Called
 * once per changed key and event by the command. */
#define EVENT_NONE "" /* Redis says nothing of this change */
void keyspace_changed(struct command_call *call, struct bytes key, const char *event,
                      uint64_t detail);
/* Likewise, of something that WATCH and client-side caches do not count as a change of the key, as
 * in Redis: what the groups of a stream remember. */
void keyspace_changed_within(struct command_call *call, struct bytes key, const char *event,
                             uint64_t detail);
/* Destroys an aggregate value that stands under no key: a large one in pieces. */
void keyspace_release_value(struct storages *storages, enum item_type type, void *value);

/* Whether the call runs inside storages_run_from_source(). */
bool command_is_from_source(const struct command_call *call);
/* Whether another server has run the command already: it comes from an AOF or from the source. It
 * must have the same result here, so checks that only protect clients do not apply. */
bool command_is_replayed(const struct command_call *call);

/* The highest feature level that the call may use. */
uint32_t command_level(const struct command_call *call);
/* Whether the call may use the features of this level. A new option of an existing command checks
 * this where it is parsed, and otherwise returns the error that older nodes return. */
bool command_has_level(const struct command_call *call, enum storages_level level);
