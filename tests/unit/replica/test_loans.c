/* test_loans.c: an element finally leaves its key only through a record of its client's node. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/session_internal.h"
#include "storages/core/keyspace/loans.h"
#include "tests/unit/fixtures/replica_box.h"

static const uint64_t MS = 1000;

static struct replica_box box;
static uint32_t leader, follower;
static struct box_client *producer; /* on the leader */
static struct box_client *workers[3];

static void begin(void) {
    leader = replica_box_begin(&box, 3);
    follower = leader % 3 + 1;
    producer = replica_box_client(&box, leader);
    for (size_t i = 0; i < COUNT_OF(workers); i++)
        workers[i] = replica_box_client(&box, follower);
    replica_box_run(&box, 300 * MS);
}

static void leave(struct box_client **client) {
    if (*client != NULL) box_client_close(&box, *client);
    *client = NULL;
}

static void end(void) {
    leave(&producer);
    for (size_t i = 0; i < COUNT_OF(workers); i++)
        leave(&workers[i]);
    replica_box_clear(&box);
}

TestSuite(loans, .init = begin, .fini = end);

/* The replies so far, with a space for each line end. */
static const char *take_replies(struct box_client *client) {
    static char text[256];
    size_t size = 0;
    for (size_t i = 0; i + 2 < client->replies.size && size + 1 < sizeof(text); i++)
        if (client->replies.data[i] != '\r')
            text[size++] = client->replies.data[i] == '\n' ? ' ' : client->replies.data[i];
    text[size] = '\0';
    client->replies.size = 0;
    return text;
}

static const char *ask(struct box_client *client, const char *request) {
    box_client_send(&box, client, request);
    for (int i = 0; i < 10; i++)
        replica_box_run(&box, MS);
    return take_replies(client);
}

#define EXPECT(got, expected)                                                                      \
    do {                                                                                           \
        const char *text = (got);                                                                  \
        cr_expect_str_eq(text, (expected), "expected: %s\ngot: %s", (expected), text);             \
    } while (0)

static uint32_t loans_on(uint32_t node) {
    return loans_count(storages_loans(replica_storages(box.replicas[node])));
}

/* The follower hears nothing of the push. */
static void lend(const char *pop, uint32_t count, const char *push) {
    for (uint32_t i = 0; i < count; i++)
        EXPECT(ask(workers[i], pop), "");
    box.cut[follower] = true;
    (void)ask(producer, push);
    cr_assert_eq(loans_on(leader), count, "%s", pop);
}

static void reconnect(void) {
    box.cut[follower] = false;
    replica_box_run(&box, 500 * MS);
}

#define LIST "LRANGE k 0 -1\r\n"
#define ABCD "*4 $1 a $1 b $1 c $1 d"

Test(loans, return_in_order_when_their_node_is_unreachable) {
    static const char push[] = "RPUSH k a b c d\r\n", add[] = "ZADD k 1 a 2 b 3 c 4 d\r\n";
    static const char scores[] = "ZRANGE k 1 4 BYSCORE\r\n";
    static const struct {
        const char *pop;
        uint32_t workers;
        const char *push, *read;
    } cases[] = {
        {"BLPOP none k 0\r\n", 3, push, LIST},
        {"BRPOP k 0\r\n", 3, push, LIST},
        {"BLMPOP 0 1 k LEFT COUNT 2\r\n", 2, push, LIST},
        {"BLMPOP 0 1 k RIGHT COUNT 3\r\n", 2, push, LIST},
        {"BZPOPMIN k 0\r\n", 3, add, scores},
        {"BZPOPMAX k 0\r\n", 3, add, scores},
        {"BZMPOP 0 1 k MIN COUNT 3\r\n", 2, add, scores},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        lend(cases[i].pop, cases[i].workers, cases[i].push);
        replica_box_run(&box, 250 * MS);
        EXPECT(ask(producer, cases[i].read), ABCD);
        reconnect();
        for (uint32_t k = 0; k < cases[i].workers; k++)
            cr_expect_eq(take_replies(workers[k])[0], '*', "%s", cases[i].pop);
        cr_expect_eq(loans_on(leader), 0);
        (void)ask(producer, "DEL k\r\n");
    }
}

Test(loans, cost_a_commit_only_across_nodes) {
    struct box_client *neighbour = workers[1];
    struct box_client *const pushers[] = {neighbour, producer};
    for (uint64_t i = 0; i < COUNT_OF(pushers); i++) {
        EXPECT(ask(workers[0], "BLPOP k 0\r\n"), "");
        uint64_t index = replica_applied_index(box.replicas[leader]);
        EXPECT(ask(pushers[i], "RPUSH k a\r\nLLEN k\r\nDEL k\r\n"), ":1 :0 :0");
        EXPECT(take_replies(workers[0]), "*2 $1 k $1 a");
        cr_expect_eq(replica_applied_index(box.replicas[leader]), index + 1 + i);
    }
}

