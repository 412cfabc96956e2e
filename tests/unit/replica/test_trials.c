/* test_trials.c: commands that change nothing are answered without the log, on any node; and keys
 * that expire do not keep the log busy. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MILLISECOND = 1000 };

static struct replica_box box;
static uint32_t leader;

static void begin(void) {
    leader = replica_box_begin(&box, 3);
    replica_box_run(&box, 1000L * MILLISECOND);
}

static void end(void) {
    replica_box_clear(&box);
}

static uint64_t last_index(void) {
    return raft_last_index(replica_raft(box.replicas[leader]));
}

/* Returns whether the commands have added to the log. */
static bool logs(struct box_client *client, const char *commands, const char *replies) {
    uint64_t before = last_index();
    box_client_send(&box, client, commands);
    cr_expect(box_client_expect(&box, client, replies), "%s", commands);
    return last_index() > before;
}

#define QUEUED_2 "+OK\r\n+QUEUED\r\n+QUEUED\r\n"

Test(trials, only_commands_that_change_nothing_skip_the_log, .init = begin, .fini = end) {
    static const struct {
        const char *commands, *replies;
        bool is_logged;
    } cases[] = {
        {"SET lock b NX\r\n", "$-1\r\n", false},
        {"SET lock b nx PX 100\r\n", "$-1\r\n", false},
        {"SET lock b EX 100 NX\r\n", "$-1\r\n", false},
        {"SET lock b NX EX 0\r\n", "-ERR invalid expire time in 'set' command\r\n", false},
        {"SETNX lock b\r\n", ":0\r\n", false},
        {"DEL none nor\r\n", ":0\r\n", false},
        {"UNLINK none\r\n", ":0\r\n", false},
        {"LPOP none\r\n", "$-1\r\n", false},
        {"RPOP none 2\r\n", "*-1\r\n", false},
        {"LMPOP 2 none nor LEFT\r\n", "*-1\r\n", false},
        {"LMOVE none lock LEFT RIGHT\r\n", "$-1\r\n", false},
        {"RPOPLPUSH none nor\r\n", "$-1\r\n", false},
        {"SPOP none\r\n", "$-1\r\n", false},
        {"ZPOPMIN none\r\n", "*0\r\n", false},
        {"ZPOPMAX none 3\r\n", "*0\r\n", false},
        {"ZMPOP 1 none MIN\r\n", "*-1\r\n", false},
        {"MULTI\r\nGET lock\r\nLLEN lock\r\nEXEC\r\n",
         QUEUED_2 "*2\r\n$1\r\na\r\n-" REPLY_WRONG_TYPE "\r\n", false},
        {"MULTI\r\nDBSIZE\r\nEXISTS none\r\nEXEC\r\n", QUEUED_2 "*2\r\n:1\r\n:0\r\n", false},
        {"SET lock a EX 100\r\n", "+OK\r\n", true},
        {"SET lock a XX KEEPTTL\r\n", "+OK\r\n", true},
        {"SET other a NX\r\n", "+OK\r\n", true},
        {"DEL none other\r\n", ":1\r\n", true},
        {"LPOP lock\r\n", "-" REPLY_WRONG_TYPE "\r\n", true},
        {"LMPOP 9 none LEFT\r\n", "-ERR syntax error\r\n", true},
        {"RPUSH list a\r\nLPOP list\r\n", ":1\r\n$1\r\na\r\n", true},
        {"MULTI\r\nGET lock\r\nDEL none\r\nEXEC\r\n", QUEUED_2 "*2\r\n$1\r\na\r\n:0\r\n", true},
        {"WATCH lock\r\nMULTI\r\nGET lock\r\nEXEC\r\n",
         "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\na\r\n", true},
    };
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        cr_assert(logs(client, "SET lock a EX 100\r\n", "+OK\r\n"));
        for (size_t i = 0; i < COUNT_OF(cases); i++)
            cr_expect_eq(logs(client, cases[i].commands, cases[i].replies), cases[i].is_logged,
                         "node %u: %s", node, cases[i].commands);
        box_client_close(&box, client);
    }
}

