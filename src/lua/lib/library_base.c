/* library_base.c: Lua's basic functions and coroutines, as far as Redis has them.
 *
 * Left out or without effect is what would let a run depend on more than itself: there are no
 * files, no binary chunks, and nobody changes the collector's pace. */
#include "base/number.h"
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"

enum {
    PROTECTED_CALL_UNITS = 30,
    ERROR_UNITS = 60,
    NUMBER_UNITS = 60,      /* to be printed */
    COROUTINE_UNITS = 1000, /* its instructions are counted anew */
    COMPILE_UNITS = 4,      /* for each byte */
    /* From LEVEL_OF_LIMITS on: */
    COROUTINE_HOOK_EVERY = 50, /* instructions; fewer may stay uncounted, so it costs as many */
    LOAD_UNITS = 1200,         /* for the collector's step after compiling */
    COLLECT_UNITS = 128,       /* for each KB, except those of the ballast (engine.c) */
    BALLAST_KILOBYTES = 72,
};

/* --- text and types -----------------------------------------------------------------------------
 */

/* The address is the run's own: the region's place is cut off. */
static void push_address(lua_State *lua, int at) {
    uint32_t address = (uint32_t)(uintptr_t)lua_topointer(lua, at);
    if (engine_has_limits(engine_of(lua))) library_charge(lua, NUMBER_UNITS);
    const char *type = luaL_typename(lua, at);
    char text[64];
    int size = address == 0 ? snprintf(text, sizeof(text), "%s: (nil)", type)
                            : snprintf(text, sizeof(text), "%s: 0x%012x", type, address);
    lua_pushlstring(lua, text, (size_t)size);
}

void library_push_text(lua_State *lua, int at) {
    if (luaL_callmeta(lua, at, "__tostring")) return;
    switch (lua_type(lua, at)) {
    case LUA_TNIL:
        lua_pushliteral(lua, "nil");
        break;
    case LUA_TBOOLEAN:
        lua_pushstring(lua, lua_toboolean(lua, at) ? "true" : "false");
        break;
    case LUA_TNUMBER:
        library_charge(lua, NUMBER_UNITS);
        lua_pushvalue(lua, at);
        (void)lua_tostring(lua, -1); /* turns the copy into a string */
        break;
    case LUA_TSTRING:
        lua_pushvalue(lua, at);
        break;
    default:
        push_address(lua, at);
    }
}

static int base_tostring(lua_State *lua) {
    luaL_checkany(lua, 1);
    library_push_text(lua, 1);
    return 1;
}

static int digit_of(char c) {
    if (c >= '0' && c <= '9') return c - '0';
    c = byte_lower(c);
    return c >= 'a' && c <= 'z' ? c - 'a' + 10 : 99;
}

/* In another base than 10: 64 bits, as C's strtoul has them. */
static bool parse_in_base(struct bytes text, int base, uint64_t *number) {
    size_t at = 0, end = text.size;
    while (at < end && byte_is_space(text.data[at]))
        at++;
    while (end > at && byte_is_space(text.data[end - 1]))
        end--;
    bool is_negative = at < end && text.data[at] == '-';
    if (at < end && (text.data[at] == '-' || text.data[at] == '+')) at++;
    if (base == 16 && end - at > 2 && text.data[at] == '0' && byte_lower(text.data[at + 1]) == 'x')
        at += 2;
    bool is_beyond = false;
    size_t first = at;
    for (*number = 0; at < end && digit_of(text.data[at]) < base; at++) {
        is_beyond |= __builtin_mul_overflow(*number, (uint64_t)base, number);
        is_beyond |= __builtin_add_overflow(*number, (uint64_t)digit_of(text.data[at]), number);
    }
    if (is_beyond)
        *number = UINT64_MAX;
    else if (is_negative)
        *number = -*number;
    return at == end && at > first;
}

