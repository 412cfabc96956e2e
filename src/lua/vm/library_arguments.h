/* library_arguments.h: numbers among a function's arguments, as integers.
 *
 * What lies outside of the integers' range is undefined in C, and processors differ. Here it is
 * everywhere what x86-64 makes of it, since Redis's replies were mostly seen there. */
#pragma once

#include <lauxlib.h>
#include <lua.h>
#include <stdint.h>

static inline int64_t library_integer_of(double number) {
    return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

static inline uint64_t library_unsigned_of(double number) {
    if (!(number >= 0x1p63))
        return (uint64_t)library_integer_of(number); /* also what is no number */
    return (uint64_t)library_integer_of(number - 0x1p63) ^ 1ull << 63;
}

/* The lowest 32 bits of an integer, as a signed number. */
static inline int32_t library_low_half(int64_t integer) {
    return (int32_t)(uint32_t)(uint64_t)integer;
}

static inline int64_t library_check_integer(lua_State *lua, int at) {
    return library_integer_of(luaL_checknumber(lua, at));
}

static inline int64_t library_opt_integer(lua_State *lua, int at, int64_t otherwise) {
    return lua_isnoneornil(lua, at) ? otherwise : library_check_integer(lua, at);
}

static inline int32_t library_check_int(lua_State *lua, int at) {
    return library_low_half(library_check_integer(lua, at));
}

static inline int32_t library_opt_int(lua_State *lua, int at, int32_t otherwise) {
    return lua_isnoneornil(lua, at) ? otherwise : library_check_int(lua, at);
}
