/* test_json_limits.c: the limits of the JSON commands on depth, size, work and memory. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/forecast.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/json/json_document.h"

#define TOO_MUCH_WORK "-ERR the path needs too much work"
#define NO_BUDGET "-ERR the command was refused: it needs more work than command-budget"
#define TOO_LARGE "-ERR the document would exceed"
#define NO_ROOM "-OOM "

enum { ARGS_MAX = 400 };

/* Storages without the fixture's checks, which read every value after every line. */
static struct {
    struct command_registry *registry;
    struct storages *storages;
    struct buffer text, reply;
    struct bytes args[ARGS_MAX];
    uint32_t count;
    bool in_script, is_imported;
    uint64_t work; /* of the last command */
} box;

static void open_box(void) {
    box.registry = command_registry_create();
    storages_register(box.registry);
    box.storages = storages_create(1);
    storages_raise_level(box.storages, LEVEL_NEWEST);
}

static void close_box(void) {
    storages_destroy(box.storages);
    command_registry_destroy(box.registry);
    buffer_clear(&box.text);
    buffer_clear(&box.reply);
}

TestSuite(json_limits, .init = open_box, .fini = close_box);

/* "<3 ab>" stands for "ababab", and # in it for the number of the repetition. An apostrophe stands
 * for a double quote. */
static void expand(const char *line) {
    box.text.size = box.count = 0;
    for (const char *at = line; *at != '\0'; at++) {
        char *part = (char *)(uintptr_t)at;
        unsigned long times = *at == '<' ? strtoul(at + 1, &part, 10) : 1;
        size_t size = *at == '<' ? strcspn(++part, ">") : 1;
        for (unsigned long n = 0; n < times; n++)
            for (size_t i = 0; i < size; i++)
                if (part[i] == '#')
                    buffer_append_format(&box.text, "%lu", n);
                else
                    buffer_append_byte(&box.text, part[i] == '\'' ? '"' : part[i]);
        if (*at == '<') at = part + size;
    }
    buffer_append_byte(&box.text, '\0');
    for (char *rest = box.text.data; rest != NULL;)
        box.args[box.count++] = bytes_of_text(strsep(&rest, " "));
}

/* `expected` is the start of the reply. An error must leave the keys as they were. */
static void expect(const char *line, const char *expected) {
    expand(line);
    uint64_t digest = expected[0] == '-' ? storages_digest(box.storages) : 0;
    uint64_t before = work_done(box.storages);
    box.reply.size = 0;
    storages_run(
        &(struct command_call){.command = command_lookup(box.registry, box.args, box.count),
                               .storages = box.storages,
                               .args = box.args,
                               .count = box.count,
                               .reply = &(struct reply){.out = &box.reply, .protocol = 2},
                               .in_script = box.in_script,
                               .is_imported = box.is_imported});
    box.work = work_done(box.storages) - before;
    buffer_append_byte(&box.reply, '\0');
    cr_expect_eq(strncmp(box.reply.data, expected, strlen(expected)), 0, "%s\n  answers %.99s",
                 line, box.reply.data);
    if (expected[0] != '-') return;
    cr_expect_eq(storages_digest(box.storages), digest, "%s has changed something", line);
    cr_expect_str_eq(strchr(box.reply.data, '\n'), "\n", "%s has more than one reply", line);
}

static const void *document_of(const char *key) {
    return item_value(keyspace_physical(box.storages, 0, bytes_of_text(key)));
}

static void allow_growth(int64_t bytes) {
    allowance_begin(box.storages,
                    &(struct allowance){.ceiling = box.storages->meter.growth + bytes});
    cr_assert_eq(allowance_admit(box.storages, DEMAND_MEMORY), ADMISSION_RUN);
}

/* Leaves each command 100 KB. */
static void exhaust_smallest_member(void) {
    box.storages->meter.limit = (struct memory_limit){.node = 1};
    box.storages->meter.scratch_bytes = MEMBER_MINIMUM_BYTES - 100000;
}

/* --- depth and size --------------------------------------------------------------------------- */

Test(json_limits, documents_nest_127_deep) {
    const char *too_deep = "-ERR recursion limit exceeded";
    expect("json.set k $ <128 [><128 ]>", "-ERR invalid JSON at byte 127: recursion limit");
    expect("json.set k $ <1000000 {'a':>", "-ERR invalid JSON at byte 635: recursion limit");
    expect("json.set k $ <125 [>{'a':[]}<125 ]>", "+OK");
    expect("json.set k $..a [[]]", too_deep);
    expect("json.set k $<125 [0]>.b [[]]", too_deep);
    expect("json.merge k $<125 [0]> {'a':{'b':{}}}", too_deep);
    expect("json.mset other $ 1 k $..a [[]]", too_deep);
    expect("json.arrappend k $..a 1 []", too_deep);
    expect("json.arrinsert k $..a 0 {}", too_deep);
    expect("json.arrappend k $..a 1 '<9000 x>'", "*1\r\n:2");
    expect("json.set k $<125 [0]>.b {}", "+OK");
    json_class.check(document_of("k"));
}

