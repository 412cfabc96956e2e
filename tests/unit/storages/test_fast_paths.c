/* Seeded commands whose replies, counted work and digests were recorded before their fast paths
 * existed. A difference would make a node diverge from one of an earlier release. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "base/random.h"
#include "storages/core/keyspace/work.h"
#include "storages/record/hyperloglog.h"
#include "tests/unit/fixtures/storages_fixture.h"

static struct fixture *fixture;
static struct random draws;
static uint64_t trace;

static void begin(void) {
    fixture = fixture_create();
    fixture_run(fixture, "%level 23");
    fixture_set_checks(fixture, false);
    random_init(&draws, 107);
}

static void end(void) {
    fixture_destroy(fixture);
}

static unsigned below(unsigned limit) {
    return (unsigned)random_below(&draws, limit);
}

static void set(const char *name, unsigned value) {
    cr_assert_str_eq(fixture_format(fixture, "RAFT SET %s %u", name, value), "+OK");
}

static void note(const char *answer) {
    trace = hash_chain(trace, hash_bytes(bytes_of_text(answer), 0));
    trace = hash_chain(trace, storages_digest(fixture_storages(fixture)));
}

static void run(const char *line) {
    uint64_t before = work_done(fixture_storages(fixture));
    note(fixture_run(fixture, line));
    trace = hash_chain(trace, work_done(fixture_storages(fixture)) - before);
}

/* Each # stands for a number below the limit. */
static void run_with_numbers(const char *pattern, unsigned limit) {
    struct buffer line = {0};
    for (const char *at = pattern; *at != '\0'; at++) {
        if (*at == '#')
            buffer_append_format(&line, "%u", below(limit));
        else
            buffer_append_byte(&line, *at);
    }
    buffer_append_byte(&line, '\0');
    run(line.data);
    buffer_clear(&line);
}

static void expect_trace(uint64_t expected) {
    storages_check(fixture_storages(fixture));
    cr_expect_eq(trace, expected, "it is 0x%016llx", (unsigned long long)trace);
}

/* Short runs that no command would cut so, and then zeros. One value in eight is corrupt. */
static void set_runs(const char *key) {
    struct buffer value = {0};
    hyperloglog_begin(&value);
    value.size -= 2;
    hyperloglog_outdate_count(value.data);
    unsigned left = HYPERLOGLOG_REGISTERS, highest = below(4) == 0 ? 32 : 2;
    for (unsigned runs = below(120); runs > 0; runs--) {
        unsigned kind = below(5), length = 1 + below(4);
        if (kind == 0) buffer_append_byte(&value, 0x40); /* zeros in the long form */
        buffer_append_byte(&value,
                           (char)((kind < 2 ? 0 : 0x80 | below(highest) << 2) | (length - 1)));
        left -= length;
    }
    unsigned flaw = below(24);
    left = flaw == 0 ? left - 1 : flaw == 1 ? left + 1 : left;
    buffer_append_byte(&value, (char)(0x40 | (left - 1) >> 8));
    if (flaw != 2) buffer_append_byte(&value, (char)(left - 1));
    struct bytes args[] = {BYTES("SET"), bytes_of_text(key), buffer_bytes(&value)};
    note(fixture_run_args(fixture, args, COUNT_OF(args)));
    buffer_clear(&value);
}

Test(fast_paths, sparse_hyperloglogs, .init = begin, .fini = end) {
    for (unsigned round = 0; round < 300; round++) {
        set("hll-sparse-max-bytes", 20 + below(600));
        set_runs("k0");
        set_runs("k1");
        set_runs("k2");
        run("DEL k3");
        for (unsigned step = 0; step < 3; step++) {
            run_with_numbers("PFADD k# e### e### e###", 4);
            run_with_numbers("PFMERGE k# k# k#", 4);
            run_with_numbers("PFCOUNT k# k#", 4);
        }
        run("MGET k0 k1 k2 k3");
    }
    expect_trace(0x1bb18621c92efe27);
}

Test(fast_paths, copies_and_dumps, .init = begin, .fini = end) {
    static const char *const changes[] = {
        "HSET h# f## # # -## g ###########",
        "HSET h# name# \"\" f## aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa#",
        "HSET h# f## aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa#",
        "HSET h# 12# 13# f## abababab#abababababab#ababab#",
        "HDEL h# f## #",
        "HEXPIRE h0 1000 FIELDS 1 f##",
        "ZADD z#.# #.# m## -#.## ## 0.#e# n#",
        "RPUSH l# 00#.# -.#5 ##. -0",
    };
    for (unsigned round = 0; round < 1500; round++) {
        if (round % 300 == 0) run("FLUSHALL");
        run_with_numbers(changes[below(COUNT_OF(changes))], 6);
        run_with_numbers("COPY h# copy REPLACE", 6);
        run_with_numbers("DUMP h#", 6);
        run_with_numbers("DUMP z#.#", 6);
        run_with_numbers("SORT l# LIMIT # 1#", 6);
    }
    expect_trace(0x75a10c98d32a8f7c);
}

Test(fast_paths, newest_stream_entries, .init = begin, .fini = end) {
    static const char *const changes[] = {
        "XADD s ##-* f #", "XADD s ##-* f #",     "XADD s ##-* g # h ##", "XDEL s ##-0 ##-0 ##-1",
        "XSETID s ##-#",   "XTRIM s MAXLEN #",    "XTRIM s MINID #",      "COPY s s2 REPLACE",
        "RENAME s2 s",     "XTRIM s MAXLEN ~ 1#",
    };
    set("stream-node-max-entries", 4);
    for (unsigned round = 0; round < 4000; round++) {
        if (round % 40 == 0) run("DEL s");
        unsigned limit = 2 + round % 40 / 10;
        run_with_numbers(changes[below(COUNT_OF(changes))], limit);
        run("XREVRANGE s + - COUNT 1");
        run_with_numbers("XREVRANGE s ## ## COUNT #", limit);
        run("XREVRANGE s + -");
        run("XINFO STREAM s");
        storages_check(fixture_storages(fixture));
    }
    expect_trace(0xf65114643fb0ff19);
}
