/* test_costs.c: what commands and scripts are charged, and what limits them
 * (storages/core/keyspace/work.h). */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/keyspace/state.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/bench/cost_box.h"

enum { BUDGET = 1000000, WORDS_MAX = 2048 };

/* Runs the words of `line`, and then `times` times those of `repeated`. */
static uint64_t run_repeated(struct cost_box *box, const char *line, const char *repeated,
                             uint32_t times) {
    static struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i <= times; i++) {
        for (const char *at = i == 0 ? line : repeated; *at != '\0'; at += *at == ' ') {
            cr_assert_lt(count, WORDS_MAX);
            args[count] = bytes_of(at, strcspn(at, " "));
            at += args[count++].size;
        }
    }
    return cost_box_run(box, args, count);
}

static uint64_t run(struct cost_box *box, const char *line) {
    return run_repeated(box, line, "", 0);
}

static bool replied(const struct cost_box *box, const char *part) {
    return strstr(box->reply.data, part) != NULL;
}

/* Replaces the box's storages with a snapshot of others. */
static void load_from(struct cost_box *box, const struct cost_box *from, uint64_t hash_seed) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(from->storages, &(struct rdb_write_options){0});
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    rdb_writer_destroy(writer);
    storages_destroy(box->storages);
    box->storages = storages_create(hash_seed);
    box->size = from->size;
    struct rdb_reader *reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = box->storages, .mode = RDB_LITERAL});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE);
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    buffer_clear(&file);
}

/* The second node has another hash seed, came from a snapshot, and has clients that cache keys. */
Test(costs, are_equal_on_all_nodes) {
    static const uint32_t sizes[] = {8, 120, 600};
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        struct cost_box one, other;
        cost_box_init(&one, 1);
        cost_box_init(&other, 2);
        cost_box_fill(&one, sizes[i]);
        (void)run(&one, "raft set notify-keyspace-events 127");
        (void)cost_box_eval(&one,
                            "for i = 1, 300 do redis.call('lmove', 'list', 'list', 'RIGHT', "
                            "'LEFT') redis.call('hset', 'like' .. i % 3, 'member:' .. i, 1) end");
        load_from(&other, &one, 2);
        storages_tell_changes(other.storages, true);
        for (size_t k = 0; k < lua_case_count + command_case_count; k++) {
            bool is_command = k >= lua_case_count;
            const struct cost_case *at =
                is_command ? &command_cases[k - lua_case_count] : &lua_cases[k];
            uint64_t units = cost_box_repeat(&one, at, is_command, 2);
            cr_expect_neq(one.reply.data[0], '-', "%s: %s", at->body, one.reply.data);
            cr_expect_eq(cost_box_repeat(&other, at, is_command, 2), units, "%s", at->body);
        }
        cr_expect_eq(storages_rolling_digest(one.storages),
                     storages_rolling_digest(other.storages));
        cost_box_clear(&one);
        cost_box_clear(&other);
    }
}

Test(costs, every_command_of_scripts_has_a_case) {
    struct cost_box box;
    cost_box_init(&box, 1);
    cost_box_fill(&box, 8);
    memset(box.called, 0, sizeof(box.called));
    for (size_t i = 0; i < command_case_count; i++)
        (void)cost_box_repeat(&box, &command_cases[i], true, 1);
    for (uint32_t i = 0; i < command_registry_count(box.registry); i++) {
        const struct command *row = command_registry_at(box.registry, i);
        bool is_open = row->place == COMMAND_LOG || row->place == COMMAND_READ;
        if (!is_open || row->flags & COMMAND_NOSCRIPT || command_is_container(box.registry, row))
            continue;
        /* Only the clock limits a query: its work is not counted (query_access.h). */
        if (row->flags & COMMAND_READS_INDEX) continue;
        cr_expect(box.called[row->id], "tests/bench/cost_cases.c lacks %s", row->name);
    }
    cost_box_clear(&box);
}

static bool has_lua_case(const char *name) {
    for (size_t i = 0; i < lua_case_count; i++) {
        const struct cost_case *at = &lua_cases[i];
        if (strstr(at->body, name) || (at->prelude != NULL && strstr(at->prelude, name)))
            return true;
    }
    return false;
}

