/* library_functions.h: a library's table. */
#pragma once

#include <lauxlib.h>
#include <lua.h>

/* Pushes a new table with these functions. */
static inline void library_push_functions(lua_State *lua, const luaL_Reg *functions, int count) {
    lua_createtable(lua, 0, count);
    for (int i = 0; i < count; i++) {
        lua_pushcfunction(lua, functions[i].func);
        lua_setfield(lua, -2, functions[i].name);
    }
}
