/* work_counter.h: the state behind work.h, a part of struct storages. Not in digests or snapshots.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct work {
    uint64_t done;          /* only differences are equal on all nodes: reads are counted too */
    uint64_t command_began; /* `done` when the running command began */
    uint64_t script_budget; /* what the script that called it has left, if it is in a script */
    bool is_refused;        /* the running command has exceeded its budget */
    bool refused_script;    /* out: a command was refused because of `script_budget` */
    uint64_t unit_messages; /* bytes that earlier scripts of this unit have put into the outbox */
};