Test(json_limits, paths_have_a_limited_length_and_nesting) {
    expect("json.set k $ <100 [>1<100 ]>", "+OK");
    expect("json.get k $<8 [?@><8 ]>", "$20");
    expect("json.get k $<9 [?@><9 ]>", "-ERR invalid path at byte 27: it is nested too deeply");
    expect("json.get k $[?<100000 (>@<100000 )>]", "-ERR invalid path");
    expect("json.get k $[?<100000 !>@]", "-ERR invalid path");
    expect("json.get k $[?<100000 length(>@<100000 )>==1]", "-ERR invalid path");
    expect("json.get k $[?<100000 @.a||>@]", "$20");
    expect("json.get k $<300000 [0]>", "$2\r\n[]");
    expect("json.get k $<400000 [0]>", "-ERR invalid path at byte 0: it is longer than 1 MiB");
}

Test(json_limits, a_value_times_its_matches_is_limited) {
    expect("json.set k $ [<2000 [],'',{},>0]", "+OK");
    expect("json.set k $.* '<1000000 x>'", TOO_LARGE);
    expect("json.mset other $ 1 k $.* '<1000000 x>'", TOO_LARGE);
    expect("json.strappend k $.* '<1000000 x>'", TOO_LARGE);
    expect("json.arrappend k $.* '<1000000 x>'", TOO_LARGE);
    expect("json.arrinsert k $.* 0 '<1000000 x>'", TOO_LARGE);
    expect("json.merge k $.* {'a':'<1000000 x>'}", TOO_LARGE);
    cr_expect_lt(box.work, 10000000);
    expect("json.set k $ [<999 {},>0]", "+OK");
    exhaust_smallest_member();
    expect("json.merge k $.* {'a':'<1000 x>'}", NO_ROOM);
    expect("json.set k $.* '<1000 x>'", NO_ROOM);
}

Test(json_limits, a_document_obeys_proto_max_bulk_len) {
    storages_settings(box.storages)->proto_max_bulk_len = 100000;
    expect("json.set k $ [<6000 1e15,>0]", TOO_LARGE);
    expect("json.set k $ {'a':'<99991 x>'}", "+OK");
    expect("json.strappend k $.a 'x'", "*1\r\n:99992");
    expect("json.strappend k $.a 'x'", TOO_LARGE);
    expect("json.set k $.b 1", TOO_LARGE);
    expect("json.set k $ {'a':[0],'s':'<60000 x>'}", "+OK");
    expect("json.mset k $.b '<30000 x>' k $.c '<30000 x>'", TOO_LARGE);
    expect("json.mset k $.a [<999 0,>0] k $.a.* '<999 x>'", TOO_LARGE);
    /* The second path has a match only after the first assignment. */
    expect("json.mset k $.a {'b':{'c':1}} k $.a.b.c '<50000 x>'", TOO_LARGE);
}

Test(json_limits, a_layout_cannot_make_a_huge_reply) {
    expect("json.set k $ <100 [><9999 0,>0<100 ]>", "+OK");
    expect("json.get k indent <100000 x>", "-ERR the reply would exceed 1.5 GiB");
    expect("json.get k newline <1000000 x>", "-ERR the reply would exceed 1.5 GiB");
    expect("json.get k indent <1000 x>", TOO_MUCH_WORK);
    expect("json.get k indent x", "$1030099\r\n");
}

/* --- work ------------------------------------------------------------------------------------- */

Test(json_limits, exponential_paths_end_soon) {
    expect(
        "json.set k $ [<100 [[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1,2,3]]]]]]]]]]]]]]]]]]]]]]]]]]]]]],>0]",
        "+OK");
    expect("json.get k $..*..*..*", "-ERR the path has more matches than the document has values");
    expect("json.del k $<20 [*,*]>", "-ERR the path has more matches than the document has values");
    expect("json.del k $<9 ..*>.x", TOO_MUCH_WORK);
    cr_expect_lt(box.work, 50000000);
}

