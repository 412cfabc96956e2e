/* test_ledgers.c: the replicated side of an agent's connection. The tests write the records
 * themselves, so they can also propose those that a correct session would not. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/ledger/proposals.h"
#include "src/replica/node_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/ledgers/kept_replies.h"
#include "tests/unit/fixtures/replica_box.h"

static const uint64_t MS = 1000, SECOND = 1000 * 1000;

/* CLIENT PAUSE, without the server. */
static const struct command rows[] = {{.id = 991,
                                       .name = "pause",
                                       .run = pause_run,
                                       .arity = -3,
                                       .place = COMMAND_LOG,
                                       .effect = EFFECT_NONE}};
static const struct command_family family = {rows, COUNT_OF(rows)};

static struct replica_box box;
static uint32_t leader, first, second;
static struct box_client *clients[64];
static uint32_t client_count;
static struct box_client *direct; /* on the leader, without a ledger */

/* The connection of an agent's client. */
struct link {
    struct box_client *client;
    uint64_t id, epoch, round;
    uint32_t offset;
};

static struct replica *replica_of(const struct box_client *client) {
    return box.replicas[client->node];
}

static struct ledgers *ledgers_on(uint32_t node) {
    return storages_ledgers(replica_storages(box.replicas[node]));
}

static struct box_client *connect_to(uint32_t node) {
    cr_assert_lt(client_count, COUNT_OF(clients));
    return clients[client_count++] = replica_box_client(&box, node);
}

static void disconnect(struct box_client *client) {
    for (uint32_t i = 0; i < client_count; i++)
        if (clients[i] == client) clients[i] = NULL;
    if (client != NULL) box_client_close(&box, client);
}

static void run(void) {
    for (int i = 0; i < 10; i++)
        replica_box_run(&box, MS);
}

static void begin(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    leader = replica_box_start(&box);
    first = leader % 3 + 1;
    second = first % 3 + 1;
    direct = connect_to(leader);
    replica_box_run(&box, 300 * MS);
}

static void end(void) {
    box.cut[first] = box.cut[second] = false;
    for (uint32_t i = 0; i < client_count; i++)
        disconnect(clients[i]);
    replica_box_run(&box, SECOND);
    cr_expect_eq(ledgers_on(leader)->detached_count, ledgers_on(leader)->count);
    for (uint32_t node = 1; node <= box.count; node++) {
        if (box.replicas[node] == NULL) continue;
        replica_check(box.replicas[node]);
        ledgers_check(ledgers_on(node));
        cr_expect_eq(replica_full_digest(box.replicas[node]),
                     replica_full_digest(box.replicas[leader]));
    }
    replica_box_clear(&box);
}

TestSuite(ledgers, .init = begin, .fini = end);

/* The replies so far, with a space for each line end. */
static const char *replies_of(struct box_client *client) {
    static char text[256];
    run();
    size_t size = 0;
    for (size_t i = 0; i + 2 < client->replies.size && size + 1 < sizeof(text); i++)
        if (client->replies.data[i] != '\r')
            text[size++] = client->replies.data[i] == '\n' ? ' ' : client->replies.data[i];
    text[size] = '\0';
    client->replies.size = 0;
    return text;
}

static const char *ask(const char *request) {
    box_client_send(&box, direct, request);
    box_client_send(&box, direct, "\r\n");
    return replies_of(direct);
}

#define EXPECT(got, expected)                                                                      \
    do {                                                                                           \
        const char *text = (got);                                                                  \
        cr_expect_str_eq(text, (expected), "expected: %s\ngot: %s", (expected), text);             \
    } while (0)

static void end_turn(struct box_client *client) {
    replica_turn_end(replica_of(client), replica_box_moment(&box, client->node));
}

static enum ledger_result result_of(struct box_client *client) {
    end_turn(client);
    run();
    return client->session->ledger.result;
}

static bool is_closed(const struct box_client *client) {
    return client->session->ending == SESSION_ENDS_NOW;
}

static struct link open_as(uint32_t node, uint32_t user) {
    struct box_client *client = connect_to(node);
    if (user != USER_DEFAULT) replica_session_log_in(replica_of(client), client->session, user);
    session_await_record(replica_of(client), client->session);
    ledger_propose_open(replica_of(client), client->session);
    cr_assert_eq(result_of(client), LEDGER_DONE);
    return (struct link){.client = client, .id = client->session->ledger.id, .round = 1};
}

static struct link open_on(uint32_t node) {
    return open_as(node, USER_DEFAULT);
}

static enum ledger_result resume_with(struct link *link, struct box_client *client) {
    link->client = client;
    session_await_record(replica_of(client), client->session);
    ledger_propose_resume(replica_of(client), client->session, link->id, ++link->epoch,
                          link->round);
    enum ledger_result result = result_of(client);
    link->offset = client->session->ledger.offset;
    return result;
}

