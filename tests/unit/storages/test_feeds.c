/* test_feeds.c: RAFT FEED and the entries of change feeds. The fixture's model consumer checks in
 * every other test that the entries describe the changes. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/generic/eviction.h"
#include "storages/stream/stream.h"
#include "tests/unit/fixtures/storages_fixture.h"

struct feed_box {
    struct fixture *fixture;
    struct stream_id read;
    struct buffer text;
};

static struct feed_box open_box(const char *options) {
    struct feed_box box = {.fixture = fixture_create()};
    (void)fixture_run(box.fixture, "%level 10");
    (void)fixture_leader(box.fixture); /* Its shadow then gets this feed's entries. */
    cr_assert_str_eq(fixture_format(box.fixture, "raft feed create f %s", options), "+OK");
    return box;
}

static void close_box(struct feed_box *box) {
    fixture_destroy(box->fixture);
    buffer_clear(&box->text);
}

/* The entries since the last call, as "n=1 tx=1 key=k; n=2 ...". */
static const char *new_entries(struct feed_box *box) {
    const struct item *item = keyspace_physical(fixture_storages(box->fixture), 0, BYTES("f"));
    box->text.size = 0;
    if (item == NULL || item_type(item) != ITEM_STREAM) return "";
    struct stream_id from = {box->read.ms, box->read.sequence + 1};
    struct stream_walk walk = stream_walk(item_value(item), from, stream_id_max, false);
    while (stream_walk_next(&walk)) {
        struct stream_values values = stream_entry_values(&walk.entry);
        char scratch[NUMBER_TEXT_MAX];
        unsigned index = 0;
        for (struct packed_value value; stream_values_next(&values, &value); index++) {
            if (box->text.size > 0)
                buffer_append_format(&box->text, index == 0 ? "; " : index % 2 == 1 ? "=" : " ");
            buffer_append_bytes(&box->text, packed_value_bytes(&value, scratch));
        }
        box->read = walk.entry.id;
    }
    stream_walk_end(&walk);
    buffer_append_byte(&box->text, '\0');
    return box->text.data;
}

static void expect_entries(struct feed_box *box, const char *line, const char *expected) {
    (void)fixture_run(box->fixture, line);
    const char *entries = new_entries(box);
    if (expected != NULL)
        cr_expect_str_eq(entries, expected, "%s\n  appends  %.300s\n  expected %s", line, entries,
                         expected);
}

static void run_cases(const char *options, const struct fixture_case *cases, size_t count) {
    struct feed_box box = open_box(options);
    for (size_t i = 0; i < count; i++)
        expect_entries(&box, cases[i].line, cases[i].answer);
    close_box(&box);
}

Test(feeds, commands) {
    static const struct fixture_case cases[] = {
        {"%level 10", NULL},
        {"raft feed list", "[]"},
        {"raft feed create f match *", "-ERR a feed needs MATCH pattern and MAXLEN count"},
        {"raft feed create f maxlen 1", "-ERR a feed needs MATCH pattern and MAXLEN count"},
        {"raft feed create f match * maxlen 0", "-ERR MAXLEN must be a positive integer"},
        {"raft feed create f match * maxlen 1 what", "-ERR syntax error"},
        {"raft feed drop", "-ERR syntax error. Try RAFT HELP."},
        {"set s v", "+OK"},
        {"raft feed create s match * maxlen 1", "-" REPLY_WRONG_TYPE},
        {"raft feed create f match s* maxlen 2 novalues", "+OK"},
        {"raft feed create f match * maxlen 1", "-BUSYFEED this key already has a feed"},
        {"mset s1 a s2 b s3 c other d", "+OK"},
        {"xlen f", ":2"},
        {"%db 1", NULL},
        {"set s1 a", "+OK"},
        {"raft feed drop f", ":0"},
        {"raft feed list", "[[\"key\", \"f\", \"db\", :0, \"match\", \"s*\", \"maxlen\", :2, "
                           "\"values\", :0, \"n\", :3]]"},
        {"%db 0", NULL},
        {"raft feed drop f", ":1"},
        {"del s1", ":1"},
        {"xrange f - + count 1",
         "[[\"1000-1\", [\"n\", \"2\", \"tx\", \"1\", \"key\", \"s2\", \"event\", \"set\"]]]"},
    };
    RUN_CASES(cases);
}

