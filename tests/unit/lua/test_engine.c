/* Lua programs: what they answer, where they are stopped, and that nothing counts but the run
 * itself. What Redis answers to scripts is in the corpus (tests/corpus/scripts.corpus). */
#include "src/lua/vm/engine.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/random.h"
#include "src/lua/probe.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/sized.h"
#include "tests/unit/lua/engine_box.h"

enum { MEMORY = 16 << 20 };

/* --- replies ------------------------------------------------------------------------------------
 */

static const struct {
    const char *text, *reply;
} cases[] = {
    {"return {1, 2, nil, 4}", "*2\r\n:1\r\n:2\r\n"},
    {"return KEYS[2] .. ARGV[1] .. #KEYS .. #ARGV", "$6\r\nk2a121\r\n"},
    {"return redis.call('echo', 1e17)", "$5\r\n1e+17\r\n"},
    {"return redis.call('raw', '*2\\r\\n$-1\\r\\n*-1\\r\\n')", "*2\r\n$-1\r\n$-1\r\n"},
    {"return redis.call('raw', '%1\\r\\n+a\\r\\n,1.5\\r\\n')", "*2\r\n+a\r\n$3\r\n1.5\r\n"},
    {"return redis.call('raw', '~1\\r\\n(12\\r\\n')", "*1\r\n$2\r\n12\r\n"},
    {"return redis.call('raw', '=5\\r\\ntxt:a\\r\\n')", "$1\r\na\r\n"},
    {"return tostring(redis.call('raw', '#t\\r\\n'))", "$4\r\ntrue\r\n"},
    {"return redis.call('raw', '|1\\r\\n+a\\r\\n*1\\r\\n:1\\r\\n:5\\r\\n')", ":5\r\n"},
    {"return tostring(redis.call('raw', '_\\r\\n'))", "$3\r\nnil\r\n"},
    {"return redis.pcall('nosuch').err", "$44\r\nERR Unknown Redis command called from script\r\n"},
    {"return redis.acl_check_cmd('shutdown')", "$-1\r\n"},
    {"return {'a' < 'b' and 1, 'b' < 'a' and 1, 'a\\0b' < 'a\\0c' and 1, 'a' < 'a\\0' and 1, "
     "'\\200' < 'a' "
     "and 1}",
     "*5\r\n:1\r\n$-1\r\n:1\r\n:1\r\n$-1\r\n"},
    {"return {verbatim_string = {format = '', string = 'a'}}", "$1\r\na\r\n"},
    /* Numbers that fit no integer are converted as x86-64 does it, on every processor. */
    {"return {1e300, 0/0}", "*2\r\n:-9223372036854775808\r\n:-9223372036854775808\r\n"},
    {"return (pcall(redis.log, 0/0, 'x')) or (pcall(redis.set_repl, 0/0))", "$-1\r\n"},
    {"return (pcall(select, 1e300, 'x'))", "$-1\r\n"},
};

Test(engine, replies) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct engine_run run = engine_box_run(&box, cases[i].text);
        cr_expect_eq(run.outcome, ENGINE_DONE);
        cr_expect_str_eq(box.out.data, cases[i].reply, "%s: %s", cases[i].text, box.out.data);
    }
    engine_box_clear(&box);
}

Test(engine, redis_log_goes_to_the_host) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    (void)engine_box_run(&box, "redis.log(redis.LOG_WARNING, 'a', 1, {}, 'b')");
    cr_expect_str_eq(box.logged.data, "3 a 1 b\n");
    engine_box_clear(&box);
}

/* Redis cuts both at the same depth: tables within tables, and a table that holds itself. */
Test(engine, endless_replies_end) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    struct engine_run run = engine_box_run(&box, "local t = {} t[1] = t return t");
    cr_expect_eq(run.outcome, ENGINE_DONE);
    cr_expect_not_null(strstr(box.out.data, "-ERR reached lua stack limit\r\n"));
    run = engine_box_run(&box, "local t = {} for i = 1, 60 do t = {t, t} end return t");
    cr_expect_eq(run.outcome, ENGINE_DONE, "the program itself has ended");
    cr_expect_eq(strncmp(box.out.data, "-ERR the script was stopped", 27), 0, "%.99s",
                 box.out.data);
    engine_box_clear(&box);
}

/* --- bounds -------------------------------------------------------------------------------------
 */

