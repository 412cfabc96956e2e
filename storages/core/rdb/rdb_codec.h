/* rdb_codec.h: how values stand in RDB files: a row for each type, in a file of the type's own, and
 * all of them in storages/types.c. Snapshots, imports, DUMP and RESTORE use them alike.
 *
 * A row knows nothing of files: it puts a value into an rdb_output element by element, and takes it
 * out of an rdb_input step by step. */
#pragma once

#include "base/packed.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/rdb/rdb_input.h"
#include "storages/core/rdb/rdb_module.h"
#include "storages/core/rdb/rdb_output.h"
#include "storages/core/rdb/rdb_version.h"

struct command_call;
struct storages;
struct storages_settings;

/* Elements of collections are at most this large, bytes: every type can hold them. */
enum { RDB_ELEMENT_MAX = 1 << 30 };

/* --- writing ---------------------------------------------------------------------------------- */

/* What the head of a hash with field deadlines said; zeroed for other hashes. */
struct rdb_map_head {
    int64_t earliest_ms; /* wall time */
    uint8_t traits;      /* rdb_map_deadlines.h */
};

/* Where in a value its writer is. All is 0 at the beginning; then it is the writer's own. Where
 * elements have positions, `at` is 1 + that of the next one. */
struct rdb_walk {
    uint64_t at;
    const void *place, *owners[2];
    uint32_t index, group;
    size_t entry_bytes;   /* of a packed list's current entry that have been written */
    uint8_t payload_type; /* for DUMP: the enum rdb_type that is being written; 0 in files */
    struct rdb_map_head map;
};

/* What follows the blocks of a value in an open snapshot, as numbered sections that may be put out
 * in any order. Numbers may be left out. */
struct rdb_sections {
    struct rdb_output *output;
    /* Around each section. These may not change the value. */
    void (*begin)(struct rdb_sections *sections, uint32_t number);
    void (*end)(struct rdb_sections *sections);
};

/* A view of that part of a value. The value puts out each section before it changes. */
struct rdb_section_view {
    /* Puts out some more sections, and sets *done: those below it have all been put out. Returns
     * false if none is left. */
    bool (*next)(struct rdb_section_view *view, uint32_t *done);
    void (*close)(struct rdb_section_view *view);
};

/* The conversion of a file for a server that lacks some of our formats: snapshot/rdb_convert.h. */
struct rdb_downgrade {
    const struct storages *storages;
    struct rdb_output *output;
    bool is_for_valkey, is_for_redis_8; /* otherwise for Redis 7.0 */
    int64_t now_ms;                     /* wall time */
    /* Writes the key of the current value, with this enum rdb_type. */
    void (*put_key)(struct rdb_downgrade *downgrade, uint8_t type);
    uint64_t lost_expiries;  /* out: elements that never expire in the output */
    uint64_t reduced_values; /* out: values with state that the target does not know */
};

/* --- reading ---------------------------------------------------------------------------------- */

/* Work (work.h) that can grow much faster than the bytes that are read. */
struct rdb_work {
    uint64_t done, max;
};

/* A value on its way from the file. */
struct rdb_loader {
    struct rdb_input *input;
    struct storages *storages; /* settings and hash seed */
    bool literal;              /* in the file's form; else in the one that settings ask for */
    bool has_log_times;        /* written with an offset_ms of 0: slot_transfer.h */
    struct rdb_source source;  /* format version and feature level */
    int64_t now_ms;            /* of an import: hash fields that expire by then are left out */
    struct rdb_work *work;     /* NULL: unlimited */
    const struct rdb_codec *codec;
    const struct rdb_form *form;
    enum rdb_progress (*step)(struct rdb_loader *loader); /* what comes next */

    void *value;         /* in the making; of the type's class, which destroys it after an error */
    struct bytes text;   /* a record's, lent by the input */
    uint64_t left[3];    /* elements to come, and elements of these */
    void *parts[2];      /* of the value: what the next steps add to */
    struct buffer name;  /* of a field or member, until the rest of it is there */
    struct buffer slots; /* rdb_validate.h */
    uint32_t guessed_deadlines;  /* of hash fields, until their kinds are known */
    uint32_t packed_size;        /* from the key's AUX field, or 0: rdb_long_packed.h */
    struct packed_filler filler; /* of such a value's list, if the file has it pair by pair */
    void *state;                 /* more of the codec's own; NULL or freed with `destroy_state` */
    void (*destroy_state)(void *state);
};

