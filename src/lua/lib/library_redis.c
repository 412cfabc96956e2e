/* library_redis.c: the table `redis`. */
#include <stdio.h>

#include "base/number.h"
#include "base/shortest_double.h"
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/costs.h"

_Static_assert(NUMBER_DOUBLE_TEXT_MAX <= 32, "NUMBER_SIZE");
enum { CALL_UNITS = 100, BYTES_PER_UNIT = 8, NUMBER_SIZE = 32 };
/* From LEVEL_OF_LIMITS on. The command adds its own work (storages/core/keyspace/work.h). */
enum {
    COUNTED_CALL_UNITS = 50,
    ARGUMENT_UNITS = 10,
    LOG_BYTES_PER_UNIT = 8,
    SHA1_BYTES_PER_UNIT = 2
};

/* --- errors -------------------------------------------------------------------------------------
 */

/* As Redis reads a text: without its dash; "ERR" stands before a single word. */
static void push_error(lua_State *lua, struct bytes text) {
    if (text.size > 0 && text.data[0] == '-') text = bytes_slice(text, 1, text.size);
    if (text.size > 0 && memchr(text.data, ' ', text.size) != NULL) {
        values_push_error(lua, text.data, text.size);
        return;
    }
    lua_pushliteral(lua, "ERR ");
    lua_pushlstring(lua, text.data, text.size);
    lua_concat(lua, 2);
    size_t size;
    const char *whole = lua_tolstring(lua, -1, &size);
    values_push_error(lua, whole, size);
    lua_remove(lua, -2);
}

static int redis_error_reply(lua_State *lua) {
    if (lua_gettop(lua) != 1 || lua_type(lua, -1) != LUA_TSTRING) {
        push_error(lua, BYTES("ERR wrong number or type of arguments"));
        return 1;
    }
    struct bytes text;
    text.data = lua_tolstring(lua, -1, &text.size);
    push_error(lua, text);
    return 1;
}

static int redis_status_reply(lua_State *lua) {
    if (lua_gettop(lua) != 1 || lua_type(lua, -1) != LUA_TSTRING) {
        push_error(lua, BYTES("ERR wrong number or type of arguments"));
        return 1;
    }
    lua_createtable(lua, 0, 1);
    lua_insert(lua, 1);
    lua_setfield(lua, 1, "ok");
    return 1;
}

/* --- commands -----------------------------------------------------------------------------------
 */

static size_t print_argument(lua_State *lua, char *text, double number) {
    if (!library_is_as_redis_8(lua)) return number_print_double(text, number);
    return shortest_double_print(text, number == 0 ? 0 : number); /* -0 loses its sign */
}

/* The arguments as spans of Lua's strings, which stay where they are; or a text for an error. */
static const char *take_arguments(lua_State *lua, struct engine *engine, uint32_t count) {
    if (count == 0) return "ERR Please specify at least one argument for this redis lib call";
    engine->args.size = engine->numbers.size = 0;
    buffer_reserve(&engine->numbers, (size_t)count * NUMBER_SIZE); /* It does not move any more. */
    struct bytes *args =
        (struct bytes *)(void *)buffer_reserve(&engine->args, count * sizeof(*args));
    for (uint32_t i = 0; i < count; i++) {
        const struct value *value = &thread_of(lua)->base[i];
        if (value->type == LUA_TSTRING) {
            args[i] = bytes_of(value->as.string + 1, value->as.string->size);
        } else if (value->type == LUA_TNUMBER) {
            char *text = engine->numbers.data + engine->numbers.size;
            size_t size = print_argument(lua, text, value->as.number);
            if (engine_has_limits(engine)) library_charge(lua, cost_of_printing(value->as.number));
            engine->numbers.size += NUMBER_SIZE;
            args[i] = bytes_of(text, size);
        } else {
            return "ERR Lua redis lib command arguments must be strings or integers";
        }
    }
    return NULL;
}

/* One string may be passed thousands of times, so the arguments can exceed the Lua values. */
static void charge_arguments(struct engine *engine, uint32_t count) {
    const struct bytes *args = (const struct bytes *)(const void *)engine->args.data;
    uint64_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += args[i].size;
    if (size > engine->config.memory) engine_stop(engine, ENGINE_MEMORY);
    if (engine->room.limit != NULL && size + engine->heap->top > engine->room.bytes)
        engine_stop(engine, ENGINE_ROOM);
    engine_charge_with_toll(engine, COUNTED_CALL_UNITS + (uint64_t)count * ARGUMENT_UNITS +
                                        cost_of_bytes(size));
}

