/* round_position.h: the place of a command or transaction in an agent's round
 * (docs/internals/agent.md). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct round_position {
    uint64_t round;      /* 0: the record has no position */
    uint32_t start, end; /* in bytes */
    /* EXEC: it also covers so many +QUEUED, and the +OK of its MULTI. */
    uint32_t queued;
    bool has_multi;
};