static const struct {
    const char *text;
    enum engine_outcome outcome;
} endless[] = {
    {"while true do end", ENGINE_BUDGET},
    {"local function f() return f() end f()", ENGINE_BUDGET},
    {"while true do pcall(error) end", ENGINE_BUDGET},
    {"pcall(function() while true do end end) return 1", ENGINE_BUDGET},
    {"while true do coroutine.wrap(function() end)() end", ENGINE_BUDGET},
    {"while true do redis.call('echo', 'x') end", ENGINE_BUDGET},
    {"while true do redis.pcall('nosuch') end", ENGINE_BUDGET},
    {"while true do collectgarbage() end", ENGINE_BUDGET},
    {"collectgarbage('setpause', 0) while true do local t = {} end", ENGINE_BUDGET},
    {"while true do loadstring('return 1') end", ENGINE_BUDGET},
    /* Numbers that share a list in the table. */
    {"local t, p, u = {}, struct.pack, struct.unpack for i = 1, 1e7 do "
     "t[u('d', p('<I4I4', 2^28 - i, 2^30 + i))] = i end",
     ENGINE_BUDGET},
    {"local s, n = ('1'):rep(1e6), 0 while true do n = s + 0 end", ENGINE_BUDGET},
    {"local a = ('1'):rep(1e6) local b = a .. 2 while a < b do end", ENGINE_BUDGET},
    {"local t = {} for i = 1, 1e5 do t[i + 0.5] = i end while true do t[next(t)] = nil end",
     ENGINE_BUDGET},
    {"load(function() return ' ' end)", ENGINE_BUDGET},
    {"while true do redis.sha1hex(('x'):rep(100000)) end", ENGINE_BUDGET},
    {"while true do redis.log(1, ('x'):rep(100000)) end", ENGINE_BUDGET},
    {"local t = {} while true do t[#t + 1] = ('x'):rep(1000) .. #t end", ENGINE_MEMORY},
    {"setmetatable(_G.KEYS, {__index = function(t, k) return t[k + 1] end}) return KEYS[9]",
     ENGINE_FAILED},
    {"local t = {} while true do t[#t + 1] = {} end", ENGINE_MEMORY},
    {"local s = 'x' while true do s = s .. s end", ENGINE_MEMORY},
    {"local t = {} while true do pcall(function() t[#t + 1] = ('x'):rep(1e6) .. #t end) end",
     ENGINE_MEMORY},
    {"return ('x'):rep(1e9)", ENGINE_BUDGET},
    {"return ('x'):rep(3e7)", ENGINE_MEMORY},
};

Test(engine, what_does_not_end_is_stopped) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    for (size_t i = 0; i < COUNT_OF(endless); i++) {
        struct engine_run run = engine_box_run(&box, endless[i].text), again;
        cr_expect_eq(run.outcome, endless[i].outcome, "%s: %d", endless[i].text, run.outcome);
        cr_expect_eq(box.out.data[0], '-', "%s", endless[i].text);
        again = engine_box_run(&box, endless[i].text);
        cr_expect_eq(run.memory_reached, again.memory_reached, "%s", endless[i].text);
        (void)engine_box_run(&box, "return #KEYS");
        cr_expect_str_eq(box.out.data, ":2\r\n", "after %s", endless[i].text);
    }
    engine_box_clear(&box);
}

/* Numbers whose halves have this sum share a list in a table whose size the sum is a multiple of,
 * but for 1: here when it grows from 2048 to 4096. */
/* pytest marks: heavy */
Test(engine, keys_that_share_a_list_have_their_price) {
    static const char text[] =
        "local function key(sum) local high = 2^30 + 2^20 "
        "return (struct.unpack('<d', struct.pack('<I4I4', (sum - high) % 2^32, high))) end "
        "local t = {} for i = 1, 1500 do t[key(i * 4095)] = i end "
        "for i = 1, 600 do t[i + 0.5] = i end "
        "local one, last = key(4095), key(1500 * 4095) "
        "for i = 1, 20000 do local x = t[one] == t[last] end";
    for (uint32_t level = LEVEL_OF_SCRIPTS; level <= LEVEL_NEWEST; level++) {
        struct engine_box box;
        engine_box_init_at(&box, MEMORY, level);
        struct engine_run run = engine_box_run(&box, text);
        cr_expect_eq(run.outcome, level < LEVEL_OF_LISTS ? ENGINE_DONE : ENGINE_BUDGET,
                     "level %u: %d, %s", level, run.outcome, box.out.data);
        engine_box_clear(&box);
    }
}