Test(trials, pfadd_skips_the_log_unless_it_changes_the_value, .init = begin, .fini = end) {
    static const struct {
        const char *commands, *replies;
        bool is_logged;
    } cases[] = {
        {"PFADD h\r\n", ":1\r\n", true},
        {"PFADD h\r\n", ":0\r\n", false},
        {"PFADD h a b\r\n", ":1\r\n", true},
        {"PFADD h b a\r\n", ":0\r\n", false},
        {"PFADD h a c b\r\n", ":1\r\n", true},
        {"PFDEBUG TODENSE h\r\n", ":1\r\n", true},
        {"PFADD h a b c\r\n", ":0\r\n", false},
        {"PFADD h d\r\n", ":1\r\n", true},
        {"DEL h\r\nPFADD h a\r\n", ":1\r\n:1\r\n", true},
        {"SET h \"HYLL\\x01...........\\x7f\\xff\"\r\n", "+OK\r\n", true},
        {"PFADD h\r\nOBJECT ENCODING h\r\n", ":0\r\n$3\r\nraw\r\n", true},
        {"SET h 1\r\n", "+OK\r\n", true},
        {"PFADD h\r\n", "-WRONGTYPE Key is not a valid HyperLogLog string value.\r\n", true},
        {"DEL h\r\n", ":1\r\n", true},
    };
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        for (size_t i = 0; i < COUNT_OF(cases); i++)
            cr_expect_eq(logs(client, cases[i].commands, cases[i].replies), cases[i].is_logged,
                         "node %u: row %zu", node, i);
        box_client_close(&box, client);
    }
}

Test(trials, a_follower_that_lags_logs_what_only_seemed_to_change_nothing, .init = begin,
     .fini = end) {
    uint32_t follower = leader % 3 + 1;
    struct box_client *writer = replica_box_client(&box, leader);
    struct box_client *client = replica_box_client(&box, follower);
    box.starved[follower] = true;
    cr_assert(logs(writer, "RPUSH jobs a\r\n", ":1\r\n"));
    box_client_send(&box, client, "LPOP jobs\r\n");
    replica_box_run(&box, 10L * MILLISECOND);
    box.starved[follower] = false;
    cr_expect(box_client_expect(&box, client, "$1\r\na\r\n"));
    box_client_close(&box, writer);
    box_client_close(&box, client);
}

Test(trials, commands_of_two_connections_keep_their_order, .init = begin, .fini = end) {
    static const struct {
        const char *first, *first_reply, *second, *second_reply;
    } cases[] = {
        {"SET k 1\r\n", "+OK\r\n", "DEL k\r\n", ":1\r\n"},
        {"DEL k\r\n", ":0\r\n", "SET k 1\r\n", "+OK\r\n"},
        {"DEL k\r\n", ":1\r\n", "SETNX k 2\r\n", ":1\r\n"},
        {"FLUSHALL\r\n", "+OK\r\n", "SET k 3 NX\r\n", "+OK\r\n"},
        {"RPUSH a x\r\n", ":1\r\n", "RPOPLPUSH a b\r\n", "$1\r\nx\r\n"},
        {"RPOPLPUSH b c\r\n", "$1\r\nx\r\n", "RPOPLPUSH c d\r\n", "$1\r\nx\r\n"},
        {"PFADD h a\r\n", ":1\r\n", "PFADD h a\r\n", ":0\r\n"},
        {"DEL h\r\n", ":1\r\n", "PFADD h a\r\n", ":1\r\n"},
        {"RPUSH e y\r\n", ":1\r\n", "LPOP e\r\n", "$1\r\ny\r\n"},
    };
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *first = replica_box_client(&box, node);
        struct box_client *second = replica_box_client(&box, node);
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            box_client_send(&box, first, cases[i].first);
            box_client_send(&box, second, cases[i].second);
            cr_expect(box_client_expect(&box, first, cases[i].first_reply), "row %zu", i);
            cr_expect(box_client_expect(&box, second, cases[i].second_reply), "row %zu", i);
        }
        cr_assert(logs(first, "FLUSHALL\r\n", "+OK\r\n"));
        box_client_close(&box, first);
        box_client_close(&box, second);
    }
}

