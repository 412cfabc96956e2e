/* test_cluster_mode.c: the setting cluster-enabled on three replicas: its rules, and switching it
 * with commands in flight, through leader changes and snapshots.
 * tests/cluster/cluster_mode/test_cluster_replies.py compares the rules with Redis's. */
#include <criterion/criterion.h>

#include "base/number.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/fixtures/replica_box.h"

enum { NODES = 3, SECOND = 1000 * 1000, MS = 1000 };

#define ON "RAFT SET cluster-enabled 1\r\n"
#define OFF "RAFT SET cluster-enabled 0\r\n"
#define OK "+OK\r\n"
#define QUEUED "+QUEUED\r\n"
#define CROSSSLOT "-CROSSSLOT Keys in request don't hash to the same slot\r\n"
#define OTHER_DATABASE "-" REPLY_OTHER_DATABASE "\r\n"
#define REFUSED "-ERR cluster-enabled can't be turned on: "

static struct replica_box box;
static uint32_t leader, follower;
static struct box_client *admin; /* on the leader */

/* The server's, which a redirection of blocked clients uses. */
static const struct command client_commands[] = {
    {.id = 720,
     .name = "client",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL},
    {.id = 733,
     .name = "client|unblock",
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family client_family = {client_commands, COUNT_OF(client_commands)};

static void begin_at(uint32_t level) {
    replica_box_init(&box, NODES);
    command_registry_add(box.registry, &client_family);
    if (level >= LEVEL_FLOOR) box.protocol = level;
    box.segment_size = 4096;
    replica_box_start(&box);
    replica_box_run(&box, SECOND);
    if (level < LEVEL_FLOOR) replica_box_lower_level(&box, level);
    leader = replica_box_leader(&box);
    follower = leader % NODES + 1;
    admin = replica_box_client(&box, leader);
}

static void begin(void) {
    begin_at(LEVEL_NEWEST);
}

/* test_whole_databases.c covers the later levels, at which the log allows the other databases. */
static void begin_with_one_database(void) {
    begin_at(LEVEL_OF_WHOLE_DATABASES - 1);
}

static struct storages *storages_of(uint32_t node) {
    return replica_storages(box.replicas[node]);
}

static bool is_on(uint32_t node) {
    return storages_settings(storages_of(node))->cluster_enabled != 0;
}

static void end(void) {
    if (admin != NULL) box_client_close(&box, admin);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= NODES; node++) {
        replica_check(box.replicas[node]);
        storages_check(storages_of(node));
        cr_expect_eq(storages_digest(storages_of(node)), storages_digest(storages_of(1)));
        cr_expect_eq(storages_rolling_digest(storages_of(node)),
                     storages_rolling_digest(storages_of(1)));
    }
    replica_box_clear(&box);
}

static void exchange(struct box_client *client, const char *requests, const char *replies) {
    box_client_send(&box, client, requests);
    cr_expect(box_client_expect(&box, client, replies), "%s", requests);
}

static struct box_client *connect_to(uint32_t node, uint8_t db) {
    struct box_client *client = replica_box_client(&box, node);
    client->session->db = db;
    return client;
}

/* --- rules that Redis has no counterpart for -------------------------------------------------- */

#define EIGHT_KEYS "a a a a a a a a "
#define MANY_KEYS                                                                                  \
    EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS EIGHT_KEYS

static const struct {
    uint8_t db;
    const char *requests, *replies;
} rule_cases[] = {
    {0, "MSETEX 2 a 1 b 2 EX 100\r\n", CROSSSLOT},
    {0, "MSETEX 2 {t}a a {t}b b EX 100\r\n", ":1\r\n"},
    {0, "MULTI\r\nSET a 1\r\nEXEC NX b\r\n", OK QUEUED CROSSSLOT},
    {0, "MULTI\r\nEXEC NX a IFNE b a\r\n", OK CROSSSLOT},
    {0, "MULTI\r\nSET a 1\r\nEXEC NX {a}x IFNE {a}y b\r\n", OK QUEUED "*1\r\n" OK},
    {0, "MULTI\r\nDEL " MANY_KEYS "\r\nEXEC\r\n", OK QUEUED "*1\r\n:1\r\n"},
    {0, "MULTI\r\nDEL " MANY_KEYS "\r\nSET b 1\r\nEXEC\r\n", OK QUEUED QUEUED CROSSSLOT},
    {0, "RAFT FEED CREATE feed MATCH * MAXLEN 9\r\nSET a 2\r\nXLEN feed\r\n", OK OK ":1\r\n"},
    {0, "RAFT REPLICAOF box 1 DISCARD\r\n", "-" REPLY_REPLICAOF_IN_CLUSTER "\r\n"},
    {0, "RAFT HANDOVER box 1 id 0\r\n", "-" REPLY_FAILOVER_IN_CLUSTER "\r\n"},
    {1, "SET a 1\r\nGET a\r\nWATCH a\r\n", OTHER_DATABASE OTHER_DATABASE OTHER_DATABASE},
    {1, "DBSIZE\r\nSCAN 0\r\nFLUSHDB\r\n", OTHER_DATABASE OTHER_DATABASE OTHER_DATABASE},
    {1, "EVAL return(1) 0\r\n", OTHER_DATABASE},
    {1, "RAFT FEED CREATE feed MATCH * MAXLEN 9\r\n", OTHER_DATABASE},
    {1, "PUBLISH a m\r\nSPUBLISH a m\r\nRAFT SET lfu-log-factor 9\r\n", ":0\r\n:0\r\n" OK},
};

Test(cluster_mode, applies_its_rules_on_every_node) {
    begin();
    exchange(admin, ON, OK);
    for (size_t i = 0; i < COUNT_OF(rule_cases); i++) {
        struct box_client *client = connect_to(1 + (uint32_t)i % NODES, rule_cases[i].db);
        exchange(client, rule_cases[i].requests, rule_cases[i].replies);
        box_client_close(&box, client);
    }
    end();
}

/* --- turning it on ---------------------------------------------------------------------------- */

Test(cluster_mode, is_refused_while_another_database_is_in_use) {
    begin();
    struct box_client *client = connect_to(follower, 5);
    exchange(client, "SET k 1\r\n", OK);
    exchange(admin, ON, REFUSED "database 5 has keys: move them to database 0 or delete them\r\n");
    exchange(client, "DEL k\r\nRAFT FEED CREATE feed MATCH * MAXLEN 9\r\n", ":1\r\n" OK);
    exchange(admin, ON, REFUSED "database 5 has a change feed: remove it with RAFT FEED DROP\r\n");
    exchange(client, "RAFT FEED DROP feed\r\n" ON, ":1\r\n" OK);
    box_client_close(&box, client);
    end();
}

Test(cluster_mode, unblocks_the_clients_that_it_forbids) {
    static const struct {
        uint8_t db;
        const char *request, *reply;
    } cases[] = {
        {0, "BLPOP a b 0\r\n", CROSSSLOT},
        {0, "XREAD BLOCK 0 STREAMS a b $ $\r\n", CROSSSLOT},
        {2, "BLPOP a 0\r\n", OTHER_DATABASE},
        {2, "XREAD BLOCK 0 STREAMS a $\r\n", OTHER_DATABASE},
        {0, "BLPOP {a}x a 0\r\n", "*2\r\n$1\r\na\r\n$1\r\n1\r\n"},
    };
    begin();
    struct box_client *clients[COUNT_OF(cases)];
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        clients[i] = connect_to(1 + (uint32_t)i % NODES, cases[i].db);
        box_client_send(&box, clients[i], cases[i].request);
    }
    replica_box_run(&box, SECOND);
    cr_assert_eq(waiters_count(storages_waiters(storages_of(leader))), 3);
    exchange(admin, ON "RPUSH a 1\r\n", OK ":1\r\n");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect(box_client_expect(&box, clients[i], cases[i].reply), "%s", cases[i].request);
        box_client_close(&box, clients[i]);
    }
    end();
}