/* Returns the kept replies. */
static const char *resume_on(struct link *link, uint32_t node) {
    cr_expect_eq(resume_with(link, connect_to(node)), LEDGER_DONE);
    return replies_of(link->client);
}

static enum ledger_result end_with(const struct link *link, struct box_client *client,
                                   uint64_t unread_round) {
    session_await_record(replica_of(client), client->session);
    ledger_propose_end(replica_of(client), client->session, link->id, unread_round, true);
    return result_of(client);
}

/* Arguments are separated by spaces. */
static void append(struct link *link, const char *line, struct command_record fields) {
    struct bytes args[16];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; at += *at == ' ') {
        args[count++] = bytes_of(at, strcspn(at, " "));
        at += strcspn(at, " ");
    }
    struct session *session = link->client->session;
    struct replica *replica = replica_of(link->client);
    const struct command *command = command_find(box.registry, args[0]);
    bool is_grouped = (fields.flags & RECORD_IN_GROUP) != 0;
    if (!is_grouped) session_push_write(replica, session, &(struct request){.args = args});
    if (!is_grouped && command != NULL && command->blocks_on != 0) session_wait_for_last(session);
    cr_assert(fields.id != 0 || command != NULL);
    if (fields.id == 0) fields.id = command->id;
    if (fields.id != RECORD_EXEC) fields.count = count - 1;
    fields.flags |= 2;
    fields.client = session->id;
    fields.user = session->user;
    session->last_command = command;
    batch_append(replica_open_batch(replica), &fields, args + 1, is_grouped ? NULL : session);
}

static struct round_position next_position(struct link *link) {
    link->offset += 10;
    return (struct round_position){
        .round = link->round, .start = link->offset - 10, .end = link->offset};
}

static void send_next(struct link *link, const char *line) {
    append(link, line, (struct command_record){.position = next_position(link)});
    end_turn(link->client);
}

static void next_round(struct link *link) {
    link->round++;
    link->offset = 0;
}

static const char *round_of(struct link *link, const char *line) {
    next_round(link);
    send_next(link, line);
    return replies_of(link->client);
}

static void crash(uint32_t node) {
    box.cut[node] = true;
    for (uint32_t i = 0; i < client_count; i++)
        if (clients[i] != NULL && clients[i]->node == node) disconnect(clients[i]);
    replica_box_kill(&box, node);
    box.cut[node] = false;
}

static void restart(uint32_t node) {
    crash(node);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 300 * MS);
}

static uint32_t add_user(void) {
    EXPECT(ask("RAFT USER other resetchannels on ~* +@all -del"), "+OK");
    replica_box_run(&box, 300 * MS);
    return storages_find_user(replica_storages(box.replicas[leader]), BYTES("other"))->number;
}

/* --- rounds ----------------------------------------------------------------------------------- */

Test(ledgers, return_the_replies_on_every_node) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "SET n 0"), "+OK");
    next_round(&link);
    send_next(&link, "INCR n");
    send_next(&link, "GET n");
    append(&link, "INCR n",
           (struct command_record){.flags = RECORD_SILENT, .position = next_position(&link)});
    send_next(&link, "LPUSH n a");
    struct round_position position = next_position(&link);
    position.has_multi = true;
    position.queued = 2;
    append(&link, "EXEC",
           (struct command_record){
               .id = RECORD_EXEC, .flags = RECORD_GROUP, .count = 2, .position = position});
    append(&link, "INCR n", (struct command_record){.flags = RECORD_IN_GROUP});
    append(&link, "GET n", (struct command_record){.flags = RECORD_IN_GROUP});
    end_turn(link.client);
    run();
    const uint32_t nodes[] = {second, leader, first, first};
    for (size_t i = 0; i < COUNT_OF(nodes); i++) {
        struct box_client *former = link.client;
        EXPECT(resume_on(&link, nodes[i]),
               ":1 $1 1 -WRONGTYPE Operation against a key holding the wrong kind of value "
               "+OK +QUEUED +QUEUED *2 :3 $1 3");
        cr_expect_eq(link.offset, 50);
        replica_box_run(&box, 200 * MS);
        cr_expect(is_closed(former));
    }
    send_next(&link, "INCR n");
    EXPECT(replies_of(link.client), ":4");
    next_round(&link);
    EXPECT(resume_on(&link, second), "");
    cr_expect_eq(link.offset, 0);
}

