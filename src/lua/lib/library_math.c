/* library_math.c: the library `math`.
 *
 * What the C library rounds exactly comes from there. Its other functions differ between processors
 * by the last bit now and then. Powers and logarithms are our own; the rest is computed with 113
 * bits, without the processor's floating point, and rounded to a double. */
#include <lauxlib.h>
#include <math.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"
#include "storages/core/structures/power.h"

static const double PI = 0x1.921fb54442d18p+1;

/* Where two arguments are wrong the second one is blamed, as in Redis. */

/* --- exact functions ----------------------------------------------------------------------------
 */

static int push_number(lua_State *lua, double number) {
    lua_pushnumber(lua, number);
    return 1;
}

static int math_abs(lua_State *lua) {
    return push_number(lua, fabs(luaL_checknumber(lua, 1)));
}

static int math_ceil(lua_State *lua) {
    return push_number(lua, ceil(luaL_checknumber(lua, 1)));
}

static int math_floor(lua_State *lua) {
    return push_number(lua, floor(luaL_checknumber(lua, 1)));
}

static int math_sqrt(lua_State *lua) {
    return push_number(lua, sqrt(luaL_checknumber(lua, 1)));
}

static int math_deg(lua_State *lua) {
    return push_number(lua, luaL_checknumber(lua, 1) / (PI / 180));
}

static int math_rad(lua_State *lua) {
    return push_number(lua, luaL_checknumber(lua, 1) * (PI / 180));
}

static int math_pow(lua_State *lua) {
    double y = luaL_checknumber(lua, 2);
    return push_number(lua, power(luaL_checknumber(lua, 1), y));
}

static int math_exp(lua_State *lua) {
    double x = luaL_checknumber(lua, 1);
    return push_number(lua, isnan(x) ? x : power_exp(x));
}

/* Signs of what is no number show in texts; these are Redis's. */
static int math_log(lua_State *lua) {
    double x = luaL_checknumber(lua, 1);
    return push_number(lua, x < 0 ? -NAN : power_log(x));
}

static int math_log10(lua_State *lua) {
    double x = luaL_checknumber(lua, 1);
    return push_number(lua, x < 0 ? NAN : power_log10(x));
}

static int math_fmod(lua_State *lua) {
    double y = luaL_checknumber(lua, 2), x = luaL_checknumber(lua, 1);
    int exponent_of_x, exponent_of_y;
    frexp(x, &exponent_of_x);
    frexp(y, &exponent_of_y);
    /* It goes bit by bit. */
    if (exponent_of_x > exponent_of_y)
        library_charge(lua, (uint64_t)(exponent_of_x - exponent_of_y));
    return push_number(lua, power_remainder(x, y));
}

static int math_modf(lua_State *lua) {
    double whole, fraction = modf(luaL_checknumber(lua, 1), &whole);
    lua_pushnumber(lua, whole);
    lua_pushnumber(lua, fraction);
    return 2;
}

static int math_frexp(lua_State *lua) {
    int exponent;
    lua_pushnumber(lua, frexp(luaL_checknumber(lua, 1), &exponent));
    lua_pushinteger(lua, exponent);
    return 2;
}

static int math_ldexp(lua_State *lua) {
    int exponent = library_check_int(lua, 2);
    return push_number(lua, ldexp(luaL_checknumber(lua, 1), exponent));
}

static int math_min(lua_State *lua) {
    int count = lua_gettop(lua);
    double least = luaL_checknumber(lua, 1);
    library_charge(lua, (uint64_t)count);
    for (int i = 2; i <= count; i++) {
        double number = luaL_checknumber(lua, i);
        if (number < least) least = number;
    }
    return push_number(lua, least);
}

static int math_max(lua_State *lua) {
    int count = lua_gettop(lua);
    double most = luaL_checknumber(lua, 1);
    library_charge(lua, (uint64_t)count);
    for (int i = 2; i <= count; i++) {
        double number = luaL_checknumber(lua, i);
        if (number > most) most = number;
    }
    return push_number(lua, most);
}

/* --- functions that are computed with 113 bits --------------------------------------------------
 */

enum { UNITS_PER_LONG_FUNCTION = 500 };

#ifdef __clang__ /* for which the C library does not declare them */
typedef __float128 long_real;
long_real acosf128(long_real x), asinf128(long_real x), atanf128(long_real x);
long_real atan2f128(long_real y, long_real x), cosf128(long_real x), coshf128(long_real x);
long_real sinf128(long_real x), sinhf128(long_real x), tanf128(long_real x), tanhf128(long_real x);
#else
typedef _Float128 long_real;
#endif