Test(feeds, number_and_names_are_limited) {
    struct feed_box box = open_box("match * maxlen 5");
    for (int i = 1; i < FEEDS_MAX; i++)
        cr_expect_str_eq(fixture_format(box.fixture, "raft feed create f%d match * maxlen 5", i),
                         "+OK");
    cr_expect_str_eq(fixture_run(box.fixture, "raft feed create more match * maxlen 5"),
                     "-ERR a cluster can have at most 16 feeds");
    cr_expect_str_eq(fixture_format(box.fixture, "raft feed create %01025d match * maxlen 5", 0),
                     "-ERR the key and the pattern of a feed are limited to 1024 bytes");
    expect_entries(&box, "set k v", "n=1 tx=1 key=k event=set new=v");
    cr_expect_str_eq(fixture_run(box.fixture, "xlen f15"), ":1");
    close_box(&box);
}

Test(feeds, need_read_permission_for_all_keys) {
    static const struct fixture_case cases[] = {
        {"%level 10", NULL},
        {"raft user default allchannels resetkeys ~mine:*", "+OK"},
        {"raft feed create mine:f match * maxlen 5",
         "-NOPERM creating a feed requires read permission for all keys"},
        {"raft user default allchannels %R~*", "+OK"},
        {"raft feed create mine:f match * maxlen 5", "+OK"},
    };
    RUN_CASES(cases);
}

/* Otherwise MAXLEN 1 would empty any stream that the user can name. */
Test(feeds, need_write_permission_for_their_key) {
    static const char refusal[] = "-NOPERM creating a feed requires write permission for its key";
    static const struct fixture_case cases[] = {
        {"%level 10", NULL},
        {"raft user default allchannels resetkeys %R~* %W~mine:*", "+OK"},
        {"raft feed create orders match * maxlen 1", refusal},
        {"raft user default allchannels \"(~orders +get)\"", "+OK"},
        {"raft feed create orders match * maxlen 1", refusal},
        {"raft feed create mine:f match * maxlen 1", "+OK"},
    };
    RUN_CASES(cases);
}

/* tests/cluster/access/test_indirect_access.py has the rules of level 13 for all commands. */
Test(feeds, keep_their_permissions_in_a_log_of_level_12) {
    static const struct fixture_case cases[] = {
        {"%level 12", NULL},
        {"raft user default allchannels resetkeys %R~* \"(%W~f* +@all)\"", "+OK"},
        {"raft feed create f1 match * maxlen 1", "+OK"},
        {"raft user default allchannels clearselectors db=1", "+OK"},
        {"raft feed drop f1", ":1"},
        {"raft user default allchannels ~*", "+OK"},
        {"raft feed create f2 match x maxlen 1", "+OK"},
    };
    RUN_CASES(cases);
}

Test(feeds, only_count_while_the_cluster_follows_a_source) {
    struct feed_box box = open_box("match * maxlen 5");
    struct storages *storages = storages_create(1);
    struct buffer saved = {0};
    feeds_save(&fixture_storages(box.fixture)->feeds, &saved);
    cr_assert(feeds_load(&storages->feeds, buffer_bytes(&saved)));
    storages->source.phase = SOURCE_STREAMING;
    const struct bytes args[] = {BYTES("set"), BYTES("k"), BYTES("v")};
    struct reply nowhere = {.protocol = 2};
    storages_run_from_source(
        &(struct command_call){.command = command_find(fixture_registry(box.fixture), args[0]),
                               .storages = storages,
                               .args = args,
                               .count = COUNT_OF(args),
                               .reply = &nowhere,
                               .in_group = true});
    storages_unit_end(storages);
    cr_expect_eq(storages_db_size(storages, 0), 1);
    cr_expect_eq(storages->feeds.at[0].count, 1);
    storages_destroy(storages);
    buffer_clear(&saved);
    close_box(&box);
}

