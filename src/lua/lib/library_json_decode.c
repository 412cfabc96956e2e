/* library_json_decode.c: one token at a time, by recursive descent.
 *
 * The text is a Lua string, so a zero byte stands behind it. As in Redis it is over at its first
 * zero byte; each function stops there at the latest. */
#include <lauxlib.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "src/lua/lib/library_json.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    UNITS_PER_TOKEN = 10,
    UNITS_PER_TABLE = 40,
    BYTES_PER_UNIT = 4,
    LENT_BYTES = 512,
    UTF8_MAX = 4,
};

enum token {
    TOKEN_OBJECT_BEGIN,
    TOKEN_OBJECT_END,
    TOKEN_ARRAY_BEGIN,
    TOKEN_ARRAY_END,
    TOKEN_STRING, /* its value is on top of the Lua stack */
    TOKEN_NUMBER,
    TOKEN_BOOLEAN,
    TOKEN_NULL,
    TOKEN_COLON,
    TOKEN_COMMA,
    TOKEN_END,
    TOKEN_WRONG,
};

/* As errors name them. */
static const char *const token_names[] = {
    "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER",
    "T_BOOLEAN",   "T_NULL",    "T_COLON",     "T_COMMA",   "T_END",
};

struct decoder {
    lua_State *lua;
    const struct json_settings *settings;
    const char *text, *at; /* `at` is behind the token */
    int32_t depth;
    enum token token;
    const char *place; /* where the token begins, or where it is wrong */
    const char *wrong; /* what is wrong with it */
    double number;     /* also a boolean's value */
    struct library_text string;
};

static void refuse(struct decoder *decoder, const char *expected) {
    const char *found =
        decoder->token == TOKEN_WRONG ? decoder->wrong : token_names[decoder->token];
    luaL_error(decoder->lua, "Expected %s but found %s at character %d", expected, found,
               (int)(decoder->place - decoder->text) + 1);
}

static enum token is_wrong(struct decoder *decoder, const char *reason) {
    decoder->place = decoder->at;
    decoder->wrong = reason;
    return TOKEN_WRONG;
}

/* --- strings ------------------------------------------------------------------------------------
 */

/* Four hexadecimal digits, or -1. */
static int32_t parse_hex4(const char *at) {
    int32_t value = 0;
    for (int i = 0; i < 4; i++) {
        char c = byte_lower(at[i]);
        if (c >= '0' && c <= '9')
            value = value * 16 + (c - '0');
        else if (c >= 'a' && c <= 'f')
            value = value * 16 + (c - 'a' + 10);
        else
            return -1;
    }
    return value;
}

/* Writes what \uXXXX at `at` stands for, one pair of surrogates or a single one. False if it is
 * none, or half a pair. */
static bool add_unicode(struct decoder *decoder) {
    int32_t code = parse_hex4(decoder->at + 2);
    if (code < 0) return false;
    decoder->at += 6;
    if ((code & 0xf800) == 0xd800) {
        if ((code & 0x400) != 0 || decoder->at[0] != '\\' || decoder->at[1] != 'u') return false;
        int32_t low = parse_hex4(decoder->at + 2);
        if (low < 0 || (low & 0xfc00) != 0xdc00) return false;
        code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
        decoder->at += 6;
    }
    char *to = library_text_reserve(&decoder->string, UTF8_MAX);
    if (code < 0x80) {
        to[0] = (char)code;
        decoder->string.size += 1;
    } else if (code < 0x800) {
        to[0] = (char)(0xc0 | code >> 6);
        to[1] = (char)(0x80 | (code & 0x3f));
        decoder->string.size += 2;
    } else if (code < 0x10000) {
        to[0] = (char)(0xe0 | code >> 12);
        to[1] = (char)(0x80 | (code >> 6 & 0x3f));
        to[2] = (char)(0x80 | (code & 0x3f));
        decoder->string.size += 3;
    } else {
        to[0] = (char)(0xf0 | code >> 18);
        to[1] = (char)(0x80 | (code >> 12 & 0x3f));
        to[2] = (char)(0x80 | (code >> 6 & 0x3f));
        to[3] = (char)(0x80 | (code & 0x3f));
        decoder->string.size += 4;
    }
    return true;
}