/* Otherwise clients that poll a queue would keep each other in the log. */
Test(trials, a_pop_does_not_wait_for_another_pop, .init = begin, .fini = end) {
    struct box_client *first = replica_box_client(&box, leader);
    struct box_client *second = replica_box_client(&box, leader);
    cr_assert(logs(first, "RPUSH a x\r\n", ":1\r\n"));
    box.starved[1] = box.starved[2] = box.starved[3] = true;
    box_client_send(&box, first, "LPOP a\r\n");
    box_client_send(&box, second, "LPOP b\r\n");
    cr_expect(box_client_expect(&box, second, "$-1\r\n"));
    box_client_close(&box, first);
    box_client_close(&box, second);
}

Test(trials, a_key_that_is_due_is_gone_before_its_tick, .init = begin, .fini = end) {
    static const char *const cases[][2] = {
        {"SET lock b NX\r\n", "+OK\r\n"},
        {"MULTI\r\nGET lock\r\nEXISTS lock\r\nEXEC\r\n", QUEUED_2 "*2\r\n$-1\r\n:0\r\n"},
        {"MULTI\r\nKEYS *\r\nDBSIZE\r\nEXEC\r\n", QUEUED_2 "*2\r\n*0\r\n:0\r\n"},
        {"EVAL \"return redis.call('exists', 'lock')\" 0\r\n", ":0\r\n"},
    };
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        for (int run = 0; run < 9; run++)
            (void)logs(client, cases[3][0], ":0\r\n");
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            cr_assert(logs(client, "SET lock a PX 20\r\n", "+OK\r\n"));
            replica_box_run(&box, 30L * MILLISECOND);
            cr_expect(logs(client, cases[i][0], cases[i][1]), "node %u: %s", node, cases[i][0]);
        }
        box_client_close(&box, client);
    }
}

/* This command's row names its second argument as the key, but it reads the first. */
Test(trials, a_transaction_that_meets_an_undeclared_due_key_goes_to_the_log, .fini = end) {
    replica_box_init(&box, 3);
    static struct command peek;
    peek = *command_find(box.registry, BYTES("get"));
    peek.id = 990;
    peek.name = "peek";
    peek.arity = 3;
    peek.keys.first = peek.keys.last = 2;
    static const struct command_family family = {&peek, 1};
    command_registry_add(box.registry, &family);
    leader = replica_box_start(&box);
    replica_box_run(&box, 1000L * MILLISECOND);
    struct box_client *client = replica_box_client(&box, leader);
    cr_assert(logs(client, "SET lock a PX 20\r\n", "+OK\r\n"));
    replica_box_run(&box, 30L * MILLISECOND);
    cr_expect(logs(client, "MULTI\r\nPEEK lock none\r\nEXISTS none\r\nEXEC\r\n",
                   QUEUED_2 "*2\r\n$-1\r\n:0\r\n"));
    box_client_close(&box, client);
}

Test(trials, a_transaction_of_reads_is_checked_again_when_it_runs, .init = begin, .fini = end) {
    static const char *const cases[][3] = {
        {"JSON.GET b", "RAFT SET enabled-modules 0\r\n",
         "-ERR unknown command 'json.get': the module json is off: add it with CONFIG SET "
         "enabled-modules"},
        {"GET b", "RAFT USER default allchannels resetkeys ~a\r\n",
         "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the "
         "EXEC call. This command is no longer allowed for the following reason: no permission to "
         "touch the specified keys"},
    };
    struct box_client *admin = replica_box_client(&box, leader);
    struct box_client *client = replica_box_client(&box, leader);
    cr_assert(logs(admin, "RAFT SET enabled-modules 1\r\n", "+OK\r\n"));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char text[512];
        snprintf(text, sizeof(text), "MULTI\r\n%s\r\nEXISTS a\r\n", cases[i][0]);
        cr_assert_not(logs(client, text, QUEUED_2));
        cr_assert(logs(admin, cases[i][1], "+OK\r\n"));
        snprintf(text, sizeof(text), "*2\r\n%s\r\n:0\r\n", cases[i][2]);
        cr_expect_not(logs(client, "EXEC\r\n", text), "%s", cases[i][0]);
    }
    box_client_close(&box, admin);
    box_client_close(&box, client);
}

