/* lookups.h: searches in Lua's tables that count their steps, from LEVEL_OF_LIMITS on.
 *
 * A search is one instruction, however many keys share its list and however many empty slots next()
 * passes. The linker leads the interpreter's calls to lookups.c (--wrap, meson.build), which adds
 * the steps to the heap's toll. */
#pragma once

#include "src/lua/vm/layout.h"

/* The slot of the key's value, or NULL. Adds the steps to the toll. */
const struct value *lookups_find(const struct table_head *table, const struct value *key);
