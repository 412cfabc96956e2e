/* rdb_transcode.h: rewrites a snapshot for a Valkey replica, in constant memory.
 *
 * Valkey loads every type that a snapshot has, except for hashes with field expiry. So those are
 * rewritten field by field, AUX fields are dropped, and all other bytes are copied. No value is
 * decoded or validated: for files from elsewhere, use rdb_convert.h. Expired keys and fields are
 * kept, because the replication stream deletes them.
 *
 * Pure. */
#pragma once

#include "base/bytes.h"
#include "base/error.h"

struct effects_state;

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
