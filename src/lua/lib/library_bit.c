/* library_bit.c: the library `bit`: operations on numbers of 32 bits, whose results have a sign. */
#include <lauxlib.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/library_arguments.h"
#include "src/lua/vm/library_functions.h"

enum { DIGITS_MAX = 8 };

/* The number's lowest 32 bits. Added to 1.5 * 2^52 it stands in the lowest bits of the sum, rounded
 * to the nearest integer. What has no such bits any more gives what this leaves of it, as in Redis.
 */
static uint32_t check_bits(lua_State *lua, int at) {
    double sum = lua_tonumber(lua, at) + 0x1.8p52;
    uint64_t bits;
    memcpy(&bits, &sum, sizeof(bits));
    if ((uint32_t)bits == 0 && !lua_isnumber(lua, at)) luaL_typerror(lua, at, "number");
    return (uint32_t)bits;
}

static int push_bits(lua_State *lua, uint32_t bits) {
    lua_pushinteger(lua, library_low_half(bits));
    return 1;
}

/* --- of one number or many ----------------------------------------------------------------------
 */

static int bit_tobit(lua_State *lua) {
    return push_bits(lua, check_bits(lua, 1));
}

static int bit_bnot(lua_State *lua) {
    return push_bits(lua, ~check_bits(lua, 1));
}

static int bit_bswap(lua_State *lua) {
    return push_bits(lua, __builtin_bswap32(check_bits(lua, 1)));
}

/* The number of arguments. They are looked at from the last one on, which shows in errors. */
static int begin_many(lua_State *lua) {
    int count = lua_gettop(lua);
    library_charge(lua, (uint64_t)count);
    return count;
}

static int bit_band(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    for (int at = begin_many(lua); at > 1; at--)
        bits &= check_bits(lua, at);
    return push_bits(lua, bits);
}

static int bit_bor(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    for (int at = begin_many(lua); at > 1; at--)
        bits |= check_bits(lua, at);
    return push_bits(lua, bits);
}

static int bit_bxor(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    for (int at = begin_many(lua); at > 1; at--)
        bits ^= check_bits(lua, at);
    return push_bits(lua, bits);
}

/* --- shifts: only the lowest five bits of the distance count ------------------------------------
 */

static int bit_lshift(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    return push_bits(lua, bits << (check_bits(lua, 2) & 31));
}

static int bit_rshift(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    return push_bits(lua, bits >> (check_bits(lua, 2) & 31));
}

static int bit_arshift(lua_State *lua) {
    int32_t bits = library_low_half(check_bits(lua, 1));
    return push_bits(lua, (uint32_t)(bits >> (check_bits(lua, 2) & 31)));
}

static uint32_t rotate_left(uint32_t bits, uint32_t distance) {
    return bits << (distance & 31) | bits >> (-distance & 31);
}

static int bit_rol(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    return push_bits(lua, rotate_left(bits, check_bits(lua, 2)));
}

static int bit_ror(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    return push_bits(lua, rotate_left(bits, -check_bits(lua, 2)));
}

/* --- text ---------------------------------------------------------------------------------------
 */

/* The lowest digits, eight if their number is not given; in capitals if it is negative. */
static int bit_tohex(lua_State *lua) {
    uint32_t bits = check_bits(lua, 1);
    int64_t count = lua_isnone(lua, 2) ? DIGITS_MAX : library_low_half(check_bits(lua, 2));
    const char *digits = count < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    char text[DIGITS_MAX];
    if (count < 0) count = -count;
    if (count > DIGITS_MAX) count = DIGITS_MAX;
    for (int64_t i = count - 1; i >= 0; i--, bits >>= 4)
        text[i] = digits[bits & 15];
    lua_pushlstring(lua, text, (size_t)count);
    return 1;
}

static const luaL_Reg bit_functions[] = {
    {"arshift", bit_arshift}, {"band", bit_band},     {"bnot", bit_bnot},     {"bor", bit_bor},
    {"bswap", bit_bswap},     {"bxor", bit_bxor},     {"lshift", bit_lshift}, {"rol", bit_rol},
    {"ror", bit_ror},         {"rshift", bit_rshift}, {"tobit", bit_tobit},   {"tohex", bit_tohex},
};

void library_open_bit(lua_State *lua) {
    library_push_functions(lua, bit_functions, COUNT_OF(bit_functions));
    lua_setfield(lua, LUA_GLOBALSINDEX, "bit");
}
