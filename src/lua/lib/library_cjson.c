/* library_cjson.c: the library `cjson`: its functions and settings. Each instance has settings of
 * its own, which its functions share as their upvalue. */
#include <lauxlib.h>
#include <stdio.h>

#include "base/bytes.h"
#include "src/lua/lib/library_json.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"

static const struct json_settings first_settings = {
    .decode_invalid_numbers = JSON_ALLOW,
    .encode_depth_max = 1000,
    .decode_depth_max = 1000,
    .number_digits = JSON_NUMBER_DIGITS_MAX,
    .keep_buffer = 1,
    .sparse_ratio = 2,
    .sparse_safe = 10,
};

static struct json_settings *settings_of(lua_State *lua) {
    return lua_touserdata(lua, lua_upvalueindex(1));
}

static int cjson_encode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    json_encode(lua, settings_of(lua));
    return 1;
}

static int cjson_decode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    json_decode(lua, settings_of(lua));
    return 1;
}

/* --- settings: without an argument they tell the present one ------------------------------------
 */

static struct json_settings *begin_setting(lua_State *lua, int arguments_max) {
    luaL_argcheck(lua, lua_gettop(lua) <= arguments_max, arguments_max + 1,
                  "found too many arguments");
    lua_settop(lua, arguments_max);
    return settings_of(lua);
}

static void integer_setting(lua_State *lua, int at, int32_t *setting, int32_t min, int32_t max) {
    if (!lua_isnil(lua, at)) {
        char expected[64];
        int32_t value = library_check_int(lua, at);
        snprintf(expected, sizeof(expected), "expected integer between %d and %d", min, max);
        luaL_argcheck(lua, min <= value && value <= max, 1, expected);
        *setting = value;
    }
    lua_pushinteger(lua, *setting);
}

/* By name, or as a boolean for the first two names. */
static void named_setting(lua_State *lua, int at, int32_t *setting, const char *const *names) {
    if (lua_isboolean(lua, at))
        *setting = lua_toboolean(lua, at);
    else if (!lua_isnil(lua, at))
        *setting = luaL_checkoption(lua, at, NULL, names);
    if (*setting <= 1)
        lua_pushboolean(lua, *setting);
    else
        lua_pushstring(lua, names[*setting]);
}

static const char *const switch_names[] = {"off", "on", NULL};
static const char *const invalid_names[] = {"off", "on", "null", NULL};

static int cjson_encode_max_depth(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    integer_setting(lua, 1, &settings->encode_depth_max, 1, INT32_MAX);
    return 1;
}

static int cjson_decode_max_depth(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    integer_setting(lua, 1, &settings->decode_depth_max, 1, INT32_MAX);
    return 1;
}

static int cjson_encode_number_precision(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    integer_setting(lua, 1, &settings->number_digits, 1, JSON_NUMBER_DIGITS_MAX);
    return 1;
}

static int cjson_encode_keep_buffer(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    named_setting(lua, 1, &settings->keep_buffer, switch_names);
    return 1;
}

static int cjson_encode_invalid_numbers(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    named_setting(lua, 1, &settings->encode_invalid_numbers, invalid_names);
    return 1;
}

static int cjson_decode_invalid_numbers(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    named_setting(lua, 1, &settings->decode_invalid_numbers, switch_names);
    return 1;
}

static int cjson_decode_array_with_array_mt(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 1);
    named_setting(lua, 1, &settings->marks_arrays, switch_names);
    return 1;
}

static int cjson_encode_sparse_array(lua_State *lua) {
    struct json_settings *settings = begin_setting(lua, 3);
    named_setting(lua, 1, &settings->sparse_as_object, switch_names);
    integer_setting(lua, 2, &settings->sparse_ratio, 0, INT32_MAX);
    integer_setting(lua, 3, &settings->sparse_safe, 0, INT32_MAX);
    return 3;
}

/* --- instances ----------------------------------------------------------------------------------
 */

static int cjson_new(lua_State *lua);

static const luaL_Reg cjson_functions[] = {
    {"encode", cjson_encode},
    {"decode", cjson_decode},
    {"encode_sparse_array", cjson_encode_sparse_array},
    {"encode_max_depth", cjson_encode_max_depth},
    {"decode_max_depth", cjson_decode_max_depth},
    {"encode_number_precision", cjson_encode_number_precision},
    {"encode_keep_buffer", cjson_encode_keep_buffer},
    {"encode_invalid_numbers", cjson_encode_invalid_numbers},
    {"decode_invalid_numbers", cjson_decode_invalid_numbers},
    {"new", cjson_new},
    {"decode_array_with_array_mt", cjson_decode_array_with_array_mt}, /* last: only in Redis 8 */
};

static int cjson_new(lua_State *lua) {
    lua_newtable(lua);
    bool as_redis_8 = library_is_as_redis_8(lua);
    size_t size =
        as_redis_8 ? sizeof(first_settings) : offsetof(struct json_settings, marks_arrays);
    memcpy(lua_newuserdata(lua, size), &first_settings, size);
    for (size_t i = 0; i < COUNT_OF(cjson_functions) - (as_redis_8 ? 0 : 1); i++) {
        lua_pushvalue(lua, -1);
        lua_pushcclosure(lua, cjson_functions[i].func, 1);
        lua_setfield(lua, -3, cjson_functions[i].name);
    }
    lua_pop(lua, 1);
    lua_pushlightuserdata(lua, NULL);
    lua_setfield(lua, -2, "null");
    lua_pushliteral(lua, "cjson");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "2.1.0");
    lua_setfield(lua, -2, "_VERSION");
    return 1;
}

void library_open_cjson(lua_State *lua) {
    cjson_new(lua);
    lua_setfield(lua, LUA_GLOBALSINDEX, "cjson");
}
