/* ONCE: a resent command runs once, and a refusal that may pass does not use up its token. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/node_internal.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/allowance.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, SECOND = 1000 * MS };

#define TWICE(text) text text
#define OK "+OK\r\n"
#define QUEUED "+QUEUED\r\n"
#define NO_TOKEN(requests, replies) requests "EXISTS t\r\n", replies ":0\r\n"
#define FULL "-" REPLY_NO_MEMORY "\r\n"
#define WRONG_TYPE "-" REPLY_WRONG_TYPE "\r\n"
#define OTHER_DATA "-ERR the token of ONCE is a key with other data: not executed\r\n"
#define OTHER_REQUEST                                                                              \
    "-ERR the token of ONCE was used with another command, other arguments, another user or "      \
    "another protocol: not executed\r\n"
#define CANNOT_RUN(name)                                                                           \
    "-ERR ONCE cannot run '" name "': it takes scripts and commands on keys or channels, except "  \
    "search queries\r\n"
#define CANNOT_WAIT(name)                                                                          \
    "-ERR ONCE cannot wait in '" name "': use the form of the command that does not block\r\n"
#define BAD_TIME "-ERR invalid expire time in 'once' command\r\n"
#define COUNT "\"return redis.call('INCR', 'n')\" 0\r\n"
#define COUNT_SHA "22c5a5ca7ff231a047f64703c47b6d3eff32763a"
#define LIBRARY                                                                                    \
    "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return "               \
    "redis.call('INCR', 'n') end)\"\r\n"

static struct replica_box box;
static uint32_t leader, follower;

static void expect_on(uint32_t node, const char *requests, const char *replies) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, requests);
    cr_expect(box_client_expect(&box, client, replies), "node %u: %s", node, requests);
    box_client_close(&box, client);
}

static void begin(void) {
    leader = replica_box_begin(&box, 3);
    follower = leader % 3 + 1;
    replica_box_run(&box, SECOND);
}

static void end(void) {
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= box.count; node++) {
        replica_check(box.replicas[node]);
        cr_expect_eq(replica_digest(box.replicas[node]), replica_digest(box.replicas[leader]));
        cr_expect_eq(replica_full_digest(box.replicas[node]),
                     replica_full_digest(box.replicas[leader]));
    }
    replica_box_clear(&box);
}

TestSuite(once, .init = begin, .fini = end);

struct exchange {
    const char *requests, *replies;
};

static void run_cases(const struct exchange *cases, size_t count) {
    for (size_t i = 0; i < count; i++) {
        expect_on(leader, "FLUSHALL\r\nSCRIPT FLUSH\r\n", OK OK);
        expect_on(i % 2 == 0 ? leader : follower, cases[i].requests, cases[i].replies);
    }
}

Test(once, returns_the_first_reply) {
    static const struct exchange cases[] = {
        {TWICE("ONCE t INCR n\r\n") "ONCE u INCR n\r\nTTL t\r\n", ":1\r\n:1\r\n:2\r\n:300\r\n"},
        {"ONCE t ex 9 INCR n\r\nonce t EX 99 incr n\r\nTTL t\r\n", ":1\r\n:1\r\n:9\r\n"},
        {"RPUSH q a b\r\n" TWICE("ONCE t LPOP q\r\n") "LLEN q\r\n",
         ":2\r\n" TWICE("$1\r\na\r\n") ":1\r\n"},
        {"ONCE t LPOP q\r\nRPUSH q a\r\nONCE t LPOP q\r\n", "$-1\r\n:1\r\n$-1\r\n"},
        {"ONCE t GET k\r\nSET k 1\r\nONCE t GET k\r\n", "$-1\r\n" OK "$-1\r\n"},
        {"SADD n a\r\nONCE t INCR n\r\nDEL n\r\nONCE t INCR n\r\n",
         ":1\r\n" WRONG_TYPE ":1\r\n" WRONG_TYPE},
        {"ONCE t FLUSHALL\r\nSET k 1\r\nONCE t FLUSHALL\r\nEXISTS k\r\n", OK OK OK ":1\r\n"},
        {"SET k 1\r\n" TWICE("ONCE t SWAPDB 0 1\r\n") "EXISTS k\r\n", OK OK OK ":0\r\n"},
        {TWICE("ONCE t XGROUP CREATE block block $ MKSTREAM\r\n")
             TWICE("ONCE u XREADGROUP GROUP block block STREAMS block >\r\n"),
         OK OK "*-1\r\n*-1\r\n"},
        {TWICE("ONCE t SET k t\r\n"), OK OK},
        {"MULTI\r\n" TWICE("ONCE t INCR n\r\n") "INCR n\r\nEXEC\r\n",
         OK QUEUED QUEUED QUEUED "*3\r\n:1\r\n:1\r\n:2\r\n"},
        {TWICE("ONCE t EVAL " COUNT) "ONCE t EVALSHA " COUNT_SHA " 0\r\n", ":1\r\n:1\r\n:1\r\n"},
        {"ONCE t EVAL " COUNT "SCRIPT FLUSH\r\nONCE t EVALSHA " COUNT_SHA " 0\r\n",
         ":1\r\n" OK ":1\r\n"},
        {TWICE("ONCE t EVAL \"redis.call('SADD', 't', 1) return redis.call('INCR', 'n')\" 0\r\n"),
         ":1\r\n:1\r\n"},
        {TWICE("ONCE t EVAL \"return redis.error_reply('NO ' .. redis.call('DBSIZE'))\" 0\r\n"),
         TWICE("-NO 0\r\n")},
        /* A refusal after a write is final. */
        {TWICE("ONCE t EVAL \"redis.call('INCR', 'n') redis.pcall('no') return {err = 'OOM x'}\" "
               "0\r\n") "GET n\r\n",
         TWICE("-OOM x\r\n") "$1\r\n1\r\n"},
    };
    run_cases(cases, COUNT_OF(cases));
}