/* pytest marks: heavy */
Test(engine, constants_that_share_a_list_are_not_compiled) {
    struct buffer text = {0};
    buffer_append_format(&text, "return {");
    for (uint32_t i = 0; i < 10000; i++) {
        uint64_t high = (1u << 30) + i, bits = high << 32 | (UINT32_MAX - high);
        double number;
        memcpy(&number, &bits, sizeof(number));
        buffer_append_format(&text, "%.17g,", number);
    }
    buffer_append(&text, "}", 2);
    for (uint32_t level = LEVEL_OF_SCRIPTS; level <= LEVEL_NEWEST;
         level += level < LEVEL_OF_LISTS ? 1 : (uint32_t)sized(LEVEL_NEWEST, 1)) {
        struct engine_box box;
        engine_box_init_at(&box, MEMORY, level);
        struct engine_run run = engine_box_run(&box, text.data);
        cr_expect_eq(run.outcome, level < LEVEL_OF_LISTS ? ENGINE_DONE : ENGINE_FAILED, "%.99s",
                     box.out.data);
        engine_box_clear(&box);
    }
    buffer_clear(&text);
}

Test(engine, what_is_too_large_is_not_compiled) {
    struct engine_box box;
    engine_box_init(&box, 1 << 20);
    struct buffer text = {0};
    buffer_append_format(&text, "return {");
    for (int i = 0; i < 200000; i++)
        buffer_append_format(&text, "'%d',", i);
    buffer_append(&text, "}", 2);
    struct engine_run run = engine_box_run(&box, text.data);
    cr_expect_eq(run.outcome, ENGINE_FAILED);
    cr_expect_eq(strncmp(box.out.data, "-ERR Error compiling script", 27), 0);
    run = engine_box_run(&box, "\033Lua");
    cr_expect_eq(run.outcome, ENGINE_FAILED, "binary chunks are refused");
    cr_expect_eq(engine_images_size(box.engine), 0);
    buffer_clear(&text);
    engine_box_clear(&box);
}

/* --- only the run counts ------------------------------------------------------------------------
 */

/* Whatever they break is as it was in the next run. */
static const char *const vandals[] = {
    "local _, real = next, redis string.x = 1",
    "getmetatable('').__index = nil",
    "local m = getmetatable(_G) rawset(m, '__index', nil)",
    "for k, v in pairs(_G) do if type(v) == 'table' then pcall(setmetatable, v, {}) end end",
    "math.randomseed(5) return math.random()",
    "redis.setresp(3)",
    "collectgarbage('stop') local t = {} for i = 1, 10000 do t[i] = {} end",
    "KEYS[1] = 'x' ARGV = nil",
    "error({err = 'x'})",
    "while true do end",
    "local t = {} while true do t[#t + 1] = {} end",
    "coroutine.wrap(function() while true do end end)()",
};

/* Small programs from a grammar: tables in every order, addresses, numbers, errors, coroutines. */
static void write_expression(struct buffer *out, struct random *random, int depth) {
    static const char *const leaves[] = {"a",
                                         "b",
                                         "t",
                                         "f",
                                         "nil",
                                         "true",
                                         "1",
                                         "-7",
                                         "0.1",
                                         "1e300",
                                         "'x'",
                                         "'10'",
                                         "{}",
                                         "KEYS",
                                         "tostring(t)",
                                         "#t",
                                         "{1, 2, a}",
                                         "function(x) return x end",
                                         "coroutine.running()",
                                         "collectgarbage('count')",
                                         "redis.call('echo', 'e')",
                                         "redis.pcall('nosuch')"};
    static const char *const shapes[] = {"%s + %s",
                                         "%s .. %s",
                                         "%s == %s",
                                         "%s < %s",
                                         "%s and %s",
                                         "%s or %s",
                                         "{%s, x = %s}",
                                         "tostring(%s) .. type(%s)",
                                         "select(-1, %s, %s)",
                                         "rawequal(%s, %s)",
                                         "string.rep(%s, %s)",
                                         "unpack({%s, %s})",
                                         "string.format('%%s', %s, %s)",
                                         "tonumber(%s, %s)",
                                         "next({%s, %s})",
                                         "string.sub(%s, %s)",
                                         "table.concat({%s, %s})",
                                         "cjson.encode({%s, %s})",
                                         "cmsgpack.pack(%s, %s)",
                                         "struct.pack('ds', %s, %s)",
                                         "bit.bxor(%s, %s)",
                                         "math.exp(%s) ^ %s",
                                         "string.find(%s, %s)",
                                         "string.gsub(%s, '%%w', %s)"};
    if (depth == 0 || random_below(random, 4) == 0) {
        buffer_append_bytes(out, bytes_of_text(leaves[random_below(random, COUNT_OF(leaves))]));
        return;
    }
    const char *shape = shapes[random_below(random, COUNT_OF(shapes))];
    for (; *shape != 0; shape++) {
        if (*shape != '%') {
            buffer_append_byte(out, *shape);
        } else if (*++shape == 's') {
            buffer_append_byte(out, '(');
            write_expression(out, random, depth - 1);
            buffer_append_byte(out, ')');
        } else {
            buffer_append_format(out, "%%"); /* "%%": a format of the program's own */
        }
    }
}

