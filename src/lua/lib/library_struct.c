/* library_struct.c: the library `struct`: values to bytes and back, by a format with a letter for
 * each. Integers have up to 32 bytes; those behind the eighth are zeros, also of negative ones. */
#include <lauxlib.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    INTEGER_SIZE_MAX = 32,
    NATURAL_ALIGNMENT = 8,
    LENT_BYTES = 512,
    UNITS_PER_OPTION = 4, /* and for each digit */
    SEARCHED_PER_UNIT = 16,
};

struct layout {
    lua_State *lua;
    const char *format; /* what is left of it */
    int32_t alignment;
    bool is_big_endian;
};

/* The format is the first argument, and ends at its first zero byte. */
static struct layout begin_layout(lua_State *lua) {
    struct layout layout = {.lua = lua, .format = luaL_checkstring(lua, 1), .alignment = 1};
    library_charge(lua, UNITS_PER_OPTION * strlen(layout.format));
    return layout;
}

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

/* The number behind an option, if there is one. */
static int32_t read_number(struct layout *layout, int32_t otherwise) {
    int64_t number = 0;
    if (!is_digit(*layout->format)) return otherwise;
    for (; is_digit(*layout->format); layout->format++) {
        number = number * 10 + (*layout->format - '0');
        if (number > INT32_MAX) luaL_error(layout->lua, "integral size overflow");
    }
    return (int32_t)number;
}

/* Of the value that an option stands for; 0 also if it depends on the value, or if there is none.
 */
static int32_t read_size(struct layout *layout, char option) {
    int32_t size;
    switch (option) {
    case 'b':
    case 'B':
    case 'x':
        return 1;
    case 'h':
    case 'H':
        return 2;
    case 'f':
        return 4;
    case 'l':
    case 'L':
    case 'T':
    case 'd':
        return 8;
    case 'c':
        return read_number(layout, 1);
    case 'i':
    case 'I':
        size = read_number(layout, 4);
        if (size > INTEGER_SIZE_MAX)
            luaL_error(layout->lua, "integral size %d is larger than limit of %d", size,
                       INTEGER_SIZE_MAX);
        return size;
    default:
        return 0;
    }
}

/* The bytes that are left out before a value of this size. A size that is no power of two gives
 * what this formula gives. */
static size_t padding(const struct layout *layout, char option, int32_t size, size_t position) {
    if (size == 0 || option == 'c') return 0;
    size_t unit = (size_t)(size < layout->alignment ? size : layout->alignment);
    return (unit - (position & (unit - 1))) & (unit - 1);
}

/* An option that stands for no value. */
static void change_layout(struct layout *layout, char option) {
    switch (option) {
    case ' ':
        return;
    case '<':
    case '>':
        layout->is_big_endian = option == '>';
        return;
    case '!':
        layout->alignment = read_number(layout, NATURAL_ALIGNMENT);
        if (__builtin_popcount((unsigned)layout->alignment) != 1)
            luaL_error(layout->lua, "alignment %d is not a power of 2", layout->alignment);
        return;
    default:
        luaL_argerror(layout->lua, 1,
                      lua_pushfstring(layout->lua, "invalid format option '%c'", option));
    }
}

/* --- pack ---------------------------------------------------------------------------------------
 */

/* The lowest bytes of `bits`, and zeros if there are more. */
static void add_bits(struct library_text *text, const struct layout *layout, uint64_t bits,
                     int32_t size) {
    char *to = library_text_reserve(text, (size_t)size);
    for (int32_t i = 0; i < size; i++, bits >>= 8)
        to[layout->is_big_endian ? size - 1 - i : i] = (char)(bits & 0xff);
    text->size += (size_t)size;
}

static void add_double(struct library_text *text, const struct layout *layout, double value) {
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    add_bits(text, layout, bits, sizeof(bits));
}

static void add_float(struct library_text *text, const struct layout *layout, float value) {
    uint32_t bits;
    memcpy(&bits, &value, sizeof(bits));
    add_bits(text, layout, bits, sizeof(bits));
}

/* All of it for size 0. What is too short is blamed on the next argument, as in Redis. */
static void add_string(struct library_text *text, int argument, int32_t size) {
    struct bytes value;
    value.data = luaL_checklstring(text->lua, argument, &value.size);
    luaL_argcheck(text->lua, value.size >= (size_t)size, argument + 1, "string too short");
    library_text_add(text, value.data, size == 0 ? value.size : (size_t)size);
}

static int struct_pack(lua_State *lua) {
    struct layout layout = begin_layout(lua);
    char lent[LENT_BYTES];
    struct library_text text;
    int argument = 2;
    lua_pushnil(lua); /* is found in the place of a missing argument */
    library_text_begin(&text, lua, lent, sizeof(lent));
    while (*layout.format != 0) {
        char option = *layout.format++;
        int32_t size = read_size(&layout, option);
        for (size_t left = padding(&layout, option, size, text.size); left > 0; left--)
            library_text_add_byte(&text, 0);
        switch (option) {
        case 'b':
        case 'B':
        case 'h':
        case 'H':
        case 'l':
        case 'L':
        case 'T':
        case 'i':
        case 'I':
            add_bits(&text, &layout, library_unsigned_of(luaL_checknumber(lua, argument++)), size);
            break;
        case 'x':
            library_text_add_byte(&text, 0);
            break;
        case 'f':
            add_float(&text, &layout, (float)luaL_checknumber(lua, argument++));
            break;
        case 'd':
            add_double(&text, &layout, luaL_checknumber(lua, argument++));
            break;
        case 'c':
        case 's':
            add_string(&text, argument++, size);
            if (option == 's') library_text_add_byte(&text, 0);
            break;
        default:
            change_layout(&layout, option);
        }
    }
    library_text_push(&text);
    return 1;
}