Test(trials, a_hash_whose_last_field_is_due_is_gone, .init = begin, .fini = end) {
    struct box_client *client = replica_box_client(&box, leader);
    cr_assert(logs(client, "HSETEX lock PX 20 FIELDS 1 f v\r\n", ":1\r\n"));
    replica_box_run(&box, 30L * MILLISECOND);
    cr_expect(logs(client, "SETNX lock a\r\n", ":1\r\n"));
    box_client_close(&box, client);
}

/* It reads, and writes if the key is missing. */
#define CACHING                                                                                    \
    "EVAL \"return redis.call('get', 'k') or redis.call('set', 'k', 1, 'ex', 100) and '1'\" 0\r\n"

static int runs_until_it_is_a_read(struct box_client *client) {
    cr_assert(logs(client, "UNLINK k\r\nSET other 1\r\n" CACHING, ":1\r\n+OK\r\n$1\r\n1\r\n"));
    int runs = 0;
    while (runs < 1000 && logs(client, CACHING, "$1\r\n1\r\n"))
        runs++;
    return runs;
}

Test(trials, a_script_that_has_written_becomes_a_read_again_with_backoff, .init = begin,
     .fini = end) {
    struct box_client *client = replica_box_client(&box, leader % 3 + 1);
    cr_assert(logs(client, "SET k 1\r\n", "+OK\r\n"));
    static const int expected[] = {8, 16, 32, 64, 64};
    for (size_t i = 0; i < COUNT_OF(expected); i++)
        cr_expect_eq(runs_until_it_is_a_read(client), expected[i]);
    box_client_close(&box, client);
}

static void read_locally(struct replica_config *config) {
    config->read_mode = REPLICA_READ_LOCAL;
}

Test(trials, local_reads_do_not_make_writes_or_transactions_stale, .fini = end) {
    replica_box_init(&box, 3);
    box.configure = read_locally;
    leader = replica_box_start(&box);
    struct box_client *client = replica_box_client(&box, leader % 3 + 1);
    cr_expect(logs(client, "LPOP none\r\n", "$-1\r\n"));
    cr_expect(logs(client, "MULTI\r\nGET a\r\nGET b\r\nEXEC\r\n", QUEUED_2 "*2\r\n$-1\r\n$-1\r\n"));
    replica_box_run(&box, 1000L * MILLISECOND);
    cr_assert(logs(client, "SET k 1 PX 10\r\n", "+OK\r\n"));
    for (int step = 0; step < 20; step++)
        replica_box_run(&box, MILLISECOND);
    cr_expect_not(logs(client, "GET k\r\n", "$-1\r\n"), "it has expired in time");
    box_client_close(&box, client);
}

Test(trials, with_local_reads_a_script_that_reads_a_key_with_a_ttl_is_logged, .fini = end) {
    replica_box_init(&box, 3);
    box.configure = read_locally;
    leader = replica_box_start(&box);
    struct box_client *client = replica_box_client(&box, leader);
    const char *script = "EVAL \"return redis.call('exists', 'k')\" 0\r\n";
    cr_assert(logs(client, "SET k 1\r\n", "+OK\r\n"));
    for (int run = 0; run < 9; run++)
        (void)logs(client, script, ":1\r\n");
    cr_expect_not(logs(client, script, ":1\r\n"));
    cr_assert(logs(client, "EXPIRE k 100\r\n", ":1\r\n"));
    cr_expect(logs(client, script, ":1\r\n"));
    box_client_close(&box, client);
}

static bool is_out_of_memory;

