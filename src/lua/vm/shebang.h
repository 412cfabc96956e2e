/* shebang.h: the first line of a program's text, "#!lua name=value …": what it says of itself. */
#pragma once

#include "resp/reply.h"

enum shebang_flag {
    SHEBANG_NO_WRITES = 1 << 0,
    SHEBANG_ALLOW_OOM = 1 << 1, /* may run above maxmemory */
    SHEBANG_ALLOW_STALE = 1 << 2,
    SHEBANG_NO_CLUSTER = 1 << 3,
    SHEBANG_ALLOW_CROSS_SLOT_KEYS = 1 << 4,
};

struct shebang {
    bool is_there; /* scripts need none: without it they may do everything */
    size_t size;   /* of the line, without its end */
    uint32_t flags;
};

/* The flag of this name ("no-writes"), or 0; and the name of a flag, NULL behind the last. */
uint32_t shebang_flag(struct bytes name);
const char *shebang_flag_name(uint32_t index);

/* Of a script; false after an error reply. */
bool shebang_read(struct bytes text, struct shebang *shebang, struct reply *reply) MUST_USE;
