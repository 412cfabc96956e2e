/* state.h: the inside of struct storages, shared by the files that make it up: life.c, run.c,
 * log_time.c, garbage.c, digest.c, databases.c (items), keys.c and record.c (their commands). */
#pragma once

#include "base/table.h"
#include "storages/core/acl/users.h"
#include "storages/core/effects/encoder.h"
#include "storages/core/effects/feeds.h"
#include "storages/core/keyspace/catalog.h"
#include "storages/core/keyspace/deadlines.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/view_hooks.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/scripts/libraries.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/structures/database_set.h"
#include "storages/core/structures/edit_history.h"
#include "storages/core/structures/meter.h"
#include "storages/core/structures/module_names.h"
#include "storages/core/structures/pause.h"
#include "storages/core/structures/renamed_commands.h"
#include "storages/core/structures/restore_state.h"
#include "storages/core/structures/ring.h"
#include "storages/core/structures/settings.h"
#include "storages/core/structures/stamps.h"
#include "storages/core/structures/unit_progress.h"
#include "storages/core/structures/watch_ring.h"
#include "storages/core/structures/work_counter.h"
#include "storages/core/subscribers/outbox.h"

struct cut_state;
struct key_observer;
struct label_index;
struct query_profile;
struct rdb_reader;
struct schema_set;
struct search_host;
struct search_indexes;
struct shard_state;
struct slot_index;

/* See field_schedule.h. */
struct field_schedule { /* zeroed: empty */
    struct deadline_heap heaps[2];
    uint32_t hashes; /* in either heap */
};

struct database {
    struct table *table; /* of struct item */
    struct deadlines spans, dates;
    struct field_schedule fields;
    uint32_t module_keys[MODULE_COUNT]; /* by the position of the bit in enum module */
    struct label_index *labels;         /* node-local; NULL until storages_label_index() */
};

/* The heap that the item, which has a deadline, stands in. */
static inline struct deadlines *database_deadlines(struct database *database,
                                                   const struct item *item) {
    return item->has_date ? &database->dates : &database->spans;
}

/* What no command can reach any more and is freed piece by piece: a value, or a whole database,
 * whose items are worked off from the end of its table; or the bytes of a large string. */
struct garbage {
    const struct item_class *class; /* of `value`; NULL: that is a string's bytes, if it is there */
    void *value;
    struct database database;
    uint32_t remaining; /* positions of its table below this are still to be freed; or chunks */
};

/* A key whose value was said to have holes. Followed by the key's bytes. */
struct noted_key {
    uint64_t key_size;
    uint64_t db;
};