static const struct {
    const char *name;
    long_real (*compute)(long_real);
    double outside; /* what it gives outside of its domain: the sign shows in texts */
} long_functions[] = {
    {"acos", acosf128, NAN}, {"asin", asinf128, NAN}, {"atan", atanf128, NAN},
    {"cos", cosf128, -NAN},  {"cosh", coshf128, NAN}, {"sin", sinf128, -NAN},
    {"sinh", sinhf128, NAN}, {"tan", tanf128, -NAN},  {"tanh", tanhf128, NAN},
};

/* Its row is its upvalue. */
static int math_long_function(lua_State *lua) {
    lua_Integer row = lua_tointeger(lua, lua_upvalueindex(1));
    double x = luaL_checknumber(lua, 1);
    if (isnan(x)) return push_number(lua, x);
    library_charge(lua, UNITS_PER_LONG_FUNCTION);
    double result = (double)long_functions[row].compute(x);
    return push_number(lua, isnan(result) ? long_functions[row].outside : result);
}

static int math_atan2(lua_State *lua) {
    double x = luaL_checknumber(lua, 2), y = luaL_checknumber(lua, 1);
    if (isnan(x) || isnan(y)) return push_number(lua, x + y);
    library_charge(lua, UNITS_PER_LONG_FUNCTION);
    return push_number(lua, (double)atan2f128(y, x));
}

/* --- random numbers -----------------------------------------------------------------------------
 * A program that calls randomseed gets the same numbers as in Redis, which are those of lrand48.
 * Until then they are the run's own. */

struct generator {
    uint64_t state; /* 48 bits */
    bool has_seed;
};

static struct generator *generator_of(lua_State *lua) {
    return lua_touserdata(lua, lua_upvalueindex(1));
}

/* 31 bits */
static uint64_t next_random(lua_State *lua) {
    struct generator *generator = generator_of(lua);
    if (!generator->has_seed) return library_random(lua) >> 33;
    generator->state = (generator->state * 0x5deece66d + 0xb) & 0xffffffffffff;
    return generator->state >> 17;
}

static int math_random(lua_State *lua) {
    int count = lua_gettop(lua);
    double random = (double)(next_random(lua) % INT32_MAX) / INT32_MAX;
    if (count == 0) return push_number(lua, random);
    if (count > 2) return luaL_error(lua, "wrong number of arguments");
    int64_t first = count == 1 ? 1 : library_check_int(lua, 1),
            last = library_check_int(lua, count);
    luaL_argcheck(lua, first <= last, count, "interval is empty");
    int32_t size = library_low_half(last - first + 1); /* negative if it has no room, as in Redis */
    return push_number(lua, floor(random * size) + (double)first);
}

static int math_randomseed(lua_State *lua) {
    uint64_t seed = (uint32_t)library_check_int(lua, 1);
    *generator_of(lua) = (struct generator){.state = seed << 16 | 0x330e, .has_seed = true};
    return 0;
}

/* --- the table ----------------------------------------------------------------------------------
 */

static const luaL_Reg math_functions[] = {
    {"abs", math_abs},     {"atan2", math_atan2}, {"ceil", math_ceil},   {"deg", math_deg},
    {"exp", math_exp},     {"floor", math_floor}, {"fmod", math_fmod},   {"frexp", math_frexp},
    {"ldexp", math_ldexp}, {"log", math_log},     {"log10", math_log10}, {"max", math_max},
    {"min", math_min},     {"modf", math_modf},   {"pow", math_pow},     {"rad", math_rad},
    {"sqrt", math_sqrt},
};

/* Into the table on top of the stack. */
static void add_random(lua_State *lua) {
    *(struct generator *)lua_newuserdata(lua, sizeof(struct generator)) = (struct generator){0};
    lua_pushvalue(lua, -1);
    lua_pushcclosure(lua, math_random, 1);
    lua_setfield(lua, -3, "random");
    lua_pushcclosure(lua, math_randomseed, 1);
    lua_setfield(lua, -2, "randomseed");
}

void library_open_math(lua_State *lua) {
    library_push_functions(lua, math_functions, COUNT_OF(math_functions));
    for (size_t i = 0; i < COUNT_OF(long_functions); i++) {
        lua_pushinteger(lua, (lua_Integer)i);
        lua_pushcclosure(lua, math_long_function, 1);
        lua_setfield(lua, -2, long_functions[i].name);
    }
    add_random(lua);
    lua_getfield(lua, -1, "fmod");
    lua_setfield(lua, -2, "mod"); /* its old name */
    lua_pushnumber(lua, PI);
    lua_setfield(lua, -2, "pi");
    lua_pushnumber(lua, HUGE_VAL);
    lua_setfield(lua, -2, "huge");
    lua_setfield(lua, LUA_GLOBALSINDEX, "math");
}
