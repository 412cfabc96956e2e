/* The libraries that scripts find. Random calls are compared with Redis's in test_lua_random.c;
 * here is what those don't meet: bounds, prices, and where we differ on purpose. */
#include <criterion/criterion.h>

#include "lua_box.h"

#define AT "error: user_script:1: "

static const struct {
    const char *expression, *value;
} cases[] = {
    /* string: names in errors, indices beyond integers */
    {"string.rep()", AT "bad argument #1 to 'rep' (string expected, got no value)"},
    {"('x'):rep({})", AT "bad argument #1 to 'rep' (number expected, got table)"},
    {"('abc'):sub(-2^63, 2), ('abc'):sub(2^64), ('abc'):sub(0/0, 2^70)", "ab | abc | "},
    {"('x'):rep(2^32 + 1), ('x'):rep(2^31), ('x'):rep(-1), #(''):rep(1e9)", "x |  |  | 0"},
    {"string.char(2^32 + 65, 66)", "AB"},
    {"('abc'):byte(1, 2^62)", "97 | 98 | 99"},
    {"('a'):rep(10000):byte(1, -1)", AT "stack overflow (string slice too long)"},
    {"('%.99f'):format(1e308):len()", "409"},
    {"string.gfind == string.gmatch", "true"},
    {"pcall(string.dump, string.len)", "false | unable to dump given function"},
    {"string.dump(function() end):byte(1)", "27"},
    /* patterns */
    {"('x'):rep(32):find(('()'):rep(33))", AT "too many captures"},
    {"('key = value'):match('^(%w+)%s*=%s*(%w+)$')", "key | value"},
    {"('THE (quick) fox'):find('%((%a+)%)')", "5 | 11 | quick"},
    {"('a,b,,c'):gsub(',', ';', 2)", "a;b;,c | 2"},
    {"('a'):rep(1500):find(('a?'):rep(1500))", "1 | 1500"},
    {"('a'):rep(200000):find(('a?'):rep(200000))", AT "pattern too complex"}, /* Redis crashes */
    /* table */
    {"unpack({1, 2, 3}, -2, 2147483647)", AT "too many results to unpack"},
    {"unpack({}, -2^31, 2^31 - 1)", AT "too many results to unpack"},
    {"select('#', unpack({}, 2^31 - 3, 2^31 - 1))", "3"},
    {"table.concat({}, ',', 2^31 - 1, 2^31 - 1)",
     AT "invalid value (nil) at index 2147483647 in table for 'concat'"},
    {"table.sort({3, 1, 'a'})", "error: attempt to compare string with number"},
    /* cjson: what the settings allow is bounded nevertheless */
    {"cjson.encode({1, {a = 'b/c'}, cjson.null, 0.1, {}})", "[1,{\"a\":\"b\\/c\"},null,0.1,{}]"},
    {"unpack(cjson.decode([[ [1, \"\\u00e9\", true, 1e2] ]]))", "1 | \xc3\xa9 | true | 100"},
    {"cjson.encode_max_depth(2^31 - 1), cjson.encode(ring)",
     AT "Cannot serialise, excessive nesting (3001)"},
    {"cjson.decode_max_depth(2^31 - 1), cjson.decode(('['):rep(1e6))",
     AT "Found too many nested data structures (3001) at character 3001"},
    {"cjson.decode(('{\"a\":'):rep(1e6))",
     AT "Found too many nested data structures (1001) at character 5001"},
    /* cmsgpack: Lua's stack ends the nesting; for tables as keys we do, at half of that */
    {"cmsgpack.pack({1, {a = 'b'}, false}):byte(1, -1)",
     "147 | 1 | 129 | 161 | 97 | 161 | 98 | 194"},
    {"cmsgpack.unpack('\\147\\1\\161a\\192')[2]", "a"},
    {"#cmsgpack.pack(ring)", "17"},
    {"type(cmsgpack.unpack(('\\145'):rep(3999) .. '\\1'))", "table"},
    {"cmsgpack.unpack(('\\145'):rep(4000) .. '\\1')",
     AT "stack overflow (in function mp_decode_to_lua_array)"},
    {"cmsgpack.unpack(('\\129'):rep(1e6))",
     AT "stack overflow (too many return values at once; use "
        "unpack_one or unpack_limit instead.)"},
    {"cmsgpack.unpack('\\221\\255\\255\\255\\255')", AT "Missing bytes in input."},
    {"cmsgpack.unpack('\\129\\192\\1')", "error: table index is nil"},
    /* struct: sizes beyond eight bytes */
    {"struct.pack('>i12', 258):byte(1, -1)", "0 | 0 | 0 | 0 | 0 | 0 | 0 | 0 | 0 | 0 | 1 | 2"},
    {"struct.unpack('>i12', ('\\129'):rep(12))", "-2122219135 | 13"},
    {"struct.size('c2147483647c2147483647c2')", "4294967296"},
    {"struct.unpack('', 'abc', -2^63)", "-9.2233720368547758e+18"},
    {"struct.unpack('bc0', '\\255abc')", AT "bad argument #2 to 'unpack' (data string too short)"},
    {"struct.pack('i' .. ('9'):rep(1e6), 1)", AT "integral size overflow"},
    /* bit */
    {"bit.tohex(65535, -2147483648)", "0000FFFF"}, /* the stock one crashes */
    /* math */
    {"math.random() ~= math.random(), math.randomseed(5), math.random()",
     "true | nil | 0.52483957937212644"},
    {"2^0.5, math.pow(2, 0.5), math.exp(1)",
     "1.4142135623730951 | 1.4142135623730951 | 2.7182818284590451"},
    {"bit.bxor(2^31, 1), bit.tobit(2^60 + 12345678912345)", "-2147483647 | 980667995"},
};