static char unescape(char c) {
    switch (c) {
    case '"':
    case '\\':
    case '/':
        return c;
    case 'b':
        return '\b';
    case 'f':
        return '\f';
    case 'n':
        return '\n';
    case 'r':
        return '\r';
    case 't':
        return '\t';
    default:
        return 0;
    }
}

static enum token read_string(struct decoder *decoder) {
    decoder->string.size = 0;
    decoder->at++;
    for (;;) {
        size_t plain = strcspn(decoder->at, "\"\\");
        library_text_add(&decoder->string, decoder->at, plain);
        decoder->at += plain;
        if (*decoder->at == '"') break;
        if (*decoder->at == 0) return is_wrong(decoder, "unexpected end of string");
        if (decoder->at[1] == 'u') {
            const char *start = decoder->at;
            if (add_unicode(decoder)) continue;
            decoder->at = start;
            return is_wrong(decoder, "invalid unicode escape code");
        }
        char c = unescape(decoder->at[1]);
        if (c == 0) return is_wrong(decoder, "invalid escape code");
        library_text_add_byte(&decoder->string, c);
        decoder->at += 2;
    }
    decoder->at++;
    /* From LEVEL_OF_LIMITS on, creating the string is charged by its size too. */
    uint64_t units = decoder->string.size / BYTES_PER_UNIT;
    library_charge(decoder->lua, library_level(decoder->lua) < LEVEL_OF_LIMITS ? units : units / 3);
    library_text_push(&decoder->string);
    return TOKEN_STRING;
}

/* --- other tokens -------------------------------------------------------------------------------
 */

static bool begins_with(const char *at, const char *word) {
    for (; *word != 0; at++, word++)
        if (byte_lower(*at) != *word) return false;
    return true;
}

/* What strtod reads and JSON does not have: a plus, hexadecimal digits, leading zeros, no number.
 */
static bool is_invalid_number(const char *at) {
    if (*at == '+') return true;
    if (*at == '-') at++;
    if (*at == '0') return byte_lower(at[1]) == 'x' || (at[1] >= '0' && at[1] <= '9');
    return begins_with(at, "inf") || begins_with(at, "nan");
}

static enum token read_number(struct decoder *decoder) {
    char *end;
    decoder->number = strtod(decoder->at, &end);
    if (end == decoder->at) return is_wrong(decoder, "invalid number");
    library_charge(decoder->lua, (uint64_t)(end - decoder->at));
    decoder->at = end;
    return TOKEN_NUMBER;
}

static enum token read_word(struct decoder *decoder) {
    static const struct {
        const char *word;
        size_t size;
        enum token token;
        double number;
    } words[] = {
        {"true", 4, TOKEN_BOOLEAN, 1}, {"false", 5, TOKEN_BOOLEAN, 0}, {"null", 4, TOKEN_NULL, 0}};
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (strncmp(decoder->at, words[i].word, words[i].size) != 0) continue;
        decoder->at += words[i].size;
        decoder->number = words[i].number;
        return words[i].token;
    }
    if (decoder->settings->decode_invalid_numbers && is_invalid_number(decoder->at))
        return read_number(decoder);
    return is_wrong(decoder, "invalid token");
}

static enum token read_token(struct decoder *decoder) {
    while (*decoder->at == ' ' || (*decoder->at >= '\t' && *decoder->at <= '\r' &&
                                   *decoder->at != '\v' && *decoder->at != '\f'))
        decoder->at++;
    decoder->place = decoder->at;
    switch (*decoder->at) {
    case 0:
        return TOKEN_END;
    case '{':
        decoder->at++;
        return TOKEN_OBJECT_BEGIN;
    case '}':
        decoder->at++;
        return TOKEN_OBJECT_END;
    case '[':
        decoder->at++;
        return TOKEN_ARRAY_BEGIN;
    case ']':
        decoder->at++;
        return TOKEN_ARRAY_END;
    case ':':
        decoder->at++;
        return TOKEN_COLON;
    case ',':
        decoder->at++;
        return TOKEN_COMMA;
    case '"':
        return read_string(decoder);
    default:
        break;
    }
    if (*decoder->at != '-' && (*decoder->at < '0' || *decoder->at > '9'))
        return read_word(decoder);
    if (!decoder->settings->decode_invalid_numbers && is_invalid_number(decoder->at))
        return is_wrong(decoder, "invalid number");
    return read_number(decoder);
}