struct storages {
    struct view *view; /* NULL: nobody reads what was; its owner's */
    int64_t now_ms;
    int64_t offset_ms; /* wall time less log time */
    uint32_t level;
    uint32_t offset_changes; /* local to this process; for the model replica of the tests */
    struct database_set spanned, dated;       /* databases that may have such deadlines */
    struct database_set with_field_deadlines; /* likewise */
    uint64_t rolling_digest;
    struct pause pause;
    struct meter meter;
    struct unit_progress unit;
    struct waiters *waiters;            /* owned */
    struct loans *loans;                /* owned */
    struct waiters *followers;          /* node-local: of XREAD with BLOCK; owned */
    bool is_waited_for;                 /* by anybody, for anything */
    bool tells_changes;                 /* node-local: letters say which keys change */
    bool unit_serves;                   /* something has come to be that somebody waits for */
    bool listening;                     /* somebody may want to hear of changed keys: events.h */
    struct key_observer *observer;      /* node-local; borrowed; key_change.h */
    struct database_set unit_databases; /* whose tables may have holes */
    struct buffer unit_noted;           /* struct noted_key with bytes, one behind the other */
    uint64_t unit_holes;                /* left in tables since the holes were last filled */
    struct buffer garbage;              /* of struct garbage, a stack */
    bool view_has_kept_data;            /* the open view has taken over deleted data */
    uint64_t hash_seed;                 /* node-local */
    struct slot_index *slot_index;      /* of database 0, in cluster mode; node-local; owned */
    struct shard_state *shards;         /* NULL unless the group has met another one; owned */
    uint32_t planted_shards;            /* enum shard_planted */
    struct field_names_pool *names;     /* of maps; node-local; owned */
    struct buffer
        other_names; /* of struct field_names_pool *: maps among the garbage still have them */
    struct emitter *emitter; /* subscribers; owned */
    struct outbox outbox;    /* what they are told when the unit ends */
    struct watch_ring touches;
    struct scripts scripts;
    int64_t script_time_us; /* script_clock.h: the last time that a script saw in the log, or 0 */
    struct stopped_units stopped_units;
    struct ledgers ledgers;
    struct libraries libraries;
    struct users users;
    struct edit_history edits[EDIT_SCOPES];
    void *region; /* for the engine; lent */
    struct script_watch script_watch;
    void *engine; /* runs scripts; node-local */
    void (*destroy_engine)(void *engine);
    struct work work;
    struct effects effects;
    struct feeds feeds;
    /* While effects are on: the calls of keyspace_changed(), and whether the running command has
     * called effect_open(). */
    uint64_t change_count;
    bool has_own_effect;
    struct storages_settings settings;
    struct renamed_commands renamed_commands;
    struct key_usage access;
    struct stamps stamps;
    bool runs_source; /* inside storages_run_from_source() */
    bool runs_valkey; /* the running command comes from a Valkey's stream or append-only file */
    struct source_state source;
    struct restore_state restore;
    /* Node-local, while storages_loads_file(): its reader, and the function that frees it. */
    struct rdb_reader *source_reader;
    void (*destroy_source_reader)(struct rdb_reader *reader);
    struct module_names source_skipped_modules; /* node-local: for the server log */
    struct schema_set *schemas; /* the definitions of search indexes, or NULL; owned */
    bool indexes_follow_writes; /* may be true without need: catalog.note_indexed_write */
    /* Node-local: the contents of those indexes, or NULL, and the function that frees them. */
    struct search_indexes *indexes;
    void (*destroy_indexes)(struct search_indexes *indexes);
    struct ring busy_graphs, large_graphs; /* node-local: search/index/key_graphs.h */
    struct search_host *search_host;       /* node-local; borrowed; may be NULL */
    struct query_profile *query_profile;   /* node-local; NULL unless FT.PROFILE is running */
    struct cut_state *cuts;                /* NULL until the first CLUSTER BACKUP; owned */
    const struct storages_catalog *catalog;
    const struct view_hooks *view_hooks;   /* set while `view` is not NULL */
    struct storages_statistics statistics; /* node-local */
    uint64_t loaded_keys; /* node-local: of the RDB file that was last read into it */
    bool flushed_keys;    /* node-local: a flush has deleted keys; the caller resets it */
    /* The first `databases_allocated` (node-local; never decreases) own a table. The others share
     * `no_keys`, which stays empty because storages_run() refuses to put keys there. */
    unsigned databases_allocated;
    struct table *no_keys;
    struct database databases[STORAGES_DATABASES_MAX];
};

/* For storages_create(). The catalog must outlive the storages. */
struct storages *storages_create_with(const struct storages_catalog *catalog, uint64_t hash_seed);
/* Settings that stand in other places too have changed. */
void storages_follow_settings(struct storages *storages);
/* Turns the index of keys by slot on or off, in constant time. Keys that exist already are indexed
 * later, by storages_build_slot_index(). */
void storages_index_slots(struct storages *storages, bool is_on);
/* Starts the index anew, if it is on: call when database 0 has got another table. */
void storages_reset_slot_index(struct storages *storages);
/* Moves the index of `from`, which may be `storages`, to the garbage of `storages`. */
void storages_discard_slot_index(struct storages *storages, struct storages *from);
/* For imports: raises the `databases` setting, if necessary, so that database `db` exists. */
void storages_include_database(struct storages *storages, uint8_t db);
/* Frees the reader of a full sync, if there is one. */
void storages_drop_source_reader(struct storages *storages);

/* Whether storages_read_only_error() has a text. */
static inline bool storages_is_read_only(const struct storages *storages) {
    return source_is_followed(&storages->source) || storages->restore.phase != RESTORE_NONE;
}

/* Whether only a source or a file may change keys, so that none expires and no feed grows. */
static inline bool storages_is_copy(const struct storages *storages) {
    return source_is_followed(&storages->source) || storages->restore.phase == RESTORE_LOADING;
}
/* Creates the index when it is first needed. */
struct label_index *storages_label_index(struct storages *storages, uint8_t db);
/* An empty table for a database. */
struct table *storages_create_table(const struct storages *storages);
void storages_add_garbage(struct storages *storages, const struct garbage *garbage);
/* The bytes of a string that is gone; in pieces, if they are many. */
void storages_release_text(struct storages *storages, char *text, size_t size);
/* The row of a type that is not ITEM_RECORD. */
static inline const struct item_class *storages_class(const struct storages *storages,
                                                      enum item_type type) {
    const struct storages_catalog *catalog = storages->catalog;
    CHECK(type < catalog->type_count && catalog->types[type].class != NULL);
    return catalog->types[type].class;
}

