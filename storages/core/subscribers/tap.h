/* tap.h: lets a node see messages whether or not they have a subscriber in its shard. */
#pragma once

#include "base/bytes.h"

/* Node-local. The functions must not change the storages, and either may be NULL. The bytes are
 * lent for the call. */
struct emitter_tap {
    void (*event)(void *context, struct bytes channel, struct bytes text); /* except keymiss */
    void (*sharded)(void *context, struct bytes channel, struct bytes text);
    void *context;
};
