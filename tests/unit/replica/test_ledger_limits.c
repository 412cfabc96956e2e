/* test_ledger_limits.c: the replies and messages that a ledger keeps or withholds after a move. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "resp/agent_frame.h"
#include "src/replica/node_internal.h"
#include "src/replica/replay.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/ledgers/ledgers.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000 };

static void run_local(struct command_call *call) {
    reply_ok(call->reply);
}

/* Stands for a command of the server, such as CLIENT SETNAME. */
static const struct command local_row = {.id = 991,
                                         .name = "local",
                                         .run = run_local,
                                         .arity = 1,
                                         .place = COMMAND_LOCAL,
                                         .flags = COMMAND_FOLLOWS_WRITES};

static struct replica_box box;
static uint32_t leader, first, second, user;
static struct box_client *direct, *link;
static uint64_t ledger, epoch, round_number;

static void run(void) {
    for (int i = 0; i < 20; i++)
        replica_box_run(&box, 10 * MS);
}

static void ask(const char *requests, const char *replies) {
    box_client_send(&box, direct, requests);
    cr_expect(box_client_expect(&box, direct, replies), "%s", requests);
    run();
}

static uint32_t add_user(const char *name, const char *channels) {
    char request[128];
    (void)snprintf(request, sizeof(request), "RAFT USER %s resetchannels on ~* +@all %s\r\n", name,
                   channels);
    ask(request, "+OK\r\n");
    return storages_find_user(box.replicas[leader]->storages, bytes_of_text(name))->number;
}

/* Returns the round's trailer. */
static struct agent_frame repeat_round(const char *commands) {
    char request[256];
    (void)snprintf(request, sizeof(request), "AGENT ROUND %llu %zu\r\n%s",
                   (unsigned long long)round_number, strlen(commands), commands);
    link->replies.size = 0;
    box_client_send(&box, link, request);
    run();
    struct agent_frame frame = {0};
    cr_assert_eq(agent_frame_read(buffer_bytes(&link->replies), &frame), link->replies.size);
    if (frame.ledger != 0) ledger = frame.ledger;
    return frame;
}

static struct agent_frame next_round(const char *commands) {
    round_number++;
    return repeat_round(commands);
}

/* The first write of a user opens a ledger, and has to be sent again. */
static void open_ledger(void) {
    cr_assert_eq(next_round("DEL none\r\n").consumed, 0);
}

static void disconnect(void) {
    if (link != NULL) box_client_close(&box, link);
    link = NULL;
    run();
}

static void move_to(uint32_t node) {
    disconnect();
    link = replica_box_client(&box, node);
    replica_session_log_in(box.replicas[node], link->session, user);
    char request[64];
    (void)snprintf(request, sizeof(request), "AGENT RESUME 0 %llu %llu 0\r\n",
                   (unsigned long long)ledger, (unsigned long long)epoch++);
    box_client_send(&box, link, request);
    run();
}

static void begin(void) {
    static const struct command_family family = {&local_row, 1};
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    leader = replica_box_start(&box);
    first = leader % 3 + 1;
    second = first % 3 + 1;
    direct = replica_box_client(&box, leader);
    run();
    user = add_user("guest", "&c");
    move_to(first);
    open_ledger();
}

static void end(void) {
    disconnect();
    box_client_close(&box, direct);
    run();
    for (uint32_t node = 1; node <= box.count; node++)
        cr_expect_eq(replica_full_digest(box.replicas[node]),
                     replica_full_digest(box.replicas[leader]));
    replica_box_clear(&box);
}

TestSuite(ledger_limits, .init = begin, .fini = end);

static void subscribe(void) {
    cr_assert(next_round("SUBSCRIBE c\r\n").flags & AGENT_SUBSCRIBED);
}

static void expect_refusal_after_move(uint16_t flag) {
    move_to(second);
    struct agent_frame frame = next_round("");
    cr_expect(frame.flags & flag, "flags %x", frame.flags);
    cr_expect_eq(frame.replies.size, 0);
}

static void publish_while_forbidden(void) {
    subscribe();
    disconnect();
    (void)add_user("guest", "resetchannels");
    ask("PUBLISH c hidden\r\n", ":1\r\n");
}

Test(ledger_limits, a_user_that_lost_its_channel_cannot_resume) {
    publish_while_forbidden();
    expect_refusal_after_move(AGENT_NO_LEDGER);
    disconnect();
    ask("PUBLISH c later\r\n", ":0\r\n");
}

Test(ledger_limits, a_forbidden_message_is_not_sent_when_the_channel_is_allowed_again) {
    publish_while_forbidden();
    (void)add_user("guest", "&c");
    expect_refusal_after_move(AGENT_NOT_KEPT);
}

Test(ledger_limits, a_dismissed_subscriber_cannot_resume) {
    subscribe();
    (void)add_user("guest", "resetchannels");
    disconnect();
    (void)add_user("guest", "&c");
    ask("PUBLISH c m\r\n", ":0\r\n");
    expect_refusal_after_move(AGENT_NO_LEDGER);
}

Test(ledger_limits, a_subscriber_that_switches_users_passes_its_ledger_to_the_new_one) {
    subscribe();
    uint64_t id = ledger;
    uint32_t former = user, next = add_user("next", "&c");
    replica_session_log_in(box.replicas[first], link->session, next);
    cr_assert_eq(next_round("SUBSCRIBE c\r\n").ledger, id);
    subscribe();
    user = former;
    expect_refusal_after_move(AGENT_NO_LEDGER);
    ask("PUBLISH c m\r\n", ":1\r\n");
    user = next;
    move_to(second);
    cr_expect(bytes_equal(next_round("").replies,
                          BYTES("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n")));
}