static struct verdict admit(struct session *session, const struct command *command) {
    (void)session;
    bool is_refused = is_out_of_memory && (command->flags & COMMAND_DENYOOM) != 0;
    return is_refused ? verdict_refuse(REASON_OUT_OF_MEMORY, "OOM no room") : verdict_run();
}

static void limit_memory(struct replica_config *config) {
    config->admit = admit;
}

Test(trials, scripts_are_logged_above_maxmemory, .fini = end) {
    replica_box_init(&box, 3);
    box.configure = limit_memory;
    leader = replica_box_start(&box);
    struct box_client *client = replica_box_client(&box, leader);
    const char *never_writes = "EVAL \"return 1\" 0\r\n";
    cr_assert(logs(client, "SET k 1\r\n", "+OK\r\n"));
    cr_assert_lt(runs_until_it_is_a_read(client), 1000);
    for (int run = 0; run < 9; run++)
        (void)logs(client, never_writes, ":1\r\n");
    cr_expect_not(logs(client, never_writes, ":1\r\n"));
    is_out_of_memory = true;
    cr_expect(logs(client, never_writes, ":1\r\n"));
    cr_expect(logs(client, CACHING, "$1\r\n1\r\n"));
    box_client_close(&box, client);
}

Test(trials, expiring_keys_take_ten_ticks_a_second, .init = begin, .fini = end) {
    struct box_client *client = replica_box_client(&box, leader);
    cr_assert(logs(client, "EVAL \"for i = 1, 1000 do redis.call('set', i, 1, 'px', i) end\" 0\r\n",
                   "$-1\r\n"));
    uint64_t before = last_index(), began_us = box.now_us;
    struct storages *storages = replica_storages(box.replicas[leader]);
    while (storages_next_expiry_ms(storages) != INT64_MAX &&
           box.now_us < began_us + 1200L * MILLISECOND)
        replica_box_run(&box, 10L * MILLISECOND);
    cr_expect_eq(storages_next_expiry_ms(storages), INT64_MAX);
    cr_expect_leq(last_index() - before, 11);
    box_client_close(&box, client);
}

/* The box holds back what a timer sends until the next step. */
static void run_in_steps(int milliseconds) {
    for (int step = 0; step < milliseconds * 10; step++)
        replica_box_run(&box, MILLISECOND / 10);
}

Test(trials, a_blocked_stream_reader_on_a_follower_waits_for_no_heartbeat, .init = begin,
     .fini = end) {
    struct box_client *writer = replica_box_client(&box, leader);
    struct box_client *reader = replica_box_client(&box, leader % 3 + 1);
    for (int i = 1; i <= 9; i++) {
        char line[64];
        box_client_send(&box, reader, "XREAD BLOCK 0 STREAMS s $\r\n");
        run_in_steps(17);
        size_t before = reader->replies.size;
        snprintf(line, sizeof(line), "XADD s %d-1 f v\r\n", i);
        box_client_send(&box, writer, line);
        run_in_steps(3);
        cr_expect_gt(reader->replies.size, before, "entry %d", i);
    }
    box_client_close(&box, writer);
    box_client_close(&box, reader);
}

/* --- PUBLISH ---------------------------------------------------------------------------------- */

#define SUBSCRIBE "SUBSCRIBE a\r\n"
#define SUBSCRIBED "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
#define PSUBSCRIBE "PSUBSCRIBE b*\r\n"
#define PSUBSCRIBED "*3\r\n$10\r\npsubscribe\r\n$2\r\nb*\r\n:1\r\n"
#define MESSAGE(text) "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n" text "\r\n"

static uint64_t direct_messages(void) {
    return replica_statistics(box.replicas[leader])->publish_direct;
}