/* The element was served before the switch, and returns after it. */
static void give_back_to_another_database(uint32_t level) {
    begin_at(level);
    struct box_client *gone = connect_to(follower, 2), *pusher = connect_to(leader, 2);
    box_client_send(&box, gone, "BLPOP k 0\r\n");
    replica_box_run(&box, SECOND);
    box.starved[follower] = true;
    exchange(pusher, "RPUSH k x\r\n" ON, ":1\r\n" OK);
    box_client_close(&box, gone);
    box.starved[follower] = false;
    replica_box_run(&box, SECOND);
    cr_assert_eq(replica_statistics(box.replicas[follower])->given_back, level < LEVEL_OF_LOANS);
    exchange(pusher, "LLEN k\r\n" OFF "LLEN k\r\n", OTHER_DATABASE OK ":1\r\n");
    box_client_close(&box, pusher);
    end();
}

Test(cluster_mode, keeps_an_element_that_is_given_back_to_another_database) {
    give_back_to_another_database(LEVEL_FLOOR);
    give_back_to_another_database(LEVEL_NEWEST);
}

/* --- commands in flight ----------------------------------------------------------------------- */

/* The follower parses them while the mode is off for it, and the log has them behind the switch. */
static const struct {
    uint8_t db;
    bool disconnects; /* the node has planned a subscription that does not come about */
    const char *requests, *replies;
} late_cases[] = {
    {0, false, "MSET a 1 b 1\r\n", CROSSSLOT},
    {0, false, "MGET a b\r\n", CROSSSLOT},
    {0, false, "BLPOP a b 0\r\n", CROSSSLOT},
    {0, false, "MULTI\r\nSET a 1\r\nSET b 1\r\nEXEC\r\n", OK QUEUED QUEUED CROSSSLOT},
    {0, false, "MULTI\r\nSET a 1\r\nGET b\r\nEXEC\r\n", OK QUEUED QUEUED CROSSSLOT},
    {0, false, "MULTI\r\nSET a 1\r\nEXEC NX b\r\n", OK QUEUED CROSSSLOT},
    {1, false, "SET a 1\r\n", OTHER_DATABASE},
    {1, false, "MULTI\r\nSET a 1\r\nEXEC\r\n", OK QUEUED OTHER_DATABASE},
    {0, false, "SSUBSCRIBE a b\r\nSUNSUBSCRIBE a b\r\nSSUBSCRIBE a b\r\n",
     CROSSSLOT CROSSSLOT CROSSSLOT},
    {0, true, "MULTI\r\nSUBSCRIBE c\r\nDEL a b\r\nEXEC\r\n", OK QUEUED QUEUED CROSSSLOT},
};