/* After a call or a log line, which may have added keys, messages or a larger buffer. */
static void check_host_memory(struct engine *engine) {
    const struct engine_host *host = engine->run->host;
    if (host->lacks_memory) engine_stop(engine, ENGINE_MEMORY);
    if (host->room.limit == NULL) return;
    uint64_t bytes = host->reply_bytes_max == 0 ? 2 * engine->reply.size : engine->reply.size;
    if (bytes > engine->buffer_bytes) engine->buffer_bytes = bytes;
    if (engine->heap->top + engine->buffer_bytes > host->room.bytes)
        engine_stop(engine, ENGINE_ROOM);
    engine_set_room(engine, host->room);
}

/* The first write changes the budget before it is charged. */
static void charge_result(struct engine *engine, const struct reply *reply) {
    const struct engine_host *host = engine->run->host;
    if (host->has_changed) engine_note_write(engine);
    engine_charge_with_toll(engine, host->work);
    if (reply->overflowed) engine_stop_at_buffer_limit(engine);
    check_host_memory(engine);
    engine_charge_with_toll(engine, cost_of_bytes(engine->reply.size));
}

static int call_command(lua_State *lua, bool raises) {
    struct engine *engine = engine_of(lua);
    uint32_t count = (uint32_t)lua_gettop(lua);
    bool has_limits = engine_has_limits(engine);
    if (!has_limits) library_charge(lua, CALL_UNITS + count);
    CHECK(engine->run != NULL); /* A library finds no such function while it is loaded. */
    variables_check(engine);
    const char *problem = take_arguments(lua, engine, count);
    if (problem != NULL) {
        values_push_error(lua, problem, strlen(problem));
        return raises ? lua_error(lua) : 1;
    }
    struct engine_host *host = engine->run->host;
    struct reply reply = {.out = &engine->reply,
                          .protocol = engine->protocol,
                          .error_counts = engine->run->reply->error_counts,
                          .guard = &engine->guard};
    engine->reply.size = 0;
    if (has_limits) {
        charge_arguments(engine, count);
        reply.limit_bytes = engine_buffer_limit(engine);
        host->memory_used = engine->heap->top + engine->buffer_bytes;
        host->budget_left = engine->budget;
    }
    host->call(host, (const struct bytes *)(const void *)engine->args.data, count, &reply);
    if (UNLIKELY(host->gives_up)) engine_stop(engine, ENGINE_GIVEN_UP);
    lua_settop(lua, 0); /* The arguments may have filled it. */
    if (has_limits)
        charge_result(engine, &reply);
    else
        library_charge(lua, engine->reply.size / BYTES_PER_UNIT);
    values_push_reply(lua, buffer_bytes(&engine->reply));
    bool has_failed = raises && engine->reply.data[0] == '-';
    /* Its share of the room stays reserved for the script's own reply. */
    if (UNLIKELY(engine->reply.capacity >= 2 * (size_t)MAPPING_BYTES_MIN))
        buffer_clear(&engine->reply);
    return has_failed ? lua_error(lua) : 1;
}

static int redis_call(lua_State *lua) {
    return call_command(lua, true);
}

static int redis_pcall(lua_State *lua) {
    return call_command(lua, false);
}

static int redis_acl_check_cmd(lua_State *lua) {
    struct engine *engine = engine_of(lua);
    uint32_t count = (uint32_t)lua_gettop(lua);
    const char *problem = take_arguments(lua, engine, count);
    if (problem != NULL) return values_raise(lua, problem);
    struct engine_host *host = engine->run->host;
    bool may = false;
    if (engine_has_limits(engine)) charge_arguments(engine, count);
    problem = host->check(host, (const struct bytes *)(const void *)engine->args.data, count, &may);
    if (problem != NULL) return values_raise(lua, problem);
    if (engine_has_limits(engine)) library_charge(lua, host->work);
    lua_pushboolean(lua, may);
    return 1;
}

/* --- the rest -----------------------------------------------------------------------------------
 */

enum { LEVEL_DEBUG, LEVEL_VERBOSE, LEVEL_NOTICE, LEVEL_WARNING };

/* INT32_MIN if it is out of range or NaN, as x86-64 converts it. */
static int int_at(lua_State *lua, int at) {
    double number = lua_tonumber(lua, at);
    return number > -0x1p31 && number < 0x1p31 ? (int)number : INT32_MIN;
}

