/* library_cmsgpack.c: the library `cmsgpack`: MessagePack without its binary and extended types.
 *
 * Each format has a first byte. Short numbers, strings and tables have their value or size in it;
 * otherwise it is one of enum format, and a number of 1 to 8 bytes follows, the highest one first.
 */
#include <lauxlib.h>
#include <math.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    PACKED_DEPTH_MAX = 16,     /* deeper tables are packed as nil */
    UNPACKED_DEPTH_MAX = 4000, /* Lua's stack ends there, but for tables that are keys */
    UNITS_PER_VALUE = 20,
    UNITS_PER_TABLE = 40,
    BYTES_PER_UNIT = 16,
    LENT_BYTES = 512,
};

enum format {
    SMALL_INTEGER_MAX = 0x7f,
    SMALL_MAP = 0x80,
    SMALL_ARRAY = 0x90,
    SMALL_STRING = 0xa0,
    NIL = 0xc0,
    FALSE = 0xc2,
    TRUE = 0xc3,
    FLOAT_32 = 0xca,
    FLOAT_64 = 0xcb,
    UNSIGNED_8 = 0xcc, /* 16, 32 and 64 bits follow; so do those of the next ones */
    SIGNED_8 = 0xd0,
    STRING_8 = 0xd9,
    ARRAY_16 = 0xdc,
    MAP_16 = 0xde,
    SMALL_NEGATIVE = 0xe0,
};

/* --- pack ---------------------------------------------------------------------------------------
 */

/* Its first byte, and a number of `size` bytes behind it. */
static void add_number(struct library_text *text, int format, uint64_t number, size_t size) {
    char *to = library_text_reserve(text, 1 + size);
    to[0] = (char)format;
    for (size_t i = size; i > 0; i--, number >>= 8)
        to[i] = (char)(number & 0xff);
    text->size += 1 + size;
}

/* What an integer takes, as a power of two: 0 for one byte, 3 for eight. */
static int width_of(uint64_t number) {
    return number <= UINT8_MAX ? 0 : number <= UINT16_MAX ? 1 : number <= UINT32_MAX ? 2 : 3;
}

static void pack_integer(struct library_text *text, int64_t number) {
    if (number >= -32 && number <= SMALL_INTEGER_MAX) {
        library_text_add_byte(text, (char)number);
    } else if (number >= 0) {
        int width = width_of((uint64_t)number);
        add_number(text, UNSIGNED_8 + width, (uint64_t)number, 1u << width);
    } else {
        int width = width_of(~(uint64_t)number << 1); /* with the bit for its sign */
        add_number(text, SIGNED_8 + width, (uint64_t)number, 1u << width);
    }
}

static void pack_number(struct library_text *text, double number) {
    if (number >= -0x1p63 && number < 0x1p63 && number == trunc(number)) {
        pack_integer(text, (int64_t)number);
        return;
    }
    float shorter = (float)number;
    if ((double)shorter == number) {
        uint32_t bits;
        memcpy(&bits, &shorter, sizeof(bits));
        add_number(text, FLOAT_32, bits, sizeof(bits));
    } else {
        uint64_t bits;
        memcpy(&bits, &number, sizeof(bits));
        add_number(text, FLOAT_64, bits, sizeof(bits));
    }
}

static void pack_string(struct library_text *text, int at) {
    struct bytes value;
    value.data = lua_tolstring(text->lua, at, &value.size);
    if (value.size < 32) {
        library_text_add_byte(text, (char)(SMALL_STRING | value.size));
    } else {
        int width = width_of(value.size);
        add_number(text, STRING_8 + width, value.size, 1u << width);
    }
    library_text_add(text, value.data, value.size);
}

static void pack_table_size(struct library_text *text, int small, int format, uint32_t size) {
    if (size < 16)
        library_text_add_byte(text, (char)(small | (int)size));
    else if (size <= UINT16_MAX)
        add_number(text, format, size, 2);
    else
        add_number(text, format + 1, size, 4);
}

/* Counts the pairs of the table on top of the stack. True if their keys are 1 to that number. */
static bool is_array(lua_State *lua, uint32_t *count) {
    bool has_indices = true;
    double last = 0;
    *count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        library_charge(lua, UNITS_PER_VALUE / 2);
        *count += 1;
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key != trunc(key)) has_indices = false;
        if (key > last) last = key;
    }
    return has_indices && last == *count;
}

static void pack_value(struct library_text *text, int depth);

static void pack_table(struct library_text *text, int depth) {
    lua_State *lua = text->lua;
    uint32_t count;
    luaL_checkstack(lua, 4, "in function mp_encode_lua_table_as_map");
    (void)library_push_table(lua, -1);
    if (is_array(lua, &count)) {
        pack_table_size(text, SMALL_ARRAY, ARRAY_16, count);
        for (uint32_t i = 1; i <= count; i++) {
            lua_rawgeti(lua, -1, (int)i);
            pack_value(text, depth + 1);
        }
    } else {
        pack_table_size(text, SMALL_MAP, MAP_16, count);
        for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
            lua_pushvalue(lua, -2);
            pack_value(text, depth + 1);
            pack_value(text, depth + 1);
        }
    }
    lua_pop(lua, 1);
}

