#include "lua_program.h"

#include <lauxlib.h>
#include <lualib.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/lua/vm/library.h"
#include "storages/core/keyspace/storages.h"

enum { UNITS_MAX = 3000000, MEMORY_MAX = 64 << 20 };

/* Before each block: all are in a ring, since a stopped run leaves its own behind. */
struct block {
    _Alignas(16) struct block *next;
    struct block *previous;
};

static struct {
    struct block blocks;
    uint64_t units, memory;
    jmp_buf stop;
} run;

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
    run.units += units;
    if (run.units > UNITS_MAX) longjmp(run.stop, 1);
}

bool library_push_table(lua_State *lua, int at) {
    lua_pushvalue(lua, at);
    return false;
}

uint64_t library_random(lua_State *lua) {
    (void)lua;
    return run.units;
}

static void release(struct block *block) {
    block->next->previous = block->previous;
    block->previous->next = block->next;
    free(block);
}

static void *allocate(void *unused, void *old, size_t old_size, size_t size) {
    (void)unused;
    struct block *block = NULL;
    if (size > 0) {
        run.memory += size;
        if (run.memory > MEMORY_MAX) longjmp(run.stop, 1);
        block = malloc(sizeof(*block) + size);
        CHECK(block != NULL);
        if (old != NULL) memcpy(block + 1, old, old_size < size ? old_size : size);
        *block = (struct block){.next = run.blocks.next, .previous = &run.blocks};
        block->next->previous = block->previous->next = block;
    }
    if (old != NULL) {
        run.memory -= old_size;
        release((struct block *)old - 1);
    }
    return block == NULL ? NULL : block + 1;
}

static const char same[] =
    "function same(a, b)\n"
    "  if type(a) ~= 'table' or type(b) ~= 'table' then return a == b or a ~= a and b ~= b end\n"
    "  for k, v in pairs(a) do\n"
    "    if type(k) ~= 'table' and not same(v, b[k]) then return false end\n"
    "  end\n"
    "  for k in pairs(b) do if type(k) ~= 'table' and a[k] == nil then return false end end\n"
    "  return true\n"
    "end\n";

static void open_all(lua_State *lua) {
    lua_pushcfunction(lua, luaopen_base);
    lua_call(lua, 0, 0);
    library_open_string(lua);
    library_open_table(lua);
    library_open_cjson(lua);
    library_open_cmsgpack(lua);
    library_open_struct(lua);
    library_open_bit(lua);
    lua_pushliteral(lua, ""); /* strings have methods */
    lua_createtable(lua, 0, 1);
    lua_getfield(lua, LUA_GLOBALSINDEX, "string");
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    lua_settop(lua, 0);
}

static void check(lua_State *lua, bool is_right) {
    if (is_right) return;
    fprintf(stderr, "%s\n", lua_tostring(lua, -1));
    CHECK(false);
}

void lua_program_run(const char *program, struct bytes input) {
    run.blocks.next = run.blocks.previous = &run.blocks;
    run.units = run.memory = 0;
    if (setjmp(run.stop) == 0) {
        lua_State *lua = lua_newstate(allocate, NULL);
        open_all(lua);
        check(lua, luaL_dostring(lua, same) == 0);
        check(lua, luaL_loadbuffer(lua, program, strlen(program), "=program") == 0);
        lua_pushlstring(lua, input.data, input.size);
        check(lua, lua_pcall(lua, 1, 0, 0) == 0);
    }
    for (struct block *next, *block = run.blocks.next; block != &run.blocks; block = next) {
        next = block->next;
        free(block);
    }
}