/* Takes one thing from the input, or nothing if it is not all there (RDB_NEED_MORE), and says by
 * loader->step what comes next, if that is another step. RDB_DONE when the value is complete. */
typedef enum rdb_progress rdb_step(struct rdb_loader *loader);

/* One number of the file's types, as enum rdb_type has them. */
struct rdb_form {
    uint8_t type;
    bool is_ours; /* what rdb_write.h writes; others are only read */
    /* The first step behind the key. NULL: the number of elements, which goes into left[0], then
     * codec->create(), then `element`. */
    rdb_step *begin, *element;
    uint8_t packed;              /* enum rdb_packed_kind, where it has such lists */
    bool is_valkey;              /* Valkey's meaning of a number from RDB_FIRST_DIVERGING_TYPE on */
    uint32_t level;              /* the level that RESTORE needs; 0: see first_levels.h */
    struct rdb_module_id module; /* with RDB_MODULE_2. The first step starts after this id. */
};

/* --- the row ---------------------------------------------------------------------------------- */

struct rdb_codec {
    enum item_type type;
    /* Which form a value is written in. Here and below a record's value is its item. */
    enum rdb_type (*form_of)(const void *value);
    /* The same for DUMP, which has no AUX fields. NULL: as in files. */
    enum rdb_type (*payload_form_of)(const struct storages *storages, const void *value);
    /* Puts the next element, with as many calls of rdb_put_…() as it takes; true: it was the last.
     * What the file's digest has of the value is gathered on the way, by rdb_put_element() and
     * rdb_mix(), and must be what the class's digest() says. DUMP can run in the middle of a
     * transaction or script, so the value's table may have holes: they put out nothing. */
    bool (*write)(struct rdb_output *output, const void *value, struct rdb_walk *walk);

    /* The bytes of a value that is a single packed allocation, else 0. write() keeps no pointer
     * into such a value. NULL: the type has no such encoding. */
    uint32_t (*packed_size)(const void *value);

    /* For types whose class has view_blocks: one block of those, which are the first elements; and
     * walk->at when all blocks, or all elements of a table, are done, if something else follows. */
    void (*write_block)(struct rdb_output *output, const void *block);
    uint64_t behind_blocks;
    /* In place of `behind_blocks`, if what follows can be too large to be copied at once. */
    struct rdb_section_view *(*view_sections)(void *value, struct rdb_sections *sections);

    /* For DUMP, whose answer has to be equal on all nodes: a value of its own with the same
     * contents, if how the value came about would show otherwise; the type's class destroys it.
     * NULL: it does not. */
    void *(*recut)(const void *value, const struct storages_settings *settings);

    /* For a type whose form only Hamok loads: replies to a DUMP that only this node runs, with
     * Redis's form or an error. Returns false if DUMP is to reply with ours. Otherwise NULL. */
    bool (*reply_local_dump)(struct command_call *call, const struct item *item);

    /* The lowest RDB version that holds all values of this type. It must not walk the keyspace.
     * NULL: RDB_VERSION. A DUMP payload gets its version from its type (rdb_version.h). */
    unsigned (*file_version)(const struct storages *storages);

    /* Applies one field that write() put with rdb_put_extra() to loader->value, which is complete
     * otherwise. Imports call it too. False if the field is corrupt. NULL: the type has none. */
    bool (*read_extra)(struct rdb_loader *loader, struct bytes extra);

    /* Counts what a conversion loses of the value. If the target cannot load what write() puts,
     * this also writes the key and the value, or leaves them out, and returns true. NULL: every
     * target loads the whole value. */
    bool (*downgrade)(struct rdb_downgrade *downgrade, const void *value);

    /* The first step of a form without `element` expands a packed value into a hash table. */
    bool unpacks_to_table;
    /* RDB_ELEMENT_MAX applies in our own files too. Otherwise these may have up to 2 GiB. */
    bool limits_elements;

