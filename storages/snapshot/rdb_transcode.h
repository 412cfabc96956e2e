/* rdb_transcode.h: rewrites a snapshot for a replica that cannot load it as it is.
 *
 * Valkey loads every type that a snapshot has, except for hashes with field expiry. So those are
 * rewritten field by field, AUX fields are dropped, and all other bytes are copied. For Redis, each
 * vector set is loaded, linked and written instead. No other value is held in memory, decoded or
 * validated: for files from elsewhere, use rdb_convert.h. Expired keys and fields are kept, because
 * the replication stream deletes them.
 *
 * Pure. */
#pragma once

#include "base/bytes.h"
#include "base/error.h"

struct effects_state;
struct rdb_outline;
struct storages;
struct vector_kernels;

/* Both functions may block. They return false to stop the work. */
struct rdb_pipe {
    bool (*read)(void *context,
                 struct bytes *piece); /* at least a byte; lent until the next call */
    bool (*write)(void *context, struct bytes piece);
    void *context;
};

/* `effects`: where the replication stream continues. Returns ERROR_IO if the pipe stopped it,
 * ERROR_MALFORMED or ERROR_CHECKSUM. The output gets its checksum only if the input's is right. */
enum error rdb_transcode_for_valkey(const struct rdb_pipe *pipe,
                                    const struct effects_state *effects) MUST_USE;

struct rdb_linking {
    const struct vector_kernels *kernels; /* may be NULL */
    struct storages *storages;            /* empty; lent for its codecs and its hash seed */
    uint64_t memory_max;                  /* bytes, for one vector set */
};

/* The same for Redis 8, and ERROR_FULL if a vector set needs too much memory. While it links, it
 * writes about ten AUX fields a second, so that the replica does not time out and the pipe can stop
 * the work. */
enum error rdb_transcode_for_redis(const struct rdb_pipe *pipe, const struct rdb_outline *outline,
                                   const struct rdb_linking *linking) MUST_USE;