Test(ledgers, run_only_the_next_record) {
    static const struct round_position refused[] = {
        {.round = 5, .start = 0, .end = 10},
        {.round = 5, .start = 20, .end = 30},
        {.round = 4, .start = 10, .end = 20},
        {.round = 6, .start = 10, .end = 20},
    };
    for (size_t i = 0; i < COUNT_OF(refused); i++) {
        struct link link = open_on(first);
        link.round = 4;
        EXPECT(round_of(&link, "SET n 1"), "+OK");
        append(&link, "INCR n", (struct command_record){.position = refused[i]});
        end_turn(link.client);
        EXPECT(replies_of(link.client), "");
        cr_expect(is_closed(link.client));
        EXPECT(ask("GET n"), "$1 1");
    }
}

Test(ledgers, reject_a_position_where_none_belongs) {
    const uint16_t get = command_find(box.registry, BYTES("get"))->id;
    const struct round_position valid = {.round = 1, .end = 10};
    const struct {
        struct command_record fields;
        bool is_valid;
    } cases[] = {
        {{.id = get, .position = valid}, true},
        {{.id = get}, false},
        {{.id = get, .position = {.round = 1, .start = 10, .end = 10}}, false},
        {{.id = get, .position = {.round = 1, .end = 10, .queued = 1}}, false},
        {{.id = get, .flags = RECORD_IN_GROUP, .position = valid}, false},
        {{.id = ID_WATCH, .position = valid}, false},
        {{.id = RECORD_LEDGER_END}, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct command_record fields = cases[i].fields;
        fields.flags |= 2;
        fields.count = 1;
        struct batch *batch = batch_create_apart(0);
        batch_append(batch, &fields, &BYTES("key"), NULL);
        cr_expect_eq(batch_validate(batch_body(batch), 1, box.registry) == ERROR_NONE,
                     cases[i].is_valid, "case %zu", i);
        batch_destroy(batch);
    }
}

Test(ledgers, skip_the_records_of_a_node_that_was_frozen) {
    struct link moved = open_on(first), ended = open_on(first);
    struct box_client *frozen[] = {moved.client, ended.client};
    box.cut[first] = true;
    EXPECT(round_of(&moved, "INCR n"), "");
    EXPECT(round_of(&ended, "INCR n"), "");
    EXPECT(resume_on(&moved, second), "");
    cr_expect_eq(end_with(&ended, connect_to(second), ended.round), LEDGER_DONE);
    box.cut[first] = false;
    replica_box_run(&box, 2 * SECOND);
    cr_expect(is_closed(frozen[0]) && is_closed(frozen[1]));
    disconnect(frozen[0]);
    run();
    send_next(&moved, "INCR n");
    EXPECT(replies_of(moved.client), ":1");
    cr_expect_eq(resume_with(&ended, connect_to(second)), LEDGER_UNKNOWN);
}

Test(ledgers, belong_to_their_user_and_the_highest_epoch) {
    uint32_t user = add_user();
    struct link link = open_on(first);
    EXPECT(round_of(&link, "INCR n"), ":1");
    EXPECT(resume_on(&link, second), ":1");

    struct box_client *stranger = connect_to(second);
    replica_session_log_in(replica_of(stranger), stranger->session, user);
    struct link attempt = link;
    cr_expect_eq(resume_with(&attempt, stranger), LEDGER_UNKNOWN);
    cr_expect_eq(end_with(&link, stranger, 0), LEDGER_UNKNOWN);
    EXPECT(replies_of(stranger), "");
    attempt.epoch = link.epoch - 1;
    cr_expect_eq(resume_with(&attempt, connect_to(first)), LEDGER_UNKNOWN);
    attempt.round--;
    cr_expect_eq(resume_with(&attempt, connect_to(first)), LEDGER_UNKNOWN);
    EXPECT(round_of(&link, "INCR n"), ":2");

    replica_session_log_in(replica_of(link.client), link.client->session, user);
    EXPECT(round_of(&link, "INCR n"), "");
    cr_expect(is_closed(link.client));
}

Test(ledgers, keep_a_refusal_of_the_apply) {
    uint32_t user = add_user();
    struct link link = open_as(first, user);
    cr_expect(strncmp(round_of(&link, "DEL n"), "-NOPERM", 7) == 0);
    struct box_client *client = connect_to(second);
    replica_session_log_in(replica_of(client), client->session, user);
    cr_expect_eq(resume_with(&link, client), LEDGER_DONE);
    cr_expect(strncmp(replies_of(client), "-NOPERM", 7) == 0);
}

Test(ledgers, do_not_advance_for_a_paused_or_deferred_record) {
    struct link link = open_on(first);
    box.cut[first] = true;
    send_next(&link, "INCR n");
    send_next(&link, "INCR n");
    EXPECT(ask("PAUSE clients 3000 WRITE"), "+OK");
    box.cut[first] = false;
    replica_box_run(&box, 2 * SECOND);
    cr_expect_eq(ledgers_find(ledgers_on(leader), link.id)->offset, 0);
    replica_box_run(&box, 2 * SECOND);
    EXPECT(replies_of(link.client), ":1 :2");

    replica_report_memory(box.replicas[first],
                          &(struct replica_memory){.room_bytes = 1000, .overshoot_bytes = 3 << 20});
    append(&link, "SETRANGE a 99999 x", (struct command_record){.position = next_position(&link)});
    send_next(&link, "INCR n");
    EXPECT(replies_of(link.client), ":100000");
    replica_report_memory(box.replicas[first], NULL);
    EXPECT(replies_of(link.client), ":3");
    EXPECT(resume_on(&link, second), ":1 :2 :100000 :3");
}

Test(ledgers, keep_the_replies_through_a_rollback) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "INCR n"), ":1");
    replica_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box, second));
    send_next(&link, "EVAL redis.call('INCR','n');return('x'):rep(2e9) 0");
    send_next(&link, "INCR n");
    replica_box_run(&box, SECOND);
    cr_assert_eq(replica_statistics(box.replicas[second])->rollbacks, 1);
    static const char replies[] =
        ":1 -ERR the script was stopped: it wants more than lua-memory; it wrote nothing :2";
    EXPECT(resume_on(&link, second), replies);
    EXPECT(resume_on(&link, leader), replies);
}