static void write_program(struct buffer *out, struct random *random) {
    static const char *const statements[] = {
        "a = try(function() return ", "b = try(function() return ",
        "f = try(function() return ", "try(function() t[b] = ",
        "try(function() t[{}] = ",    "try(function() t[tostring(a)] = "};
    buffer_append_format(
        out, "local a, b, t, f, o = 1, 'b', {}, function() end, {} "
             "local function try(g) local r, v = pcall(g) o[#o + 1] = tostring(v) return v end ");
    for (uint64_t n = 1 + random_below(random, 12); n > 0; n--) {
        buffer_append_bytes(out,
                            bytes_of_text(statements[random_below(random, COUNT_OF(statements))]));
        write_expression(out, random, 3);
        buffer_append_format(out, " end) ");
    }
    buffer_append_format(out, "for k, v in pairs(t) do o[#o + 1] = tostring(k) .. tostring(v) end "
                              "return table.concat(o, ' ')");
    buffer_append_byte(out, 0);
}

/* For longer runs: PROGRAMS=1000000 PROGRAMS_SEED=5 pytest tests/unit/lua/test_engine.c. */
static uint64_t number_of(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void compile_for_run(struct engine_box *box, const char *text) {
    char name[SHA1_TEXT_SIZE];
    sha1_text(bytes_of_text(text), name);
    struct engine_program program = {bytes_of(name, sizeof(name)), bytes_of_text(text)};
    struct reply nowhere = {.protocol = 2};
    cr_assert(engine_compile_for_run(box->engine, &program, &nowhere), "%s", text);
}

Test(engine, history_does_not_count) {
    struct engine_box fresh, used;
    struct random random, chance;
    random_init(&random, number_of("PROGRAMS_SEED", 11));
    random_init(&chance, 12);
    engine_box_init(&fresh, MEMORY);
    char *between = memory_allocate(12345); /* so that the second one's memory lies elsewhere */
    engine_box_init(&used, MEMORY);
    fresh.budget = used.budget = 200000;
    struct buffer text = {0};
    for (uint64_t i = 0, count = number_of("PROGRAMS", sized(500, 2000)); i < count; i++) {
        text.size = 0;
        write_program(&text, &random);
        if (i % 3 == 0) compile_for_run(&used, text.data);
        if (i % 8 == 0)
            (void)engine_box_run(&used, vandals[random_below(&chance, COUNT_OF(vandals))]);
        if (i % 100 == 0) engine_drop_images(used.engine);
        struct engine_run a = engine_box_run(&fresh, text.data),
                          b = engine_box_run(&used, text.data);
        cr_assert_str_eq(fresh.out.data, used.out.data, "%s", text.data);
        cr_assert(a.outcome == b.outcome && a.budget_left == b.budget_left &&
                      a.memory_reached == b.memory_reached,
                  "%s", text.data);
    }
    buffer_clear(&text);
    engine_box_clear(&fresh);
    memory_release(between);
    engine_box_clear(&used);
}

/* The comparison above would show whatever a run left for the next one. */
Test(engine, a_planted_leftover_is_found) {
    struct engine_box box;
    struct random random;
    random_init(&random, 13);
    engine_box_init(&box, MEMORY);
    struct buffer text = {0};
    int found = 0;
    for (int i = 0; i < 100; i++) {
        text.size = 0;
        write_program(&text, &random);
        struct engine_run a = engine_box_run(&box, text.data);
        if (a.outcome != ENGINE_DONE) continue;
        engine_plant_leftover(box.engine);
        struct engine_run b = engine_box_run(&box, text.data);
        found += a.budget_left != b.budget_left || a.memory_reached != b.memory_reached;
    }
    cr_expect_geq(found, 90, "%d", found);
    buffer_clear(&text);
    engine_box_clear(&box);
}

/* The values are as they were when scripts came to be. Another one means that nodes of two versions
 * would part: it needs a level. */
Test(engine, the_same_in_every_version) {
    struct engine_box box;
    engine_box_init_at(&box, MEMORY, LEVEL_OF_SCRIPTS);
    struct engine_run run = engine_box_run(
        &box, "local t = {} for i = 1, 100 do t[{}] = i t[tostring({})] = {} end "
              "local s = {} for k, v in pairs(t) do s[#s + 1] = tostring(k) .. tostring(v) end "
              "return redis.sha1hex(table.concat(s) .. collectgarbage('count'))");
    cr_expect_str_eq(box.out.data, "$40\r\n9e40add1d2a2265c6775d0db86d291afc70fee8b\r\n");
    cr_expect_eq(run.budget_left, 9967730, "%llu", (unsigned long long)run.budget_left);
    cr_expect_eq(run.memory_reached, 160288, "%llu", (unsigned long long)run.memory_reached);
    engine_box_clear(&box);
}

/* Adds to `hash` what a run after this prefix can see of its heap: the addresses of new blocks, the
 * bytes in use, and the moment of the first collection. */
static uint64_t observe_heap(struct engine_box *box, const char *prefix, int count,
                             const char *suffix, uint64_t hash) {
    struct buffer text = {0};
    for (int i = 0; i < count; i++)
        buffer_append_format(&text, prefix, i, i);
    for (int i = 0; i < count; i++)
        buffer_append_format(&text, "%s", suffix);
    buffer_append_format(&text, "local o, last = {}, 0 for i = 1, 30 do "
                                "o[i] = tostring({('x'):rep(i * i):byte(1, i)}) end "
                                "repeat local before = last local s = ('x'):rep(4000) .. last "
                                "last = collectgarbage('count') until last < before "
                                "return table.concat(o) .. last");
    buffer_append_byte(&text, 0);
    struct engine_run run = engine_box_run(box, text.data);
    cr_expect_eq(run.outcome, ENGINE_DONE, "%s: %s", prefix, box->out.data);
    buffer_clear(&text);
    hash = hash_chain(hash, hash_bytes(buffer_bytes(&box->out), 0));
    return hash_chain(hash, hash_chain(run.budget_left, run.memory_reached));
}

/* The values are those of releases that ran Lua's collector after every compilation. */
Test(engine, a_compilation_leaves_the_heap_that_the_collector_would) {
    static const struct {
        const char *prefix, *suffix;
    } shapes[] = {
        {"local a%d = 'unused' and %d ", ""},
        {"local function f%d(...) return arg, KEYS.field_%d, [[long]] end ", ""},
        {"do local t = {} function t:m%d() for k in self do end end t.n = 2 ^ (t.n%d or 1) end ",
         ""},
        {"local function nested%d(p%d) ", "end "}, /* From 18 levels on, the stack grows. */
        {"if not KEYS then return {x%d = 1.%d, 'a' .. 'b', function() end} end -- note\n", ""},
    };
    static const struct {
        uint32_t level;
        uint64_t hash;
    } known[] = {{LEVEL_OF_SCRIPTS, 0x8ad6a9ccedd82386}, {LEVEL_OF_REDIS_8, 0xb400db7a1678e187}};
    for (size_t i = 0; i < COUNT_OF(known); i++) {
        struct engine_box box;
        engine_box_init_at(&box, MEMORY, known[i].level);
        uint64_t hash = 0;
        for (size_t k = 0; k < COUNT_OF(shapes); k++)
            for (int count = 1; count < 100; count *= 3)
                hash = observe_heap(&box, shapes[k].prefix, count, shapes[k].suffix, hash);
        cr_expect_eq(hash, known[i].hash, "level %u: %#llx", known[i].level,
                     (unsigned long long)hash);
        engine_box_clear(&box);
    }
}

/* What nodes compare when they meet. A change of one of these values parts nodes of two releases:
 * what is new belongs to the next level, and has a new row here. */
Test(engine, programs_come_to_the_same_at_each_level) {
    static const struct {
        uint32_t level, probe;
    } known[] = {
#ifdef __aarch64__ /* Lua's % is fused there. */
        {4, 35020655},  {5, 1584232140}, {6, 1584232140},
        {7, 980125906}, {8, 980125906},  {9, 980125906},
#else
        {4, 1072994772}, {5, 1385792308}, {6, 1385792308},
        {7, 736130314},  {8, 736130314},  {9, 736130314},
#endif
    };
    for (size_t i = 0; i < COUNT_OF(known); i++) {
        uint32_t probe = probe_programs(NULL, known[i].level);
        cr_expect_eq(probe, known[i].probe, "level %u: %u", known[i].level, probe);
    }
}

/* The server runs the probe once for all these levels. */
Test(engine, later_levels_have_the_probe_of_the_last_change) {
    uint32_t expected = probe_programs(NULL, ENGINE_LEVEL_NEWEST);
    for (uint32_t level = ENGINE_LEVEL_NEWEST + 1; level <= LEVEL_NEWEST; level++)
        cr_expect_eq(probe_programs(NULL, level), expected, "level %u", level);
}

/* --- images -------------------------------------------------------------------------------------
 */

Test(engine, small_programs_have_small_images) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    char text[64];
    for (int i = 0; i < 1000; i++) {
        snprintf(text, sizeof(text), "return redis.call('echo', %d)", i);
        (void)engine_box_run(&box, text);
    }
    cr_expect_leq(engine_images_size(box.engine), 1000 * 6000, "%llu",
                  (unsigned long long)engine_images_size(box.engine));
    engine_box_clear(&box);
}