/* --- unpack -------------------------------------------------------------------------------------
 */

/* Of more than eight bytes the last eight of the number count. */
static uint64_t bits_at(const char *at, const struct layout *layout, int32_t size) {
    uint64_t bits = 0;
    for (int32_t i = 0; i < size; i++)
        bits = bits << 8 | (uint8_t)at[layout->is_big_endian ? i : size - 1 - i];
    return bits;
}

static void push_integer(const char *at, const struct layout *layout, char option, int32_t size) {
    uint64_t bits = bits_at(at, layout, size);
    if (option >= 'a') {
        /* From the sign upwards. Behind eight bytes it is looked for where x86-64 would. */
        uint64_t above = ~0ull << ((size * 8 - 1) & 63);
        if ((bits & above) != 0) bits |= above;
        lua_pushnumber(layout->lua, (double)(int64_t)bits);
    } else {
        lua_pushnumber(layout->lua, (double)bits);
    }
}

static void push_double(const char *at, const struct layout *layout) {
    double value;
    uint64_t bits = bits_at(at, layout, sizeof(bits));
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(layout->lua, value);
}

static void push_float(const char *at, const struct layout *layout) {
    float value;
    uint32_t bits = (uint32_t)bits_at(at, layout, sizeof(bits));
    memcpy(&value, &bits, sizeof(value));
    lua_pushnumber(layout->lua, value);
}

static void check_room(lua_State *lua, struct bytes data, size_t position, size_t size) {
    luaL_argcheck(lua, size <= data.size && position <= data.size - size, 2,
                  "data string too short");
}

/* Returns the string's size with the zero byte at its end. */
static size_t push_terminated(lua_State *lua, struct bytes data, size_t position) {
    const char *at = data.data + position;
    const char *end = memchr(at, 0, data.size - position);
    /* From LEVEL_OF_LIMITS on, the cost of the resulting string covers a successful search. */
    if (end == NULL || library_level(lua) < LEVEL_OF_LIMITS)
        library_charge(lua, (data.size - position) / SEARCHED_PER_UNIT);
    if (end == NULL) luaL_error(lua, "unfinished string in data");
    lua_pushlstring(lua, at, (size_t)(end - at));
    return (size_t)(end - at) + 1;
}

/* Takes the number on top of the stack away, which says how long the next string is. */
static size_t pop_size(lua_State *lua, int results) {
    if (results == 0 || !lua_isnumber(lua, -1))
        luaL_error(lua, "format 'c0' needs a previous size");
    size_t size = library_unsigned_of(lua_tonumber(lua, -1));
    lua_pop(lua, 1);
    return size;
}

static int struct_unpack(lua_State *lua) {
    struct layout layout = begin_layout(lua);
    struct bytes data;
    data.data = luaL_checklstring(lua, 2, &data.size);
    size_t position = (size_t)library_opt_integer(lua, 3, 1);
    luaL_argcheck(lua, position > 0, 3, "offset must be 1 or greater");
    position--;
    int first = lua_gettop(lua);
    while (*layout.format != 0) {
        char option = *layout.format++;
        int32_t size = read_size(&layout, option);
        size_t whole = (size_t)size;
        position += padding(&layout, option, size, position);
        check_room(lua, data, position, whole);
        luaL_checkstack(lua, 2, "too many results");
        const char *at = data.data + position;
        switch (option) {
        case 'b':
        case 'B':
        case 'h':
        case 'H':
        case 'l':
        case 'L':
        case 'T':
        case 'i':
        case 'I':
            push_integer(at, &layout, option, size);
            break;
        case 'x':
            break;
        case 'f':
            push_float(at, &layout);
            break;
        case 'd':
            push_double(at, &layout);
            break;
        case 'c':
            if (size == 0) {
                whole = pop_size(lua, lua_gettop(lua) - first);
                check_room(lua, data, position, whole);
            }
            lua_pushlstring(lua, at, whole);
            break;
        case 's':
            whole = push_terminated(lua, data, position);
            break;
        default:
            change_layout(&layout, option);
        }
        position += whole;
    }
    lua_pushinteger(lua, (lua_Integer)(position + 1));
    return lua_gettop(lua) - first;
}

/* --- size ---------------------------------------------------------------------------------------
 */

static bool is_letter(char c) {
    return byte_lower(c) >= 'a' && byte_lower(c) <= 'z';
}

/* Unknown letters are passed over. */
static int struct_size(lua_State *lua) {
    struct layout layout = begin_layout(lua);
    size_t position = 0;
    while (*layout.format != 0) {
        char option = *layout.format++;
        int32_t size = read_size(&layout, option);
        position += padding(&layout, option, size, position) + (size_t)size;
        luaL_argcheck(lua, option != 's', 1, "option 's' has no fixed size");
        luaL_argcheck(lua, option != 'c' || size > 0, 1, "option 'c0' has no fixed size");
        if (!is_letter(option) && !is_digit(option)) change_layout(&layout, option);
    }
    lua_pushinteger(lua, (lua_Integer)position);
    return 1;
}

static const luaL_Reg struct_functions[] = {
    {"pack", struct_pack},
    {"size", struct_size},
    {"unpack", struct_unpack},
};

void library_open_struct(lua_State *lua) {
    library_push_functions(lua, struct_functions, COUNT_OF(struct_functions));
    lua_setfield(lua, LUA_GLOBALSINDEX, "struct");
}