Test(ledgers, lack_only_the_replies_that_a_snapshot_covers) {
    struct link covered = open_on(first), replayed = open_on(first);
    EXPECT(round_of(&covered, "INCR n"), ":1");
    replica_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box, second));
    send_next(&covered, "INCR n");
    EXPECT(round_of(&replayed, "INCR n"), ":3");
    restart(second);
    crash(first);
    EXPECT(resume_on(&replayed, second), ":3");
    cr_expect_eq(resume_with(&covered, connect_to(second)), LEDGER_INCOMPLETE);
    EXPECT(replies_of(covered.client), "");
    EXPECT(resume_on(&covered, leader), ":1 :2");
    EXPECT(round_of(&covered, "INCR n"), ":4");
    EXPECT(resume_on(&covered, second), ":4");
}

Test(ledgers, keep_the_error_of_a_command_that_is_skipped_after_a_crash) {
    struct link link = open_on(leader);
    for (uint32_t node = 1; node <= box.count; node++)
        replica_hold(box.replicas[node], true);
    EXPECT(round_of(&link, "INCR n"), "");
    struct raft *raft = replica_raft(box.replicas[leader]);
    struct entry entry;
    cr_assert(raft_entry_at(raft, raft_commit_index(raft), &entry));
    struct skip skip = {.position = {entry_index(entry.image), entry_hash(entry.image), 0},
                        .decided_index = entry_index(entry.image)};
    for (uint32_t node = 1; node <= box.count; node++) {
        (void)skips_add(&box.replicas[node]->halt.skips, &skip);
        replica_hold(box.replicas[node], false);
    }
    replica_box_run(&box, 200 * MS);
    EXPECT(resume_on(&link, second),
           "-ERR this command crashed the server and was skipped: not executed");
    EXPECT(ask("EXISTS n"), ":0");
}

Test(ledgers, run_nothing_behind_a_cancelled_record) {
    struct link link = open_on(first);
    append(&link, "LPOP k", (struct command_record){.position = next_position(&link)});
    struct batch *open = box.replicas[first]->proposer.open;
    store_u16(open->image + ENTRY_HEADER_SIZE + 4, RECORD_CANCELLED);
    send_next(&link, "INCR n");
    EXPECT(replies_of(link.client), "");
    cr_expect(is_closed(link.client));
    EXPECT(resume_on(&link, second), "");
    cr_expect_eq(link.offset, 0);
    EXPECT(ask("EXISTS n"), ":0");
}

/* --- limits ----------------------------------------------------------------------------------- */

Test(ledgers, expire_without_a_holder) {
    struct link idle = open_on(leader), closed = open_on(second), orphan = open_on(first);
    EXPECT(round_of(&idle, "INCR n"), ":1");
    EXPECT(round_of(&closed, "BLPOP k 0"), "");
    disconnect(closed.client);
    crash(first);
    replica_box_run(&box, 115 * SECOND);
    cr_expect_eq(ledgers_on(second)->detached_count, 2);
    replica_box_run(&box, 20 * SECOND);
    cr_expect_eq(ledgers_on(second)->count, 1);
    cr_expect_eq(ledgers_on(second)->kept_bytes, 0);
    cr_expect_eq(waiters_count(storages_waiters(replica_storages(box.replicas[second]))), 0);
    cr_expect_eq(resume_with(&orphan, connect_to(second)), LEDGER_UNKNOWN);
    next_round(&idle);
    EXPECT(resume_on(&idle, second), "");
}

