/* values.c: replies become Lua values and Lua values replies, by Redis's rules.
 *
 * RESP3's types are tables with one field that says what they are: {double = 1.5}, {map = …}. */
#include <math.h>

#include "base/number.h"
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"

/* What a reply costs: elements in units, and bytes, so that none becomes larger than the budget. */
enum { ELEMENT_UNITS = 8 };
/* From LEVEL_OF_LIMITS on: an element of a command's reply is written, then parsed. */
enum { CALL_ELEMENT_UNITS = 12, REPLY_BYTES_PER_UNIT = 16, ELEMENT_BYTES = 8 };

/* --- to Lua -------------------------------------------------------------------------------------
 */

struct cursor {
    const char *at, *end;
    uint64_t elements;
};

static struct bytes take_line(struct cursor *cursor) {
    const char *end = memchr(cursor->at, '\r', (size_t)(cursor->end - cursor->at));
    CHECK(end != NULL && end + 2 <= cursor->end);
    struct bytes line = bytes_of(cursor->at, (size_t)(end - cursor->at));
    cursor->at = end + 2;
    return line;
}

static int64_t take_integer(struct cursor *cursor) {
    const char *at = cursor->at;
    if (LIKELY(cursor->end - at >= 3 && at[1] == '\r')) { /* one digit */
        cursor->at += 3;
        return at[0] - '0';
    }
    int64_t integer;
    bool is_one = number_parse_i64(take_line(cursor), &integer);
    CHECK(is_one);
    return integer;
}

static struct bytes take_bulk(struct cursor *cursor, int64_t size) {
    struct bytes bulk = bytes_of(cursor->at, (size_t)size);
    CHECK(size >= 0 && size + 2 <= cursor->end - cursor->at);
    cursor->at += size + 2;
    return bulk;
}

static void push_bytes(lua_State *lua, struct bytes bytes) {
    lua_pushlstring(lua, bytes.data, bytes.size);
}

/* Puts the value on top of the stack into a new table, as its only field. */
static void wrap(lua_State *lua, const char *name) {
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
}

void values_push_error(lua_State *lua, const char *text, size_t size) {
    lua_createtable(lua, 0, 2);
    lua_pushlstring(lua, text, size);
    lua_setfield(lua, -2, "err");
}

/* Redis's name for it. */
static const char was_counted[] = "ignore_error_stats_update";

void values_reply_error(lua_State *lua, int at, struct reply *reply, const char *text) {
    struct reply_error_counts *counts = reply->error_counts;
    lua_pushvalue(lua, at);
    lua_pushstring(lua, was_counted);
    lua_rawget(lua, -2);
    if (lua_toboolean(lua, -1)) {
        reply->error_counts = NULL;
        engine_of(lua)->run->repeated_errors++;
    }
    lua_pop(lua, 2);
    reply_error(reply, text);
    reply->error_counts = counts;
}

int values_raise(lua_State *lua, const char *text) {
    values_push_error(lua, text, strlen(text));
    return lua_error(lua);
}

static void push_value(lua_State *lua, struct cursor *cursor);

static void push_array(lua_State *lua, struct cursor *cursor, int64_t count) {
    lua_createtable(lua, (int)count, 0);
    for (int64_t i = 1; i <= count; i++) {
        push_value(lua, cursor);
        lua_rawseti(lua, -2, (int)i);
    }
}

/* A set's members are the keys of a table, with the value true. */
static void push_pairs(lua_State *lua, struct cursor *cursor, int64_t count, bool is_set) {
    lua_createtable(lua, 0, (int)count);
    for (int64_t i = 0; i < count; i++) {
        push_value(lua, cursor);
        if (is_set)
            lua_pushboolean(lua, 1);
        else
            push_value(lua, cursor);
        lua_rawset(lua, -3);
    }
    wrap(lua, is_set ? "set" : "map");
}

static void push_verbatim(lua_State *lua, struct bytes text) {
    lua_createtable(lua, 0, 2);
    push_bytes(lua, bytes_slice(text, 0, 3));
    lua_setfield(lua, -2, "format");
    push_bytes(lua, bytes_slice(text, 4, text.size));
    lua_setfield(lua, -2, "string");
    wrap(lua, "verbatim_string");
}

/* INCREX can return a long double that is too large for Lua. It becomes an infinity. FT.INFO and
 * FT.SEARCH can return NaN. */
static void push_double(lua_State *lua, struct bytes text) {
    double number = NAN;
    bool is_one = bytes_equal(text, BYTES("nan")) || number_parse_bound(text, &number);
    CHECK(is_one);
    lua_pushnumber(lua, number);
    wrap(lua, "double");
}