/* Switches while the follower receives no entries, and sends the requests to it. */
static void send_behind(const char *change, struct box_client *client, const char *requests) {
    box.starved[follower] = true;
    exchange(admin, change, OK);
    cr_assert_neq(is_on(follower), is_on(leader));
    box_client_send(&box, client, requests);
    replica_box_run(&box, 10 * MS);
    box.starved[follower] = false;
}

Test(cluster_mode, refuses_commands_that_were_parsed_before_the_switch) {
    begin_with_one_database();
    for (size_t i = 0; i < COUNT_OF(late_cases); i++) {
        struct box_client *client = connect_to(follower, late_cases[i].db);
        send_behind(ON, client, late_cases[i].requests);
        cr_expect(box_client_expect(&box, client, late_cases[i].replies), "case %zu", i);
        cr_expect_eq(client->session->ending != SESSION_STAYS, late_cases[i].disconnects);
        cr_expect(late_cases[i].disconnects || client->session->subscriptions == 0, "case %zu", i);
        cr_expect_not(storages_has_keys_from(storages_of(leader), 0), "case %zu", i);
        box_client_close(&box, client);
        exchange(admin, OFF, OK);
        replica_box_run(&box, SECOND);
    }
    end();
}

Test(cluster_mode, runs_the_split_commands_that_a_standalone_client_sent_before_the_switch) {
    begin();
    struct box_client *client = connect_to(follower, 0);
    client->session->is_standalone = true;
    send_behind(ON, client, "MGET a b\r\nMSET a 1 b 1\r\nEXISTS a b\r\nRENAME a b\r\nDEL a b\r\n");
    cr_expect(
        box_client_expect(&box, client, "*2\r\n$-1\r\n$-1\r\n" OK ":2\r\n" CROSSSLOT ":2\r\n"));
    box_client_close(&box, client);
    end();
}