Test(ledgers, end_although_the_connection_closes_at_once) {
    for (int is_awaited = 0; is_awaited < 2; is_awaited++) {
        struct link link = open_on(first);
        struct replica *replica = replica_of(link.client);
        if (is_awaited) session_await_record(replica, link.client->session);
        ledger_propose_end(replica, link.client->session, link.id, 0, is_awaited);
        disconnect(link.client);
        run();
        cr_expect_eq(ledgers_on(leader)->count, 0);
    }
}

static void fill(uint32_t user, bool are_detached) {
    for (uint32_t node = 1; node <= box.count; node++) {
        struct ledgers *ledgers = ledgers_on(node);
        int64_t now_ms = storages_now_ms(replica_storages(box.replicas[leader]));
        for (uint64_t id = 1; ledgers->count < LEDGERS_MAX; id++) {
            if (ledgers_find(ledgers, id) != NULL) continue;
            struct ledger *ledger = ledgers_add(ledgers, id, user);
            ledger_hold(ledger, (struct ledger_holder){1000, id}, now_ms);
            if (are_detached) ledger_detach(ledger, now_ms);
        }
    }
}

Test(ledgers, of_the_user_with_the_most_give_way_at_the_limit) {
    struct link moving = open_on(first);
    EXPECT(round_of(&moving, "INCR n"), ":1");
    disconnect(moving.client);
    replica_box_run(&box, 200 * MS);
    fill(7, true);
    (void)open_on(first);
    EXPECT(resume_on(&moving, second), ":1");

    replica_box_run(&box, 200 * MS);
    for (uint32_t node = 1; node <= box.count; node++)
        for (struct ledger *ledger; (ledger = ledgers_first(&ledgers_on(node)->detached)) != NULL;)
            ledger_hold(ledger, ledger->holder, 0);
    fill(7, false);
    struct box_client *client = connect_to(first);
    session_await_record(replica_of(client), client->session);
    ledger_propose_open(replica_of(client), client->session);
    cr_expect_eq(result_of(client), LEDGER_FULL);
    replica_box_run(&box, 200 * MS);
    for (uint32_t node = 1; node <= box.count; node++)
        for (uint64_t id = 1; id <= LEDGERS_MAX; id++)
            if (ledgers_find(ledgers_on(node), id) != NULL)
                ledger_remove(ledgers_find(ledgers_on(node), id));
}

Test(ledgers, limit_the_memory_of_detached_blocked_commands) {
    enum { MEMBER_BYTES = 1 << 20, KEY_BYTES = 4000, LINKS = 8 };
    uint32_t user = add_user();
    struct link modest = open_on(first);
    EXPECT(round_of(&modest, "BLPOP k 0"), "");
    disconnect(modest.client);
    replica_box_run(&box, 200 * MS);
    for (uint32_t node = 1; node <= box.count; node++)
        storages_meter(replica_storages(box.replicas[node]))->limit.process_bytes = MEMBER_BYTES;
    char line[KEY_BYTES + 16];
    (void)snprintf(line, sizeof(line), "BLPOP %0*d 0", KEY_BYTES, 0);
    for (int i = 0; i < LINKS; i++) {
        struct link greedy = open_as(first, user);
        EXPECT(round_of(&greedy, line), "");
        disconnect(greedy.client);
        run();
    }
    EXPECT(ask("RPUSH k a"), ":1");
    cr_expect_leq(waiters_count(storages_waiters(replica_storages(box.replicas[leader]))),
                  1 + MEMBER_BYTES / 32 / (2 * KEY_BYTES));
    EXPECT(resume_on(&modest, second), "*2 $1 k $1 a");
}

Test(ledgers, drop_the_replies_of_the_largest_user_at_the_limit) {
    enum { LIMIT = 1 << 20 };
    replica_set_client_memory_limit(box.replicas[second],
                                    (struct client_memory_limit){.tracked_bytes = 4 * LIMIT});
    uint32_t user = add_user();
    EXPECT(ask("SETRANGE small 300000 x\r\nSETRANGE large 600000 x"), ":300001 :600001");
    struct link modest = open_on(first), large = open_on(first);
    EXPECT(round_of(&modest, "INCR n"), ":1");
    for (int i = 0; i < 6; i++) {
        struct link greedy = open_as(first, user);
        cr_expect_eq(round_of(&greedy, "GET small")[0], '$');
        replica_box_run(&box, 200 * MS);
        cr_expect_leq(ledgers_on(second)->kept_bytes, LIMIT);
        cr_expect_not(ledgers_find(ledgers_on(second), greedy.id)->kept.is_lost);
    }
    cr_expect_eq(round_of(&large, "GET large")[0], '$');
    EXPECT(resume_on(&modest, second), ":1");
    cr_expect_eq(resume_with(&large, connect_to(second)), LEDGER_INCOMPLETE);
    cr_expect_eq(resume_on(&large, leader)[0], '$');

    cr_assert_gt(ledgers_on(leader)->kept_bytes, LIMIT);
    replica_set_client_memory_limit(box.replicas[leader],
                                    (struct client_memory_limit){.tracked_bytes = LIMIT});
    replica_box_run(&box, 200 * MS);
    cr_expect_leq(ledgers_on(leader)->kept_bytes, LIMIT, "a node that fills needs no entry");
}