Test(json_limits, a_refused_command_changes_nothing) {
    static const char *const lines[] = {
        "json.set k $.*.n 2",
        "json.mset other $ 1 k $.*.n 2",
        "json.merge k $.* {'n':null}",
        "json.del k $.*.n",
        "json.clear k $.*",
        "json.numincrby k $.*.n 1",
        "json.toggle k $.*.b",
        "json.strappend k $.*.s 'x'",
        "json.arrappend k $.*.a 1",
        "json.arrinsert k $.*.a 0 1",
        "json.arrpop k $.*.a",
        "json.arrtrim k $.*.a 1 1",
        "json.resp k",
        "json.get k $[?@.s=~'(a|b)*c']",
    };
    enum { SHARES = 16 };
    const char *reset = "json.set k $ [<300 {'n':1,'b':true,'s':'ab','a':[1,2]},>0]";
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        expect(reset, "+OK");
        expect(lines[i], "");
        cr_expect_neq(box.reply.data[0], '-', "%s", lines[i]);
        uint64_t needed = box.work;
        expect(reset, "+OK");
        /* The commit of JSON.MSET repeats the work, and cannot be refused. */
        if (strncmp(lines[i], "json.mset", 9) == 0) needed /= 2;
        box.in_script = true;
        for (uint64_t share = 0; share < SHARES; share++) {
            storages_work(box.storages)->script_budget = needed * share / SHARES;
            expect(lines[i], NO_BUDGET);
        }
        box.in_script = false;
    }
    expect("raft set command-budget 1000000", "+OK");
    expect("json.set k $ '<1000000 x>'", NO_BUDGET);
    expect("json.get k $..[?$..[?@==3]]", NO_BUDGET);
}

/* Its checks see the small document, but each assignment searches the one that has grown. */
Test(json_limits, mset_stays_within_the_budget_if_its_document_grows) {
    enum { BUDGET = 1000000 };
    const char *line = "json.mset k $.a [<3000 1,>1]<130  k $.a[-1] #>";
    expect("json.set k $ {'a':[0]}", "+OK");
    expect(line, "+OK");
    cr_assert_gt(box.work, BUDGET / 2);
    expect("json.set k $ {'a':[0]}", "+OK");
    box.in_script = true;
    storages_work(box.storages)->script_budget = BUDGET / 4;
    expect(line, NO_BUDGET);
}

#ifndef HAMOK_TINY_LIMITS /* whose directories are too slow for so many pages */
/* pytest marks: no_sanitizers */
Test(json_limits, linear_changes_of_a_large_object_are_allowed) {
    expect("json.set k $ {<60000 '#':#,>'':0}", "+OK");
    expect("json.merge k $ {<60000 '#':1,>'':0}", "+OK");
    expect("json.set k $ {<200000 '#':#,>'':0}", "+OK");
    expect("json.del k $[?100000>@]", ":100001");
}
#endif

Test(json_limits, a_long_filter_counts_for_each_key) {
    expect("json.set k $ 1", "+OK");
    expect("json.mget k $[?<10000 $||>$]", "*1");
    uint64_t once = box.work;
    expect("json.mget <300 k >$[?<10000 $||>$]", "*300");
    cr_expect_gt(box.work - once, 299 * 10000);
}

Test(json_limits, an_imported_command_has_no_limit_for_paths) {
    expect("json.set k $ [[<25000 0,>0]]", "+OK");
    expect("json.toggle k $[0][::-1]", TOO_MUCH_WORK);
    box.is_imported = true;
    expect("json.toggle k $[0][::-1]", "*25001");
}

/* --- memory ----------------------------------------------------------------------------------- */

Test(json_limits, growth_needs_an_allowance) {
    expect("json.set k $ [<999 [],>[0]]", "+OK");
    allow_growth(1000);
    expect("json.set k $.* '<100 x>'", NO_ROOM);
    expect("json.merge k $.* {'a':'<100 x>'}", NO_ROOM);
    expect("json.arrappend k $.* '<100 x>'", NO_ROOM);
    expect("json.set other $ [<5000 1e15,>0]", NO_ROOM);
    expect("json.mset a $ '<40000 x>' b $ '<40000 x>'", NO_ROOM);
    expect("json.mset k $.* [<9 0,>0] k $.*.* '<9 x>'", NO_ROOM);
    expect("json.arrappend k $.* 1", "*1000");
    allowance_end(box.storages);
}

#define DEEP(size) "<120 {'a':>'<" size " x>'<120 }>"