Test(feeds, strings) {
    static const struct fixture_case cases[] = {
        {"set k 1", "n=1 tx=1 key=k event=set new=1"},
        {"incr k", "n=2 tx=2 key=k event=incrby old=1 new=2"},
        {"setnx k 3", ""},
        {"append k x", "n=3 tx=3 key=k event=append old=2 new=2x"},
        {"msetex 1 k v px 5", "n=4 tx=4 key=k event=expire; n=5 tx=4 key=k event=set old=2x new=v"},
        {"%now 1005", ""},
        {"set k w", "n=6 tx=6 key=k event=expired old=v; n=7 tx=6 key=k event=set new=w"},
        {"rename k l", "n=8 tx=8 key=k event=rename_from; n=9 tx=8 key=l event=rename_to"},
        {"%group", ""},
        {"setrange k 0 a", "n=10 tx=10 key=k event=setrange new=a"},
        {"del l", "n=11 tx=10 key=l event=del old=w"},
        {"%end", ""},
        {"pexpire k 1", "n=12 tx=12 key=k event=expire"},
        {"%now 1006", ""},
        {"%expire 5", "n=13 tx=13 key=k event=expired old=a"},
        {"setrange big 65536 x", "n=14 tx=14 key=big event=setrange new-size=65537"},
        {"set big small", "n=15 tx=15 key=big event=set old-size=65537 new=small"},
    };
    run_cases("match * maxlen 100", cases, COUNT_OF(cases));
}

Test(feeds, collections) {
    static const struct fixture_case cases[] = {
        {"hset h a 1 a 2",
         "n=1 tx=1 key=h event=hset field=a new=1; n=2 tx=1 key=h event=hset field=a old=1 new=2"},
        {"hpexpire h 5 fields 2 a none", "n=3 tx=3 key=h event=hexpire field=a"},
        {"%now 1005", ""},
        {"%expire 5", "n=4 tx=4 key=h event=hexpired field=a old=2; n=5 tx=4 key=h event=del"},
        {"sadd s a a", "n=6 tx=6 key=s event=sadd field=a"},
        {"sunionstore t s", "n=7 tx=7 key=t event=sunionstore"},
        {"spop s", "n=8 tx=8 key=s event=spop field=a; n=9 tx=8 key=s event=del"},
        {"del t", "n=10 tx=10 key=t event=del"},
        {"zadd z 0.1 a 1 b", NULL},
        {"zadd z gt 0 b 2 a", "n=13 tx=13 key=z event=zadd field=a old=0.1 new=2"},
        {"zpopmin z", "n=14 tx=14 key=z event=zpopmin field=b old=1"},
        {"blpop l 0", ""},
        {"%client 12", ""},
        {"rpush l a b", "n=15 tx=15 key=l event=rpush new=a; n=16 tx=15 key=l event=rpush new=b; "
                        "n=17 tx=17 key=l event=lpop old=a"},
        {"lset l 0 c", "n=18 tx=18 key=l event=lset"},
        {"xadd x * a 1", "n=19 tx=19 key=x event=xadd"},
    };
    run_cases("match * maxlen 100", cases, COUNT_OF(cases));
}

/* Entries get IDs above the last one that was read, although the clock stands still. */
Test(feeds, survive_the_loss_of_their_stream) {
    static const struct fixture_case cases[] = {
        {"set a 1", "n=1 tx=1 key=a event=set new=1"},
        {"flushall", "n=2 tx=2 event=flushdb"},
        {"swapdb 1 0", "n=3 tx=3 event=swapdb"},
        {"set f text", ""},
        {"set a 2", ""},
        {"del f", ""},
        {"set a 3", "n=5 tx=5 key=a event=set old=2 new=3"},
        {"xsetid f 18446744073709551615-18446744073709551615", ""},
        {"set a 4", ""},
        {"pexpire f 1", ""},
        {"%now 2000", ""},
        {"del a", "n=7 tx=7 key=a event=del old=4"},
    };
    run_cases("match * maxlen 100", cases, COUNT_OF(cases));
}

Test(feeds, wake_blocked_consumers) {
    static const struct fixture_case cases[] = {
        {"%level 10", NULL},
        {"raft feed create f match k maxlen 9 novalues", "+OK"},
        {"xgroup create f g $ mkstream", "+OK"},
        {"xreadgroup group g c block 0 streams f >", "(waits)"},
        {"%client 12", NULL},
        {"set k v", "+OK 11<[[\"f\", [[\"1000-0\", [\"n\", \"1\", \"tx\", \"1\", \"key\", \"k\", "
                    "\"event\", \"set\"]]]]]"},
    };
    RUN_CASES(cases);
}