Test(lua_libraries, cases) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes value = lua_box_value(cases[i].expression);
        cr_expect(bytes_equal(value, bytes_of_text(cases[i].value)), "%s: %.*s",
                  cases[i].expression, (int)value.size, value.data);
    }
}

/* Each would take minutes, or more memory than there is. */
static const char *const endless[] = {
    "return ('a'):rep(150):find('(.-)(.-)(.-)(.-)(.-)b')",
    "return ('a'):rep(300000):find('.-b')",
    "return ('('):rep(1e6):find('%b()')",
    "return ('x'):rep(2^31 - 1):rep(2^31 - 1)",
    "local s = ('x'):rep(1e6) while true do s = s:upper() end",
    "local s = ('x'):rep(1e6) while true do s:find('yx', 1, true) end",
    "local s = ('x'):rep(1e6) return s:gsub('', s)",
    "local s = ('%.99f'):rep(1000) while true do pcall(string.format, s, 1e308) end",
    "table.insert({}, -2^31, 1)",
    "table.insert({}, 2^31, 1)", /* as many: it becomes negative */
    "return #table.concat({1, 2, 3}, ('x'):rep(1e9))",
    "local s, t = ('x'):rep(1e5), {} for i = 1, 1e4 do t[i] = s .. i % 9 end table.sort(t)",
    "local t = {} for i = 1, 1e4 do t[i] = i end while true do table.maxn(t) end",
    "local t = {} for i = 1, 1e4 do t[i] = i end while true do table.insert(t, 1, 0) end",
    "local t = {} for i = 1, 1e6 do t[i] = i end while true do table.remove(t, 1) end",
    "cjson.encode_sparse_array(false, 0) return cjson.encode({[2^31 - 1] = 1})",
    "local s = '[' .. ('1,'):rep(1e5) .. '1]' while true do cjson.decode(s) end",
    "local s = '\"' .. ('x'):rep(1e6) .. '\"' while true do cjson.decode(s) end",
    "local s = ('x'):rep(1e6) while true do cjson.encode(s) end",
    "local s = '\\221\\0\\1\\0\\0' .. ('\\1'):rep(1e6) while true do pcall(cmsgpack.unpack, s) end",
    "local s = ('x'):rep(1e3) while true do cmsgpack.pack(s) end",
    "local t = {} for i = 1, 1e4 do t[i] = i end while true do cmsgpack.pack(t) end",
    "local t = {} for i = 1, 200 do t = {t, t} end return cmsgpack.pack(t, t, t, t, t, t, t, t, t)",
    "local s = (' '):rep(1e6) while true do struct.size(s) end",
    "local s = ('x'):rep(1e6) while true do pcall(struct.unpack, 's', s) end",
    "local s = ('x'):rep(1e6) while true do struct.pack(s) end",
    "local function f(...) while true do bit.band(...) end end f((' '):rep(7000):byte(1, -1))",
};