static int base_tonumber(lua_State *lua) {
    int base = luaL_optint(lua, 2, 10);
    if (base == 10) {
        luaL_checkany(lua, 1);
        if (lua_isnumber(lua, 1)) {
            lua_pushnumber(lua, lua_tonumber(lua, 1));
            return 1;
        }
        lua_pushnil(lua);
        return 1;
    }
    struct bytes text;
    uint64_t number;
    text.data = luaL_checklstring(lua, 1, &text.size);
    luaL_argcheck(lua, 2 <= base && base <= 36, 2, "base out of range");
    library_charge(lua, text.size / 4);
    if (parse_in_base(text, base, &number))
        lua_pushnumber(lua, (lua_Number)number);
    else
        lua_pushnil(lua);
    return 1;
}

static int base_type(lua_State *lua) {
    luaL_checkany(lua, 1);
    lua_pushstring(lua, luaL_typename(lua, 1));
    return 1;
}

static int base_select(lua_State *lua) {
    int count = lua_gettop(lua);
    if (lua_type(lua, 1) == LUA_TSTRING && *lua_tostring(lua, 1) == '#') {
        lua_pushinteger(lua, count - 1);
        return 1;
    }
    int from = luaL_checkint(lua, 1);
    if (from < 0)
        from = count + from;
    else if (from > count)
        from = count;
    luaL_argcheck(lua, from >= 1, 1, "index out of range");
    return count - from;
}

/* --- tables -------------------------------------------------------------------------------------
 */

/* Puts the real table in the place of one that can only be read. */
static void take_real(lua_State *lua, int at) {
    luaL_checktype(lua, at, LUA_TTABLE);
    (void)library_push_table(lua, at);
    lua_replace(lua, at);
}

static int base_next(lua_State *lua) {
    take_real(lua, 1);
    lua_settop(lua, 2);
    /* Whoever empties a table by its first key finds that ever later. */
    if (lua_isnil(lua, 2) && !engine_has_limits(engine_of(lua)))
        library_charge(lua, costs_table_room(lua, 1) / 16);
    if (lua_next(lua, 1)) return 2;
    lua_pushnil(lua);
    return 1;
}

static int base_pairs(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
    return 3;
}

static int next_of_array(lua_State *lua) {
    int at = luaL_checkint(lua, 2);
    luaL_checktype(lua, 1, LUA_TTABLE);
    at = (int)((unsigned)at + 1);
    lua_pushinteger(lua, at);
    lua_rawgeti(lua, 1, at);
    return lua_isnil(lua, -1) ? 0 : 2;
}

static int base_ipairs(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushvalue(lua, 1);
    lua_pushinteger(lua, 0);
    return 3;
}

static int base_rawget(lua_State *lua) {
    take_real(lua, 1);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    lua_rawget(lua, 1);
    return 1;
}

static int base_rawset(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    luaL_checkany(lua, 3);
    lua_settop(lua, 3);
    library_check_writable(lua, 1);
    lua_rawset(lua, 1);
    return 1;
}

static int base_rawequal(lua_State *lua) {
    luaL_checkany(lua, 1);
    luaL_checkany(lua, 2);
    lua_pushboolean(lua, lua_rawequal(lua, 1, 2));
    return 1;
}

/* What a real table's metatable shows of itself may be another one that can only be read. */
static int base_getmetatable(lua_State *lua) {
    luaL_checkany(lua, 1);
    (void)library_push_table(lua, 1);
    lua_replace(lua, 1);
    if (!lua_getmetatable(lua, 1)) {
        lua_pushnil(lua);
        return 1;
    }
    luaL_getmetafield(lua, 1, "__metatable");
    return 1;
}

static int base_setmetatable(lua_State *lua) {
    int type = lua_type(lua, 2);
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_argcheck(lua, type == LUA_TNIL || type == LUA_TTABLE, 2, "nil or table expected");
    library_check_writable(lua, 1);
    if (luaL_getmetafield(lua, 1, "__metatable"))
        return luaL_error(lua, "cannot change a protected metatable");
    lua_settop(lua, 2);
    lua_setmetatable(lua, 1);
    return 1;
}