/* The enum module that the item's type belongs to, or 0. */
static inline unsigned storages_module_of(const struct storages *storages,
                                          const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) return 0;
    return storages_class(storages, item_type_of(item))->module;
}

/* --- for the commands on keys and records; LOG only, where they change something ----------------
 */

/* The item under the key, expired or not. */
struct item *keyspace_physical(const struct storages *storages, uint8_t db, struct bytes key);
/* By the log's time. */
bool keyspace_has_expired(const struct storages *storages, const struct item *item);
/* Whether a command may see it; a READ notes the deadline (command_call.deadline_met_ms). */
bool keyspace_item_is_live(struct command_call *call, const struct item *item);

/* Puts a record under the key, absent or present, in its array position. The deadline is removed
 * unless `keep_deadline`. `value` must not lie in the keyspace. */
struct item *keyspace_put_record(struct command_call *call, struct bytes key, struct bytes value,
                                 bool keep_deadline);
/* Change a record found before: item.h's functions, with table and deadlines told. */
struct item *keyspace_set_text(struct command_call *call, struct item *item, struct bytes value,
                               enum item_text kind);
/* Like keyspace_set_text() with ITEM_TEXT_RAW, but takes an allocated block instead of copying. */
struct item *keyspace_take_text(struct command_call *call, struct item *item, char *block,
                                size_t size);
struct item *keyspace_set_integer(struct command_call *call, struct item *item, int64_t value);
struct item *keyspace_resize_text(struct command_call *call, struct item *item, size_t size,
                                  char **text);
/* The same, for who will write into no more than this range of the text, and behind its old end. */
struct text_range {
    size_t offset, size;
};
struct item *keyspace_edit_text(struct command_call *call, struct item *item, size_t size,
                                struct text_range range, char **text);

/* Moves an item's value and deadline under another key, perhaps in another database; what stood
 * there is destroyed and its array position kept. The old key is gone afterwards. */
void keyspace_move(struct command_call *call, struct item *item, uint8_t db, struct bytes key);
/* Puts a copy of the item's value and deadline there; what stood there is destroyed. */
void keyspace_copy(struct command_call *call, const struct item *item, uint8_t db,
                   struct bytes key);
/* Puts an item that was made elsewhere, without a deadline in it, under its key; what stood there
 * is destroyed. */
void keyspace_restore(struct command_call *call, struct item *item, struct deadline deadline);
void keyspace_flush(struct command_call *call, uint8_t db);
/* Call once after keyspace_flush() of one or several databases. */
void keyspace_end_flush(struct command_call *call);
void keyspace_swap(struct command_call *call, uint8_t a, uint8_t b);

/* Puts a new item behind all others; a deadline, if it has room for one, is set in it already. The
 * hash is storages_key_hash() of its key. False if its key is there. Notes nothing in the rolling
 * digest: for files. */
bool keyspace_load(struct storages *storages, uint8_t db, struct item *item, uint64_t hash);

/* The full digest in parts, for whoever walks everything anyway: begin, then each database in turn
 * with its size and its items in array order, mixed by hash_chain(), then end. */
uint64_t storages_digest_begin(const struct storages *storages);
uint64_t storages_digest_end(const struct storages *storages, uint64_t digest);
/* The same from what stood there: waiters_digest() and emitter_digest(). */
uint64_t storages_digest_tail(uint64_t digest, uint64_t waiters, uint64_t emitter);
/* Of all contents of the item, in order; and what that begins with: key, type and deadline. */
uint64_t keyspace_item_digest(const struct storages *storages, const struct item *item);
uint64_t keyspace_key_digest(const struct item *item);
/* Detaches what could be freed in one go too slowly, frees the rest. */
void keyspace_release(struct storages *storages, struct item *item);
/* Deletes a hash whose last field has expired, with the event "del". */
void keyspace_delete_emptied(struct storages *storages, uint8_t db, struct item *item);
/* Deletes an item that has expired. */
void keyspace_expire_item(struct storages *storages, uint8_t db, struct item *item);
