/* library_table.c: the library `table`, and unpack().
 *
 * Positions are Lua's: 32 bits, and not all that a script names are there. So what is between two
 * of them is counted in 64 bits, and paid for before it is walked. */
#include <lauxlib.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    UNITS_PER_VALUE = 4,
    PAID_AT_ONCE = 32, /* values, where an error may end the walk at the first one */
    COMPARED_PER_UNIT = 16,
    LENT_BYTES = 512,
    RANGES_MAX = 32, /* each has at most half the values of the one before */
};

/* Puts the real table in the place of the first argument. True: programs may only read it. */
static bool take_table(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    if (!lua_getmetatable(lua, 1)) return false; /* it stands for itself */
    lua_pop(lua, 1);
    bool is_read_only = library_push_table(lua, 1);
    lua_replace(lua, 1);
    return is_read_only;
}

static int32_t check_size(lua_State *lua) {
    (void)take_table(lua);
    return (int32_t)lua_objlen(lua, 1);
}

static void charge_values(lua_State *lua, int64_t count) {
    if (count > 0) library_charge(lua, UNITS_PER_VALUE * (uint64_t)count);
}

/* --- the ends and the middle --------------------------------------------------------------------
 */

static int table_insert(lua_State *lua) {
    bool is_read_only = take_table(lua);
    int64_t end = (int64_t)lua_objlen(lua, 1) + 1, at = end;
    int count = lua_gettop(lua);
    if (count != 2 && count != 3) return luaL_error(lua, "wrong number of arguments to 'insert'");
    if (count == 3) at = library_check_int(lua, 2);
    if (is_read_only) {
        lua_pushliteral(lua, "Attempt to modify a readonly table"); /* without the place */
        return lua_error(lua);
    }
    charge_values(lua, end - at);
    for (int64_t i = end; i > at; i--) {
        lua_rawgeti(lua, 1, (int)(i - 1));
        lua_rawseti(lua, 1, (int)i);
    }
    lua_rawseti(lua, 1, (int)at);
    return 0;
}

static int table_remove(lua_State *lua) {
    int32_t end = check_size(lua), at = library_opt_int(lua, 2, end);
    if (at < 1 || at > end) return 0;
    charge_values(lua, end - at);
    lua_rawgeti(lua, 1, at);
    for (; at < end; at++) {
        lua_rawgeti(lua, 1, at + 1);
        lua_rawseti(lua, 1, at);
    }
    lua_pushnil(lua);
    lua_rawseti(lua, 1, end);
    return 1;
}

static int table_getn(lua_State *lua) {
    lua_pushinteger(lua, check_size(lua));
    return 1;
}

static int table_setn(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    return luaL_error(lua, "'setn' is obsolete");
}

static int table_maxn(lua_State *lua) {
    lua_Number most = 0;
    (void)take_table(lua);
    for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
        charge_values(lua, 1);
        if (lua_type(lua, -2) != LUA_TNUMBER) continue;
        lua_Number key = lua_tonumber(lua, -2);
        if (key > most) most = key;
    }
    lua_pushnumber(lua, most);
    return 1;
}

/* --- all values ---------------------------------------------------------------------------------
 */

/* Calls the second argument with the key and the value on top of the stack, in whose place its
 * result comes. True if that ends the walk. */
static bool visit(lua_State *lua) {
    charge_values(lua, 1);
    lua_pushvalue(lua, 2);
    lua_insert(lua, -3);
    lua_call(lua, 2, 1);
    return !lua_isnil(lua, -1);
}

static int table_foreach(lua_State *lua) {
    (void)take_table(lua);
    luaL_checktype(lua, 2, LUA_TFUNCTION);
    for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
        lua_pushvalue(lua, -2);
        lua_insert(lua, -2);
        if (visit(lua)) return 1;
    }
    return 0;
}

static int table_foreachi(lua_State *lua) {
    int32_t size = check_size(lua);
    luaL_checktype(lua, 2, LUA_TFUNCTION);
    for (int64_t i = 1; i <= size; i++) {
        lua_pushinteger(lua, (lua_Integer)i);
        lua_rawgeti(lua, 1, (int)i);
        if (visit(lua)) return 1;
        lua_pop(lua, 1);
    }
    return 0;
}

static int table_concat(lua_State *lua) {
    struct bytes between, value;
    between.data = luaL_optlstring(lua, 2, "", &between.size);
    int32_t size = check_size(lua);
    int64_t first = library_opt_int(lua, 3, 1), last = library_opt_int(lua, 4, size);
    char lent[LENT_BYTES];
    struct library_text text;
    library_text_begin(&text, lua, lent, sizeof(lent));
    for (int64_t i = first; i <= last; i++) {
        if ((i - first) % PAID_AT_ONCE == 0)
            charge_values(lua, last - i < PAID_AT_ONCE ? last - i + 1 : PAID_AT_ONCE);
        lua_rawgeti(lua, 1, (int)i);
        if (!lua_isstring(lua, -1))
            return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                              luaL_typename(lua, -1), (int)i);
        value.data = lua_tolstring(lua, -1, &value.size);
        library_text_add(&text, value.data, value.size);
        if (i < last) library_text_add(&text, between.data, between.size);
        lua_pop(lua, 1);
    }
    library_text_push(&text);
    return 1;
}

