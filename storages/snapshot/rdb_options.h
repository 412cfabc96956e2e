/* rdb_options.h: what whoever wants an RDB file has to say: rdb_write.h, view.h. */
#pragma once

#include "base/bytes.h"

/* An AUX field of the caller's. Redis prints those whose name begins with % into its log. */
struct rdb_pair {
    struct bytes name, value;
};

struct rdb_write_options {
    struct bytes redis_version; /* redis-ver: "7.0.15" */
    int64_t created_s;          /* ctime: seconds since 1970 */
    uint64_t used_memory;       /* used-mem: bytes */
    bool compress;              /* rdbcompression: strings of more than 20 bytes, where it helps */
    const struct rdb_pair *pairs; /* at the head of the file, in this order */
    uint32_t pair_count;
};