static void push_value(lua_State *lua, struct cursor *cursor) {
    cursor->elements++;
    luaL_checkstack(lua, 5, "a reply is nested too deeply");
    char type = *cursor->at++;
    struct bytes line;
    int64_t size;
    switch (type) {
    case ':':
        lua_pushnumber(lua, (lua_Number)take_integer(cursor));
        break;
    case '$':
        size = take_integer(cursor);
        if (size < 0)
            lua_pushboolean(lua, 0);
        else
            push_bytes(lua, take_bulk(cursor, size));
        break;
    case '*':
        size = take_integer(cursor);
        if (size < 0)
            lua_pushboolean(lua, 0);
        else
            push_array(lua, cursor, size);
        break;
    case '+':
        push_bytes(lua, take_line(cursor));
        wrap(lua, "ok");
        break;
    case '-':
        line = take_line(cursor);
        values_push_error(lua, line.data, line.size);
        lua_pushboolean(lua, 1);
        lua_setfield(lua, -2, was_counted);
        break;
    case '_':
        (void)take_line(cursor);
        lua_pushnil(lua);
        break;
    case '#':
        lua_pushboolean(lua, take_line(cursor).data[0] == 't');
        break;
    case ',':
        push_double(lua, take_line(cursor));
        break;
    case '%':
    case '~':
        push_pairs(lua, cursor, take_integer(cursor), type == '~');
        break;
    case '(':
        push_bytes(lua, take_line(cursor));
        wrap(lua, "big_number");
        break;
    case '|': /* what it says of the value behind it is passed over */
        for (size = 2 * take_integer(cursor); size > 0; size--) {
            push_value(lua, cursor);
            lua_pop(lua, 1);
        }
        push_value(lua, cursor);
        break;
    case '=':
        push_verbatim(lua, take_bulk(cursor, take_integer(cursor)));
        break;
    default:
        CHECK(false && "no reply of ours begins so");
    }
}

void values_push_reply(lua_State *lua, struct bytes reply) {
    struct cursor cursor = {reply.data, reply.data + reply.size};
    engine_of(lua)->pushes_bytes = true;
    push_value(lua, &cursor);
    engine_of(lua)->pushes_bytes = false;
    CHECK(cursor.at == cursor.end);
    if (engine_has_limits(engine_of(lua)))
        engine_charge_with_toll(engine_of(lua), cursor.elements * CALL_ELEMENT_UNITS);
}

/* --- to a reply ---------------------------------------------------------------------------------
 */

struct writer {
    lua_State *lua;
    struct reply *reply;
    struct buffer *scratch;
    uint64_t size;     /* about, of what was written */
    bool has_booleans; /* after redis.setresp(3) */
};

/* Stopping a script that has removed data would lose that data. So it may return all that it holds,
 * for which only its client's node needs the memory. */
static bool reply_fits(const struct engine *engine, uint64_t size) {
    const struct engine_host *host = engine->run->host;
    if (UNLIKELY(host->can_undo) && size > host->reply_bytes_max) return false;
    if (LIKELY(size + engine->heap->top <= engine->room.bytes)) return true;
    return host->reply_bytes_max != 0 && engine->has_written && !host->can_undo &&
           size <= engine->heap->top + engine->buffer_bytes;
}

/* A table may hold one string many times, so a reply can be far larger than the Lua values. Sizes
 * are counted here, because only the client's node has a buffer to measure. */
static void count_bytes(struct writer *writer, size_t size) {
    struct engine *engine = engine_of(writer->lua);
    if (!engine_has_limits(engine)) return;
    writer->size += size;
    if (writer->size > engine->config.memory) engine_stop(engine, ENGINE_MEMORY);
    if (engine->room.limit != NULL && !reply_fits(engine, writer->size))
        engine_stop(engine, ENGINE_ROOM);
    if (engine->has_written || engine->run->host->owes_reply) reply_owe(writer->reply, size);
    engine_charge_with_toll(engine, size / REPLY_BYTES_PER_UNIT);
}

static void write_value(struct writer *writer);

/* Pushes the field of the table on top of the stack if it has this type; else nothing. */
static bool push_field(lua_State *lua, const char *name, int type) {
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type) return true;
    lua_pop(lua, 1);
    return false;
}

/* The text on top of the stack up to its first zero, in one line. */
static const char *take_text(struct writer *writer) {
    const char *text = lua_tostring(writer->lua, -1);
    size_t size = strlen(text);
    count_bytes(writer, size);
    if (engine_has_limits(engine_of(writer->lua))) library_charge(writer->lua, size / 2);
    struct buffer *line = writer->scratch;
    line->size = 0;
    for (; *text != '\0'; text++)
        buffer_append_byte(line, *text == '\r' || *text == '\n' ? ' ' : *text);
    buffer_append_byte(line, '\0');
    return line->data;
}