Test(costs, every_library_function_has_a_case) {
    struct cost_box box;
    cost_box_init(&box, 1);
    (void)cost_box_eval(
        &box, "local all = {} for name, value in pairs(_G) do "
              "if type(value) == 'function' then all[#all + 1] = name "
              "elseif type(value) == 'table' and name ~= '_G' then for field, f in pairs(value) do "
              "if type(f) == 'function' then all[#all + 1] = name .. '.' .. field end end end end "
              "return {ok = table.concat(all, ' ')}");
    uint32_t count = 0;
    char *rest = NULL;
    for (char *name = strtok_r(box.reply.data + 1, " \r\n", &rest); name != NULL;
         name = strtok_r(NULL, " \r\n", &rest), count++)
        cr_expect(has_lua_case(name), "tests/bench/cost_cases.c lacks %s", name);
    cr_expect_gt(count, 100);
    cost_box_clear(&box);
}

/* --- single commands ------------------------------------------------------------------------- */

static void fill_for_heavy_commands(struct cost_box *box) {
    cost_box_init(box, 1);
    cost_box_fill(box, 2000);
    (void)cost_box_eval(box, "local long = ('a'):rep(20000) redis.call('set', long, 1) "
                             "redis.call('sadd', 'set', long) redis.call('hset', 'hash', long, 1) "
                             "redis.call('zadd', 'zset', 1, long) redis.call('set', 'w', long) "
                             "redis.call('setrange', 'zeros', 1e6, 'x')");
    (void)run(box, "raft set command-budget 1000000");
}

static void expect_refused(struct cost_box *box, const char *line, const char *repeated,
                           uint32_t times) {
    uint64_t digest = storages_digest(box->storages);
    uint64_t units = run_repeated(box, line, repeated, times);
    cr_expect_str_eq(box->reply.data,
                     "-ERR the command was refused: it needs more work than command-budget\r\n",
                     "%.40s: %.80s", line, box->reply.data);
    cr_expect_lt(units, 2 * BUDGET, "%.40s", line);
    cr_expect_eq(storages_digest(box->storages), digest, "%.40s", line);
}

Test(costs, a_command_beyond_its_budget_changes_nothing) {
    static const struct {
        const char *line, *repeated;
    } heavy[] = {
        {"sinter", "set"},
        {"sinterstore w", "set"},
        {"sintercard 1000", "set"},
        {"sunion", "set"},
        {"sunionstore w", "set"},
        {"sdiffstore w set", "ints"},
        {"zunion 1000", "zset"},
        {"zunionstore w 1000", "zset"},
        {"zinterstore w 1000", "zset"},
        {"zintercard 1000", "zset"},
        {"zdiffstore w 1001 zset", "ints"},
        {"bitop OR w", "zeros"},
        {"pfcount", "hll hll2"},
        {"pfmerge hll", "hll hll2"},
        {"sort list ALPHA", "GET #"},
        {"sort list ALPHA STORE w", "GET *"},
        {"lcs text lcs1", ""},
        {"srandmember set -1000000", ""},
        {"hrandfield hash -1000000", ""},
        {"zrandmember zset -1000000", ""},
    };
    static const char *const matching[] = {
        "keys", "scan 0 COUNT 9999 MATCH", "sscan set 0 COUNT 9999 MATCH",
        "hscan hash 0 COUNT 9999 MATCH", "zscan zset 0 COUNT 9999 MATCH"};
    struct cost_box box;
    fill_for_heavy_commands(&box);
    for (size_t i = 0; i < COUNT_OF(heavy); i++)
        expect_refused(&box, heavy[i].line, heavy[i].repeated, 1000);
    char pattern[1003] = "*";
    memset(pattern + 1, 'a', 1000);
    pattern[1001] = 'b';
    for (size_t i = 0; i < COUNT_OF(matching); i++)
        expect_refused(&box, matching[i], pattern, 1);

    struct buffer line = {0};
    for (int i = 0; i < 1000; i++)
        buffer_append_format(&line, "%sstream ", i == 0 ? "xreadgroup GROUP g c STREAMS " : "");
    buffer_append_byte(&line, '\0');
    expect_refused(&box, line.data, "0", 1000);
    buffer_clear(&line);

    box.storages->level = LEVEL_OF_LIMITS - 1;
    (void)run_repeated(&box, "sintercard 1000", "set", 1000);
    cr_expect_str_eq(box.reply.data, ":2001\r\n");
    cost_box_clear(&box);
}

