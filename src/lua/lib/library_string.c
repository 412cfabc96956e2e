/* library_string.c: the library `string`. Its format() stands in library_format.c. */
#include <lauxlib.h>

#include "base/bytes.h"
#include "src/lua/lib/library_format.h"
#include "src/lua/lib/library_pattern.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"
#include "src/lua/vm/library_text.h"
#include "storages/core/keyspace/storages.h"

enum {
    BYTES_PER_UNIT = 16,
    CHANGED_PER_UNIT = 4,  /* bytes, from LEVEL_OF_LIMITS on */
    SEARCHED_PER_UNIT = 8, /* likewise */
    LENT_BYTES = 512,
    LENT_BYTES_NESTED = 64, /* where Lua is called: such frames have to be small */
};

/* --- pieces and copies --------------------------------------------------------------------------
 */

/* An index as Lua has them, from 1 or from the end, as one from 1. What lies before is 0. */
static int64_t position_of(int64_t index, size_t size) {
    if (index < 0) index += (int64_t)size + 1;
    return index < 0 ? 0 : index;
}

static int string_len(lua_State *lua) {
    size_t size;
    luaL_checklstring(lua, 1, &size);
    lua_pushinteger(lua, (lua_Integer)size);
    return 1;
}

static int string_sub(lua_State *lua) {
    size_t size;
    const char *text = luaL_checklstring(lua, 1, &size);
    int64_t first = position_of(library_check_integer(lua, 2), size);
    int64_t last = position_of(library_opt_integer(lua, 3, -1), size);
    if (first < 1) first = 1;
    if (last > (int64_t)size) last = (int64_t)size;
    if (first <= last)
        lua_pushlstring(lua, text + first - 1, (size_t)(last - first + 1));
    else
        lua_pushliteral(lua, "");
    return 1;
}

static int string_byte(lua_State *lua) {
    size_t size;
    const char *text = luaL_checklstring(lua, 1, &size);
    int64_t first = position_of(library_opt_integer(lua, 2, 1), size);
    int64_t last = position_of(library_opt_integer(lua, 3, first), size);
    if (first < 1) first = 1;
    if (last > (int64_t)size) last = (int64_t)size;
    if (first > last) return 0;
    int64_t count = last - first + 1;
    luaL_checkstack(lua, count < INT32_MAX ? (int)count : INT32_MAX, "string slice too long");
    library_charge(lua, (uint64_t)count);
    for (int64_t i = 0; i < count; i++)
        lua_pushinteger(lua, (unsigned char)text[first - 1 + i]);
    return (int)count;
}

static int string_char(lua_State *lua) {
    int count = lua_gettop(lua);
    char lent[LENT_BYTES];
    struct library_text text;
    library_charge(lua, (uint64_t)count);
    library_text_begin(&text, lua, lent, sizeof(lent));
    for (int i = 1; i <= count; i++) {
        int code = library_check_int(lua, i);
        luaL_argcheck(lua, code >= 0 && code <= UINT8_MAX, i, "invalid value");
        library_text_add_byte(&text, (char)code);
    }
    library_text_push(&text);
    return 1;
}

static int string_rep(lua_State *lua) {
    size_t size;
    const char *piece = luaL_checklstring(lua, 1, &size);
    int32_t times = library_check_int(lua, 2);
    if (times <= 0 || size == 0) {
        lua_pushliteral(lua, "");
        return 1;
    }
    char lent[LENT_BYTES];
    struct library_text text;
    size_t whole = size * (size_t)times;
    library_text_begin(&text, lua, lent, sizeof(lent));
    char *to = library_text_reserve(&text, whole);
    memcpy(to, piece, size);
    for (size_t done = size; done < whole;) { /* what is there, once more */
        size_t more = done < whole - done ? done : whole - done;
        memcpy(to + done, to, more);
        done += more;
    }
    text.size = whole;
    library_text_push(&text);
    return 1;
}

/* The first argument's bytes, to be changed in their place. */
static void begin_copy(lua_State *lua, struct library_text *copy, char *lent, size_t room) {
    size_t size;
    const char *from = luaL_checklstring(lua, 1, &size);
    library_charge(
        lua, size / (library_level(lua) < LEVEL_OF_LIMITS ? BYTES_PER_UNIT : CHANGED_PER_UNIT));
    library_text_begin(copy, lua, lent, room);
    library_text_add(copy, from, size);
}