/* The value on top of the stack, which it pops. */
static void pack_value(struct library_text *text, int depth) {
    lua_State *lua = text->lua;
    library_charge(lua, UNITS_PER_VALUE);
    int type = lua_type(lua, -1);
    if (type == LUA_TSTRING)
        pack_string(text, -1);
    else if (type == LUA_TNUMBER)
        pack_number(text, lua_tonumber(lua, -1));
    else if (type == LUA_TBOOLEAN)
        library_text_add_byte(text, (char)(lua_toboolean(lua, -1) ? TRUE : FALSE));
    else if (type == LUA_TTABLE && depth < PACKED_DEPTH_MAX)
        pack_table(text, depth);
    else
        library_text_add_byte(text, (char)NIL);
    lua_pop(lua, 1);
}

static int cmsgpack_pack(lua_State *lua) {
    int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    luaL_argcheck(lua, lua_checkstack(lua, count), 0, "Too many arguments for MessagePack pack.");
    char lent[LENT_BYTES];
    struct library_text text;
    library_text_begin(&text, lua, lent, sizeof(lent));
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(lua, i);
        pack_value(&text, 0);
    }
    library_text_push(&text);
    return 1;
}

/* --- unpack -------------------------------------------------------------------------------------
 */

struct unpacker {
    lua_State *lua;
    const char *at, *end;
    int depth;
};

static const char *take(struct unpacker *unpacker, uint64_t size) {
    const char *at = unpacker->at;
    if (size > (uint64_t)(unpacker->end - at)) luaL_error(unpacker->lua, "Missing bytes in input.");
    unpacker->at += size;
    return at;
}

/* A number of 1, 2, 4 or 8 bytes, by its power of two. */
static uint64_t take_number(struct unpacker *unpacker, int width) {
    uint64_t number = 0;
    const char *at = take(unpacker, 1u << width);
    for (int i = 0; i < 1 << width; i++)
        number = number << 8 | (uint8_t)at[i];
    return number;
}

static void unpack_string(struct unpacker *unpacker, uint64_t size) {
    const char *at = take(unpacker, size);
    /* From LEVEL_OF_LIMITS on, creating the string is charged by its size. */
    if (library_level(unpacker->lua) < LEVEL_OF_LIMITS)
        library_charge(unpacker->lua, size / BYTES_PER_UNIT);
    lua_pushlstring(unpacker->lua, at, size);
}

static void unpack_float(struct unpacker *unpacker) {
    float value;
    uint32_t bits = (uint32_t)take_number(unpacker, 2);
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(unpacker->lua, value);
}

static void unpack_double(struct unpacker *unpacker) {
    double value;
    uint64_t bits = take_number(unpacker, 3);
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(unpacker->lua, value);
}

static const char too_many[] =
    "too many return values at once; use unpack_one or unpack_limit instead.";

static void unpack_value(struct unpacker *unpacker);

static void begin_table(struct unpacker *unpacker) {
    if (++unpacker->depth > UNPACKED_DEPTH_MAX)
        luaL_error(unpacker->lua, "stack overflow (%s)", too_many);
    library_charge(unpacker->lua, UNITS_PER_TABLE);
    lua_newtable(unpacker->lua);
}

static void unpack_array(struct unpacker *unpacker, uint64_t size) {
    begin_table(unpacker);
    luaL_checkstack(unpacker->lua, 1, "in function mp_decode_to_lua_array");
    for (uint64_t i = 1; i <= size; i++) {
        lua_pushnumber(unpacker->lua, (double)i);
        unpack_value(unpacker);
        lua_rawset(unpacker->lua, -3);
    }
    unpacker->depth--;
}

static void unpack_map(struct unpacker *unpacker, uint64_t size) {
    begin_table(unpacker);
    for (; size > 0; size--) {
        unpack_value(unpacker);
        unpack_value(unpacker);
        lua_rawset(unpacker->lua, -3);
    }
    unpacker->depth--;
}