static void next_token(struct decoder *decoder) {
    library_charge(decoder->lua, UNITS_PER_TOKEN);
    decoder->token = read_token(decoder);
}

/* --- values -------------------------------------------------------------------------------------
 */

static void decode_value(struct decoder *decoder);

/* Pushes the table of an object or array whose begin was read. */
static void begin_table(struct decoder *decoder) {
    decoder->depth++;
    if (decoder->depth > decoder->settings->decode_depth_max || decoder->depth > JSON_DEPTH_BOUND ||
        !lua_checkstack(decoder->lua, 4))
        luaL_error(decoder->lua, "Found too many nested data structures (%d) at character %d",
                   decoder->depth, (int)(decoder->at - decoder->text));
    library_charge(decoder->lua, UNITS_PER_TABLE);
    lua_newtable(decoder->lua);
    next_token(decoder);
}

static void decode_object(struct decoder *decoder) {
    begin_table(decoder);
    while (decoder->token != TOKEN_OBJECT_END) {
        if (decoder->token != TOKEN_STRING) refuse(decoder, "object key string");
        next_token(decoder);
        if (decoder->token != TOKEN_COLON) refuse(decoder, "colon");
        next_token(decoder);
        decode_value(decoder);
        lua_rawset(decoder->lua, -3);
        next_token(decoder);
        if (decoder->token == TOKEN_OBJECT_END) break;
        if (decoder->token != TOKEN_COMMA) refuse(decoder, "comma or object end");
        next_token(decoder);
        if (decoder->token == TOKEN_OBJECT_END) refuse(decoder, "object key string");
    }
    decoder->depth--;
}

static void mark_as_array(lua_State *lua) {
    library_charge(lua, UNITS_PER_TABLE);
    lua_createtable(lua, 0, 1);
    lua_pushboolean(lua, 1);
    lua_setfield(lua, -2, JSON_ARRAY_MARK);
    lua_setmetatable(lua, -2);
}

static void decode_array(struct decoder *decoder) {
    begin_table(decoder);
    if (library_is_as_redis_8(decoder->lua) && decoder->settings->marks_arrays)
        mark_as_array(decoder->lua);
    for (int i = 1; decoder->token != TOKEN_ARRAY_END; i++) {
        decode_value(decoder);
        lua_rawseti(decoder->lua, -2, i);
        next_token(decoder);
        if (decoder->token == TOKEN_ARRAY_END) break;
        if (decoder->token != TOKEN_COMMA) refuse(decoder, "comma or array end");
        next_token(decoder);
        if (decoder->token == TOKEN_ARRAY_END) refuse(decoder, "value");
    }
    decoder->depth--;
}

/* Pushes the value that begins with the token that was read. */
static void decode_value(struct decoder *decoder) {
    switch (decoder->token) {
    case TOKEN_STRING:
        break;
    case TOKEN_NUMBER:
        lua_pushnumber(decoder->lua, decoder->number);
        break;
    case TOKEN_BOOLEAN:
        lua_pushboolean(decoder->lua, decoder->number != 0);
        break;
    case TOKEN_NULL:
        lua_pushlightuserdata(decoder->lua, NULL);
        break;
    case TOKEN_OBJECT_BEGIN:
        decode_object(decoder);
        break;
    case TOKEN_ARRAY_BEGIN:
        decode_array(decoder);
        break;
    default:
        refuse(decoder, "value");
    }
}

void json_decode(lua_State *lua, const struct json_settings *settings) {
    size_t size;
    const char *text = luaL_checklstring(lua, 1, &size);
    if (size >= 2 && (text[0] == 0 || text[1] == 0))
        luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    char lent[LENT_BYTES];
    struct decoder decoder = {.lua = lua, .settings = settings, .text = text, .at = text};
    library_text_begin(&decoder.string, lua, lent, sizeof(lent));
    next_token(&decoder);
    decode_value(&decoder);
    next_token(&decoder);
    if (decoder.token != TOKEN_END) refuse(&decoder, "the end");
}