Test(costs, a_subscribers_pattern_takes_linear_time) {
    char line[1100] = "psubscribe *";
    memset(line + strlen(line), 'a', 1000);
    line[strlen(line)] = 'b';
    for (uint32_t level = LEVEL_OF_LIMITS - 1; level <= LEVEL_OF_LIMITS; level++) {
        struct cost_box box;
        cost_box_init(&box, 1);
        box.storages->level = level;
        (void)run(&box, line);
        (void)cost_box_eval(&box,
                            "return {redis.call('publish', ('a'):rep(9000) .. 'b', 1), "
                            "redis.call('publish', ('x'):rep(9000) .. ('a'):rep(1000) .. 'b', 1)}");
        cr_expect_str_eq(box.reply.data,
                         level < LEVEL_OF_LIMITS ? "*2\r\n:1\r\n:1\r\n" : "*2\r\n:0\r\n:1\r\n");
        cost_box_clear(&box);
    }
}

/* --- scripts --------------------------------------------------------------------------------- */

static uint64_t integer_at(struct cost_box *box, const char *line) {
    (void)run(box, line);
    return strtoull(box->reply.data + 1, NULL, 10);
}

Test(costs, a_script_gets_its_write_budget_at_its_first_change) {
    static const struct {
        const char *setting, *text, *stopped_by;
        uint64_t units;
    } cases[] = {
        {"0", "while not redis.call('lpos', 'list', 'x') do end", "up lua-budget", BUDGET},
        {"0", "while not redis.call('lpop', 'none') do end", "up lua-budget", BUDGET},
        {"0", "while true do pcall(redis.call, 'lcs', 'text', 'text') end", "up lua-budget",
         BUDGET},
        {"0", "redis.call('incr', 'n') while true do end", "up lua-write-budget", 12 * BUDGET},
        {"3000000", "while true do redis.call('incr', 'n') end", "up lua-write-budget", 3 * BUDGET},
    };
    struct cost_box box;
    cost_box_init(&box, 1);
    cost_box_fill(&box, 500);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        (void)run_repeated(&box, "raft set lua-budget 1000000 lua-write-budget", cases[i].setting,
                           1);
        uint64_t units = cost_box_eval(&box, cases[i].text);
        cr_expect(replied(&box, cases[i].stopped_by), "%s: %s", cases[i].text, box.reply.data);
        cr_expect(units >= cases[i].units && units < cases[i].units + 1000, "%s", cases[i].text);
    }
    cost_box_clear(&box);
}

Test(costs, older_levels_keep_their_costs) {
    uint64_t rounds[2];
    for (uint32_t level = LEVEL_OF_LIMITS - 1; level <= LEVEL_OF_LIMITS; level++) {
        struct cost_box box;
        cost_box_init(&box, 1);
        cost_box_fill(&box, 1000);
        box.storages->level = level;
        (void)run(&box, "raft set lua-budget 1000000");
        storages_settings(box.storages)->lua_write_budget = BUDGET;
        (void)cost_box_eval(
            &box, "repeat redis.call('rpush', 'w', 1) until redis.call('lpos', 'list', 'x')");
        rounds[level == LEVEL_OF_LIMITS] = integer_at(&box, "llen w");
        cost_box_clear(&box);
    }
    cr_expect_eq(rounds[0], 4568, "%llu", (unsigned long long)rounds[0]); /* as in the releases */
    cr_expect_lt(rounds[1], 1000);
}

Test(costs, include_the_work_of_cluster_mode) {
    static const struct {
        const char *script;
        uint64_t extra; /* at least */
    } cases[] = {
        {"redis.call('exists', ('x'):rep(1e5))", 25000},
        {"redis.call('sort_ro', 'k', 'GET', '{k}' .. ('x'):rep(1e5))", 50000},
        {"redis.call('sort_ro', 'k', 'BY', '{k}' .. ('x'):rep(1e5) .. '*')", 50000},
        {"redis.call('flushdb')", 1000},
    };
    struct cost_box box;
    cost_box_init(&box, 1);
    (void)run(&box, "raft set redis-compatibility 1");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        (void)run(&box, "raft set cluster-enabled 0");
        (void)cost_box_eval(&box, cases[i].script); /* compiles it */
        uint64_t standalone = cost_box_eval(&box, cases[i].script);
        (void)run(&box, "raft set cluster-enabled 1");
        cr_expect_geq(cost_box_eval(&box, cases[i].script), standalone + cases[i].extra, "%s",
                      cases[i].script);
        cr_expect_neq(box.reply.data[0], '-', "%s", box.reply.data);
    }
    cost_box_clear(&box);
}

