/* interning.h: creates Lua's strings, from LEVEL_OF_LIMITS on.
 *
 * Lua keeps each string once, in lists by hash. Its own hash reads at most 32 bytes, so long
 * strings that differ in few places share one list. This replacement hashes every byte, and charges
 * for the bytes and for the part of the list that it searches. */
#pragma once

#include "src/lua/vm/layout.h"

/* As luaS_newlstr(). */
struct string_head *interning_string(lua_State *lua, const char *text, size_t size);