static int string_reverse(lua_State *lua) {
    char lent[LENT_BYTES];
    struct library_text text;
    begin_copy(lua, &text, lent, sizeof(lent));
    for (size_t i = 0; i < text.size / 2; i++) {
        char first = text.data[i];
        text.data[i] = text.data[text.size - 1 - i];
        text.data[text.size - 1 - i] = first;
    }
    library_text_push(&text);
    return 1;
}

static int string_lower(lua_State *lua) {
    char lent[LENT_BYTES];
    struct library_text text;
    begin_copy(lua, &text, lent, sizeof(lent));
    for (size_t i = 0; i < text.size; i++)
        text.data[i] = byte_lower(text.data[i]);
    library_text_push(&text);
    return 1;
}

static int string_upper(lua_State *lua) {
    char lent[LENT_BYTES];
    struct library_text text;
    begin_copy(lua, &text, lent, sizeof(lent));
    for (size_t i = 0; i < text.size; i++) {
        char c = text.data[i];
        text.data[i] = c >= 'a' && c <= 'z' ? (char)(c - 32) : c;
    }
    library_text_push(&text);
    return 1;
}

static int add_to_dump(lua_State *lua, const void *data, size_t size, void *text) {
    (void)lua;
    library_text_add(text, data, size);
    return 0;
}

static int string_dump(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    char lent[LENT_BYTES];
    struct library_text text;
    lua_settop(lua, 1);
    library_text_begin(&text, lua, lent, sizeof(lent));
    lua_pushvalue(lua, 1);
    if (lua_dump(lua, add_to_dump, &text) != 0)
        return luaL_error(lua, "unable to dump given function");
    library_text_push(&text);
    return 1;
}

/* --- patterns -----------------------------------------------------------------------------------
 */

/* Where a search for bytes as they are has found them, or NULL. */
static const char *find_plain(lua_State *lua, struct bytes in, struct bytes wanted) {
    bool pays_for_all = library_level(lua) < LEVEL_OF_LIMITS;
    if (pays_for_all) library_charge(lua, (in.size + wanted.size) / BYTES_PER_UNIT);
    const char *found =
        wanted.size == 0 ? in.data : memmem(in.data, in.size, wanted.data, wanted.size);
    size_t searched = found == NULL ? in.size : (size_t)(found - in.data);
    /* A single byte is found by memchr(), which is much faster. */
    if (!pays_for_all)
        library_charge(lua, (wanted.size == 1 ? searched / 16 : searched + wanted.size) /
                                SEARCHED_PER_UNIT);
    return found;
}

static int find_or_match(lua_State *lua, bool is_find) {
    struct bytes text, pattern;
    text.data = luaL_checklstring(lua, 1, &text.size);
    pattern.data = luaL_checklstring(lua, 2, &pattern.size);
    int64_t from = position_of(library_opt_integer(lua, 3, 1), text.size) - 1;
    if (from < 0) from = 0;
    if (from > (int64_t)text.size) from = (int64_t)text.size;
    const char *start = text.data + from, *end;
    if (is_find &&
        (lua_toboolean(lua, 4) || pattern.data[strcspn(pattern.data, "^$*+?.([%-")] == 0)) {
        start = find_plain(lua, bytes_slice(text, (size_t)from, text.size), pattern);
        if (start == NULL) {
            lua_pushnil(lua);
            return 1;
        }
        lua_pushinteger(lua, start - text.data + 1);
        lua_pushinteger(lua, start - text.data + (ptrdiff_t)pattern.size);
        return 2;
    }
    struct pattern_match match;
    pattern_begin(&match, lua, text.data, text.size);
    if (pattern.data[0] == '^')
        end = pattern_match_at(&match, start, pattern.data + 1);
    else
        end = pattern_search(&match, &start, pattern.data);
    pattern_pay(&match);
    if (end == NULL) {
        lua_pushnil(lua);
        return 1;
    }
    if (!is_find) return pattern_push_captures(&match, start, end);
    lua_pushinteger(lua, start - text.data + 1);
    lua_pushinteger(lua, end - text.data);
    return pattern_push_captures(&match, NULL, NULL) + 2;
}

static int string_find(lua_State *lua) {
    return find_or_match(lua, true);
}

static int string_match(lua_State *lua) {
    return find_or_match(lua, false);
}

/* The iterator's upvalues: text, pattern, where to go on. */
static int next_match(lua_State *lua) {
    struct bytes text;
    text.data = lua_tolstring(lua, lua_upvalueindex(1), &text.size);
    const char *pattern = lua_tostring(lua, lua_upvalueindex(2));
    const char *start = text.data + lua_tointeger(lua, lua_upvalueindex(3));
    struct pattern_match match;
    pattern_begin(&match, lua, text.data, text.size);
    const char *end = pattern_search(&match, &start, pattern);
    pattern_pay(&match);
    if (end == NULL) return 0;
    lua_pushinteger(lua, end - text.data + (end == start ? 1 : 0));
    lua_replace(lua, lua_upvalueindex(3));
    return pattern_push_captures(&match, start, end);
}