Test(costs, long_similar_strings_are_cheap) {
    struct cost_box box;
    cost_box_init(&box, 1);
    uint64_t units = cost_box_eval(&box, "local t, p = {}, ('x'):rep(500) for i = 1000, 3999 do "
                                         "t[i] = i .. p end for i = 1, 1e6 do end return 1");
    cr_expect_str_eq(box.reply.data, ":1\r\n");
    cr_expect_lt(units, 3 * BUDGET);
    cost_box_clear(&box);
}

Test(costs, what_a_script_produces_is_limited_by_lua_memory) {
    static const char *const texts[] = {
        "while true do redis.call('publish', 'channel', text) end",
        "while true do redis.call('publish', 'channel', '') end",
        "while true do redis.log(redis.LOG_DEBUG, text) end",
        "while true do redis.call('incr', 'n') end", /* keyspace events */
        "pcall(redis.call, 'srandmember', 't', -100000)",
        "pcall(redis.call, 'rpush', 'w', unpack(many))",
        "pcall(redis.log, redis.LOG_DEBUG, unpack(many))",
        "return many",
    };
    struct cost_box box;
    cost_box_init(&box, 1);
    (void)cost_box_eval(&box, "redis.call('sadd', 't', ('x'):rep(1000))");
    (void)run(&box, "raft set lua-memory 1048576 notify-keyspace-events 127");
    (void)run(&box, "subscribe channel __keyspace@0__:n");
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        char text[256];
        snprintf(text, sizeof(text),
                 "local text, many = ('x'):rep(1000), {} for i = 1, 2000 do many[i] = text end %s",
                 texts[i]);
        (void)cost_box_eval(&box, text);
        cr_expect(replied(&box, "wants more than lua-memory"), "%s: %.99s", texts[i],
                  box.reply.data);
    }
    cost_box_clear(&box);
}

struct watcher {
    struct command_witness witness;
    struct storages *storages;
    uint64_t garbage, noted, outbox; /* the most that there was after a call */
};

static void raise_to(uint64_t *most, uint64_t value) {
    if (value > *most) *most = value;
}

static void watch(struct command_witness *witness, const struct command_call *call, uint32_t errors,
                  bool was_refused) {
    (void)call, (void)errors, (void)was_refused;
    struct watcher *watcher = (struct watcher *)(void *)witness;
    const struct storages *storages = watcher->storages;
    raise_to(&watcher->garbage, storages->garbage.size / sizeof(struct garbage));
    raise_to(&watcher->noted, storages->unit_noted.size);
    raise_to(&watcher->outbox, storages->outbox.text.size);
}

static struct watcher watch_script(struct cost_box *box, const char *text) {
    struct watcher watcher = {.witness = {watch}, .storages = box->storages};
    box->watcher = &watcher.witness;
    (void)cost_box_eval(box, text);
    box->watcher = NULL;
    cr_expect_neq(box->reply.data[0], '-', "%s: %s", text, box->reply.data);
    return watcher;
}

Test(costs, leftovers_do_not_pile_up_in_a_script) {
    static const char *const littering[] = {
        "for i = 1, 20 do redis.call('copy', 'zset', 'w', 'REPLACE') end",
        "for i = 1, 20 do redis.call('sunionstore', 'w', 'set') end",
        "local s = ('x'):rep(4e6) for i = 1, 20 do redis.call('set', 'w', s) end",
        "for i = 1, 20 do redis.call('del', 'w') redis.call('setrange', 'w', 4e6, 'x') end",
    };
    struct cost_box box;
    cost_box_init(&box, 1);
    cost_box_fill(&box, 2000);
    for (size_t i = 0; i < COUNT_OF(littering); i++)
        cr_expect_leq(watch_script(&box, littering[i]).garbage, 2, "%s", littering[i]);

    storages_tell_changes(box.storages, true);
    struct watcher watcher = watch_script(
        &box, "local key = ('k'):rep(60000) redis.call('sadd', key, 'a', 'b') for i = 1, 1000 do "
              "redis.call('srem', key, 'a') redis.call('sadd', key, 'a') end");
    cr_expect_lt(watcher.noted, 33 << 20);
    cr_expect_lt(watcher.outbox, 33 << 20);
    cr_expect_eq(box.last_letter, LETTER_FLUSHED);
    storages_check(box.storages);
    cost_box_clear(&box);
}
