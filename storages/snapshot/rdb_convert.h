/* rdb_convert.h: rewrites any RDB file that we can import into one that Valkey or Redis loads.
 *
 * Valkey refuses Redis's type for hashes with field expiry, and Redis 7.0 has no field expiry.
 * Redis 8 needs the links of vector sets. The input is converted key by key, so memory depends on
 * the largest value and not on the file. Keys, their expiry and function libraries are kept, and
 * search indexes on request. Users, settings and eviction data are not.
 *
 * Pure. */
#pragma once

#include "base/buffer.h"
#include "storages/snapshot/rdb_read.h"

struct storages;
struct vector_kernels;

enum rdb_target { RDB_FOR_VALKEY, RDB_FOR_REDIS_7_0, RDB_FOR_REDIS_8 };

struct rdb_convert_options {
    enum rdb_target target;
    int64_t now_ms; /* wall time: keys and fields that expired by then are left out */
    /* Empty; lent until rdb_converter_destroy(). At the end it has the input's search indexes. */
    struct storages *storages;
    /* enum module. The keys of the others are refused or dropped; indexes are left out. */
    unsigned kept_modules;
    /* As in struct rdb_read_options. */
    bool is_relaxed;
    void (*drop)(void *context, const char *module, uint8_t db, const struct bytes *key);
    void (*drop_index)(void *context, struct bytes name, struct bytes problem);
    /* Called about ten times a second while a vector set is linked. Both may be NULL. */
    void (*note_linking)(void *context, struct bytes key, uint64_t linked, uint64_t count);
    const struct vector_kernels *kernels;
    void *context;
};

struct rdb_converter; /* Opaque. */

struct rdb_converter *rdb_converter_create(const struct rdb_convert_options *options);
void rdb_converter_destroy(struct rdb_converter *converter); /* NULL is allowed. */

/* Takes the next bytes of the input and appends to `out`. After false, rdb_converter_error() has
 * the reason and the offset, and the output must be discarded. */
bool rdb_converter_feed(struct rdb_converter *converter, struct bytes bytes,
                        struct buffer *out) MUST_USE;
/* The input has ended: appends the rest of the output. */
bool rdb_converter_end(struct rdb_converter *converter, struct buffer *out) MUST_USE;
const char *rdb_converter_error(const struct rdb_converter *converter);
enum rdb_remedy rdb_converter_remedy(const struct rdb_converter *converter);

struct rdb_convert_statistics {
    uint64_t keys;            /* written */
    uint64_t field_expiries;  /* dropped: these fields never expire in the output */
    uint64_t reduced_streams; /* their IDMP data or NACK state is unknown to the target */
    uint64_t module_keys;     /* dropped */
    struct module_names skipped_modules; /* whose AUX records had no data */
    uint32_t missing_slots;              /* if the input is the file of one shard */
    unsigned unknown_version;            /* as in struct rdb_read_statistics */
};
struct rdb_convert_statistics rdb_converter_statistics(const struct rdb_converter *converter);