/* --- blocking commands and pops --------------------------------------------------------------- */

#define LIST "LRANGE k 0 -1"
#define POPPED(element) "*2 $1 k $1 " element

Test(ledgers, keep_the_place_and_deadline_of_a_blocked_command) {
    struct link early = open_on(first), late = open_on(second), timed = open_on(first);
    struct link reader = open_on(first);
    EXPECT(round_of(&early, "BLPOP k 0"), "");
    EXPECT(round_of(&late, "BLPOP k 0"), "");
    EXPECT(round_of(&timed, "BLPOP none 20"), "");
    EXPECT(round_of(&reader, "XREAD BLOCK 0 STREAMS s $"), "");
    crash(first);
    replica_box_run(&box, 15 * SECOND);
    EXPECT(ask("XADD s 1-1 f v"), "$3 1-1");
    EXPECT(resume_on(&early, second), "");
    EXPECT(resume_on(&timed, second), "");
    EXPECT(resume_on(&reader, second), "*1 *2 $1 s *1 *2 $3 1-1 *2 $1 f $1 v");
    EXPECT(ask("RPUSH k a b"), ":2");
    EXPECT(replies_of(early.client), POPPED("a"));
    EXPECT(replies_of(late.client), POPPED("b"));
    EXPECT(resume_on(&early, leader), POPPED("a"));
    replica_box_run(&box, 6 * SECOND);
    EXPECT(replies_of(timed.client), "*-1");
    EXPECT(resume_on(&timed, leader), "*-1");
}

Test(ledgers, serve_no_client_without_a_holder) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "BLPOP k 0"), "");
    disconnect(link.client);
    run();
    EXPECT(ask("RPUSH k a\r\n" LIST), ":1 *1 $1 a");
    EXPECT(resume_on(&link, second), POPPED("a"));
    EXPECT(ask(LIST), "*0");
}

/* An export that omits a push replays such a log. */
Test(ledgers, run_a_later_round_although_the_last_one_is_still_blocked) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "BLPOP k 0"), "");
    session_pop_parked(replica_of(link.client), link.client->session);
    EXPECT(round_of(&link, "RPUSH k a"), ":1");
    EXPECT(ask(LIST), "*1 $1 a");
}

Test(ledgers, take_over_an_open_loan) {
    struct link link = open_on(first);
    struct box_client *frozen = link.client;
    EXPECT(round_of(&link, "BLPOP k 0"), "");
    box.cut[first] = true;
    EXPECT(ask("RPUSH k a b"), ":2");
    EXPECT(resume_on(&link, second), POPPED("a"));
    box.cut[first] = false;
    replica_box_run(&box, 2 * SECOND);
    EXPECT(replies_of(frozen), "");
    cr_expect(is_closed(frozen));
    EXPECT(ask(LIST), "*1 $1 b");
}

Test(ledgers, serve_a_blocked_command_from_a_snapshot) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "BLMOVE k d LEFT LEFT 0"), "");
    replica_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box, second));
    restart(second);
    box.cut[first] = true;
    EXPECT(ask("RPUSH k a b"), ":2");
    EXPECT(resume_on(&link, second), "$1 a");
    EXPECT(ask(LIST), "*1 $1 b");
}

Test(ledgers, put_back_an_unread_pop_whose_node_has_failed) {
    static const char *const pops[] = {"LPOP k 2", "BLPOP k 0", "BRPOP k 0"};
    for (size_t i = 0; i < COUNT_OF(pops); i++) {
        struct link link = open_on(first);
        bool is_lent = i == 2;
        if (is_lent) EXPECT(round_of(&link, pops[i]), "");
        (void)ask("MULTI\r\nRPUSH k a b\r\nEXPIREAT k 9000000000\r\nEXEC");
        cr_expect_eq((is_lent ? replies_of(link.client) : round_of(&link, pops[i]))[0], '*');
        box.cut[first] = true;
        cr_expect_eq(end_with(&link, connect_to(second), link.round), LEDGER_DONE);
        cr_expect_eq(end_with(&link, connect_to(leader), link.round), LEDGER_UNKNOWN);
        box.cut[first] = false;
        replica_box_run(&box, 500 * MS);
        EXPECT(ask(LIST "\r\nEXPIRETIME k\r\nDEL k"), "*2 $1 a $1 b :9000000000 :1");
    }
}

