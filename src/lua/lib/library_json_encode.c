#include <lauxlib.h>
#include <math.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/number.h"
#include "src/lua/lib/library_json.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    UNITS_PER_VALUE = 10,
    UNITS_PER_DOUBLE = 100,
    BYTES_PER_UNIT = 4,
    LENT_BYTES = 1024,
    ESCAPE_MAX = 6,
};

struct encoder {
    lua_State *lua;
    const struct json_settings *settings;
    struct library_text text;
};

/* `at` is the stack's index of what is to blame. */
static void refuse(struct encoder *encoder, int at, const char *reason) {
    luaL_error(encoder->lua, "Cannot serialise %s: %s", luaL_typename(encoder->lua, at), reason);
}

static void add_text(struct encoder *encoder, const char *text) {
    library_text_add(&encoder->text, text, strlen(text));
}

/* --- strings and numbers ------------------------------------------------------------------------
 */

/* What stands behind the backslash: 'u' for a number, 0 if there is none. */
static char escape_of(unsigned char c) {
    switch (c) {
    case '"':
    case '\\':
    case '/':
        return (char)c;
    case '\b':
        return 'b';
    case '\f':
        return 'f';
    case '\n':
        return 'n';
    case '\r':
        return 'r';
    case '\t':
        return 't';
    default:
        return c < ' ' || c == 0x7f ? 'u' : 0;
    }
}

static void encode_string(struct encoder *encoder, int at) {
    static const char digits[] = "0123456789abcdef";
    struct bytes value;
    value.data = lua_tolstring(encoder->lua, at, &value.size);
    bool has_limits = library_level(encoder->lua) >= LEVEL_OF_LIMITS;
    library_charge(encoder->lua,
                   has_limits ? UNITS_PER_VALUE + value.size / 2 : value.size / BYTES_PER_UNIT);
    library_text_add_byte(&encoder->text, '"');
    for (size_t i = 0; i < value.size; i++) {
        unsigned char c = (unsigned char)value.data[i];
        char escape = escape_of(c);
        char *to = library_text_reserve(&encoder->text, ESCAPE_MAX);
        if (escape == 0) {
            *to = (char)c;
            encoder->text.size += 1;
        } else if (escape != 'u') {
            to[0] = '\\';
            to[1] = escape;
            encoder->text.size += 2;
        } else {
            memcpy(to, "\\u00", 4);
            to[4] = digits[c >> 4];
            to[5] = digits[c & 15];
            encoder->text.size += 6;
        }
    }
    library_text_add_byte(&encoder->text, '"');
}

static void encode_number(struct encoder *encoder, int at) {
    double number = lua_tonumber(encoder->lua, at);
    int digits = encoder->settings->number_digits;
    if (digits == JSON_NUMBER_DIGITS_MAX && fabs(number) < 1e14 && number == trunc(number) &&
        (number != 0 || !signbit(number))) {
        char *to = library_text_reserve(&encoder->text, NUMBER_TEXT_MAX);
        encoder->text.size += number_print_i64(to, (int64_t)number); /* as %.14g would */
        return;
    }
    if (!isfinite(number)) {
        if (encoder->settings->encode_invalid_numbers == JSON_REFUSE)
            refuse(encoder, at, "must not be NaN or Inf");
        if (encoder->settings->encode_invalid_numbers == JSON_AS_NULL) {
            add_text(encoder, "null");
            return;
        }
        if (isnan(number)) {
            add_text(encoder, "nan"); /* whatever its sign */
            return;
        }
    }
    char printed[32];
    library_charge(encoder->lua, UNITS_PER_DOUBLE);
    snprintf(printed, sizeof(printed), "%.*g", digits, number);
    add_text(encoder, printed);
}

/* --- tables -------------------------------------------------------------------------------------
 */