/* --- errors and calls ---------------------------------------------------------------------------
 */

static int base_assert(lua_State *lua) {
    luaL_checkany(lua, 1);
    if (!lua_toboolean(lua, 1))
        return luaL_error(lua, "%s", luaL_optstring(lua, 2, "assertion failed!"));
    return lua_gettop(lua);
}

static int base_error(lua_State *lua) {
    int level = luaL_optint(lua, 2, 1);
    library_charge(lua, ERROR_UNITS);
    lua_settop(lua, 1);
    if (lua_isstring(lua, 1) && level > 0) {
        luaL_where(lua, level);
        lua_pushvalue(lua, 1);
        lua_concat(lua, 2);
    }
    return lua_error(lua);
}

/* As Redis's: of an error that redis.call has raised it gives the text alone. */
static int base_pcall(lua_State *lua) {
    library_charge(lua, PROTECTED_CALL_UNITS);
    lua_pushboolean(lua, 1);
    lua_insert(lua, 1);
    int args = lua_gettop(lua) - 2;
    if (args < 0) {
        lua_pushboolean(lua, 1); /* Redis calls that then, and says so. */
        args = 0;
    }
    if (lua_pcall(lua, args, LUA_MULTRET, 0) == 0) return lua_gettop(lua);
    if (lua_istable(lua, -1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, -2);
        lua_remove(lua, lua_isstring(lua, -1) ? -2 : -1);
    }
    lua_pushboolean(lua, 0);
    lua_replace(lua, 1);
    return 2;
}

static int base_xpcall(lua_State *lua) {
    library_charge(lua, PROTECTED_CALL_UNITS);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    lua_insert(lua, 1);
    int failed = lua_pcall(lua, 0, LUA_MULTRET, 1);
    lua_pushboolean(lua, failed == 0);
    lua_replace(lua, 1);
    return lua_gettop(lua);
}

/* Of the text at index 1. Nothing is collected meanwhile, and the name stays on the stack: Debian's
 * compiler needs that. */