static int table_unpack(lua_State *lua) {
    int32_t size = check_size(lua);
    int64_t first = library_opt_int(lua, 2, 1), last = library_opt_int(lua, 3, size);
    if (first > last) return 0;
    int64_t count = last - first + 1;
    if (count > INT32_MAX || !lua_checkstack(lua, (int)count))
        return luaL_error(lua, "too many results to unpack");
    charge_values(lua, count);
    for (int64_t i = first; i <= last; i++)
        lua_rawgeti(lua, 1, (int)i);
    return (int)count;
}

/* --- sort ---------------------------------------------------------------------------------------
 * Quicksort, the pivot being the middle one of three. Equal values come out in the order in which
 * Redis has them, so the steps and the order of comparisons are fixed. */

/* Whether the value at `a` of the stack comes before that at `b`, both counted from the top. */
static bool is_before(lua_State *lua, int a, int b) {
    if (lua_isnil(lua, 2)) {
        if (lua_type(lua, a) == LUA_TSTRING && lua_type(lua, b) == LUA_TSTRING) {
            size_t size = lua_objlen(lua, a), other = lua_objlen(lua, b);
            size_t compared = size < other ? size : other;
            if (compared > COMPARED_PER_UNIT) library_charge(lua, compared / COMPARED_PER_UNIT);
        }
        return lua_lessthan(lua, a, b) != 0;
    }
    lua_pushvalue(lua, 2);
    lua_pushvalue(lua, a - 1);
    lua_pushvalue(lua, b - 2);
    lua_call(lua, 2, 1);
    bool is_before = lua_toboolean(lua, -1) != 0;
    lua_pop(lua, 1);
    return is_before;
}

/* Puts the two values on top of the stack into the table. */
static void set_two(lua_State *lua, int top, int below) {
    lua_rawseti(lua, 1, top);
    lua_rawseti(lua, 1, below);
}

/* Exchanges the values at two places if the one behind comes before the other. */
static bool put_in_order(lua_State *lua, int first, int second) {
    lua_rawgeti(lua, 1, first);
    lua_rawgeti(lua, 1, second);
    bool exchange = is_before(lua, -1, -2);
    if (exchange)
        set_two(lua, first, second);
    else
        lua_pop(lua, 2);
    return exchange;
}

static void refuse_order(lua_State *lua) {
    luaL_error(lua, "invalid order function for sorting");
}

/* Of at least four values, whose first, middle and last are in order. Returns the pivot's place:
 * what is before it does not come behind it, and the other way round. */
static int partition(lua_State *lua, int first, int last) {
    int middle = first + (last - first) / 2, up = first, down = last - 1;
    lua_rawgeti(lua, 1, middle); /* the pivot, which stays on the stack */
    lua_pushvalue(lua, -1);
    lua_rawgeti(lua, 1, last - 1);
    set_two(lua, middle, last - 1);
    for (;;) {
        while (lua_rawgeti(lua, 1, ++up), is_before(lua, -1, -2)) {
            if (up > last) refuse_order(lua);
            lua_pop(lua, 1);
        }
        while (lua_rawgeti(lua, 1, --down), is_before(lua, -3, -1)) {
            if (down < first) refuse_order(lua);
            lua_pop(lua, 1);
        }
        if (down < up) break;
        set_two(lua, up, down);
    }
    lua_pop(lua, 3);
    lua_rawgeti(lua, 1, last - 1);
    lua_rawgeti(lua, 1, up);
    set_two(lua, last - 1, up);
    return up;
}

int library_table_sort(lua_State *lua) {
    struct {
        int first, last;
    } waiting[RANGES_MAX];
    int count = 0, first = 1, last = check_size(lua);
    luaL_checkstack(lua, 40, "");
    if (!lua_isnoneornil(lua, 2)) luaL_checktype(lua, 2, LUA_TFUNCTION);
    lua_settop(lua, 2);
    for (;;) {
        bool is_done = first >= last;
        if (!is_done) {
            /* Each is compared about once. */
            charge_values(lua, ((int64_t)last - first + 1) *
                                   (library_level(lua) < LEVEL_OF_LIMITS ? 1 : 2));
            int middle = first + (last - first) / 2;
            put_in_order(lua, first, last);
            is_done = last - first == 1;
            if (!is_done && !put_in_order(lua, first, middle)) put_in_order(lua, middle, last);
            is_done |= last - first == 2;
        }
        if (is_done) {
            if (count == 0) return 0;
            count--;
            first = waiting[count].first;
            last = waiting[count].last;
            continue;
        }
        int pivot = partition(lua, first, last);
        /* The smaller part first, so few can be waiting. */
        bool lower_first = pivot - first < last - pivot;
        waiting[count].first = lower_first ? pivot + 1 : first;
        waiting[count].last = lower_first ? last : pivot - 1;
        count++;
        if (lower_first)
            last = pivot - 1;
        else
            first = pivot + 1;
    }
}

/* --- the tables ---------------------------------------------------------------------------------
 */

static const luaL_Reg table_functions[] = {
    {"concat", table_concat}, {"foreach", table_foreach}, {"foreachi", table_foreachi},
    {"getn", table_getn},     {"insert", table_insert},   {"maxn", table_maxn},
    {"remove", table_remove}, {"setn", table_setn},       {"sort", library_table_sort},
};

void library_open_table(lua_State *lua) {
    library_push_functions(lua, table_functions, COUNT_OF(table_functions));
    lua_setfield(lua, LUA_GLOBALSINDEX, "table");
    lua_pushcfunction(lua, table_unpack);
    lua_setfield(lua, LUA_GLOBALSINDEX, "unpack");
}
