/* library.h: the libraries that scripts find, each of our own.
 *
 * They do what Redis's do, with three things more: equal calls give equal results on every
 * processor, nothing that a script passes can crash or hold up a node, and all memory lies in the
 * lua_State. So a run may be abandoned at each allocation and at each charge: nothing may be held
 * there that would have to be given back.
 *
 * A function that calls back into Lua (gsub, sort) must have a small frame meanwhile, below 1 KiB
 * with all that it called: scripts nest such calls 200 deep, in several coroutines. So it has no
 * luaL_Buffer then, which is 8 KiB. */
#pragma once

#include <lua.h>
#include <stdbool.h>
#include <stdint.h>

/* Each opens one library as a global table in a sandbox that is being built. */
void library_open_cjson(lua_State *lua);
void library_open_cmsgpack(lua_State *lua);
void library_open_struct(lua_State *lua);
void library_open_bit(lua_State *lua);
void library_open_string(lua_State *lua); /* string, with patterns that have a cost */
void library_open_table(lua_State *lua);  /* table, unpack */
void library_open_math(lua_State *lua);   /* equal results on all processors */
int library_table_sort(lua_State *lua);   /* table.sort, which variables.c recognizes */

/* The engine's: takes units off the run's budget; does not return when it is used up. A unit is
 * about what one instruction of Lua costs. */
void library_charge(lua_State *lua, uint64_t units);

/* The engine's: what all nodes know, as it was when the program's command came into the log. What a
 * library does otherwise than in a release, it does from a new level on. That level has to become
 * ENGINE_LEVEL_NEWEST (engine.h), which is the most that this returns. */
uint32_t library_level(lua_State *lua);

/* The engine's: whether `redis-compatibility` is 8. */
bool library_is_as_redis_8(lua_State *lua);

/* The engine's: pushes the table that the value at this index stands for: of one that programs may
 * only read, the real one behind it; else the value itself. True: it may only be read. */
bool library_push_table(lua_State *lua, int at);

/* The engine's: an error if the table at this index is one that programs may only read. To be asked
 * before a table is changed with raw access. */
void library_check_writable(lua_State *lua, int at);

/* The engine's: the run's own randomness: the next 64 bits, equal on every node. */
uint64_t library_random(lua_State *lua);
