/* The emitter: who gets what, in which order, and who is gone. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(emitter, a_message_reaches_every_subscriber_of_the_cluster) {
    static const struct fixture_case cases[] = {
        {"PUBLISH news x", ":0"},
        {"SUBSCRIBE news sport", "[\"subscribe\", \"news\", :1] [\"subscribe\", \"sport\", :2]"},
        {"SUBSCRIBE news", "[\"subscribe\", \"news\", :2]"},
        {"%client 25", NULL},
        {"SUBSCRIBE news", "[\"subscribe\", \"news\", :1]"},
        {"PSUBSCRIBE n* ?ews", "[\"psubscribe\", \"n*\", :2] [\"psubscribe\", \"?ews\", :3]"},
        {"%client 13", NULL},
        {"PSUBSCRIBE n*", "[\"psubscribe\", \"n*\", :1]"},
        {"PUBLISH sport x", ":1 11<[\"message\", \"sport\", \"x\"]"},
        {"PUBLISH news x", ":5 11<[\"message\", \"news\", \"x\"] 25<[\"message\", \"news\", \"x\"]"
                           " 25<[\"pmessage\", \"n*\", \"news\", \"x\"]"
                           " 13<[\"pmessage\", \"n*\", \"news\", \"x\"]"
                           " 25<[\"pmessage\", \"?ews\", \"news\", \"x\"]"},
        {"PUBLISH NEWS x", ":0"},
        {"PUBSUB CHANNELS", "[\"news\", \"sport\"]"},
        {"PUBSUB CHANNELS s*", "[\"sport\"]"},
        {"PUBSUB NUMSUB", "[]"},
        {"PUBSUB NUMSUB news none sport", "[\"news\", :2, \"none\", :0, \"sport\", :1]"},
        {"PUBSUB NUMPAT", ":2"},
        {"%protocol 3", NULL},
        {"SUBSCRIBE a", ">[\"subscribe\", \"a\", :2]"},
        {"PUBLISH a \"\"", ":1 13<>[\"message\", \"a\", \"\"]"},
        {"UNSUBSCRIBE", ">[\"unsubscribe\", \"a\", :1]"},
        {"UNSUBSCRIBE", ">[\"unsubscribe\", nil, :1]"},
    };
    RUN_CASES(cases);
}

Test(emitter, sharded_channels_are_a_world_of_their_own) {
    static const struct fixture_case cases[] = {
        {"SSUBSCRIBE news sport", "[\"ssubscribe\", \"news\", :1] [\"ssubscribe\", \"sport\", :2]"},
        {"SUBSCRIBE news", "[\"subscribe\", \"news\", :1]"},
        {"PSUBSCRIBE n*", "[\"psubscribe\", \"n*\", :2]"},
        {"SPUBLISH news x", ":1 11<[\"smessage\", \"news\", \"x\"]"},
        {"SPUBLISH none x", ":0"},
        {"PUBLISH sport x", ":0"},
        {"PUBSUB SHARDCHANNELS s*", "[\"sport\"]"},
        {"PUBSUB SHARDNUMSUB news none", "[\"news\", :1, \"none\", :0]"},
        {"PUBSUB CHANNELS", "[\"news\"]"},
        {"UNSUBSCRIBE", "[\"unsubscribe\", \"news\", :1]"},
        {"SUNSUBSCRIBE news x", "[\"sunsubscribe\", \"news\", :1] [\"sunsubscribe\", \"x\", :1]"},
        {"%group", NULL},
        {"SSUBSCRIBE a", "-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client"},
        {"%end", "+"},
        {"%gone", NULL},
        {"SPUBLISH sport x", ":0"},
        {"SUNSUBSCRIBE", "[\"sunsubscribe\", nil, :0]"},
    };
    RUN_CASES(cases);
}

Test(emitter, forgets_who_leaves_and_who_is_gone) {
    static const struct fixture_case cases[] = {
        {"UNSUBSCRIBE", "[\"unsubscribe\", nil, :0]"},
        {"PUNSUBSCRIBE", "[\"punsubscribe\", nil, :0]"},
        {"UNSUBSCRIBE a b", "[\"unsubscribe\", \"a\", :0] [\"unsubscribe\", \"b\", :0]"},
        {"SUBSCRIBE a b c", NULL},
        {"PSUBSCRIBE p*", NULL},
        {"UNSUBSCRIBE b x", "[\"unsubscribe\", \"b\", :3] [\"unsubscribe\", \"x\", :3]"},
        {"PUBLISH b x", ":0"},
        {"PUNSUBSCRIBE a", "[\"punsubscribe\", \"a\", :3]"},
        {"PUNSUBSCRIBE", "[\"punsubscribe\", \"p*\", :2]"},
        {"PUBSUB NUMPAT", ":0"},
        {"UNSUBSCRIBE", "[\"unsubscribe\", \"a\", :1] [\"unsubscribe\", \"c\", :0]"},
        {"PUBSUB CHANNELS", "[]"},
        {"SUBSCRIBE a", NULL},
        {"%client 12", NULL},
        {"SUBSCRIBE a", NULL},
        {"%client 21", NULL},
        {"SUBSCRIBE a", NULL},
        {"PUBLISH a x", ":3 11<[\"message\", \"a\", \"x\"] 12<[\"message\", \"a\", \"x\"]"
                        " 21<[\"message\", \"a\", \"x\"]"},
        {"%client 12", NULL},
        {"%gone", NULL},
        {"%gone", NULL},
        {"PUBLISH a x", ":2 11<[\"message\", \"a\", \"x\"] 21<[\"message\", \"a\", \"x\"]"},
        {"%closed 1", NULL},
        {"%closed 7", NULL},
        {"PUBLISH a x", ":1 21<[\"message\", \"a\", \"x\"]"},
        {"%closed 2", NULL},
        {"PUBSUB CHANNELS", "[]"},
    };
    RUN_CASES(cases);
}

/* Letters own their bytes: in the same unit the pattern is gone, and its memory used again. */
Test(emitter, messages_come_when_the_unit_has_ended) {
    static const struct fixture_case cases[] = {
        {"PSUBSCRIBE pattern-that-goes*", NULL},
        {"SUBSCRIBE pattern-that-goes", NULL},
        {"%group", NULL},
        {"PUBLISH pattern-that-goes 1", ":2"},
        {"PUNSUBSCRIBE", "[\"punsubscribe\", \"pattern-that-goes*\", :1]"},
        {"PSUBSCRIBE something-elses*", "[\"psubscribe\", \"something-elses*\", :2]"},
        {"PUBLISH pattern-that-goes 2", ":1"},
        {"%end", "+ 11<[\"message\", \"pattern-that-goes\", \"1\"]"
                 " 11<[\"pmessage\", \"pattern-that-goes*\", \"pattern-that-goes\", \"1\"]"
                 " 11<[\"message\", \"pattern-that-goes\", \"2\"]"},
        {"PUBLISH pattern-that-goes 3", ":1 11<[\"message\", \"pattern-that-goes\", \"3\"]"},
    };
    RUN_CASES(cases);
}