Test(trials, only_a_message_for_the_leaders_own_clients_skips_the_log, .init = begin, .fini = end) {
    struct box_client *publisher = replica_box_client(&box, leader);
    struct box_client *near = replica_box_client(&box, leader);
    struct box_client *far = replica_box_client(&box, leader % 3 + 1);
    cr_expect(logs(far, "PUBLISH a 0\r\n", ":0\r\n"));
    cr_expect_not(logs(publisher, "PUBLISH a 0\r\n", ":0\r\n"));
    cr_assert(logs(near, SUBSCRIBE, SUBSCRIBED));
    cr_assert(logs(far, PSUBSCRIBE, PSUBSCRIBED));
    cr_expect_not(logs(publisher, "PUBLISH a 1\r\n", ":1\r\n"));
    cr_expect(logs(publisher, "PUBLISH b 2\r\nPUBLISH a 3\r\n", ":1\r\n:1\r\n"));
    cr_expect(logs(publisher, "SET k v\r\nPUBLISH a 4\r\n", "+OK\r\n:1\r\n"));
    cr_expect(
        logs(publisher, "MULTI\r\nPUBLISH a 5\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"));
    cr_expect(logs(publisher, "EVAL \"return redis.call('publish', 'a', 6)\" 0\r\n", ":1\r\n"));
    cr_expect(
        box_client_expect(&box, far, "*4\r\n$8\r\npmessage\r\n$2\r\nb*\r\n$1\r\nb\r\n$1\r\n2\r\n"));
    cr_assert(logs(far, SUBSCRIBE, "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n"));
    cr_expect(logs(publisher, "PUBLISH a 7\r\n", ":2\r\n"));
    cr_expect(box_client_expect(
        &box, near, MESSAGE("1") MESSAGE("3") MESSAGE("4") MESSAGE("5") MESSAGE("6") MESSAGE("7")));
    cr_expect(box_client_expect(&box, far, MESSAGE("7")));
    cr_expect_eq(direct_messages(), 2);
    box_client_close(&box, publisher);
    box_client_close(&box, near);
    box_client_close(&box, far);
}

Test(trials, a_message_does_not_overtake_a_change_of_subscriptions, .init = begin, .fini = end) {
    static const char *const cases[][2] = {
        {SUBSCRIBE, ":1\r\n"},
        {"UNSUBSCRIBE\r\n", ":0\r\n"},
        {"PSUBSCRIBE *\r\n", ":1\r\n"},
        {"PUNSUBSCRIBE\r\n", ":0\r\n"},
        {"WATCH k\r\nMULTI\r\n", ":0\r\n"},
        {SUBSCRIBE "EXEC\r\n", ":1\r\n"},
    };
    struct box_client *publisher = replica_box_client(&box, leader);
    struct box_client *subscriber = replica_box_client(&box, leader);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        box_client_send(&box, subscriber, cases[i][0]);
        (void)logs(publisher, "PUBLISH a 1\r\n", cases[i][1]);
        cr_expect_not(logs(publisher, "PUBLISH a 1\r\n", cases[i][1]), "%s", cases[i][0]);
    }
    box_client_close(&box, subscriber);
    (void)logs(publisher, "PUBLISH a 1\r\n", ":0\r\n");
    cr_expect_eq(direct_messages(), 2 * COUNT_OF(cases) + 1);
    box_client_close(&box, publisher);
}

Test(trials, a_message_waits_for_earlier_writes_without_the_log, .init = begin, .fini = end) {
    struct box_client *publisher = replica_box_client(&box, leader);
    struct box_client *writer = replica_box_client(&box, leader);
    for (int mode = REPLICA_READ_LEASE; mode <= REPLICA_READ_INDEX; mode++) {
        box.replicas[leader]->config.read_mode = (enum replica_read_mode)mode;
        uint64_t before = direct_messages();
        box.starved[1] = box.starved[2] = box.starved[3] = true;
        box_client_send(&box, writer, "SET k v\r\n");
        box_client_send(&box, publisher, "PUBLISH a 1\r\nPUBLISH a 2\r\n");
        replica_box_run(&box, 200L * MILLISECOND);
        cr_expect_eq(direct_messages(), before);
        memset(box.starved, 0, sizeof(box.starved));
        cr_expect(box_client_expect(&box, publisher, ":0\r\n:0\r\n"));
        cr_expect(box_client_expect(&box, writer, "+OK\r\n"));
        cr_expect_eq(direct_messages(), before + 2);
    }
    box_client_close(&box, publisher);
    box_client_close(&box, writer);
}

