/* wait_arguments.h: the arguments of WAIT and WAITAOF, for clients and scripts. */
#pragma once

#include "base/bytes.h"
#include "resp/reply.h"

struct wait_arguments {
    bool counts_syncs; /* WAITAOF */
    int64_t local;     /* WAITAOF: 0 or 1 */
    int64_t replicas;
    int64_t timeout_ms; /* 0: none */
};

/* Three arguments, the name included, are those of WAIT, and four those of WAITAOF. False after an
 * error reply. */
bool wait_arguments_parse(const struct bytes *args, uint32_t count, struct reply *reply,
                          struct wait_arguments *wanted) MUST_USE;
