/* rdb_read.h: storages from a Redis RDB file, fed in pieces of any size.
 *
 * Two modes:
 *   RDB_LITERAL  a file of rdb_write.h: everything as it was, array order, encodings, expired keys
 *                and log time included. A file that does not reproduce its full digest is damaged;
 *                one without a digest is refused.
 *   RDB_IMPORT   any dump.rdb of Redis or Valkey in a version of rdb_version.h, and ours:
 * keys in the order of the file, encodings by the storages' own settings, hamok's AUX fields
 * ignored. As a Redis master does, keys that have expired and empty collections are left out. Equal
 * files and options give equal storages on every node.
 *
 * Nothing in the file is trusted: each length, count, back-link and order is checked, a key or
 * member that comes twice is an error, and so is what this version has no type for (arrays,
 * the keys and data of a module that no codec names). RDB_IMPORT skips a module's AUX record that
 * has no data. It loads the definitions of search indexes (index_record.h). Memory is bounded by
 * what has been fed, whatever a length in the file claims: a reader holds one short string or
 * packed list at a time beside the storages. A long string becomes the block of its element.
 *
 * Pure. The reader fills storages that the caller created and that are empty; while it does, and
 * after an error, they are good for storages_destroy() only. */
#pragma once

#include "base/bytes.h"
#include "base/error.h"
#include "storages/core/structures/module_names.h"
#include "storages/core/structures/setting_rows.h"

struct item;
struct storages;

enum rdb_mode { RDB_LITERAL, RDB_IMPORT };

struct rdb_read_options {
    struct storages *storages; /* lent until rdb_reader_destroy() */
    enum rdb_mode mode;
    int64_t now_ms;       /* RDB_IMPORT: keys whose deadline is not after this are left out */
    uint64_t bytes_total; /* size of the file if known, else 0: bounds what is set up in advance */
    bool goes_on;         /* something else stands behind the end: rdb_reader_rest() */
    /* RDB_IMPORT: our AUX fields for the level, users, feeds and settings are kept as pairs. */
    bool keeps_configuration;
    bool keeps_shards; /* RDB_IMPORT: the storages get the shard state, if the file has one */
    /* RDB_IMPORT into a running cluster: the feature level whose formats are accepted (0: the
     * newest), and whether expiry times stay absolute. */
    uint32_t level;
    bool has_absolute_expiry;
    /* RDB_IMPORT: lent elements (loans.h) are left out, because a replication stream follows that
     * has their return. Otherwise they are imported into their keys. */
    bool omits_loans;
    bool is_relaxed; /* RDB_IMPORT: see struct rdb_source */
    /* RDB_IMPORT, optional: is lent each key in turn, and the storages keep none. */
    void (*visit)(void *context, uint8_t db, const struct item *item);
    /* RDB_IMPORT: the types of these built-in modules (enum module) count as unknown. */
    unsigned excluded_modules;
    /* RDB_IMPORT, optional: the keys and data of modules are reported here and left out, instead of
     * being refused. `key` is NULL for an AUX record. */
    void (*drop)(void *context, const char *module, uint8_t db, const struct bytes *key);
    /* With `drop`, optional: gets each search index that is left out; see index_refusal. */
    void (*drop_index)(void *context, struct bytes name, struct bytes problem);
    void *context;
    struct growth_watch *watch; /* lent, and notified before strings are loaded; may be NULL */
};

struct rdb_reader; /* Opaque. */

struct rdb_reader *rdb_reader_create(const struct rdb_read_options *options);
void rdb_reader_destroy(struct rdb_reader *reader); /* NULL is allowed. */

/* Takes the next bytes of the file. Errors are final, with a text in rdb_reader_error():
 *   ERROR_VERSION    a newer format, or a type that this version does not have
 *   ERROR_FOREIGN    RDB_LITERAL: no file of ours
 *   ERROR_CHECKSUM   the CRC at the end differs
 *   ERROR_DAMAGED    RDB_LITERAL: the full digest differs
 *   ERROR_MALFORMED  anything else, bytes behind the end included */
enum error rdb_reader_feed(struct rdb_reader *reader, struct bytes bytes) MUST_USE;
/* To be called when there are no more bytes: ERROR_TRUNCATED unless the file is complete. */
enum error rdb_reader_end(struct rdb_reader *reader) MUST_USE;
/* Whether the file has been read to its end and everything in it was found right. */
bool rdb_reader_is_complete(const struct rdb_reader *reader);
/* For a complete file: whether it needs LEVEL_OF_REDIS_8, because of its version or because it has
 * field expiry. The releases before that level refuse exactly these files. */