Test(cluster_mode, is_not_enforced_by_a_node_that_lags_behind_its_end) {
    begin();
    exchange(admin, ON, OK);
    replica_box_run(&box, SECOND);
    struct box_client *client = connect_to(follower, 0);
    send_behind(OFF, client, "MSET a 1 b 1\r\nEXISTS a b\r\n");
    cr_expect(box_client_expect(&box, client, OK ":2\r\n"));
    exchange(client, ON "DEL a b\r\n" OFF "DEL a b\r\n", OK CROSSSLOT OK ":2\r\n");
    box_client_close(&box, client);
    end();
}

Test(cluster_mode, takes_effect_in_the_middle_of_a_transaction) {
    begin_with_one_database();
    struct box_client *client = connect_to(follower, 1);
    exchange(client, "MULTI\r\n" ON "SET a 1\r\nEXEC\r\n",
             OK QUEUED QUEUED "*2\r\n" OK OTHER_DATABASE);
    box_client_close(&box, client);
    end();
}

/* --- redirection by a node that stops ----------------------------------------------------------
 */

#define MOVED_A "-MOVED 15495 next:7000\r\n"
#define MOVED_B "-MOVED 3300 next:7000\r\n"

static void redirect(bool is_on) {
    static const struct shard_member successor = {.host = "next", .port = 7000};
    replica_redirect_clients(box.replicas[follower], is_on ? &successor : NULL,
                             replica_box_moment(&box, follower));
}

Test(cluster_mode, redirects_commands_with_keys_without_running_them) {
    begin();
    cr_expect(replica_has_led(box.replicas[leader]));
    cr_expect_not(replica_has_led(box.replicas[follower]));
    exchange(admin, ON, OK);
    replica_box_run(&box, SECOND);
    struct box_client *client = connect_to(follower, 0), *crossing = connect_to(follower, 0);
    exchange(client, "MULTI\r\nSET a 1\r\n", OK QUEUED);
    exchange(crossing, "MULTI\r\nSET a 1\r\nSET b 1\r\n", OK QUEUED QUEUED);
    box_client_send(&box, admin, "DEL b\r\n");
    redirect(true);
    cr_expect(box_client_expect(&box, admin, ":0\r\n"));
    exchange(crossing, "EXEC\r\n", CROSSSLOT);
    exchange(client, "EXEC\r\nGET b\r\nSET a 1\r\nMSET a 1 b 1\r\nDBSIZE\r\n",
             MOVED_A MOVED_B MOVED_A CROSSSLOT ":0\r\n");
    exchange(client, "MULTI\r\nSET a 1\r\nEXEC\r\nEXEC\r\nMULTI\r\nDBSIZE\r\nEXEC\r\n",
             OK MOVED_A "-EXECABORT Transaction discarded because of previous errors.\r\n"
                        "-ERR EXEC without MULTI\r\n" OK QUEUED "*1\r\n:0\r\n");
    void *owner = client->session->owner;
    client->session->owner = NULL; /* like the server's own sessions */
    box_client_send(&box, client, "INCR a\r\n");
    client->session->owner = owner;
    cr_expect(box_client_expect(&box, client, ":1\r\n"));
    redirect(false);
    exchange(client, "INCR a\r\n", ":2\r\n");
    box_client_close(&box, crossing);
    box_client_close(&box, client);
    end();
}