static void write_pairs(struct writer *writer, bool is_set) {
    lua_State *lua = writer->lua;
    uint64_t count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1))
        count++;
    library_charge(lua, count);
    if (is_set)
        reply_set(writer->reply, count);
    else
        reply_map(writer->reply, count);
    for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
        lua_pushvalue(lua, -2);
        write_value(writer);
        if (is_set)
            lua_pop(lua, 1);
        else
            write_value(writer);
    }
}

static void write_array(struct writer *writer) {
    lua_State *lua = writer->lua;
    uint32_t count = 0;
    for (;; count++) {
        lua_rawgeti(lua, -1, (int)count + 1);
        bool ends = lua_isnil(lua, -1);
        lua_pop(lua, 1);
        if (ends) break;
    }
    reply_array(writer->reply, count);
    for (uint32_t i = 1; i <= count; i++) {
        lua_rawgeti(lua, -1, (int)i);
        write_value(writer);
    }
}

static void write_verbatim(struct writer *writer) {
    lua_State *lua = writer->lua;
    struct bytes text = {0};
    char format[] = "   "; /* a shorter one is filled up */
    if (push_field(lua, "string", LUA_TSTRING)) {
        text.data = lua_tolstring(lua, -1, &text.size);
        lua_pop(lua, 1);
        if (push_field(lua, "format", LUA_TSTRING)) {
            const char *given = lua_tostring(lua, -1);
            memcpy(format, given, strnlen(given, 3));
            lua_pop(lua, 1);
            count_bytes(writer, text.size);
            reply_verbatim(writer->reply, format, text);
            return;
        }
    }
    write_array(writer);
}

static void write_table(struct writer *writer) {
    lua_State *lua = writer->lua;
    struct reply *reply = writer->reply;
    if (push_field(lua, "err", LUA_TSTRING)) {
        values_reply_error(lua, -2, reply, take_text(writer));
    } else if (push_field(lua, "ok", LUA_TSTRING)) {
        reply_simple(reply, take_text(writer));
    } else if (push_field(lua, "double", LUA_TNUMBER)) {
        count_bytes(writer, NUMBER_DOUBLE_TEXT_MAX);
        if (library_is_as_redis_8(lua))
            reply_shortest_double(reply, lua_tonumber(lua, -1));
        else
            reply_double(reply, lua_tonumber(lua, -1));
    } else if (push_field(lua, "map", LUA_TTABLE)) {
        write_pairs(writer, false);
    } else if (push_field(lua, "set", LUA_TTABLE)) {
        write_pairs(writer, true);
    } else if (push_field(lua, "big_number", LUA_TSTRING)) {
        reply_big_number(reply, bytes_of_text(take_text(writer)));
    } else if (push_field(lua, "verbatim_string", LUA_TTABLE)) {
        write_verbatim(writer);
    } else {
        write_array(writer);
        return;
    }
    lua_pop(lua, 1);
}

/* Lua's own function, which luaL_checkint() calls too, casts numbers that are out of range. */
// NOLINTNEXTLINE(bugprone-reserved-identifier): the linker prescribes the name
lua_Integer __wrap_lua_tointeger(lua_State *lua, int at);

lua_Integer __wrap_lua_tointeger(lua_State *lua, int at) {
    return library_integer_of(lua_tonumber(lua, at));
}

static void write_boolean(struct writer *writer, bool value) {
    if (writer->has_booleans)
        reply_boolean(writer->reply, value);
    else if (value)
        reply_integer(writer->reply, 1);
    else
        reply_null(writer->reply);
}

/* Of the value on top of the stack, which is popped. */
static void write_value(struct writer *writer) {
    lua_State *lua = writer->lua;
    struct bytes text;
    engine_charge_with_toll(engine_of(lua), ELEMENT_UNITS);
    count_bytes(writer, ELEMENT_BYTES);
    if (!lua_checkstack(lua, 8)) {
        reply_error(writer->reply, "ERR reached lua stack limit");
        lua_pop(lua, 1);
        return;
    }
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
        text.data = lua_tolstring(lua, -1, &text.size);
        if (!engine_has_limits(engine_of(lua))) library_charge(lua, text.size);
        count_bytes(writer, text.size);
        reply_bulk(writer->reply, text);
        break;
    case LUA_TNUMBER:
        reply_integer(writer->reply, library_integer_of(lua_tonumber(lua, -1)));
        break;
    case LUA_TBOOLEAN:
        write_boolean(writer, lua_toboolean(lua, -1));
        break;
    case LUA_TTABLE:
        write_table(writer);
        break;
    default:
        reply_null(writer->reply);
    }
    lua_pop(lua, 1);
}

void values_write(lua_State *lua, struct reply *reply, struct buffer *scratch, uint8_t protocol) {
    struct writer writer = {
        .lua = lua, .reply = reply, .scratch = scratch, .has_booleans = protocol > 2};
    write_value(&writer);
    engine_of(lua)->run->reply_bytes = writer.size;
}