Test(feeds, one_command_appends_a_limited_amount) {
    enum { KEY_SIZE = 60000, MEMBERS = 400 };
    struct feed_box box = open_box("match * maxlen 1000");
    fixture_set_checks(box.fixture, false);
    char *key = memory_allocate(KEY_SIZE);
    memset(key, 'k', KEY_SIZE);
    struct bytes args[2 + MEMBERS] = {BYTES("rpush"), bytes_of(key, KEY_SIZE)};
    for (unsigned i = 2; i < COUNT_OF(args); i++)
        args[i] = BYTES("x");
    (void)fixture_run_args(box.fixture, args, COUNT_OF(args));
    const char *entries = new_entries(&box);
    cr_expect_str_eq(entries + strlen("n=1 tx=1 key=") + KEY_SIZE, " event=rpush count=400");
    memory_release(key);
    close_box(&box);
}

Test(feeds, count_for_maxmemory_and_are_not_evicted) {
    struct feed_box box = open_box("match * maxlen 100");
    struct storages *storages = fixture_storages(box.fixture);
    (void)fixture_run(box.fixture, "%room 1000000");
    (void)fixture_format(box.fixture, "set k %05000d", 1);
    (void)new_entries(&box);
    cr_expect_gt(storages_meter(storages)->growth, 10000);

    struct eviction eviction = {0};
    struct buffer names = {0};
    (void)fixture_format(box.fixture, "raft set maxmemory-policy %d", EVICT_ALL_LRU);
    (void)eviction_choose(&eviction, storages, 1 << 20, &names);
    const struct bytes args[] = {BYTES("raft"), BYTES("evict"), buffer_bytes(&names)};
    cr_expect_str_eq(fixture_run_args(box.fixture, args, COUNT_OF(args)), ":1");
    cr_expect_str_eq(new_entries(&box), "n=2 tx=2 key=k event=evicted");
    eviction_clear(&eviction);
    buffer_clear(&names);
    close_box(&box);
}

/* A transaction is admitted by the size of its arguments, but each of these entries has 120 KB. */
Test(feeds, omit_values_once_a_transaction_has_exceeded_its_allowance) {
    enum { ROOM = 1000000, COMMANDS = 200 };
    struct feed_box box = open_box("match * maxlen 1000");
    fixture_set_checks(box.fixture, false);
    (void)fixture_run(box.fixture, "setrange k 59999 x");
    (void)fixture_format(box.fixture, "%%room %d", ROOM);
    (void)fixture_run(box.fixture, "%group");
    for (int i = 0; i < COMMANDS; i++)
        (void)fixture_format(box.fixture, "setbit k %d 1", i);
    (void)new_entries(&box);
    expect_entries(&box, "append k x",
                   "n=202 tx=2 key=k event=append old-size=60000 new-size=60001");
    (void)fixture_run(box.fixture, "%end");
    cr_expect_lt(storages_meter(fixture_storages(box.fixture))->growth, 2 * ROOM);
    (void)fixture_format(box.fixture, "%%room %d", ROOM);
    expect_entries(&box, "set l v", "n=203 tx=203 key=l event=set new=v");
    close_box(&box);
}

Test(feeds, a_corrupt_definition_is_refused) {
    struct feed_box box = open_box("match abc maxlen 100");
    struct buffer saved = {0};
    feeds_save(&fixture_storages(box.fixture)->feeds, &saved);
    for (size_t size = 1; size <= saved.size; size++) {
        struct feeds feeds = {0};
        cr_expect_eq(feeds_load(&feeds, bytes_of(saved.data, size)), size == saved.size);
        feeds_clear(&feeds);
    }
    struct feeds feeds = {0};
    cr_assert(feeds_load(&feeds, buffer_bytes(&saved)));
    feeds.at[0].last_ms = UINT64_MAX; /* No entry could follow it. */
    saved.size = 0;
    feeds_save(&feeds, &saved);
    feeds_clear(&feeds);
    cr_expect_not(feeds_load(&feeds, buffer_bytes(&saved)));
    buffer_clear(&saved);
    close_box(&box);
}