Test(emitter, answers_errors_as_redis) {
    static const struct fixture_case cases[] = {
        {"SUBSCRIBE", "-ERR wrong number of arguments for 'subscribe' command"},
        {"PUBLISH a", "-ERR wrong number of arguments for 'publish' command"},
        {"PUBSUB", "-ERR wrong number of arguments for 'pubsub' command"},
        {"PUBSUB FOO", "-ERR unknown subcommand 'FOO'. Try PUBSUB HELP."},
        {"PUBSUB NUMPAT x", "-ERR wrong number of arguments for 'pubsub|numpat' command"},
        {"PUBSUB CHANNELS a b",
         "-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'. Try PUBSUB HELP."},
    };
    RUN_CASES(cases);
}

/* The fixture checks all invariants and both digests after each step. */
Test(emitter, survives_a_random_life) {
    struct fixture *fixture = fixture_create();
    struct random random;
    random_init(&random, 11);
    static const char *const formats[] = {
        "SUBSCRIBE c%d c%d",      "UNSUBSCRIBE c%d c%d", "PSUBSCRIBE c%d* *%d", "PUNSUBSCRIBE c%d*",
        "PUBLISH c%d message%d",  "UNSUBSCRIBE",         "PUNSUBSCRIBE",        "%%gone",
        "SUBSCRIBE c%d",          "PUBLISH c%d x",       "%%closed %d",         "PSUBSCRIBE *%d",
        "SSUBSCRIBE c%d c%d",     "SUNSUBSCRIBE c%d",    "SPUBLISH c%d x",      "SUNSUBSCRIBE",
        "PUBSUB SETMETA c%d m%d",
    };
    fixture_run(fixture, "%level 9");
    for (int i = 0; i < 2000; i++) {
        int a = (int)random_below(&random, 5), b = (int)random_below(&random, 5);
        fixture_format(fixture, "%%client %d", 11 + a + 10 * (b % 3));
        const char *format = formats[random_below(&random, COUNT_OF(formats))];
        char line[64];
        int size = snprintf(line, sizeof(line), format, a, b);
        cr_assert(size > 0 && (size_t)size < sizeof(line));
        fixture_run(fixture, line);
    }
    cr_expect_not_null(fixture_run(fixture, "PUBSUB CHANNELS"));
    fixture_destroy(fixture);
}