Test(once, stores_no_refusal) {
    static const struct exchange cases[] = {
        {"ONCE t EVALSHA " COUNT_SHA " 0\r\nONCE t EVAL " COUNT,
         "-NOSCRIPT No matching script. Please use EVAL.\r\n:1\r\n"},
        {"ONCE t FCALL f 0\r\n" LIBRARY TWICE("ONCE t FCALL f 0\r\n"),
         "-ERR Function not found\r\n$1\r\nl\r\n:1\r\n:1\r\n"},
        {NO_TOKEN("ONCE t EVAL \"return redis.pcall('no')\" 0\r\n",
                  "-ERR Unknown Redis command called from script\r\n")},
        {NO_TOKEN("ONCE t INCR\r\n", "-ERR wrong number of arguments for 'incr' command\r\n")},
        {NO_TOKEN("ONCE t no a\r\n",
                  "-ERR unknown command 'no', with args beginning with: 'a' \r\n")},
        {NO_TOKEN("ONCE t EX\r\nONCE t EX 5\r\n", TWICE("-ERR syntax error\r\n"))},
        {NO_TOKEN("ONCE t EX 0 INCR n\r\nONCE t EX 2147483648 INCR n\r\n", TWICE(BAD_TIME))},
        {NO_TOKEN("ONCE t MULTI\r\nONCE t ONCE u INCR n\r\nONCE t SUBSCRIBE c\r\n",
                  CANNOT_RUN("multi") CANNOT_RUN("once") CANNOT_RUN("subscribe"))},
        {NO_TOKEN("ONCE t FT.SEARCH i *\r\nONCE t OBJECT IDLETIME k\r\n",
                  CANNOT_RUN("ft.search") CANNOT_RUN("object|idletime"))},
        {NO_TOKEN("ONCE t BLPOP q 0\r\nONCE t XREAD BLOCK 0 STREAMS s $\r\n",
                  CANNOT_WAIT("blpop") CANNOT_WAIT("xread"))},
        {NO_TOKEN("ONCE t RENAME k t\r\nONCE t EVAL x 1 t\r\n",
                  TWICE("-ERR the token of ONCE cannot be a key of its command\r\n"))},
        {NO_TOKEN("EVAL \"return redis.pcall('ONCE', 't', 'INCR', 'n')\" 0\r\n",
                  "-ERR This Redis command is not allowed from script\r\n")},
        {"ONCE t INCR n\r\nONCE t INCR m\r\nONCE t DECR n\r\nEXISTS m\r\n",
         ":1\r\n" TWICE(OTHER_REQUEST) ":0\r\n"},
        {"ONCE t MSET a bc\r\nONCE t MSET ab c\r\n", OK OTHER_REQUEST},
        {"SET t 1\r\nSADD u 1\r\nONCE t INCR n\r\nONCE u INCR n\r\n",
         OK ":1\r\n" TWICE(OTHER_DATA)},
        {"ONCE t INCR n\r\nAPPEND t \"+OK\\r\\n\"\r\nONCE t INCR n\r\n",
         ":1\r\n:30\r\n" OTHER_DATA},
    };
    run_cases(cases, COUNT_OF(cases));
}

/* Tokens are in snapshots and backups, so a resend may reach a later release. */
Test(once, keeps_the_format_of_tokens) {
    expect_on(
        leader, "ONCE t INCRBY n 5\r\nGET t\r\nONCE u EVAL " COUNT "GET u\r\n",
        ":5\r\n$25\r\nonce:4381324e4835e6c3:5\r\n\r\n:6\r\n$25\r\nonce:14392ff6183de049:6\r\n\r\n");
}