Test(ledgers, put_back_no_other_pop) {
    EXPECT(ask("RPUSH k a b c d"), ":4");
    struct link read = open_on(first), pipelined = open_on(first);
    EXPECT(round_of(&read, "LPOP k"), "$1 a");
    cr_expect_eq(end_with(&read, read.client, read.round + 1), LEDGER_DONE);
    EXPECT(round_of(&pipelined, "LPOP k"), "$1 b");
    send_next(&pipelined, "LPOP k");
    EXPECT(replies_of(pipelined.client), "$1 c");
    cr_expect_eq(end_with(&pipelined, connect_to(second), pipelined.round), LEDGER_DONE);
    EXPECT(ask(LIST), "*1 $1 d");
}

Test(ledgers, ask_another_node_for_a_lost_undo) {
    EXPECT(ask("RPUSH k a"), ":1");
    struct link link = open_on(first);
    EXPECT(round_of(&link, "LPOP k"), "$1 a");
    replica_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box, second));
    restart(second);
    cr_expect_eq(end_with(&link, connect_to(second), link.round), LEDGER_INCOMPLETE);
    cr_expect_eq(resume_with(&link, connect_to(leader)), LEDGER_UNKNOWN);
    cr_expect_eq(end_with(&link, connect_to(leader), link.round), LEDGER_DONE);
    EXPECT(ask(LIST), "*1 $1 a");
}

/* The pop is applied after its node has seen the connection close. */
static struct link pop_and_leave(void) {
    EXPECT(ask("RPUSH k a b"), ":2");
    struct link link = open_on(first);
    box.starved[first] = true;
    EXPECT(round_of(&link, "BLPOP k 0"), "");
    EXPECT(ask(LIST), "*1 $1 b");
    disconnect(link.client);
    return link;
}

Test(ledgers, put_back_the_pop_of_a_closed_connection_and_repeat_its_round) {
    struct link link = pop_and_leave();
    box.starved[first] = false;
    replica_box_run(&box, 2 * SECOND);
    EXPECT(ask(LIST), "*2 $1 a $1 b");
    EXPECT(resume_on(&link, second), "");
    cr_expect_eq(link.offset, 0);
    send_next(&link, "BLPOP k 0");
    EXPECT(replies_of(link.client), POPPED("a"));
}

Test(ledgers, put_nothing_back_after_a_resume) {
    struct link link = pop_and_leave();
    EXPECT(resume_on(&link, second), POPPED("a"));
    box.starved[first] = false;
    replica_box_run(&box, 2 * SECOND);
    EXPECT(ask(LIST), "*1 $1 b");
    EXPECT(round_of(&link, "LPOP k"), "$1 b");
}

Test(ledgers, put_back_the_answer_to_a_client_that_has_hung_up) {
    struct link link = open_on(leader);
    EXPECT(round_of(&link, "BLPOP k 0"), "");
    box_client_send(&box, direct, "RPUSH k a\r\n");
    replica_client_departs(box.replicas[leader], link.client->session, DEPARTURE_HUNG_UP);
    EXPECT(replies_of(link.client), "");
    cr_expect(is_closed(link.client));
    EXPECT(ask(LIST), ":1 *1 $1 a");
}

/* --- messages --------------------------------------------------------------------------------- */

#define SUBSCRIBED(channel) "*3 $9 subscribe $1 " channel " :1"
#define MESSAGE(channel, text) "*3 $7 message $1 " channel " $1 " text

/* Its agent has so many messages, and the replies of its last round. */
static enum ledger_result resume_subscriber(struct link *link, uint32_t node, uint64_t messages) {
    struct box_client *client = connect_to(node);
    client->session->ledger.messages = messages;
    next_round(link);
    return resume_with(link, client);
}

Test(ledgers, keep_subscriptions_beyond_a_release_and_messages_for_half_a_minute) {
    struct link link = open_on(first), late = open_on(first);
    EXPECT(round_of(&link, "SUBSCRIBE c"), SUBSCRIBED("c"));
    EXPECT(round_of(&late, "SUBSCRIBE c"), SUBSCRIBED("c"));
    crash(first);
    EXPECT(ask("PUBLISH c 1"), ":2");
    replica_box_run(&box, 20 * SECOND);
    cr_expect_eq(ledgers_on(second)->detached_count, 2);
    EXPECT(ask("PUBLISH c 2"), ":2");
    cr_expect_eq(resume_subscriber(&link, second, 0), LEDGER_DONE);
    EXPECT(replies_of(link.client), MESSAGE("c", "1") " " MESSAGE("c", "2"));
    replica_box_run(&box, 25 * SECOND);
    cr_expect_eq(resume_subscriber(&late, second, 0), LEDGER_INCOMPLETE);
    cr_expect_eq(resume_subscriber(&late, second, 3), LEDGER_INCOMPLETE, "more than there were");
    cr_expect_eq(resume_subscriber(&late, second, 1), LEDGER_DONE);
    EXPECT(replies_of(late.client), MESSAGE("c", "2"));
    disconnect(late.client);
    replica_box_run(&box, 125 * SECOND);
    EXPECT(ask("PUBSUB NUMSUB c"), "*2 $1 c :1");
    cr_expect_null(ledgers_on(second)->blocks.next);
}