/* The fixture has no table of origins, so every subscriber's node is 0. */
#define LISTED(id, meta) "[\"node\", :0, \"id\", :" id ", \"meta\", \"" meta "\"]"
#define NOT_SUBSCRIBED "-ERR this connection is not subscribed to the channel"

Test(emitter, metadata_belongs_to_one_subscription) {
    static const struct fixture_case cases[] = {
        {"%level 9", NULL},
        {"PUBSUB SUBSCRIBERS a", "[]"},
        {"PUBSUB SETMETA a x", NOT_SUBSCRIBED},
        {"PSUBSCRIBE a", NULL},
        {"SSUBSCRIBE a", NULL},
        {"PUBSUB SETMETA a x", NOT_SUBSCRIBED},
        {"SUBSCRIBE a b", NULL},
        {"PUBSUB SUBSCRIBERS a", "[" LISTED("1", "") "]"},
        {"PUBSUB SETMETA a x IFEQ y", "nil"},
        {"PUBSUB SETMETA a x ifeq \"\"", "+OK"},
        {"PUBSUB SETMETA a y IFEQ x", "+OK"},
        {"PUBSUB SETMETA a z IFEQ x", "nil"},
        {"PUBSUB SETMETA a z IFEQ", "-ERR syntax error"},
        {"PUBSUB SETMETA a z IFNE x", "-ERR syntax error"},
        {"PUBSUB SETMETA a z IFEQ y y", "-ERR syntax error"},
        {"PUBSUB SETMETA b other", "+OK"},
        {"SUBSCRIBE a", NULL},
        {"PUNSUBSCRIBE a", NULL},
        {"%client 22", NULL},
        {"SUBSCRIBE a", NULL},
        {"PUBSUB SETMETA a second", "+OK"},
        {"PUBSUB SUBSCRIBERS a", "[" LISTED("1", "y") ", " LISTED("2", "second") "]"},
        {"%closed 2", NULL},
        {"%client 11", NULL},
        {"UNSUBSCRIBE a", NULL},
        {"SUBSCRIBE a", NULL},
        {"PUBSUB SUBSCRIBERS a", "[" LISTED("1", "") "]"},
        {"%protocol 3", NULL},
        {"PUBSUB SUBSCRIBERS b", "[{\"node\": :0, \"id\": :1, \"meta\": \"other\"}]"},
        {"PUBSUB SETMETA b \"\"", "+OK"},
        {"PUBSUB SETMETA b last IFEQ \"\"", "+OK"},
    };
    RUN_CASES(cases);
}