bool rdb_reader_is_of_redis_8(const struct rdb_reader *reader);
/* For a complete file: whether its writer had the replies of Redis 7.0 or older. `version` gets the
 * redis-version that goes with them. */
bool rdb_reader_has_old_replies(const struct rdb_reader *reader, enum redis_version *version);
bool rdb_reader_writer_is_valkey(const struct rdb_reader *reader);
/* Whether the file names a writer that runs commands as Redis 7.2 and later do, which includes
 * Valkey. Below LEVEL_OF_VALKEY_SOURCE only `redis-ver` is read, which Valkey 8 and 9 omit. */
bool rdb_reader_writer_is_newer(const struct rdb_reader *reader, uint32_t level);
/* With goes_on, when the file is complete: what was fed beyond its end. Lent until the next call.
 */
struct bytes rdb_reader_rest(const struct rdb_reader *reader);
/* What was wrong and at which byte, e.g. "byte 1234, key "x": …"; "" without error. Lent. */
const char *rdb_reader_error(const struct rdb_reader *reader);
/* After an error: the option with which the reader would have got past it. */
enum rdb_remedy {
    RDB_REMEDY_NONE,
    RDB_REMEDY_DROP_MODULES,
    RDB_REMEDY_RELAX_VERSION,
    RDB_REMEDY_KEEP_MODULE, /* only with `excluded_modules` */
    RDB_REMEDY_SAVE_AGAIN,  /* dropping works too, but a newer Redis can convert the value */
    RDB_REMEDY_SAVE_PLAIN,  /* Valkey has compressed the whole file */
    /* No option helps with these two: the data must change on the source. */
    RDB_REMEDY_DELETE_KEY,
    RDB_REMEDY_AVOID_OPCODE,
};
#define RDB_DELETE_KEY_TEXT                                                                        \
    "on the source, delete all keys of this type or store them as ordinary types. If it has no "   \
    "such key, the file is corrupt"
#define RDB_AVOID_OPCODE_TEXT                                                                      \
    "on the source, stop using the feature that writes it, such as hash templates in Redis 8.10, " \
    "and rewrite its keys with ordinary commands. If it uses no new feature, the file is corrupt"
#define RDB_SAVE_PLAIN_TEXT                                                                        \
    "for a plain dump, run CONFIG SET rdbcompression yes and SAVE on a Valkey that has this data"
#define RDB_SAVE_AGAIN_TEXT                                                                        \
    "to keep time series of Redis Stack 7.2 or older, load the data into Redis 8 with its "        \
    "modules, run SAVE, and use that dump"
enum rdb_remedy rdb_reader_remedy(const struct rdb_reader *reader);
/* Whether Hamok wrote the file. This is known after its first five AUX fields. */
bool rdb_reader_is_ours(const struct rdb_reader *reader);

/* The AUX fields that are not hamok's own, in the order of the file, Redis's included. Those at the
 * head are all known once rdb_reader_head_is_read(): to look at a file's head, feed its beginning.
 * Lent until the next call of feed or destroy. At most 64 MiB of them are kept: more is an error.
 */
bool rdb_reader_head_is_read(const struct rdb_reader *reader);
uint32_t rdb_reader_pair_count(const struct rdb_reader *reader);
void rdb_reader_pair(const struct rdb_reader *reader, uint32_t index, struct bytes *name,
                     struct bytes *value);
/* The first with this name; false if there is none. */
bool rdb_reader_find_pair(const struct rdb_reader *reader, struct bytes name, struct bytes *value);

/* Progress and what was left out. */
struct rdb_read_statistics {
    uint64_t bytes;                      /* of the file */
    uint64_t keys;                       /* loaded */
    uint64_t keys_expired;               /* left out by RDB_IMPORT */
    uint64_t keys_empty;                 /* likewise */
    struct module_names skipped_modules; /* whose AUX records had no data */
    uint8_t modules;                     /* bits of enum module: the file has data of these */
    /* RDB_IMPORT without `keeps_shards` and `level`: a shard wrote the file, and did not have this
     * many slots. */
    uint32_t missing_slots;
    unsigned unknown_version; /* the file's version if rdb_version_is_unknown(), otherwise 0 */
};
struct rdb_read_statistics rdb_reader_statistics(const struct rdb_reader *reader);
/* The size of a string that is arriving, unless its memory is allocated already. Otherwise 0. */
uint64_t rdb_reader_pending_bytes(const struct rdb_reader *reader);