/* The last index of the array on top of the stack; 0 or less if it is to be an object. */
static int32_t array_size(struct encoder *encoder) {
    const struct json_settings *settings = encoder->settings;
    lua_State *lua = encoder->lua;
    int32_t last = 0, count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        library_charge(lua, UNITS_PER_VALUE / 2);
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key != floor(key)) {
            lua_pop(lua, 2);
            return 0;
        }
        /* An index beyond the range makes an object of it, if no smaller one follows. */
        if (key > last) last = key < 0x1p31 ? (int32_t)key : INT32_MIN;
        count++;
    }
    int32_t dense = (int32_t)((uint32_t)count * (uint32_t)settings->sparse_ratio);
    if (settings->sparse_ratio > 0 && last > dense && last > settings->sparse_safe) {
        if (!settings->sparse_as_object) refuse(encoder, -1, "excessively sparse array");
        return 0;
    }
    return last;
}

static bool is_marked_as_array(lua_State *lua) {
    if (!library_is_as_redis_8(lua) || !luaL_getmetafield(lua, -1, JSON_ARRAY_MARK)) return false;
    bool is_marked = lua_toboolean(lua, -1);
    lua_pop(lua, 1);
    return is_marked;
}

static void encode_value(struct encoder *encoder, int32_t depth);

static void encode_array(struct encoder *encoder, int32_t size, int32_t depth) {
    library_text_add_byte(&encoder->text, '[');
    for (int64_t i = 1; i <= size; i++) {
        if (i > 1) library_text_add_byte(&encoder->text, ',');
        lua_rawgeti(encoder->lua, -1, (int)i);
        encode_value(encoder, depth);
        lua_pop(encoder->lua, 1);
    }
    library_text_add_byte(&encoder->text, ']');
}

static void encode_object(struct encoder *encoder, int32_t depth) {
    lua_State *lua = encoder->lua;
    bool is_first = true;
    library_text_add_byte(&encoder->text, '{');
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        if (!is_first) library_text_add_byte(&encoder->text, ',');
        is_first = false;
        int type = lua_type(lua, -2);
        if (type == LUA_TNUMBER) {
            library_text_add_byte(&encoder->text, '"');
            encode_number(encoder, -2);
            library_text_add_byte(&encoder->text, '"');
        } else if (type == LUA_TSTRING) {
            encode_string(encoder, -2);
        } else {
            refuse(encoder, -2, "table key must be a number or string");
        }
        library_text_add_byte(&encoder->text, ':');
        encode_value(encoder, depth);
    }
    library_text_add_byte(&encoder->text, '}');
}

/* The value on top of the stack, within `depth` tables. */
static void encode_value(struct encoder *encoder, int32_t depth) {
    lua_State *lua = encoder->lua;
    library_charge(lua, UNITS_PER_VALUE);
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
        encode_string(encoder, -1);
        return;
    case LUA_TNUMBER:
        encode_number(encoder, -1);
        return;
    case LUA_TBOOLEAN:
        add_text(encoder, lua_toboolean(lua, -1) ? "true" : "false");
        return;
    case LUA_TNIL:
        add_text(encoder, "null");
        return;
    case LUA_TLIGHTUSERDATA:
        if (lua_touserdata(lua, -1) != NULL) break;
        add_text(encoder, "null");
        return;
    case LUA_TTABLE:
        depth++;
        if (depth > encoder->settings->encode_depth_max || depth > JSON_DEPTH_BOUND ||
            !lua_checkstack(lua, 4))
            luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
        (void)library_push_table(lua, -1);
        lua_replace(lua, -2);
        bool is_marked = is_marked_as_array(lua);
        int32_t size = is_marked ? (int32_t)lua_objlen(lua, -1) : array_size(encoder);
        if (size > 0 || is_marked)
            encode_array(encoder, size, depth);
        else
            encode_object(encoder, depth);
        return;
    default:
        break;
    }
    refuse(encoder, -1, "type not supported");
}

void json_encode(lua_State *lua, const struct json_settings *settings) {
    char lent[LENT_BYTES];
    struct encoder encoder = {.lua = lua, .settings = settings};
    library_text_begin(&encoder.text, lua, lent, sizeof(lent));
    lua_pushvalue(lua, 1);
    encode_value(&encoder, 0);
    library_text_push(&encoder.text);
}