Test(engine, an_image_omits_the_garbage_of_the_compiler) {
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    struct buffer text = {0};
    for (int i = 0; i < 500; i++)
        buffer_append_format(&text, "if ARGV[%d] == 'v%d' then return %d end ", i + 2, i, i);
    buffer_append_byte(&text, 0);
    struct engine_run run = engine_box_run(&box, text.data);
    cr_expect_eq(run.outcome, ENGINE_DONE);
    cr_expect_lt(engine_images_size(box.engine), run.memory_reached / 2);
    buffer_clear(&text);
    engine_box_clear(&box);
}

Test(engine, the_second_run_makes_the_image) {
    static const char text[] = "KEYS[#KEYS + 1] = {} return tostring(KEYS[#KEYS]) .. #KEYS";
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    compile_for_run(&box, text);
    struct engine_run first = engine_box_run(&box, text);
    uint64_t reply = hash_bytes(buffer_bytes(&box.out), 0);
    cr_expect_eq(engine_images_size(box.engine), 0);
    struct engine_run second = engine_box_run(&box, text);
    cr_expect_gt(engine_images_size(box.engine), 0);
    cr_expect_eq(hash_bytes(buffer_bytes(&box.out), 0), reply);
    cr_expect_eq(second.budget_left, first.budget_left);
    cr_expect_eq(second.memory_reached, first.memory_reached);

    compile_for_run(&box, "return 1");
    cr_expect_eq(engine_box_run(&box, "return (").outcome, ENGINE_FAILED);
    (void)engine_box_run(&box, "return 1");
    cr_expect_str_eq(box.out.data, ":1\r\n", "a failed compilation has replaced it in the heap");
    engine_box_clear(&box);
}

Test(engine, images_that_were_not_used_go) {
    enum { CONSTANT = 40000 };
    struct engine_box box;
    engine_box_init(&box, MEMORY);
    char *text = memory_allocate(CONSTANT + 64);
    for (int i = 0; i < 2000; i++) {
        int size = snprintf(text, 64, "return %d + #'", i);
        memset(text + size, 'x', CONSTANT);
        memcpy(text + size + CONSTANT, "'", 2);
        (void)engine_box_run(&box, text);
        cr_assert_leq(engine_images_size(box.engine), 64 << 20);
    }
    cr_expect_geq(engine_images_size(box.engine), 60 << 20);
    memory_release(text);
    (void)engine_box_run(&box, "return 0");
    cr_expect_str_eq(box.out.data, ":0\r\n");
    engine_drop_images(box.engine);
    cr_expect_eq(engine_images_size(box.engine), 0);
    engine_box_clear(&box);
}