static int load_text(lua_State *lua, const char *name) {
    struct bytes text;
    text.data = lua_tolstring(lua, 1, &text.size);
    library_charge(lua, COMPILE_UNITS * text.size);
    if (engine_has_limits(engine_of(lua))) library_charge(lua, LOAD_UNITS + text.size);
    if (text.size > 0 && text.data[0] == LUA_SIGNATURE[0]) {
        lua_pushnil(lua);
        lua_pushliteral(lua, "binary chunks are not loaded");
        return 2;
    }
    int held = lua_gc(lua, LUA_GCCOUNT, 0);
    lua_gc(lua, LUA_GCSTOP, 0);
    int failed = luaL_loadbuffer(lua, text.data, text.size, name);
    lua_gc(lua, LUA_GCRESTART, 0);
    /* It has to make up for it: a program may do nothing else. */
    lua_gc(lua, LUA_GCSTEP, lua_gc(lua, LUA_GCCOUNT, 0) - held + 1);
    if (!failed) return 1;
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

static int base_loadstring(lua_State *lua) {
    const char *text = luaL_checkstring(lua, 1);
    return load_text(lua, luaL_optstring(lua, 2, text));
}

/* One text of the pieces that a function gives, until there is none. */
static int gather_pieces(lua_State *lua) {
    lua_pushliteral(lua, "");
    for (;;) {
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (lua_isnil(lua, -1)) break;
        if (!lua_isstring(lua, -1)) return luaL_error(lua, "reader function must return a string");
        if (lua_objlen(lua, -1) == 0) break;
        lua_concat(lua, 2);
    }
    lua_pop(lua, 1);
    return 1;
}

static int base_load(lua_State *lua) {
    const char *name = luaL_optstring(lua, 2, "=(load)");
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    lua_settop(lua, 2);
    lua_pushcfunction(lua, gather_pieces);
    lua_pushvalue(lua, 1);
    if (lua_pcall(lua, 1, 1, 0) != 0) {
        lua_pushnil(lua);
        lua_insert(lua, -2);
        return 2;
    }
    lua_replace(lua, 1);
    return load_text(lua, name);
}

/* --- the collector ------------------------------------------------------------------------------
 */

static int base_gcinfo(lua_State *lua) {
    lua_pushinteger(lua, lua_gc(lua, LUA_GCCOUNT, 0));
    return 1;
}

/* A changed pace could make each small step as long as a whole collection. */
static int base_collectgarbage(lua_State *lua) {
    enum { STOP, RESTART, COLLECT, COUNT, STEP, SETPAUSE, SETSTEPMUL };
    static const char *const names[] = {"stop", "restart",  "collect",    "count",
                                        "step", "setpause", "setstepmul", NULL};
    int what = luaL_checkoption(lua, 1, "collect", names);
    (void)luaL_optint(lua, 2, 0);
    int kilobytes = lua_gc(lua, LUA_GCCOUNT, 0);
    switch (what) {
    case STOP:
        lua_gc(lua, LUA_GCSTOP, 0);
        break;
    case RESTART:
        lua_gc(lua, LUA_GCRESTART, 0);
        break;
    case COLLECT:
    case STEP:
        if (!engine_has_limits(engine_of(lua)))
            library_charge(lua, 512ull * (uint64_t)kilobytes);
        else if (kilobytes > BALLAST_KILOBYTES)
            library_charge(lua, COLLECT_UNITS * (uint64_t)(kilobytes - BALLAST_KILOBYTES));
        lua_gc(lua, LUA_GCCOLLECT, 0);
        if (what == STEP) {
            lua_pushboolean(lua, 1);
            return 1;
        }
        break;
    case COUNT:
        lua_pushnumber(lua, kilobytes + lua_gc(lua, LUA_GCCOUNTB, 0) / 1024.0);
        return 1;
    default:
        lua_pushinteger(lua, 200);
        return 1;
    }
    lua_pushinteger(lua, 0);
    return 1;
}

/* --- coroutines ---------------------------------------------------------------------------------
 */

static const char *coroutine_state(lua_State *lua, lua_State *other) {
    if (lua == other) return "running";
    lua_Debug activation;
    if (lua_status(other) == LUA_YIELD) return "suspended";
    if (lua_status(other) != 0) return "dead";                    /* by an error */
    if (lua_getstack(other, 0, &activation) > 0) return "normal"; /* it waits for another one */
    return lua_gettop(other) == 0 ? "dead" : "suspended";
}

static lua_State *check_coroutine(lua_State *lua) {
    lua_State *other = lua_tothread(lua, 1);
    luaL_argcheck(lua, other != NULL, 1, "coroutine expected");
    return other;
}

static int coroutine_status(lua_State *lua) {
    lua_pushstring(lua, coroutine_state(lua, check_coroutine(lua)));
    return 1;
}

/* Of the topmost `args` values; the number of results, or -1 with an error on top. */
static int resume(lua_State *lua, lua_State *other, int args) {
    const char *state = coroutine_state(lua, other);
    if (strcmp(state, "suspended") != 0) {
        lua_pushfstring(lua, "cannot resume %s coroutine", state);
        return -1;
    }
    if (!lua_checkstack(other, args)) luaL_error(lua, "too many arguments to resume");
    lua_xmove(lua, other, args);
    lua_setlevel(lua, other); /* so that the bound on nested calls holds for all together */
    int status = lua_resume(other, args);
    if (status != 0 && status != LUA_YIELD) {
        lua_xmove(other, lua, 1);
        return -1;
    }
    int results = lua_gettop(other);
    if (!lua_checkstack(lua, results + 1)) luaL_error(lua, "too many results to resume");
    lua_xmove(other, lua, results);
    return results;
}

static int coroutine_resume(lua_State *lua) {
    lua_State *other = check_coroutine(lua);
    library_charge(lua, PROTECTED_CALL_UNITS);
    int results = resume(lua, other, lua_gettop(lua) - 1);
    lua_pushboolean(lua, results >= 0);
    if (results < 0) results = 1;
    lua_insert(lua, -(results + 1));
    return results + 1;
}

static int resume_wrapped(lua_State *lua) {
    library_charge(lua, PROTECTED_CALL_UNITS);
    int results = resume(lua, lua_tothread(lua, lua_upvalueindex(1)), lua_gettop(lua));
    if (results >= 0) return results;
    if (lua_isstring(lua, -1)) {
        luaL_where(lua, 1);
        lua_insert(lua, -2);
        lua_concat(lua, 2);
    }
    return lua_error(lua);
}

static int coroutine_create(lua_State *lua) {
    bool has_limits = engine_has_limits(engine_of(lua));
    library_charge(lua, has_limits ? costs_instructions(engine_of(lua), COROUTINE_HOOK_EVERY)
                                   : COROUTINE_UNITS);
    luaL_argcheck(lua, lua_isfunction(lua, 1) && !lua_iscfunction(lua, 1), 1,
                  "Lua function expected");
    lua_State *other = lua_newthread(lua);
    if (has_limits) lua_sethook(other, lua_gethook(lua), LUA_MASKCOUNT, COROUTINE_HOOK_EVERY);
    lua_pushvalue(lua, 1);
    lua_xmove(lua, other, 1);
    return 1;
}

static int coroutine_wrap(lua_State *lua) {
    coroutine_create(lua);
    lua_pushcclosure(lua, resume_wrapped, 1);
    return 1;
}

static int coroutine_yield(lua_State *lua) {
    return lua_yield(lua, lua_gettop(lua));
}

static int coroutine_running(lua_State *lua) {
    if (lua_pushthread(lua)) lua_pushnil(lua); /* the main one is none */
    return 1;
}

/* --- the tables ---------------------------------------------------------------------------------
 */

static const luaL_Reg base_functions[] = {
    {"assert", base_assert},
    {"collectgarbage", base_collectgarbage},
    {"error", base_error},
    {"gcinfo", base_gcinfo},
    {"getmetatable", base_getmetatable},
    {"load", base_load},
    {"loadstring", base_loadstring},
    {"next", base_next},
    {"pcall", base_pcall},
    {"rawequal", base_rawequal},
    {"rawget", base_rawget},
    {"rawset", base_rawset},
    {"select", base_select},
    {"setmetatable", base_setmetatable},
    {"tonumber", base_tonumber},
    {"tostring", base_tostring},
    {"type", base_type},
    {"xpcall", base_xpcall},
    {NULL, NULL},
};

static const luaL_Reg coroutine_functions[] = {
    {"create", coroutine_create},
    {"resume", coroutine_resume},
    {"running", coroutine_running},
    {"status", coroutine_status},
    {"wrap", coroutine_wrap},
    {"yield", coroutine_yield},
    {NULL, NULL},
};

static void set_functions(lua_State *lua, const luaL_Reg *functions) {
    for (; functions->name != NULL; functions++) {
        lua_pushcfunction(lua, functions->func);
        lua_setfield(lua, -2, functions->name);
    }
}

void library_open_base(lua_State *lua) {
    lua_pushvalue(lua, LUA_GLOBALSINDEX);
    set_functions(lua, base_functions);
    lua_pushcfunction(lua, base_next);
    lua_pushcclosure(lua, base_pairs, 1);
    lua_setfield(lua, -2, "pairs");
    lua_pushcfunction(lua, next_of_array);
    lua_pushcclosure(lua, base_ipairs, 1);
    lua_setfield(lua, -2, "ipairs");
    lua_newtable(lua);
    set_functions(lua, coroutine_functions);
    lua_setfield(lua, -2, "coroutine");
    lua_pop(lua, 1);
}