Test(ledgers, drop_the_oldest_messages_of_the_largest_user_before_any_reply) {
    enum { LIMIT = 1 << 20, MESSAGES = 16 };
    replica_set_client_memory_limit(box.replicas[second],
                                    (struct client_memory_limit){.tracked_bytes = 4 * LIMIT});
    uint32_t user = add_user();
    EXPECT(ask("RAFT USER other resetchannels &m"), "+OK");
    struct link modest = open_as(first, user), writer = open_on(first), greedy = open_on(first);
    EXPECT(round_of(&modest, "SUBSCRIBE m"), SUBSCRIBED("m"));
    EXPECT(round_of(&greedy, "SUBSCRIBE g"), SUBSCRIBED("g"));
    EXPECT(round_of(&writer, "INCR n"), ":1");
    EXPECT(ask("PUBLISH m 1"), ":1");
    for (int i = 0; i < MESSAGES; i++) {
        EXPECT(ask("EVAL \"return redis.call('PUBLISH', 'g', ('x'):rep(1e5))\" 0"), ":1");
        cr_expect_leq(ledgers_on(second)->kept_bytes, LIMIT + LIMIT / 8);
    }
    EXPECT(resume_on(&writer, second), ":1");
    cr_expect_eq(resume_subscriber(&greedy, second, 0), LEDGER_INCOMPLETE);
    cr_expect_eq(resume_subscriber(&greedy, second, MESSAGES - 4), LEDGER_DONE);
    cr_expect_eq(greedy.client->replies.size / 100000, 4);
    struct box_client *client = connect_to(second);
    replica_session_log_in(replica_of(client), client->session, user);
    cr_expect_eq(resume_with(&modest, client), LEDGER_DONE);
    EXPECT(replies_of(client), SUBSCRIBED("m") " " MESSAGE("m", "1"));
}

Test(ledgers, limit_the_memory_of_detached_subscriptions) {
    enum { MEMBER_BYTES = 1 << 20, NAME_BYTES = 10000, LINKS = 6 };
    replica_box_run(&box, 200 * MS);
    for (uint32_t node = 1; node <= box.count; node++)
        storages_meter(replica_storages(box.replicas[node]))->limit.process_bytes = MEMBER_BYTES;
    char line[NAME_BYTES + 16];
    for (int i = 0; i < LINKS; i++) {
        struct link greedy = open_on(first);
        (void)snprintf(line, sizeof(line), "PSUBSCRIBE %0*d", NAME_BYTES, i);
        cr_expect_eq(round_of(&greedy, line)[0], '*');
        disconnect(greedy.client);
        run();
    }
    EXPECT(ask("INCR n\r\nPUBSUB NUMPAT"), ":1 :3");
}

Test(ledgers, count_the_same_messages_after_a_rollback) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "SUBSCRIBE c"), SUBSCRIBED("c"));
    EXPECT(ask("PUBLISH c 1"), ":1");
    box_client_send(&box, direct,
                    "EVAL \"redis.call('INCR', 'n') redis.call('PUBLISH', 'c', 'x') "
                    "return ('x'):rep(2e9)\" 0\r\nPUBLISH c 2\r\n");
    replica_box_run(&box, SECOND);
    cr_assert_eq(replica_statistics(box.replicas[second])->rollbacks, 1);
    cr_expect_eq(link.client->session->ledger.messages, 2);
    EXPECT(resume_on(&link, second), SUBSCRIBED("c") " " MESSAGE("c", "1") " " MESSAGE("c", "2"));
}

Test(ledgers, keep_the_messages_that_a_snapshot_covers_through_a_rollback) {
    struct link link = open_on(first);
    EXPECT(round_of(&link, "SUBSCRIBE c"), SUBSCRIBED("c"));
    EXPECT(ask("PUBLISH c 1"), ":1");
    replica_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box, second));
    EXPECT(ask("PUBLISH c 2"), ":1");
    box_client_send(&box, direct,
                    "EVAL \"redis.call('INCR', 'n') return ('x'):rep(2e9)\" 0\r\nPUBLISH c 3\r\n");
    replica_box_run(&box, SECOND);
    cr_assert_eq(replica_statistics(box.replicas[second])->rollbacks, 1);
    EXPECT(resume_on(&link, second),
           SUBSCRIBED("c") " " MESSAGE("c", "1") " " MESSAGE("c", "2") " " MESSAGE("c", "3"));
}