/* pytest marks: heavy */
Test(lua_libraries, work_has_a_price) {
    for (size_t i = 0; i < COUNT_OF(endless); i++) {
        struct lua_box_run run = lua_box_run(bytes_of_text(endless[i]), BYTES(""),
                                             &(struct lua_box_limits){.units = 10000000});
        cr_expect_eq(run.outcome, LUA_BOX_ABANDONED, "%s: %.*s", endless[i], (int)run.text.size,
                     run.text.data);
    }
}

/* Use all that takes memory. */
static const char *const ordinary[] = {
    "local s = ('Some text '):rep(100)\n"
    "local n = #s:upper() + #s:lower() + #s:reverse() + select('#', s:byte(1, 100))\n"
    "n = n + #s:gsub('%w+', function(w) return w:rep(9) end) + #s:gsub('(e)', '<%1>')\n"
    "for a, b in s:gmatch('(%a)(%a)') do n = n + #string.char(a:byte(), b:byte()) end\n"
    "return n + #string.format('%s%q%5.1f', s, s, n) + #string.dump(function() return n end)",
    "local t = {} for i = 1, 100 do table.insert(t, 1, i % 7 .. 'x') end table.sort(t)\n"
    "table.sort(t, function(a, b) return a > b end) return #table.concat(t, ', '), unpack(t)",
    "local t = {} for i = 1, 50 do t[i] = {a = i / 3, ['\\n' .. i] = {true, 'x\\ty'}} end\n"
    "return #cjson.encode(cjson.decode(cjson.encode(t)))",
    "local t = {} for i = 1, 50 do t[i] = {i / 3, ['k' .. i] = {true, 'x'}} end\n"
    "return #cmsgpack.pack(cmsgpack.unpack(cmsgpack.pack(t, ('x'):rep(999))))",
    "local s = struct.pack('>!sdi9c0', ('x'):rep(300), 0.1, -1, ('y'):rep(999))\n"
    "return struct.unpack('>!sdi9', s)",
    "local n = 0 for i = 1, 50 do n = n + math.sin(i) * math.random() + math.max(1, i) ^ 0.5 end\n"
    "return n",
};

static void check_abandoned(const char *chunk, struct lua_box_limits limits) {
    struct lua_box_run run = lua_box_run(bytes_of_text(chunk), BYTES(""), &limits);
    cr_assert_eq(run.outcome, LUA_BOX_ABANDONED);
}

/* A run may end wherever it asks for memory or pays. Nothing is left behind: a sanitizer sees it.
 */
Test(lua_libraries, abandoned_anywhere) {
    for (size_t i = 0; i < COUNT_OF(ordinary); i++) {
        struct lua_box_run whole = lua_box_run(bytes_of_text(ordinary[i]), BYTES(""), NULL);
        cr_assert_eq(whole.outcome, LUA_BOX_DONE, "%.*s", (int)whole.text.size, whole.text.data);
        cr_assert(whole.allocations > 20 && whole.charges > 0);
        for (uint64_t n = 1; n <= whole.allocations; n++)
            check_abandoned(ordinary[i], (struct lua_box_limits){.allocations = n});
        for (uint64_t n = 1; n <= whole.charges; n++)
            check_abandoned(ordinary[i], (struct lua_box_limits){.charges = n});
        struct lua_box_run again = lua_box_run(bytes_of_text(ordinary[i]), BYTES(""), NULL);
        cr_assert_eq(again.units, whole.units);
    }
}
