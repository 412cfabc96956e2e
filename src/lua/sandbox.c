/* sandbox.c: what a program finds when it begins, as Redis has it.
 *
 * The globals and the libraries are read-only (vm/read_only.c). If a program still reaches a real
 * table, its changes do not survive until the next run. */
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"
#include "storages/core/command/levels.h"

/* Valkey's `server` is another name for `redis`. It is resolved only after a lookup has failed, so
 * that pairs(_G) and the memory of existing scripts stay as they are. */
static bool push_server_alias(lua_State *lua) {
    if (library_level(lua) < LEVEL_OF_REDIS_8 || !lua_istable(lua, 1) ||
        lua_type(lua, 2) != LUA_TSTRING)
        return false;
    struct bytes name;
    name.data = lua_tolstring(lua, 2, &name.size);
    if (!bytes_equal(name, BYTES("server"))) return false;
    struct engine_listener *listener = engine_of(lua)->listener;
    if (listener != NULL) listener->uses_server = true;
    lua_pushliteral(lua, "redis");
    lua_rawget(lua, 1);
    return !lua_isnil(lua, -1);
}

static int refuse_unknown(lua_State *lua) {
    if (push_server_alias(lua)) return 1;
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                      lua_tostring(lua, 2));
}

void sandbox_protect_names(lua_State *lua) {
    lua_createtable(lua, 0, 1);
    lua_pushcfunction(lua, refuse_unknown);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    read_only_protect(lua);
}

/* Handles errors that nothing has caught: {err = text, source = chunk, line = number}. */
static int note_place(lua_State *lua) {
    lua_Debug place;
    lua_settop(lua, 1);
    if (!lua_istable(lua, 1)) {
        lua_newtable(lua);
        lua_pushliteral(lua, "ERR ");
        library_push_text(lua, 1);
        lua_concat(lua, 2);
        lua_setfield(lua, -2, "err");
    }
    bool is_known = false;
    for (int level = 1; level <= 2 && !is_known && lua_getstack(lua, level, &place); level++) {
        lua_getinfo(lua, "Sl", &place);
        is_known = place.what[0] != 'C';
    }
    if (!is_known) return 1;
    lua_pushstring(lua, "source");
    lua_pushstring(lua, place.source);
    lua_rawset(lua, -3);
    lua_pushstring(lua, "line");
    lua_pushinteger(lua, place.currentline);
    lua_rawset(lua, -3);
    return 1;
}

/* Strings have methods: ("x"):rep(3). The library `string` is on top of the stack, and what
 * programs see of it below; they see as little of the metatable. */
static void set_string_methods(lua_State *lua) {
    lua_pushliteral(lua, "");
    lua_createtable(lua, 0, 2);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_createtable(lua, 0, 1);
    lua_pushvalue(lua, -5);
    lua_setfield(lua, -2, "__index");
    read_only_protect(lua);
    lua_setfield(lua, -2, "__metatable");
    lua_setmetatable(lua, -2);
    lua_pop(lua, 1);
}

/* In the order in which they are opened, with the table that each makes; what is opened later may
 * take a global's place. */
static const struct {
    const char *name;
    void (*open)(lua_State *lua);
} libraries[] = {
    {"string", library_open_string},     {"table", library_open_table},
    {"math", library_open_math},         {"cjson", library_open_cjson},
    {"cmsgpack", library_open_cmsgpack}, {"struct", library_open_struct},
    {"bit", library_open_bit},           {"coroutine", library_open_base},
    {"redis", library_open_redis},
};

int sandbox_build(lua_State *lua) {
    for (size_t i = 0; i < COUNT_OF(libraries); i++)
        libraries[i].open(lua);
    lua_settop(lua, 0);
    lua_pushvalue(lua, LUA_GLOBALSINDEX); /* 1: the real globals */
    for (size_t i = 0; i < COUNT_OF(libraries); i++) {
        lua_getfield(lua, 1, libraries[i].name);
        read_only_protect(lua);
        lua_setfield(lua, 1, libraries[i].name);
    }
    lua_getfield(lua, 1, "string");
    (void)library_push_table(lua, -1);
    set_string_methods(lua);
    lua_pop(lua, 2);
    lua_pushliteral(lua, "Lua 5.1");
    lua_setfield(lua, 1, "_VERSION");
    /* Their places, so that a run adds nothing to the table. */
    lua_pushboolean(lua, 0);
    lua_setfield(lua, 1, "KEYS");
    lua_pushboolean(lua, 0);
    lua_setfield(lua, 1, "ARGV");
    lua_createtable(lua, 0, 2);
    lua_pushcfunction(lua, refuse_unknown);
    lua_setfield(lua, -2, "__index");
    lua_createtable(lua, 0, 1);
    lua_pushcfunction(lua, refuse_unknown);
    lua_setfield(lua, -2, "__index");
    read_only_protect(lua);
    lua_setfield(lua, -2, "__metatable"); /* what getmetatable(_G) gives */
    lua_setmetatable(lua, 1);
    lua_pushvalue(lua, 1);
    read_only_protect(lua); /* 2: what programs see of them */
    lua_pushvalue(lua, 2);
    lua_setfield(lua, 1, "_G");
    lua_replace(lua, LUA_GLOBALSINDEX);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_GLOBALS);
    lua_pushcfunction(lua, note_place);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_ON_ERROR);
    return 0;
}
