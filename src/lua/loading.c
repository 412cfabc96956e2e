/* loading.c: a library of functions runs once, and says which functions there are.
 *
 * Meanwhile it finds nothing but a few names of `redis`. Afterwards the same table shows what
 * scripts find, so the functions have that. */
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/shebang.h"

static const uint64_t LOAD_UNITS = 200 * 1000 * 1000; /* half a second, as in Redis */
/* For each byte that a listener copies. Only the budget limits those copies, to about 3 MB. */
static const uint64_t COPY_UNITS = 64;

/* --- redis.register_function ---------------------------------------------------------------------
 * Its arguments, by their places on the stack; 0: not given. */

struct registration {
    int name, callback, description;
    uint32_t flags;
};

static const char *read_flags(lua_State *lua, int at, uint32_t *flags) {
    if (!lua_istable(lua, at))
        return "ERR flags argument to redis.register_function must be a table representing "
               "function flags";
    for (int i = 1;; i++) {
        lua_rawgeti(lua, at, i);
        if (lua_isnil(lua, -1)) return NULL;
        struct bytes name = {0};
        if (lua_type(lua, -1) == LUA_TSTRING) name.data = lua_tolstring(lua, -1, &name.size);
        uint32_t flag = name.data == NULL ? 0 : shebang_flag(name);
        if (flag == 0) return "ERR unknown flag given";
        *flags |= flag;
        lua_pop(lua, 1);
    }
}

static const char *read_field(lua_State *lua, struct bytes name, int at,
                              struct registration *given) {
    if (bytes_equal_ignoring_case(name, BYTES("function_name"))) {
        given->name = at;
        return lua_isstring(lua, at) ? NULL
                                     : "ERR function_name argument given to "
                                       "redis.register_function must be a string";
    }
    if (bytes_equal_ignoring_case(name, BYTES("description"))) {
        given->description = at;
        return lua_isstring(lua, at) ? NULL
                                     : "ERR description argument given to "
                                       "redis.register_function must be a string";
    }
    if (bytes_equal_ignoring_case(name, BYTES("callback"))) {
        given->callback = at;
        return lua_isfunction(lua, at)
                   ? NULL
                   : "ERR callback argument given to redis.register_function must be a function";
    }
    if (bytes_equal_ignoring_case(name, BYTES("flags"))) return read_flags(lua, at, &given->flags);
    return "ERR unknown argument given to redis.register_function";
}

/* The values stay on the stack. */
static const char *read_table(lua_State *lua, struct registration *given) {
    enum { FIELDS_MAX = 8 }; /* in different cases a name may come again */
    if (!lua_istable(lua, 1))
        return "ERR calling redis.register_function with a single argument is only applicable to "
               "Lua table (representing named arguments).";
    lua_pushnil(lua);
    for (int field = 0; lua_next(lua, 1) != 0; field++) {
        if (!lua_isstring(lua, -2))
            return "ERR named argument key given to redis.register_function is not a string";
        if (field == FIELDS_MAX) return "ERR unknown argument given to redis.register_function";
        lua_pushvalue(lua, -2); /* The key itself must stay what it is. */
        struct bytes name;
        name.data = lua_tolstring(lua, -1, &name.size);
        int value = lua_gettop(lua) - 1;
        const char *problem = read_field(lua, name, value, given);
        if (problem != NULL) return problem;
        lua_settop(lua, value);
        lua_pushvalue(lua, value - 1);
    }
    if (given->name == 0) return "ERR redis.register_function must get a function name argument";
    return given->callback == 0 ? "ERR redis.register_function must get a callback argument" : NULL;
}

static const char *read_pair(lua_State *lua, struct registration *given) {
    *given = (struct registration){.name = 1, .callback = 2};
    if (!lua_isfunction(lua, 2))
        return "ERR second argument to redis.register_function must be a function";
    return lua_isstring(lua, 1) ? NULL
                                : "ERR first argument to redis.register_function must be a string";
}