Test(loans, follow_their_key) {
    static const struct {
        const char *push, *change, *read, *expected;
    } cases[] = {
        {"MULTI\r\nRPUSH k a\r\nEXPIRE k 100\r\nEXEC\r\n", "", "TTL k\r\n", ":100"},
        {"MULTI\r\nRPUSH k a\r\nEXPIREAT k 9000000000\r\nEXEC\r\n", "", "EXPIRETIME k\r\n",
         ":9000000000"},
        {"MULTI\r\nRPUSH k a\r\nPEXPIRE k 50\r\nEXEC\r\n", "", "EXISTS k\r\n", ":0"},
        {"MULTI\r\nRPUSH k a\r\nEXPIRE k 100\r\nEXEC\r\n", "RPUSH k b\r\n", "TTL k\r\n" LIST,
         ":-1 *2 $1 a $1 b"},
        {"RPUSH k a\r\n", "FLUSHALL\r\n", "EXISTS k\r\n", ":0"},
        {"RPUSH k a\r\n", "SWAPDB 0 1\r\n", "EXISTS k\r\nSWAPDB 0 1\r\n" LIST, ":0 +OK *1 $1 a"},
        {"RPUSH k a\r\n", "SET k text\r\n", "GET k\r\n", "$4 text"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        lend("BLPOP k 0\r\n", 1, cases[i].push);
        (void)ask(producer, cases[i].change);
        replica_box_run(&box, 250 * MS);
        EXPECT(ask(producer, cases[i].read), cases[i].expected);
        (void)ask(producer, "DEL k\r\n");
        leave(&workers[0]);
        workers[0] = replica_box_client(&box, follower);
        reconnect();
    }
}

Test(loans, are_still_taken_after_a_flush_and_after_the_timeout) {
    lend("BLPOP k 0.05\r\n", 1, "RPUSH k a\r\nFLUSHALL\r\n");
    replica_box_run(&box, 50 * MS);
    reconnect();
    EXPECT(take_replies(workers[0]), "*2 $1 k $1 a");
}

Test(loans, leave_a_client_its_timeout_when_they_return) {
    lend("BLPOP k 0.05\r\n", 1, "RPUSH k a\r\n");
    replica_box_run(&box, 250 * MS);
    reconnect();
    EXPECT(take_replies(workers[0]), "*-1");
    EXPECT(ask(producer, LIST), "*1 $1 a");
}

Test(loans, go_to_the_next_client) {
    struct box_client *next = replica_box_client(&box, leader);
    EXPECT(ask(workers[0], "BLPOP k 0\r\n"), "");
    EXPECT(ask(next, "BLPOP k 0\r\n"), "");
    box.cut[follower] = true;
    EXPECT(ask(producer, "RPUSH k a\r\n"), ":1");
    EXPECT(take_replies(next), "");
    replica_box_run(&box, 250 * MS);
    EXPECT(take_replies(next), "*2 $1 k $1 a");
    reconnect();
    EXPECT(take_replies(workers[0]), "");
    EXPECT(ask(producer, "RPUSH k b\r\n"), ":1");
    EXPECT(take_replies(workers[0]), "*2 $1 k $1 b");
    leave(&next);
}

Test(loans, return_in_order_when_their_clients_leave) {
    lend("BLPOP k 0\r\n", 3, "RPUSH k a b c d\r\n");
    for (size_t i = 0; i < COUNT_OF(workers); i++)
        replica_client_departs(box.replicas[follower], workers[i]->session, DEPARTURE_HUNG_UP);
    reconnect();
    EXPECT(ask(producer, LIST), ABCD);
    cr_expect_eq(replica_statistics(box.replicas[follower])->given_back, 0);
}

Test(loans, survive_in_a_snapshot) {
    static char push[100 * 1000];
    (void)snprintf(push, sizeof(push), "*3\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n$50000\r\n%50000s\r\n", "");
    lend("BLPOP k 0\r\n", 1, push);
    uint32_t other = 6 - leader - follower;
    replica_box_run(&box, 50 * MS);
    cr_assert_eq(loans_on(other), 1);
    cr_assert(replica_box_snapshot(&box, other));
    replica_box_kill(&box, other);
    replica_box_boot(&box, other);
    replica_box_run(&box, 3000 * MS);
    struct box_client *reader = replica_box_client(&box, other);
    box_client_send(&box, reader, "LINDEX k 0\r\n");
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(reader->replies.size, strlen("$50000\r\n\r\n") + 50000);
    cr_expect_eq(replica_digest(box.replicas[other]), replica_digest(box.replicas[leader]));
    leave(&reader);
}

static bool drops_forwards(uint32_t from, struct replica_packet *packet) {
    if (from != follower || packet->head.data[0] != PACKET_FORWARD) return false;
    replica_packet_destroy(packet);
    return true;
}

/* The node has applied the loan, and its RECORD_TAKE is in flight. */
static void seal_take(void) {
    EXPECT(ask(workers[0], "BLPOP k 0\r\n"), "");
    EXPECT(ask(workers[1], "BLPOP other 0\r\n"), "");
    box.delays = drops_forwards;
    EXPECT(ask(producer, "RPUSH k a\r\n"), ":1");
    cr_assert_eq(box.replicas[follower]->proposer.inflight_count, 1);
    EXPECT(take_replies(workers[0]), "");
}

Test(loans, are_put_back_if_the_client_leaves_after_the_take_is_sealed) {
    seal_take();
    leave(&workers[0]);
    box.delays = NULL;
    replica_box_run(&box, 2000 * MS);
    EXPECT(ask(producer, LIST), "*1 $1 a");
    cr_expect_eq(replica_statistics(box.replicas[follower])->given_back, 1);
}

Test(loans, make_the_outcome_unknown_only_where_a_take_may_be_in_a_log) {
    seal_take();
    box.cut[follower] = true;
    replica_box_run(&box, 12000 * MS);
    EXPECT(take_replies(workers[0]), "-" UNKNOWN_IN_TIME);
    EXPECT(take_replies(workers[1]), "-" REPLICA_GIVEN_UP);
    box.delays = NULL;
    reconnect();
    EXPECT(ask(producer, LIST), "*1 $1 a");
}

/* --- pops that do not block ------------------------------------------------------------------- */

static void leave_during_an_election(const char *push, const char *pop, const char *read,
                                     uint32_t variant) {
    enum { IS_SEALED = 1, IS_REPLICATED = 2, IS_CLOSED = 4 };
    EXPECT(ask(producer, push), ":4");
    replica_box_run(&box, 100 * MS);
    leave(&producer);
    if (variant & IS_REPLICATED) { /* Only the follower lacks the entry. */
        box.starved[follower] = true;
        EXPECT(ask(workers[0], pop), "");
    }
    replica_box_kill(&box, leader);
    box.starved[follower] = false;
    if (!(variant & IS_SEALED)) replica_box_run(&box, 20 * MS);
    if (!(variant & IS_REPLICATED)) box_client_send(&box, workers[0], pop);
    replica_turn_end(box.replicas[follower], replica_box_moment(&box, follower));
    replica_client_departs(box.replicas[follower], workers[0]->session, DEPARTURE_INPUT_ENDED);
    if (variant & IS_CLOSED) leave(&workers[0]);
    replica_box_run(&box, 2000 * MS);
    const char *rest = ask(workers[1], read);
    cr_expect_str_eq(rest, ABCD, "variant %u of %s: %s", variant, pop, rest);
    if (workers[0] == NULL) return;
    EXPECT(take_replies(workers[0]), "");
    cr_expect(session_may_end(workers[0]->session));
}

Test(loans, a_pop_whose_client_leaves_during_an_election_takes_nothing) {
    static const char *const cases[][3] = {
        {"RPUSH k a b c d\r\n", "RPOP k\r\n", LIST},
        {"RPUSH k a b c d\r\n", "LPOP k 2\r\nLMPOP 1 k LEFT\r\nINCR n\r\n", LIST},
        {"ZADD k 1 a 2 b 3 c 4 d\r\n", "ZPOPMIN k\r\n", "ZRANGE k 0 -1\r\n"},
        {"SADD k a b c d\r\n", "SPOP k\r\n", "SORT k ALPHA\r\n"},
    };
    static const uint32_t variants[] = {0, 1, 3, 4, 5, 7};
    for (size_t i = 0; i < COUNT_OF(cases) * COUNT_OF(variants); i++) {
        const char *const *row = cases[i % COUNT_OF(cases)];
        leave_during_an_election(row[0], row[1], row[2], variants[i / COUNT_OF(cases)]);
        end();
        begin();
    }
}

/* The node finds the list empty, so the pop waits for the election outside the log. */
Test(loans, a_poll_whose_client_leaves_during_an_election_takes_nothing) {
    leave(&producer);
    replica_box_kill(&box, leader);
    box_client_send(&box, workers[0], "RPOP k\r\n");
    box_client_send(&box, workers[1], "RPUSH k a\r\n");
    replica_client_departs(box.replicas[follower], workers[0]->session, DEPARTURE_INPUT_ENDED);
    replica_box_run(&box, 2000 * MS);
    EXPECT(ask(workers[1], LIST), ":1 *1 $1 a");
}

Test(loans, a_pop_runs_for_a_client_that_stays_or_wants_no_reply) {
    EXPECT(ask(producer, "RPUSH k a b c d\r\n"), ":4");
    leave(&producer);
    replica_client_departs(box.replicas[follower], workers[2]->session, DEPARTURE_HUNG_UP);
    EXPECT(ask(workers[2], "LPOP k\r\n"), "$1 a");
    replica_box_kill(&box, leader);
    box_client_send(&box, workers[0], "LPOP k\r\n");
    workers[1]->session->reply_mode = SESSION_REPLY_OFF;
    box_client_send(&box, workers[1], "RPOP k\r\n");
    replica_client_departs(box.replicas[follower], workers[1]->session, DEPARTURE_INPUT_ENDED);
    replica_box_run(&box, 2000 * MS);
    EXPECT(ask(workers[0], LIST), "$1 b *1 $1 c");
}
