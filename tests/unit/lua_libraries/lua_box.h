/* lua_box.h: the libraries that scripts find, in a plain Lua state without sandbox and engine.
 *
 * Each run begins with the same state. The box stands for the engine: it takes the units, and
 * abandons a run that has used up its own, or one at an allocation or a charge that a test names.
 */
#pragma once

#include "base/bytes.h"

struct lua_box_limits {
    uint64_t units, memory; /* 0: as many as it wants */
    uint64_t allocations,
        charges; /* the run is abandoned at the one with this number; 0: at none */
};

enum lua_box_outcome { LUA_BOX_DONE, LUA_BOX_ERROR, LUA_BOX_ABANDONED };

struct lua_box_run {
    enum lua_box_outcome outcome;
    struct bytes text; /* the results, with " | " between them, or the error's text; lent until the
                          next run */
    uint64_t units, allocations, charges;
};

/* `argument` is ARGV[1]. */
struct lua_box_run lua_box_run(struct bytes chunk, struct bytes argument,
                               const struct lua_box_limits *limits);

/* For tables of cases: "return <expression>", without limits; an error's text begins with
 * "error: ". */
struct bytes lua_box_value(const char *expression);
