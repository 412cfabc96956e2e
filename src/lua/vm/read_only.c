/* read_only.c: read-only tables, which Lua 5.1 lacks.
 *
 * A program gets an empty proxy table in place of the real one. The proxy's metatable forwards
 * reads and rejects writes. Functions that bypass metatables (next, rawget, ...) must call
 * library_push_table() or library_check_writable(). */
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"

#define READ_ONLY "Attempt to modify a readonly table"

static int refuse_writing(lua_State *lua) {
    return luaL_error(lua, READ_ONLY);
}

void read_only_protect(lua_State *lua) {
    lua_newtable(lua);
    lua_createtable(lua, 0, 2);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_pushcfunction(lua, refuse_writing);
    lua_setfield(lua, -2, "__newindex");
    lua_setmetatable(lua, -2);
    lua_remove(lua, -2);
}

/* Leaves the metatable's real table on the stack, or nothing. */
static bool push_protected(lua_State *lua, int at) {
    if (!lua_getmetatable(lua, at)) return false;
    lua_pushliteral(lua, "__newindex");
    lua_rawget(lua, -2);
    bool is_protected = lua_tocfunction(lua, -1) == refuse_writing;
    lua_pop(lua, 1);
    if (is_protected) {
        lua_pushliteral(lua, "__index");
        lua_rawget(lua, -2);
        lua_replace(lua, -2);
    } else {
        lua_pop(lua, 1);
    }
    return is_protected;
}

bool library_push_table(lua_State *lua, int at) {
    if (push_protected(lua, at)) return true;
    lua_pushvalue(lua, at);
    return false;
}

void library_check_writable(lua_State *lua, int at) {
    if (!push_protected(lua, at)) return;
    lua_pushliteral(lua, READ_ONLY); /* without the place: luaL_error would add it */
    lua_error(lua);
}