/* The text alone would fit in each case. */
Test(json_limits, nodes_and_names_need_an_allowance) {
    expect("json.set k $ [<19 0,>0]", "+OK");
    allow_growth(200000);
    expect("json.set k $.* " DEEP("3100"), NO_ROOM);
    expect("json.mset a $ 1 k $.* " DEEP("3100"), NO_ROOM);
    expect("json.set wide $ {<12000 '#':0,>'':0}", NO_ROOM);
    expect("json.set k $.* '<3100 x>'", "+OK");
    allowance_end(box.storages);

    expect("json.set k $.* " DEEP("9"), "+OK");
    allow_growth(200000);
    expect("json.strappend k $..a '<3100 x>'", JSON_PAGE_MAX > 1000 ? NO_ROOM : "*");
    allowance_end(box.storages);
}

Test(json_limits, the_logical_size_covers_nodes_and_names) {
    static const char *const lines[] = {"json.set k $.* " DEEP("3100"), "json.set k $..a.a 0",
                                        "json.set k $.* {<999 '#':0,>'':0}", "json.del k $.*.*"};
    expect("json.set k $ ['<9000 x>',<19 0,>0]", "+OK");
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        expect(lines[i], "");
        const void *document = document_of("k");
        json_class.check(document);
        /* The headers of pages are a large share only if the pages are tiny. */
        uint64_t headers = (1 + json_document_root(document).size / JSON_PAGE_FILL) * 128;
        cr_expect_leq(json_class.memory(document),
                      json_class.logical_size(document) * 3 / 2 + headers, "%s", lines[i]);
    }
}

static enum forecast forecast_of(const char *line, uint32_t times) {
    struct forecast_command commands[4];
    expand(line);
    for (uint32_t i = 0; i < times; i++)
        commands[i] = (struct forecast_command){command_lookup(box.registry, box.args, box.count),
                                                box.args, box.count};
    uint64_t digest = json_class.digest(document_of("k"));
    allow_growth(100000);
    enum forecast forecast = forecast_admit(box.storages, commands, times);
    allowance_end(box.storages);
    cr_expect_eq(json_class.digest(document_of("k")), digest);
    return forecast;
}

Test(json_limits, a_transaction_is_forecast) {
    expect("json.set k $ [<999 [],>[]]", "+OK");
    cr_expect_eq(forecast_of("json.arrappend k $[0] '<40 x>'", 4), FORECAST_FITS);
    cr_expect_eq(forecast_of("json.arrappend k $.* '<30 x>'", 2), FORECAST_FITS);
    cr_expect_eq(forecast_of("json.arrappend k $.* '<30 x>'", 4), FORECAST_EXCEEDS_MAXMEMORY);
    cr_expect_eq(forecast_of("json.arrappend k $[0] [<2000 1e15,>0]", 4),
                 FORECAST_EXCEEDS_MAXMEMORY);
    cr_expect_eq(forecast_of("json.mset a $ 1 k $[0:] '<200 x>'", 1), FORECAST_EXCEEDS_MAXMEMORY);
}

Test(json_limits, a_plan_without_memory_leaves_only_its_error) {
    expect("json.set k $ [<9999 [0,1],>[]]", "+OK");
    expect("json.set few $ [<999 {},>{}]", "+OK");
    exhaust_smallest_member();
    expect("json.merge few $.* {'a':'<100 x>'}", NO_ROOM);
    expect("json.arrappend k $[:9000] 1", NO_ROOM);
    expect("json.arrappend k [:9000] 1", NO_ROOM);
    expect("json.arrtrim k $.* 0 0", NO_ROOM);
}

Test(json_limits, a_filter_needs_memory_to_copy_a_string) {
    expect("json.set k $ ['<200000 x>']", "+OK");
    exhaust_smallest_member();
    expect("json.type k $[?length(@)==1]", NO_ROOM);
    expect("json.type k $[?@=~'y']", NO_ROOM);
    expect("json.type k $[?search('y',@)]", NO_ROOM);
}

Test(json_limits, an_effect_counts_with_its_real_size) {
    expect("json.set k $ [1,2,'<200000 x>']", "+OK");
    effects_begin(storages_effects(box.storages), 1, (struct effects_timing){.ping_ms = INT64_MAX},
                  NULL);
    expect("json.numincrby k $[0] 1", "$3");
    cr_expect_lt(box.work, 5000);
    expect("json.numincrby k $[0,1] 1", "$5");
    cr_expect_gt(box.work, 12000);
    exhaust_smallest_member();
    expect("json.numincrby k $[0,1] 1", NO_ROOM);
    expect("json.numincrby k $[0] 1", "$3");
    expect("json.strappend k $[2] 'x'", "*1");
    expect("json.arrappend k $ {}", "*1");
    expect("json.set k $[3].a 1", "+OK");
    expect("json.arrpop k $", "*1");
    expect("json.set k $[2] 0", "+OK");
}