Test(cluster_mode, redirects_blocked_clients_unless_they_are_served_first) {
    begin();
    exchange(admin, ON, OK);
    replica_box_run(&box, SECOND);
    static const char *const cases[][2] = {
        {"BLPOP {a}1 0\r\n", "*2\r\n$4\r\n{a}1\r\n$1\r\nx\r\n"},
        {"BLMOVE {a}2 {a}3 LEFT LEFT 0\r\n", MOVED_A},
        {"XREAD BLOCK 0 STREAMS b $\r\n", MOVED_B},
        {"BLPOP a 0\r\n", MOVED_A}, /* still in flight when the redirection begins */
    };
    struct box_client *clients[COUNT_OF(cases)];
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replica_box_run(&box, 100 * MS);
        clients[i] = connect_to(follower, 0);
        exchange(clients[i], "EXISTS a\r\n", ":0\r\n");
        if (i + 1 == COUNT_OF(cases)) box_client_send(&box, admin, "RPUSH {a}1 x\r\n");
        box_client_send(&box, clients[i], cases[i][0]);
    }
    redirect(true);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect(box_client_expect(&box, clients[i], cases[i][1]), "case %zu", i);

    /* The shutdown is aborted before the log has released the client. */
    redirect(false);
    box_client_send(&box, clients[1], "BLPOP b 0\r\n");
    replica_box_run(&box, SECOND);
    redirect(true);
    redirect(false);
    cr_expect(box_client_expect(&box, clients[1], MOVED_B));
    redirect(true);
    exchange(admin, "RPUSH {a}2 x\r\nLLEN {a}2\r\n" OFF, ":1\r\n:1\r\n:1\r\n" OK);
    cr_expect_eq(waiters_count(storages_waiters(storages_of(leader))), 0);

    /* Without the mode, nothing is redirected. */
    replica_box_run(&box, SECOND);
    box_client_send(&box, clients[0], "BLPOP a 0\r\n");
    replica_box_run(&box, SECOND);
    exchange(admin, "RPUSH a x\r\n", ":1\r\n");
    cr_expect(box_client_expect(&box, clients[0], "*2\r\n$1\r\na\r\n$1\r\nx\r\n"));
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        box_client_close(&box, clients[i]);
    end();
}