/* The DEL seems to change nothing, so it waits for a read index before it goes into the log. */
Test(trials, a_message_follows_a_write_that_waits_for_a_read_index, .init = begin, .fini = end) {
    uint32_t follower = leader % 3 + 1;
    struct box_client *writer = replica_box_client(&box, leader);
    struct box_client *deleter = replica_box_client(&box, follower);
    struct box_client *publisher = replica_box_client(&box, follower);
    box.starved[follower] = true;
    cr_assert(logs(writer, "SET k v\r\n", "+OK\r\n"));
    box_client_send(&box, deleter, "DEL k\r\n");
    box_client_send(&box, publisher, "MULTI\r\nPUBLISH a 1\r\nEXISTS k\r\nEXEC\r\n");
    replica_box_run(&box, 10L * MILLISECOND);
    box.starved[follower] = false;
    cr_expect(box_client_expect(&box, publisher, QUEUED_2 "*2\r\n:0\r\n:0\r\n"));
    box_client_close(&box, writer);
    box_client_close(&box, deleter);
    box_client_close(&box, publisher);
}

/* The outbox keeps so many receivers as one list. */
Test(trials, one_distant_receiver_among_many_needs_the_log, .init = begin, .fini = end) {
    enum { NEAR = 3000 };
    static struct box_client *near[NEAR];
    struct box_client *publisher = replica_box_client(&box, leader);
    struct box_client *far = replica_box_client(&box, leader % 3 + 1);
    for (size_t i = 0; i < NEAR; i++) {
        near[i] = replica_box_client(&box, leader);
        box_client_send(&box, near[i], SUBSCRIBE);
    }
    cr_assert(box_client_expect(&box, near[NEAR - 1], SUBSCRIBED));
    cr_expect_not(logs(publisher, "PUBLISH a 1\r\n", ":3000\r\n"));
    cr_assert(logs(far, SUBSCRIBE, SUBSCRIBED));
    cr_expect(logs(publisher, "PUBLISH a 2\r\n", ":3001\r\n"));
    cr_expect(box_client_expect(&box, far, MESSAGE("2")));
    cr_expect(box_client_expect(&box, near[NEAR - 1], MESSAGE("1") MESSAGE("2")));
    for (size_t i = 0; i < NEAR; i++)
        box_client_close(&box, near[i]);
    box_client_close(&box, publisher);
    box_client_close(&box, far);
}

static void check_deposed_leader(void (*configure)(struct replica_config *config)) {
    replica_box_init(&box, 3);
    box.configure = configure;
    leader = replica_box_start(&box);
    struct box_client *publisher = replica_box_client(&box, leader);
    struct box_client *far = replica_box_client(&box, leader % 3 + 1);
    box.cut[leader] = true;
    struct replica *deposed = box.replicas[leader];
    while (raft_has_lease(replica_raft(deposed), box.now_us))
        replica_box_run(&box, MILLISECOND);
    cr_assert_eq(raft_role(replica_raft(deposed)), RAFT_LEADER);
    box_client_send(&box, publisher, "PUBLISH b 0\r\n");
    cr_expect_eq(direct_messages(), 0);
    box_client_send(&box, far, SUBSCRIBE);
    cr_assert(box_client_expect(&box, far, SUBSCRIBED));
    box_client_send(&box, publisher, "PUBLISH a 1\r\n");
    box.cut[leader] = false;
    cr_expect(box_client_expect(&box, publisher, ":0\r\n:1\r\n"));
    cr_expect(box_client_expect(&box, far, MESSAGE("1")));
    box_client_close(&box, publisher);
    box_client_close(&box, far);
    replica_box_clear(&box);
}

Test(trials, a_deposed_leader_logs_its_message) {
    check_deposed_leader(NULL);
    check_deposed_leader(read_locally);
}
