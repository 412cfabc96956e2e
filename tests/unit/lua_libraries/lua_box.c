#include "lua_box.h"

#include <lauxlib.h>
#include <lualib.h>
#include <setjmp.h>
#include <stdio.h>

#include "base/allocation/region.h"
#include "base/memory.h"
#include "src/lua/vm/heap.h"
#include "src/lua/vm/library.h"
#include "storages/core/keyspace/storages.h"

enum { REACH = 1 << 30 };

static struct {
    struct heap *heap;
    lua_State *lua;
    char *image;
    uint64_t image_size;
    struct lua_box_limits limits;
    struct lua_box_run run;
    uint64_t randoms;
    jmp_buf leave;
} box;

bool library_is_as_redis_8(lua_State *lua) {
    (void)lua;
    return true;
}

uint32_t library_level(lua_State *lua) {
    (void)lua;
    return LEVEL_NEWEST;
}

void library_charge(lua_State *lua, uint64_t units) {
    (void)lua;
    box.run.charges += 1;
    box.run.units += units;
    bool is_used_up = box.limits.units > 0 && box.run.units > box.limits.units;
    if (is_used_up || box.run.charges == box.limits.charges) longjmp(box.leave, 1);
}

bool library_push_table(lua_State *lua, int at) {
    lua_pushvalue(lua, at);
    return false;
}

/* No test looks at the numbers. */
uint64_t library_random(lua_State *lua) {
    (void)lua;
    return 0x9e3779b97f4a7c15 * ++box.randoms;
}

static void *allocate(void *heap, void *block, size_t old_size, size_t size) {
    if (size > 0) box.run.allocations += 1;
    if (size > 0 && box.run.allocations == box.limits.allocations) longjmp(box.leave, 1);
    void *moved = heap_resize(heap, block, old_size, size);
    if (moved == NULL && size > 0) longjmp(box.leave, 1);
    return moved;
}

static int open_all(lua_State *lua) {
    lua_pushcfunction(lua, luaopen_base);
    lua_pushliteral(lua, "");
    lua_call(lua, 1, 0);
    library_open_string(lua);
    library_open_table(lua);
    library_open_math(lua);
    library_open_cjson(lua);
    library_open_cmsgpack(lua);
    library_open_struct(lua);
    library_open_bit(lua);
    lua_pushliteral(lua, "");
    lua_createtable(lua, 0, 1);
    lua_getfield(lua, LUA_GLOBALSINDEX, "string");
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    lua_newtable(lua); /* `ring`: a table that holds itself */
    lua_pushvalue(lua, -1);
    lua_rawseti(lua, -2, 1);
    lua_setfield(lua, LUA_GLOBALSINDEX, "ring");
    return 0;
}

static void create(void) {
    box.heap = heap_begin(region_create(REACH), 0, REACH, REACH);
    if (setjmp(box.leave) != 0) CHECK(false);
    box.lua = lua_newstate(allocate, box.heap);
    CHECK(lua_cpcall(box.lua, open_all, NULL) == 0);
    box.image_size = box.heap->top;
    box.image = memory_allocate(box.image_size);
    memcpy(box.image, box.heap, box.image_size);
}

/* Turns all that is on the stack into one text. */
static int show(lua_State *lua) {
    int count = lua_gettop(lua);
    luaL_Buffer text;
    luaL_buffinit(lua, &text);
    for (int i = 1; i <= count; i++) {
        char number[40];
        if (i > 1) luaL_addstring(&text, " | ");
        switch (lua_type(lua, i)) {
        case LUA_TSTRING:
            lua_pushvalue(lua, i);
            luaL_addvalue(&text);
            break;
        case LUA_TNUMBER:
            snprintf(number, sizeof(number), "%.17g", lua_tonumber(lua, i));
            luaL_addstring(&text, number);
            break;
        case LUA_TBOOLEAN:
            luaL_addstring(&text, lua_toboolean(lua, i) ? "true" : "false");
            break;
        default:
            luaL_addstring(&text, luaL_typename(lua, i));
        }
    }
    luaL_pushresult(&text);
    return 1;
}

struct lua_box_run lua_box_run(struct bytes chunk, struct bytes argument,
                               const struct lua_box_limits *limits) {
    static const struct lua_box_limits none;
    if (box.heap == NULL) create();
    memcpy(box.heap, box.image, box.image_size);
    box.limits = limits == NULL ? none : *limits;
    if (box.limits.memory > 0) box.heap->most = box.heap->held + box.limits.memory;
    box.run = (struct lua_box_run){.outcome = LUA_BOX_ABANDONED};
    if (setjmp(box.leave) != 0) return box.run;
    lua_State *lua = box.lua;
    lua_pushcfunction(lua, show);
    lua_createtable(lua, 1, 0);
    lua_pushlstring(lua, argument.data, argument.size);
    lua_rawseti(lua, -2, 1);
    lua_setfield(lua, LUA_GLOBALSINDEX, "ARGV");
    bool failed = luaL_loadbuffer(lua, chunk.data, chunk.size, "@user_script") != 0 ||
                  lua_pcall(lua, 0, LUA_MULTRET, 0) != 0;
    lua_call(lua, lua_gettop(lua) - 1, 1);
    box.run.outcome = failed ? LUA_BOX_ERROR : LUA_BOX_DONE;
    box.run.text.data = lua_tolstring(lua, -1, &box.run.text.size);
    return box.run;
}

struct bytes lua_box_value(const char *expression) {
    static char text[4096];
    int size = snprintf(text, sizeof(text), "return %s", expression);
    CHECK(size < (int)sizeof(text));
    struct lua_box_run run = lua_box_run(bytes_of(text, (size_t)size), BYTES(""), NULL);
    if (run.outcome != LUA_BOX_ERROR) return run.text;
    size = snprintf(text, sizeof(text), "error: %.*s", (int)run.text.size, run.text.data);
    return bytes_of(text, (size_t)size);
}