Test(cluster_mode, publishes_locally_to_the_subscribers_of_one_channel) {
    begin();
    struct box_client *clients[] = {connect_to(leader, 0), connect_to(leader, 0),
                                    connect_to(follower, 0)};
    struct replica *replica = box.replicas[leader];
    replica_publish_locally(replica, BYTES("a"), BYTES("x"), replica_box_moment(&box, leader));
    exchange(clients[0], "SUBSCRIBE a\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    exchange(clients[1], "PSUBSCRIBE *\r\n", "*3\r\n$10\r\npsubscribe\r\n$1\r\n*\r\n:1\r\n");
    exchange(clients[2], "SUBSCRIBE a\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    replica_publish_locally(replica, BYTES("a"), BYTES("y"), replica_box_moment(&box, leader));
    cr_expect(box_client_expect(&box, clients[0], "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\ny\r\n"));
    replica_box_run(&box, SECOND);
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        cr_expect(i == 0 || clients[i]->replies.size == 0, "client %zu", i);
        box_client_close(&box, clients[i]);
    }
    end();
}

/* --- snapshots and leader changes ------------------------------------------------------------- */

Test(cluster_mode, reaches_a_node_through_a_snapshot) {
    begin();
    struct box_client *reader = connect_to(follower, 0);
    box_client_send(&box, reader, "XREAD BLOCK 0 STREAMS a b $ $\r\n");
    replica_box_run(&box, SECOND);
    box.starved[follower] = true;
    exchange(admin, ON, OK);
    for (int i = 0; i < 300; i++)
        exchange(admin, "SET filler 0123456789012345678901234567890123456789\r\n", OK);
    cr_assert(replica_box_snapshot(&box, leader));
    replica_box_run(&box, SECOND);
    box.starved[follower] = false;
    replica_box_run(&box, 2 * SECOND);
    cr_expect_eq(replica_statistics(box.replicas[follower])->snapshots_installed, 1);
    cr_expect(box_client_expect(&box, reader, CROSSSLOT));
    box_client_close(&box, reader);

    replica_box_kill(&box, follower);
    replica_box_boot(&box, follower);
    cr_assert(replica_box_settle(&box));
    cr_expect(is_on(follower));
    end();
}

static int64_t counter(const char *key) {
    struct buffer request = {0};
    buffer_append_format(&request, "INCRBY %s 0\r\n%c", key, 0);
    struct box_client *client = connect_to(replica_box_leader(&box), 0);
    box_client_send(&box, client, request.data);
    replica_box_run(&box, SECOND);
    int64_t value = -1;
    cr_assert_gt(client->replies.size, 3);
    cr_assert(
        number_parse_i64(bytes_of(client->replies.data + 1, client->replies.size - 3), &value));
    box_client_close(&box, client);
    buffer_clear(&request);
    return value;
}

static uint32_t occurrences(const struct buffer *text, const char *word) {
    uint32_t count = 0;
    size_t size = strlen(word);
    for (size_t at = 0; at + size <= text->size; at++)
        count += memcmp(text->data + at, word, size) == 0;
    return count;
}

struct tally {
    uint32_t sent, done, refused;
};

static void close_counting(struct box_client *client, struct tally *tally) {
    tally->done += occurrences(&client->replies, "*2\r\n");
    tally->refused += occurrences(&client->replies, CROSSSLOT);
    box_client_close(&box, client);
}

/* Every node gets transactions on two slots, writes to database 1 and switches at random. */
static void switch_at_random(uint64_t seed) {
    struct random random;
    struct tally tally = {0};
    struct box_client *writers[NODES + 1], *others[NODES + 1];
    random_init(&random, seed);
    for (uint32_t node = 1; node <= NODES; node++) {
        writers[node] = connect_to(node, 0);
        others[node] = connect_to(node, 1);
    }
    for (int step = 0; step < 600; step++) {
        static const char *const changes[] = {ON, ON, OFF, "SET k 1\r\n", "DEL k\r\n", "DEL k\r\n"};
        uint32_t node = 1 + (uint32_t)random_below(&random, NODES);
        box_client_send(&box, others[node], changes[random_below(&random, COUNT_OF(changes))]);
        node = 1 + (uint32_t)random_below(&random, NODES);
        box_client_send(&box, writers[node], "MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n");
        tally.sent++;
        replica_box_run(&box, random_below(&random, 2 * MS));
        if (step % 100 == 50) cr_assert(replica_box_snapshot(&box, replica_box_leader(&box)));
        if (step % 100 != 99) continue;
        node = replica_box_leader(&box);
        close_counting(writers[node], &tally);
        box_client_close(&box, others[node]);
        replica_box_kill(&box, node);
        replica_box_boot(&box, node);
        cr_assert(replica_box_settle(&box));
        writers[node] = connect_to(node, 0);
        others[node] = connect_to(node, 1);
    }
    replica_box_run(&box, 2 * SECOND);
    for (uint32_t node = 1; node <= NODES; node++) {
        close_counting(writers[node], &tally);
        box_client_close(&box, others[node]);
    }
    int64_t a = counter("a");
    cr_expect_eq(a, counter("b"), "seed %llu: half a transaction", (unsigned long long)seed);
    cr_expect(a >= tally.done && a <= tally.sent - tally.refused, "seed %llu",
              (unsigned long long)seed);
    cr_expect(tally.done > 20 && tally.refused > 20, "seed %llu: %u done, %u refused",
              (unsigned long long)seed, tally.done, tally.refused);
}

Test(cluster_mode, keeps_transactions_whole_through_switches_and_crashes) {
    for (uint64_t seed = 1; seed <= 5; seed++) {
        begin();
        box_client_close(&box, admin);
        admin = NULL;
        switch_at_random(seed);
        end();
    }
}