static void unpack_long(struct unpacker *unpacker, uint8_t format) {
    lua_State *lua = unpacker->lua;
    switch (format) {
    case NIL:
        lua_pushnil(lua);
        return;
    case FALSE:
    case TRUE:
        lua_pushboolean(lua, format == TRUE);
        return;
    case FLOAT_32:
        unpack_float(unpacker);
        return;
    case FLOAT_64:
        unpack_double(unpacker);
        return;
    case UNSIGNED_8:
    case UNSIGNED_8 + 1:
    case UNSIGNED_8 + 2:
    case UNSIGNED_8 + 3: /* of 64 bits: with a sign, as in Redis */
        lua_pushnumber(lua, (double)(int64_t)take_number(unpacker, format - UNSIGNED_8));
        return;
    case SIGNED_8:
        lua_pushnumber(lua, (int8_t)take_number(unpacker, 0));
        return;
    case SIGNED_8 + 1:
        lua_pushnumber(lua, (int16_t)take_number(unpacker, 1));
        return;
    case SIGNED_8 + 2:
        lua_pushnumber(lua, (int32_t)take_number(unpacker, 2));
        return;
    case SIGNED_8 + 3:
        lua_pushnumber(lua, (double)(int64_t)take_number(unpacker, 3));
        return;
    case STRING_8:
    case STRING_8 + 1:
    case STRING_8 + 2:
        unpack_string(unpacker, take_number(unpacker, format - STRING_8));
        return;
    case ARRAY_16:
    case ARRAY_16 + 1:
        unpack_array(unpacker, take_number(unpacker, 1 + format - ARRAY_16));
        return;
    case MAP_16:
    case MAP_16 + 1:
        unpack_map(unpacker, take_number(unpacker, 1 + format - MAP_16));
        return;
    default:
        luaL_error(lua, "Bad data format in input.");
    }
}

/* Pushes the next value. */
static void unpack_value(struct unpacker *unpacker) {
    luaL_checkstack(unpacker->lua, 1, too_many);
    library_charge(unpacker->lua, UNITS_PER_VALUE);
    uint8_t format = (uint8_t)*take(unpacker, 1);
    if (format <= SMALL_INTEGER_MAX || format >= SMALL_NEGATIVE)
        lua_pushnumber(unpacker->lua, (int8_t)format);
    else if (format < SMALL_ARRAY)
        unpack_map(unpacker, format - SMALL_MAP);
    else if (format < SMALL_STRING)
        unpack_array(unpacker, format - SMALL_ARRAY);
    else if (format < NIL)
        unpack_string(unpacker, format - SMALL_STRING);
    else
        unpack_long(unpacker, format);
}

/* Pushes up to `limit` values. Returns where the next one begins, or -1 if there is none. */
static int64_t unpack_some(lua_State *lua, int64_t limit, int64_t offset) {
    struct bytes data;
    data.data = luaL_checklstring(lua, 1, &data.size);
    if (offset < 0 || limit < 0)
        luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset,
                   (int)data.size);
    if ((uint64_t)offset > data.size)
        luaL_error(lua, "Start offset %d greater than input length %d.", (int)offset,
                   (int)data.size);
    struct unpacker unpacker = {lua, data.data + offset, data.data + data.size, 0};
    for (; unpacker.at < unpacker.end && limit > 0; limit--)
        unpack_value(&unpacker);
    return unpacker.at == unpacker.end ? -1 : unpacker.at - data.data;
}

static int cmsgpack_unpack(lua_State *lua) {
    int first = lua_gettop(lua);
    (void)unpack_some(lua, INT32_MAX, 0);
    return lua_gettop(lua) - first;
}

/* Puts before the values where the next one begins. */
static int unpack_from(lua_State *lua, int64_t limit, int64_t offset) {
    if (limit == 0 && offset == 0) return cmsgpack_unpack(lua);
    int64_t next = unpack_some(lua, limit, offset);
    luaL_checkstack(lua, 1, "in function mp_unpack_full");
    lua_pushinteger(lua, next);
    lua_insert(lua, 2);
    return lua_gettop(lua) - 1;
}

static int cmsgpack_unpack_one(lua_State *lua) {
    int64_t offset = library_opt_integer(lua, 2, 0);
    lua_settop(lua, 1);
    return unpack_from(lua, 1, offset);
}

static int cmsgpack_unpack_limit(lua_State *lua) {
    int64_t limit = library_check_integer(lua, 2), offset = library_opt_integer(lua, 3, 0);
    lua_settop(lua, 1);
    return unpack_from(lua, limit, offset);
}

/* --- the table ----------------------------------------------------------------------------------
 */

static const luaL_Reg cmsgpack_functions[] = {
    {"pack", cmsgpack_pack},
    {"unpack", cmsgpack_unpack},
    {"unpack_limit", cmsgpack_unpack_limit},
    {"unpack_one", cmsgpack_unpack_one},
};

static const struct {
    const char *name, *text;
} about[] = {
    {"_NAME", "cmsgpack"},
    {"_VERSION", "lua-cmsgpack 0.4.0"},
    {"_COPYRIGHT", "Copyright (C) 2012, Salvatore Sanfilippo"},
    {"_DESCRIPTION", "MessagePack C implementation for Lua"},
};

void library_open_cmsgpack(lua_State *lua) {
    library_push_functions(lua, cmsgpack_functions, COUNT_OF(cmsgpack_functions));
    for (size_t i = 0; i < COUNT_OF(about); i++) {
        lua_pushstring(lua, about[i].text);
        lua_setfield(lua, -2, about[i].name);
    }
    lua_setfield(lua, LUA_GLOBALSINDEX, "cmsgpack");
}