    const struct rdb_form *forms; /* the first one has the level of the type itself */
    uint32_t form_count;
    /* An empty value for so many elements. */
    void *(*create)(const struct rdb_loader *loader, uint64_t count);
    bool (*is_empty)(const void *value); /* such a key is left out; NULL: there may be empty ones */
};

const struct rdb_codec *rdb_codec_of(const struct storages *storages, enum item_type type);
/* By enum rdb_type, and for RDB_MODULE_2 also by `module`, which is NULL until the id has been
 * read. Returns NULL if no codec reads that. */
const struct rdb_codec *rdb_codec_reading(const struct storages *storages, struct rdb_source source,
                                          uint8_t type, const struct rdb_module_id *module,
                                          const struct rdb_form **form);
/* The lowest RDB version that holds all values of the storages. */
unsigned rdb_file_version(const struct storages *storages);

static inline const void *rdb_value_of(const struct item *item) {
    return item_type_of(item) == ITEM_RECORD ? (const void *)item : item_aggregate(item);
}

static inline uint32_t rdb_packed_size(const struct rdb_codec *codec, const struct item *item) {
    return codec->packed_size == NULL ? 0 : codec->packed_size(rdb_value_of(item));
}

/* --- for whoever reads ------------------------------------------------------------------------ */

/* From behind the key on. */
void rdb_loader_begin(struct rdb_loader *loader, const struct rdb_codec *codec,
                      const struct rdb_form *form);
/* The same for an input that has the whole value: finds the codec for this enum rdb_type, and reads
 * the id of a module to do so. False if there is none. */
bool rdb_loader_begin_type(struct rdb_loader *loader, uint8_t type) MUST_USE;
/* The item, with room for a deadline if the flags say so; the loader is ready for the next value.
 */
struct item *rdb_loader_item(struct rdb_loader *loader, struct bytes key, unsigned flags,
                             enum item_text kind);
/* What the writer has added to the times that count in log time. */
int64_t rdb_loader_offset_ms(const struct rdb_loader *loader);
bool rdb_loader_is_empty(const struct rdb_loader *loader);
void rdb_loader_drop(struct rdb_loader *loader); /* the value in the making, if there is one */
void rdb_loader_clear(struct rdb_loader *loader);

/* Counts work. False if that reaches the limit, and the step must fail. */
bool rdb_loader_try_work(struct rdb_loader *loader, uint64_t units) MUST_USE;

/* A step: the number of elements, as for a form without `begin`. */
enum rdb_progress rdb_read_count(struct rdb_loader *loader);
/* As rdb_read_string() and rdb_read_string_with(), for elements: no larger than every type can hold
 * them. */
enum rdb_progress rdb_read_element(struct rdb_loader *loader, struct bytes *string);
enum rdb_progress rdb_read_element_with(struct rdb_loader *loader, size_t spare,
                                        struct bytes *string);

/* --- single values ---------------------------------------------------------------------------- */

/* One value alone, type first, as DUMP has it in front of its version and sum: compressed where
 * that helps, whatever the node's settings are. */
void rdb_write_value(const struct storages *storages, const struct item *item, struct buffer *out);
/* Skips the prefix if the input continues with it. */
bool rdb_skip_prefix(struct rdb_input *input, struct bytes prefix);
/* Applies the fields of rdb_put_extra() that follow a complete value. False if one is corrupt. */
bool rdb_loader_read_extras(struct rdb_loader *loader);
/* An item with this key and no deadline, which is the caller's. NULL if the bytes are anything else
 * than one value that is not empty. They are read as RDB_VERSION_NEWEST at LEVEL_NEWEST. */
struct item *rdb_read_value(struct storages *storages, struct bytes key, struct bytes bytes);
/* The same; also NULL, with *is_too_large set, if reading would take more than `room` bytes. It
 * also fails when `work`, which may be NULL, reaches its limit. */
struct item *rdb_read_value_within(struct storages *storages, struct rdb_source source,
                                   struct bytes key, struct bytes bytes, uint64_t room,
                                   struct rdb_work *work, bool *is_too_large);