#define POPPED "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n$3\r\njob\r\n"

static void expect_pop_after_move(const char *commands, struct bytes first_replies) {
    ask("RPUSH q job next\r\n", ":2\r\n");
    cr_assert(bytes_equal(next_round(commands).replies, first_replies));
    move_to(second);
    cr_expect(bytes_equal(
        repeat_round(commands).replies,
        BYTES(POPPED "-UNKNOWN The agent has lost the only node that had this reply\r\n:1\r\n")));
    ask("LLEN q\r\n", ":1\r\n");
}

Test(ledger_limits, a_pop_is_kept_beside_a_local_command) {
    expect_pop_after_move("MULTI\r\nLPOP q\r\nLOCAL\r\nLLEN q\r\nEXEC\r\n",
                          BYTES(POPPED "+OK\r\n:1\r\n"));
}

Test(ledger_limits, a_pop_is_kept_beside_a_query) {
    ask("RAFT SET enabled-modules 31\r\n", "+OK\r\n");
    expect_pop_after_move("MULTI\r\nLPOP q\r\nVSIM v ELE a\r\nLLEN q\r\nEXEC\r\n",
                          BYTES(POPPED "*0\r\n:1\r\n"));
}

#define SCRIPT                                                                                     \
    "EVAL \"if ARGV[1] then return redis.call('INCR', 'n') end "                                   \
    "return type(redis.call('OBJECT', 'IDLETIME', 'n'))\" 0"

/* After a write, the node no longer tries the script as a read. */
Test(ledger_limits, a_logged_script_that_polls_the_nodes_repeats_its_round) {
    for (int i = 0; i < 3; i++)
        (void)next_round(SCRIPT " write\r\n");
    cr_expect(bytes_equal(next_round(SCRIPT "\r\n").replies, BYTES("$6\r\nnumber\r\n")));
    cr_expect(bytes_equal(next_round("INCR n\r\n").replies, BYTES(":4\r\n")));
}

Test(ledger_limits, a_message_for_the_leaders_own_client_is_published_once) {
    ask("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    move_to(leader);
    cr_expect(bytes_equal(next_round("PUBLISH c m\r\n").replies, BYTES(":1\r\n")));
    move_to(second);
    cr_expect(bytes_equal(repeat_round("PUBLISH c m\r\n").replies, BYTES(":1\r\n")));
    cr_expect(box_client_expect(&box, direct, "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n"));
}

Test(ledger_limits, a_blocked_link_that_has_hung_up_takes_no_loan) {
    cr_assert_eq(next_round("BLPOP k 0\r\n").flags, AGENT_BLOCKED);
    box.cut[first] = true;
    box_client_send(&box, direct, "RPUSH k a\r\n");
    cr_assert(box_client_expect(&box, direct, ":1\r\n"));
    replica_client_departs(box.replicas[first], link->session, DEPARTURE_HUNG_UP);
    box.cut[first] = false;
    run();
    disconnect();
    ask("LLEN k\r\n", ":1\r\n");
}

static bool drops_forwards(uint32_t from, struct replica_packet *packet) {
    if (from != first || packet->head.data[0] != PACKET_FORWARD) return false;
    replica_packet_destroy(packet);
    return true;
}

Test(ledger_limits, a_loan_is_put_back_if_its_link_hangs_up_while_the_take_is_in_flight) {
    cr_assert_eq(next_round("BLPOP k 0\r\n").flags, AGENT_BLOCKED);
    link->replies.size = 0;
    box.delays = drops_forwards;
    ask("RPUSH k a\r\n", ":1\r\n");
    cr_assert_neq(link->session->loan, 0);
    replica_client_departs(box.replicas[first], link->session, DEPARTURE_HUNG_UP);
    box.delays = NULL;
    replica_box_run(&box, 2000 * MS);
    cr_expect_eq(link->replies.size, 0);
    ask("LLEN k\r\n", ":1\r\n");
}

/* An export and a recovery end with this step. */
Test(ledger_limits, a_replay_returns_lent_elements_and_keeps_no_ledger) {
    struct box_client *worker = replica_box_client(&box, first);
    box_client_send(&box, worker, "BLPOP k 0\r\n");
    cr_assert_eq(next_round("BLPOP k 0\r\n").flags, AGENT_BLOCKED);
    box.cut[first] = true;
    box_client_send(&box, direct, "RPUSH k a b\r\nEXISTS k\r\n");
    cr_assert(box_client_expect(&box, direct, ":2\r\n:0\r\n"));

    struct replica *replica = box.replicas[leader];
    struct replay *replay = replay_create(&replica->config, &(struct snapshot_load){0});
    struct entry entry;
    for (uint64_t index = 1; index <= replica->applied_index; index++) {
        cr_assert(raft_entry_at(replica->raft, index, &entry));
        cr_assert_null(replay_apply(replay, entry.image));
    }
    struct storages *storages = replay_storages(replay);
    cr_assert_eq(loans_count(storages_loans(storages)), 2);
    replay_return_loans(replay);
    cr_expect_eq(loans_count(storages_loans(storages)), 0);
    cr_expect_eq(storages_ledgers(storages)->count, 0);
    cr_expect_eq(storages_db_size(storages, 0), 1);
    replay_destroy(replay);
    box.cut[first] = false;
    box_client_close(&box, worker);
}