static int string_gmatch(lua_State *lua) {
    luaL_checkstring(lua, 1);
    luaL_checkstring(lua, 2);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, next_match, 3);
    return 1;
}

/* A text in the place of a match: in it %0 to %9 mean captures. */
static void add_expanded(struct pattern_match *match, struct library_text *to, const char *start,
                         const char *end) {
    struct bytes with;
    with.data = lua_tolstring(match->lua, 3, &with.size);
    library_charge(match->lua, with.size / 4);
    for (size_t i = 0; i < with.size; i++) {
        if (with.data[i] != '%') {
            library_text_add_byte(to, with.data[i]);
            continue;
        }
        char digit = with.data[++i]; /* behind the last byte there is a zero */
        if (digit == '0') {
            library_text_add(to, start, (size_t)(end - start));
        } else if (digit >= '1' && digit <= '9') {
            struct bytes capture;
            pattern_push_capture(match, digit - '1', start, end);
            capture.data = lua_tolstring(match->lua, -1, &capture.size);
            library_text_add(to, capture.data, capture.size);
            lua_pop(match->lua, 1);
        } else {
            library_text_add_byte(to, digit);
        }
    }
}

/* What a function or table gives for a match; the match itself if that is nil or false. */
static void add_looked_up(struct pattern_match *match, struct library_text *to, const char *start,
                          const char *end) {
    lua_State *lua = match->lua;
    if (lua_type(lua, 3) == LUA_TFUNCTION) {
        lua_pushvalue(lua, 3);
        lua_call(lua, pattern_push_captures(match, start, end), 1);
    } else {
        pattern_push_capture(match, 0, start, end);
        lua_gettable(lua, 3);
    }
    struct bytes with = {start, (size_t)(end - start)};
    if (lua_toboolean(lua, -1)) {
        if (!lua_isstring(lua, -1))
            luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
        with.data = lua_tolstring(lua, -1, &with.size);
    }
    library_text_add(to, with.data, with.size);
    lua_pop(lua, 1);
}

static int string_gsub(lua_State *lua) {
    size_t size;
    const char *at = luaL_checklstring(lua, 1, &size);
    const char *pattern = luaL_checkstring(lua, 2);
    int type = lua_type(lua, 3);
    int32_t most = library_opt_int(lua, 4, library_low_half((int64_t)size + 1));
    bool is_text = type == LUA_TNUMBER || type == LUA_TSTRING;
    luaL_argcheck(lua, is_text || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
                  "string/function/table expected");
    bool is_anchored = *pattern == '^';
    if (is_anchored) pattern++;
    char lent[LENT_BYTES_NESTED];
    struct library_text text;
    struct pattern_match match;
    library_text_begin(&text, lua, lent, sizeof(lent));
    pattern_begin(&match, lua, at, size);
    int32_t count = 0;
    while (count < most) {
        const char *end = pattern_match_at(&match, at, pattern);
        if (end != NULL) {
            count++;
            pattern_pay(&match);
            if (is_text)
                add_expanded(&match, &text, at, end);
            else
                add_looked_up(&match, &text, at, end);
        }
        if (end != NULL && end > at)
            at = end;
        else if (at < match.end)
            library_text_add_byte(&text, *at++);
        else
            break;
        if (is_anchored) break;
    }
    pattern_pay(&match);
    library_text_add(&text, at, (size_t)(match.end - at));
    library_text_push(&text);
    lua_pushinteger(lua, count);
    return 2;
}

/* --- the table ----------------------------------------------------------------------------------
 */

static const luaL_Reg string_functions[] = {
    {"byte", string_byte},   {"char", string_char},     {"dump", string_dump},
    {"find", string_find},   {"format", string_format}, {"gmatch", string_gmatch},
    {"gsub", string_gsub},   {"len", string_len},       {"lower", string_lower},
    {"match", string_match}, {"rep", string_rep},       {"reverse", string_reverse},
    {"sub", string_sub},     {"upper", string_upper},
};

void library_open_string(lua_State *lua) {
    library_push_functions(lua, string_functions, COUNT_OF(string_functions));
    lua_getfield(lua, -1, "gmatch");
    lua_setfield(lua, -2, "gfind"); /* its old name */
    lua_setfield(lua, LUA_GLOBALSINDEX, "string");
}