static bool is_name(struct bytes name) {
    for (size_t i = 0; i < name.size; i++) {
        char c = byte_lower(name.data[i]);
        if (c != '_' && !(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9')) return false;
    }
    return name.size > 0;
}

static void charge_registration(lua_State *lua, uint64_t units) {
    if (engine_of(lua)->config.level >= LEVEL_OF_RESTORE) library_charge(lua, units);
}

/* In any case: FCALL does not tell them apart. */
static bool is_taken(lua_State *lua, int functions, struct bytes name) {
    for (lua_pushnil(lua); lua_next(lua, functions) != 0; lua_pop(lua, 1)) {
        charge_registration(lua, 1 + name.size / 32);
        struct bytes other;
        other.data = lua_tolstring(lua, -2, &other.size);
        if (bytes_equal_ignoring_case(name, other)) return true;
    }
    return false;
}

static int register_function(lua_State *lua) {
    int count = lua_gettop(lua);
    struct registration given = {0};
    luaL_checkstack(lua, 40, "too many arguments");
    if (engine_of(lua)->run != NULL) /* A function has kept it. */
        return values_raise(
            lua, "ERR redis.register_function can only be called on FUNCTION LOAD command");
    if (count < 1 || count > 2)
        return values_raise(lua, "ERR wrong number of arguments to redis.register_function");
    const char *problem = count == 1 ? read_table(lua, &given) : read_pair(lua, &given);
    if (problem != NULL) return values_raise(lua, problem);

    struct bytes name, description = {0};
    name.data = lua_tolstring(lua, given.name, &name.size);
    if (!is_name(name))
        return values_raise(lua, "ERR Library names can only contain letters, numbers, or "
                                 "underscores(_) and must be at least one character long");
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_FUNCTIONS);
    int functions = lua_gettop(lua);
    library_charge(lua, lua_objlen(lua, functions));
    if (is_taken(lua, functions, name))
        return values_raise(lua, "ERR Function already exists in the library");
    lua_pushvalue(lua, given.name);
    lua_pushvalue(lua, given.callback);
    lua_rawset(lua, functions);

    /* Also if nobody listens: a number becomes a string here, which takes memory. */
    if (given.description != 0)
        description.data = lua_tolstring(lua, given.description, &description.size);
    charge_registration(lua, COPY_UNITS * (name.size + description.size));
    struct engine_listener *listener = engine_of(lua)->listener;
    if (listener == NULL) return 0;
    listener->hear(listener, name, given.description == 0 ? NULL : &description, given.flags);
    return 0;
}

/* --- what the text finds ------------------------------------------------------------------------
 */

/* Pushes the real table `redis` of scripts. */
static void push_redis(lua_State *lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_GLOBALS);
    lua_getfield(lua, -1, "redis");
    (void)library_push_table(lua, -1);
    lua_replace(lua, -3);
    lua_pop(lua, 1);
}

static void push_surroundings(lua_State *lua) {
    static const char *const names[] = {
        "log",         "LOG_DEBUG",     "LOG_VERBOSE",      "LOG_NOTICE",
        "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM"};
    lua_newtable(lua);
    lua_newtable(lua);
    push_redis(lua);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        lua_getfield(lua, -1, names[i]);
        lua_setfield(lua, -3, names[i]);
    }
    lua_pop(lua, 1);
    /* A library is loaded again whenever the setting changes, and must then register the same
     * functions. So its top-level code always sees the version of Redis 7.0. */
    if (engine_of(lua)->config.reports_redis_8) library_set_version(lua, false);
    lua_pushcfunction(lua, register_function);
    lua_setfield(lua, -2, "register_function");
    sandbox_protect_names(lua);
    lua_setfield(lua, -2, "redis");
    sandbox_protect_names(lua);
}

/* The surroundings at index 1 become those of functions. */
static void open_surroundings(lua_State *lua) {
    static const char *const of_scripts[] = {"breakpoint", "debug", "replicate_commands"};
    push_redis(lua);
    for (size_t i = 0; i < COUNT_OF(of_scripts); i++) {
        lua_pushnil(lua);
        lua_setfield(lua, -2, of_scripts[i]);
    }
    lua_getmetatable(lua, 1);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_GLOBALS);
    lua_pushliteral(lua, "KEYS");
    lua_pushnil(lua);
    lua_rawset(lua, -3);
    lua_pushliteral(lua, "ARGV");
    lua_pushnil(lua);
    lua_rawset(lua, -3);
    lua_pushliteral(lua, "_G");
    lua_pushvalue(lua, 1);
    lua_rawset(lua, -3);
    lua_setfield(lua, -2, "__index");
}

static void refuse(lua_State *lua, struct reply *reply) {
    const char *text = NULL;
    if (lua_istable(lua, -1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, -2);
        text = lua_tostring(lua, -1);
    }
    reply_error_format(reply, "ERR Error registering functions: %s",
                       text == NULL ? "ERR unknown error" : text);
}

bool loading_run(struct engine *engine, struct reply *reply) {
    lua_State *lua = engine->lua;
    engine->budget = LOAD_UNITS;
    costs_begin(engine);
    lua_settop(lua, 0);
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_FUNCTIONS);
    push_surroundings(lua); /* 1 */
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_ON_ERROR);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_PROGRAM);
    lua_pushvalue(lua, 1);
    lua_setfenv(lua, -2);
    if (lua_pcall(lua, 0, 0, 2) != 0) {
        refuse(lua, reply);
        return false;
    }
    engine->budget = UINT64_MAX;
    open_surroundings(lua);
    lua_settop(lua, 0);
    engine_settle(lua);
    if (engine->config.level >= LEVEL_OF_FIXED_NUMBERS) variables_fix_numbers(lua);
    return true;
}