Test(once, publishes_once) {
    struct box_client *subscriber = replica_box_client(&box, follower);
    box_client_send(&box, subscriber, "SUBSCRIBE c\r\n");
    cr_expect(box_client_expect(&box, subscriber, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"));
    expect_on(leader, TWICE("ONCE t PUBLISH c m\r\n"), ":1\r\n:1\r\n");
    expect_on(
        leader,
        TWICE("ONCE u EVAL \"redis.call('PUBLISH', 'c', 'm') return redis.pcall('no')\" 0\r\n"),
        TWICE("-ERR Unknown Redis command called from script\r\n"));
    replica_box_run(&box, SECOND);
    cr_expect(box_client_expect(&box, subscriber,
                                TWICE("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n")));
    box_client_close(&box, subscriber);
}

Test(once, keeps_the_pop_of_a_client_that_has_left) {
    expect_on(leader, "RPUSH q a b\r\n", ":2\r\n");
    struct box_client *client = replica_box_client(&box, follower);
    box_client_send(&box, client, "ONCE t LPOP q\r\n");
    replica_box_run(&box, 1);
    cr_assert_eq(client->replies.size, 0);
    box_client_close(&box, client);
    replica_box_run(&box, SECOND);
    expect_on(leader, "EXISTS t\r\nONCE t LPOP q\r\nLRANGE q 0 -1\r\n",
              ":1\r\n$1\r\na\r\n*1\r\n$1\r\nb\r\n");
}

#define HOG(token) "ONCE " token " EVAL \"redis.call('INCR', 'n') return ('x'):rep(2e9)\" 0\r\n"

Test(once, rolls_a_stopped_script_back_and_knows_it_under_another_token) {
    expect_on(follower, HOG("t") HOG("u") "DBSIZE\r\n",
              "-ERR the script was stopped: it wants more than lua-memory; it wrote nothing\r\n"
              "-ERR this script was recently stopped by lua-memory after it had written, and is "
              "refused for a while: not executed\r\n:0\r\n");
    cr_expect_eq(replica_statistics(box.replicas[leader])->rollbacks, 1);
    expect_on(follower, "ONCE t EVAL " COUNT, ":1\r\n");
}

Test(once, answers_resends_while_writes_are_refused) {
    expect_on(leader, "ONCE t INCR n\r\n", ":1\r\n");
    replica_restrict(box.replicas[leader], RESTRICT_WRITES, true);
    expect_on(leader, "ONCE t INCR n\r\nONCE u INCR n\r\n", ":1\r\n-" REPLY_NO_REPLICAS "\r\n");
    replica_restrict(box.replicas[leader], RESTRICT_WRITES, false);
    expect_on(leader, "ONCE u INCR n\r\n", ":2\r\n");
}

Test(once, obeys_command_budget) {
    expect_on(leader, "SETRANGE s 4000 x\r\nRAFT SET command-budget 1000000\r\n", ":4001\r\n" OK);
    expect_on(leader, "ONCE t LCS s s LEN\r\nEXISTS t\r\n",
              "-ERR the command was refused: it needs more work than command-budget\r\n:0\r\n");
}

/* Reports until the replies are there: each deferral needs a new measurement. */
static void expect_with_room(int64_t room_bytes, const char *requests, const char *replies) {
    struct replica_memory memory = {room_bytes, 100000, false, .has_eviction = true};
    struct box_client *client = replica_box_client(&box, follower);
    replica_report_memory(box.replicas[follower], &memory);
    box_client_send(&box, client, requests);
    for (int i = 0; i < 20; i++) {
        replica_box_run(&box, 100 * MS);
        replica_report_memory(box.replicas[follower], &memory);
    }
    cr_expect(box_client_expect(&box, client, replies), "%s", requests);
    box_client_close(&box, client);
}

Test(once, takes_a_token_above_maxmemory_only_to_remove_data) {
    expect_on(leader, "ONCE old INCR n\r\nRPUSH q a b\r\n", ":1\r\n:2\r\n");
    expect_with_room(-1000000,
                     "ONCE old INCR n\r\nONCE t INCR n\r\nONCE t GET n\r\nONCE t LPOP none\r\n"
                     "ONCE t PUBLISH c m\r\nONCE t EVAL \"return 1\" 0\r\n" TWICE(
                         "ONCE t LPOP q\r\n") "LLEN q\r\n",
                     ":1\r\n" FULL FULL FULL FULL FULL TWICE("$1\r\na\r\n") ":1\r\n");
    expect_with_room(-1000000, "MULTI\r\nONCE u INCR n\r\nLPOP q\r\nEXEC\r\nLLEN q\r\n",
                     OK QUEUED QUEUED
                     "-EXECABORT Transaction discarded because of: " REPLY_NO_MEMORY "\r\n:1\r\n");
    cr_expect_eq(replica_statistics(box.replicas[leader])->rollbacks, 0);
}

Test(once, refuses_a_reply_that_exceeds_maxmemory) {
    expect_on(leader, "SETRANGE s 999999 x\r\n", ":1000000\r\n");
    expect_with_room(1000, "ONCE t GET s\r\nONCE t STRLEN s\r\n",
                     "-" REPLY_TOO_LARGE "\r\n:1000000\r\n");
}