Test(emitter, metadata_is_limited_digested_and_charged) {
    struct fixture *fixture = fixture_create();
    struct storages *storages = fixture_storages(fixture);
    fixture_run(fixture, "%level 9");
    fixture_run(fixture, "SUBSCRIBE a");
    fixture_run(fixture, "%room 100000");
    uint64_t without = emitter_digest(storages_emitter(storages));
    uint64_t rolling = storages_rolling_digest(storages);
    cr_expect_str_eq(fixture_format(fixture, "PUBSUB SETMETA a %04097d", 1),
                     "-ERR subscription metadata is limited to 4096 bytes");
    cr_expect_eq(storages_meter(storages)->growth, 0);
    cr_expect_str_eq(fixture_format(fixture, "PUBSUB SETMETA a %04096d", 1), "+OK");
    cr_expect_geq(storages_meter(storages)->growth, 4096);
    cr_expect_neq(emitter_digest(storages_emitter(storages)), without);
    cr_expect_neq(storages_rolling_digest(storages), rolling);
    fixture_run(fixture, "PUBSUB SETMETA a \"\"");
    cr_expect_eq(emitter_digest(storages_emitter(storages)), without);
    fixture_destroy(fixture);
}

static void ignore_event(struct storages *storages, const struct subscription_event *event) {
    (void)storages;
    (void)event;
}

Test(emitter, keeps_only_some_small_tables_for_later_subscribers) {
    enum { CLIENTS = 1000 };
    uint64_t rolling = 0;
    struct emitter *emitter =
        emitter_create(&rolling, 7, (struct emitter_observer){ignore_event, NULL});
    for (uint64_t client = 0; client < CLIENTS; client++)
        emitter_subscribe(emitter, (struct subscriber_id){1, client}, TOPIC_CHANNEL, BYTES("all"));
    emitter_remove_origin(emitter, 1);
    const struct spare_tables *spare = &emitter->spare_of_topics;
    cr_expect_eq(spare->count, COUNT_OF(spare->at));
    for (uint32_t i = 0; i < emitter->spare_of_subscribers.count; i++)
        cr_expect_leq(table_memory(emitter->spare_of_subscribers.at[i]), 256);

    emitter_subscribe(emitter, (struct subscriber_id){2, 1}, TOPIC_CHANNEL, BYTES("other"));
    cr_expect_eq(spare->count, COUNT_OF(spare->at) - TOPIC_KINDS);
    cr_expect(emitter_has_subscription(emitter, 2, 1, TOPIC_CHANNEL, BYTES("other")));
    cr_expect_not(emitter_has_subscription(emitter, 2, 1, TOPIC_CHANNEL, BYTES("all")));
    emitter_check(emitter);
    emitter_destroy(emitter);
}

static bool loads(struct bytes saved, uint64_t *digest) {
    uint64_t rolling = 0;
    struct emitter *emitter =
        emitter_create(&rolling, 7, (struct emitter_observer){ignore_event, NULL});
    bool is_loaded = emitter_load(emitter, saved) && emitter_load_end(emitter);
    if (is_loaded) {
        emitter_check(emitter);
        *digest = emitter_digest(emitter);
    }
    emitter_destroy(emitter);
    return is_loaded;
}

Test(emitter, corrupt_metadata_is_refused_or_changes_the_digest) {
    static const char *const lines[] = {"%level 9",   "SUBSCRIBE a b", "PUBSUB SETMETA b x",
                                        "%client 12", "SUBSCRIBE a",   "PUBSUB SETMETA a yz"};
    struct fixture *fixture = fixture_create();
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        fixture_run(fixture, lines[i]);
    const struct emitter *emitter = storages_emitter(fixture_storages(fixture));
    struct buffer saved = {0};
    cr_assert(emitter_save(emitter, &(struct emitter_walk){0}, &saved, SIZE_MAX));
    uint64_t original = emitter_digest(emitter), digest = 0;
    cr_expect(loads(buffer_bytes(&saved), &digest) && digest == original);
    for (size_t at = 0; at < saved.size; at++) {
        cr_expect(!loads(bytes_of(saved.data, at), &digest) || digest != original, "cut at %zu",
                  at);
        saved.data[at] ^= 1;
        cr_expect(!loads(buffer_bytes(&saved), &digest) || digest != original, "byte %zu", at);
        saved.data[at] ^= 1;
    }
    buffer_clear(&saved);
    fixture_destroy(fixture);
}