static void expect_little_overhead(const char *key) {
    const void *document = document_of(key);
    json_class.check(document);
    cr_expect_lt(json_class.memory(document), 3 * json_class.logical_size(document),
                 "%s takes %zu bytes", key, json_class.memory(document));
}

/* The logical size decides on evictions, so the pages must not take much more. */
Test(json_limits, short_pages_are_joined) {
    enum { COUNT = 1000 };
    char line[100];
    expect("json.set before_long $ ['<9000 x>']", "+OK");
    expect("json.set replaced $ ['<9000 x>']", "+OK");
    expect("json.set shrunk $ ['<9000 x>']", "+OK");
    for (int i = 1; i <= COUNT; i++) {
        expect("json.arrinsert before_long $ -1 0", "*1");
        snprintf(line, sizeof(line), "json.arrappend replaced $ '<%d x>'", JSON_PAGE_MAX);
        expect(line, "*1");
        snprintf(line, sizeof(line), "json.arrappend shrunk $ '<%d x>'", JSON_PAGE_MAX - 2);
        expect(line, "*1");
    }
    for (int i = 1; i <= COUNT; i++) {
        snprintf(line, sizeof(line), "json.mset replaced $[%d] 0 shrunk $[%d] 0", i, -i);
        expect(line, "+OK");
    }
    expect_little_overhead("before_long");
    expect_little_overhead("replaced");
    expect_little_overhead("shrunk");
}

/* A command may take 400 KB here. Each result is smaller, but not together with its copies. */
Test(json_limits, the_copies_of_a_document_count_together) {
    static const char *const lines[] = {
        "json.set new $ '<250000 x>'",
        "json.set new $ [<13000 1e15,>0]",
        "json.mset a $ [<6500 1e15,>0] b $ [<6500 1e15,>0]",
        "json.set k $[0] '<150000 x>'",
        "json.set k $[*] '<60 x>'",
    };
    exhaust_smallest_member();
    box.storages->meter.scratch_bytes -= 300000;
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        expect("json.set k $ [<4000 0,>0]", "+OK");
        box.storages->level = LEVEL_OF_LIMITED_COPIES;
        expect(lines[i], NO_ROOM);
        box.storages->level--;
        expect(lines[i], "+OK");
    }
    box.storages->level++;
    expect("json.set new $ '<190000 x>'", "+OK");
}

Test(json_limits, an_unsupported_regular_expression_is_an_error) {
    static const char *const patterns[] = {
        "\\\\pL",  "(?U)b",         "(?ix)b",   "[a-z&&b]",
        "b{1001}", "(a{1000}){17}", "<8193 a>", "<65 (><65 )>",
    };
    static const char *const commands[] = {"json.get k $[?(@=~'%s')]", "json.del k $[?(@=~'%s')]",
                                           "json.set k $[?(@==0||match(@,'%s'))] 0"};
    for (size_t i = 0; i < COUNT_OF(patterns); i++) {
        char line[100];
        box.storages->level = LEVEL_OF_REGEX_ERRORS;
        expect("json.set k $ [0,'-']", "+OK");
        for (size_t c = 0; c < COUNT_OF(commands); c++) {
            const char *hole = strstr(commands[c], "%s");
            snprintf(line, sizeof(line), "%.*s%s%s", (int)(hole - commands[c]), commands[c],
                     patterns[i], hole + 2);
            expect(line, "-ERR the regular expression");
        }
        box.is_imported = true;
        expect(line, "+OK");
        box.is_imported = false;
        box.storages->level--;
        expect(line, "+OK");
    }
    box.storages->level++;
    expect("json.get k $[?(@=~'(?=b)')]", "$2\r\n[]");
}

Test(json_limits, restore_needs_room_for_its_copies) {
    expect("json.set k $ '<1200000 x>'", "+OK");
    struct buffer payload = {0};
    rdb_write_value(box.storages, keyspace_physical(box.storages, 0, BYTES("k")), &payload);
    box.storages->meter.limit = (struct memory_limit){.node = 1};
    for (uint32_t level = LEVEL_OF_LIMITED_COPIES - 1; level <= LEVEL_OF_LIMITED_COPIES; level++) {
        bool is_too_large;
        struct item *item = rdb_read_value_within(
            box.storages, (struct rdb_source){RDB_VERSION, level}, BYTES("k"),
            buffer_bytes(&payload), MEMBER_MINIMUM_BYTES, NULL, &is_too_large);
        cr_expect_eq(is_too_large, level == LEVEL_OF_LIMITED_COPIES);
        cr_expect_eq(item == NULL, is_too_large);
        if (item != NULL) keyspace_release(box.storages, item);
    }
    buffer_clear(&payload);
}