static int redis_log(lua_State *lua) {
    int count = lua_gettop(lua);
    if (count < 2) return values_raise(lua, "ERR redis.log() requires two arguments or more.");
    if (!lua_isnumber(lua, 1))
        return values_raise(lua, "ERR First argument must be a number (log level).");
    int level = int_at(lua, 1);
    if (level < LEVEL_DEBUG || level > LEVEL_WARNING)
        return values_raise(lua, library_is_as_redis_8(lua) ? "ERR Invalid log level."
                                                            : "ERR Invalid debug level.");
    struct engine *engine = engine_of(lua);
    struct buffer *line = &engine->reply;
    line->size = 0;
    for (int i = 2; i <= count; i++) {
        size_t size;
        const char *text = lua_tolstring(lua, i, &size);
        if (text == NULL) continue;
        if (engine_has_limits(engine) && line->size + size > engine_buffer_limit(engine))
            engine_stop_at_buffer_limit(engine);
        growth_watch_reserve(engine->room.watch, line, size + 1);
        if (i > 2) buffer_append_byte(line, ' ');
        buffer_append(line, text, size);
    }
    bool has_limits = engine_has_limits(engine);
    library_charge(lua, has_limits ? COUNTED_CALL_UNITS + line->size / LOG_BYTES_PER_UNIT
                                   : CALL_UNITS + line->size);
    if (engine->run == NULL) return 0;
    engine->run->host->log(engine->run->host, level, buffer_bytes(line));
    if (has_limits) check_host_memory(engine);
    return 0;
}

static int redis_sha1hex(lua_State *lua) {
    if (lua_gettop(lua) != 1) return values_raise(lua, "ERR wrong number of arguments");
    struct bytes text = {0};
    text.data = lua_tolstring(lua, 1, &text.size);
    if (text.data == NULL) text.size = 0;
    library_charge(lua, CALL_UNITS + text.size);
    char digest[SHA1_TEXT_SIZE];
    sha1_text(text, digest);
    lua_pushlstring(lua, digest, sizeof(digest));
    return 1;
}

static int redis_setresp(lua_State *lua) {
    if (lua_gettop(lua) != 1)
        return values_raise(lua, "ERR redis.setresp() requires one argument.");
    int protocol = int_at(lua, -1);
    if (protocol != 2 && protocol != 3)
        return values_raise(lua, "ERR RESP version must be 2 or 3.");
    engine_of(lua)->protocol = (uint8_t)protocol;
    return 0;
}

/* What follows chose in Redis what goes to replicas. Here every node runs the script itself. */
static int redis_replicate_commands(lua_State *lua) {
    lua_pushboolean(lua, 1);
    return 1;
}

static int redis_set_repl(lua_State *lua) {
    enum { ALL = 3 };
    if (lua_gettop(lua) != 1)
        return values_raise(lua, library_is_as_redis_8(lua)
                                     ? "ERR redis.set_repl() requires one argument."
                                     : "ERR redis.set_repl() requires two arguments.");
    int flags = int_at(lua, -1);
    if ((flags & ~ALL) != 0)
        return values_raise(
            lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or "
                 "REPL_NONE.");
    return 0;
}

/* As in Redis while no debugger is there. */
static int redis_breakpoint(lua_State *lua) {
    lua_pushboolean(lua, 0);
    return 1;
}

static int redis_debug(lua_State *lua) {
    (void)lua;
    return 0;
}

static const luaL_Reg functions[] = {
    {"acl_check_cmd", redis_acl_check_cmd},
    {"breakpoint", redis_breakpoint},
    {"call", redis_call},
    {"debug", redis_debug},
    {"error_reply", redis_error_reply},
    {"log", redis_log},
    {"pcall", redis_pcall},
    {"replicate_commands", redis_replicate_commands},
    {"set_repl", redis_set_repl},
    {"setresp", redis_setresp},
    {"sha1hex", redis_sha1hex},
    {"status_reply", redis_status_reply},
};

static const struct {
    const char *name;
    int value;
} numbers[] = {
    {"LOG_DEBUG", LEVEL_DEBUG},
    {"LOG_VERBOSE", LEVEL_VERBOSE},
    {"LOG_NOTICE", LEVEL_NOTICE},
    {"LOG_WARNING", LEVEL_WARNING},
    {"REPL_NONE", 0},
    {"REPL_AOF", 1},
    {"REPL_SLAVE", 2},
    {"REPL_REPLICA", 2},
    {"REPL_ALL", 3},
};

void library_set_version(lua_State *lua, bool reports_redis_8) {
    struct reported_version version = compatibility_version(reports_redis_8);
    lua_pushinteger(lua, version.number);
    lua_setfield(lua, -2, "REDIS_VERSION_NUM");
    lua_pushstring(lua, version.text);
    lua_setfield(lua, -2, "REDIS_VERSION");
}

void library_open_redis(lua_State *lua) {
    lua_newtable(lua);
    for (size_t i = 0; i < COUNT_OF(functions); i++) {
        lua_pushcfunction(lua, functions[i].func);
        lua_setfield(lua, -2, functions[i].name);
    }
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        lua_pushinteger(lua, numbers[i].value);
        lua_setfield(lua, -2, numbers[i].name);
    }
    library_set_version(lua, engine_of(lua)->config.reports_redis_8);
    lua_setfield(lua, LUA_GLOBALSINDEX, "redis");
}
