/* script_ids.h: the ids of the commands that run or store scripts. */
#pragma once

#include "base/bytes.h"

/* Of rows in src/lua/script_commands.c. */
enum {
    ID_SCRIPT_SHOW = 869,
    ID_EVAL,
    ID_EVALSHA,
    ID_EVAL_RO,
    ID_EVALSHA_RO,
    ID_SCRIPT_LOAD = 875,
    ID_SCRIPT_EXISTS,
    ID_SCRIPT_FLUSH,
};

/* Whether the command's first argument is a script's hash. */
static inline bool names_script(uint16_t id) {
    return UNLIKELY(id == ID_EVALSHA || id == ID_EVALSHA_RO);
}
