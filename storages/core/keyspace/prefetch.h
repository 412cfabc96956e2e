/* prefetch.h: for commands that look up many keys or elements. Call these before each lookup; they
 * prefetch a group of arguments at a time, so that the cache misses overlap. No effect on any
 * result. Implemented in run.c. */
#pragma once

#include "storages/core/command/command.h"

enum { PREFETCH_GROUP = 16 };

void prefetch_key_group(const struct command_call *call, uint32_t first);
void prefetch_element_group(const struct command_call *call, uint32_t first);

/* All arguments are keys, and args[at] is looked up next. */
static inline void prefetch_keys(const struct command_call *call, uint32_t at) {
    if ((at - 1) % PREFETCH_GROUP == 0 && at + 1 < call->count) prefetch_key_group(call, at);
}

/* All arguments after the key are elements of its value, and args[at] is looked up next. */
static inline void prefetch_elements(const struct command_call *call, uint32_t at) {
    if ((at - 2) % PREFETCH_GROUP == 0 && at + 1 < call->count) prefetch_element_group(call, at);
}
