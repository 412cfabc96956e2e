/* A script or transaction that a limit stops leaves nothing, and other clients only wait. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/node_internal.h"
#include "src/replica/replay.h"
#include "storages/core/acl/users.h"
#include "storages/core/effects/effects.h"
#include "storages/core/units/whole_unit.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, SECOND = 1000 * MS };

#define SCRIPT(text) "EVAL \"" text "\" 0\r\n"
#define MOVE "redis.call('DECRBY', 'a', 30) redis.call('PUBLISH', 'c', 'moved') "
#define HOG "return ('x'):rep(2e9)"
#define STOPPED_SCRIPT SCRIPT(MOVE HOG)
#define STOPPED(why) "ERR the script was stopped: " why "; it wrote nothing\r\n"
#define NO_MEMORY STOPPED("it wants more than lua-memory")
#define NO_BUDGET "ERR a command was refused: it needs more work than command-budget\r\n"
#define REFUSED                                                                                    \
    "-ERR this script was recently stopped by lua-memory after it had written, and is refused "    \
    "for a while: not executed\r\n"
#define ABORTED "-EXECABORT Transaction discarded because of: "
#define OK "+OK\r\n"
#define QUEUED "+QUEUED\r\n"
#define BALANCE "$3\r\n100\r\n"
#define SUBSCRIBED "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"
#define MESSAGE "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n"

static struct replica_box box;
static uint32_t leader, follower;

static void expect_reply(struct box_client *client, const char *requests, const char *replies) {
    box_client_send(&box, client, requests);
    cr_expect(box_client_expect(&box, client, replies), "node %u: %s", client->node, requests);
}

static void expect_on(uint32_t node, const char *requests, const char *replies) {
    struct box_client *client = replica_box_client(&box, node);
    expect_reply(client, requests, replies);
    box_client_close(&box, client);
}

static uint64_t rollbacks(uint32_t node) {
    return replica_statistics(box.replicas[node])->rollbacks;
}

static void begin(uint32_t nodes) {
    leader = replica_box_begin(&box, nodes);
    follower = leader % nodes + 1;
    expect_on(leader,
              "RAFT SET command-budget 1000000\r\nSET a 100\r\n"
              "SETRANGE s 20000 x\r\n",
              OK OK ":20001\r\n");
}

static void end(void) {
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= box.count; node++) {
        if (box.replicas[node] == NULL) continue;
        replica_check(box.replicas[node]);
        cr_expect_eq(replica_digest(box.replicas[node]), replica_digest(box.replicas[follower]));
        cr_expect_eq(replica_full_digest(box.replicas[node]),
                     replica_full_digest(box.replicas[follower]));
    }
    replica_box_clear(&box);
}

static void restart(uint32_t node) {
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
}

#define WORK "SINTERSTORE d" TIMES_16(TIMES_16(" set")) "\r\n"
#define TIMES_16(text) TIMES_4(TIMES_4(text))
#define TIMES_4(text) text text text text

static const struct {
    const char *requests, *replies;
    uint64_t rollbacks;
} cases[] = {
    {STOPPED_SCRIPT, "-" NO_MEMORY, 1},
    {"RAFT SET lua-write-budget 1000000\r\n" SCRIPT(MOVE
                                                    "while true do redis.pcall('INCR', 'a') end"),
     OK "-" STOPPED("it has used up lua-write-budget (lua-budget applies until the first write)"),
     1},
    {SCRIPT("redis.call('FLUSHALL') " HOG), "-" NO_MEMORY, 1},
    {"FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() " MOVE HOG
     " end)\"\r\nFCALL f 0\r\n",
     "$1\r\nl\r\n-" NO_MEMORY, 1},
    {"MULTI\r\nDEL a\r\n" SCRIPT(HOG) "PUBLISH c m\r\nEXEC\r\n",
     OK QUEUED QUEUED QUEUED ABORTED NO_MEMORY, 1},
    {"WATCH a\r\nMULTI\r\nPUBLISH c m\r\nDEL a\r\n" WORK "EXEC\r\n",
     OK OK QUEUED QUEUED QUEUED ABORTED NO_BUDGET, 1},
    /* These have changed nothing when they are stopped. */
    {SCRIPT("redis.call('PUBLISH', 'c', 'm') redis.call('DEL', 'none') " HOG), "-" NO_MEMORY, 0},
    {"MULTI\r\nPUBLISH c m\r\nDEL none\r\n" WORK "DEL a\r\nEXEC\r\n",
     OK QUEUED QUEUED QUEUED QUEUED ABORTED NO_BUDGET, 0},
    {"MULTI\r\n" SCRIPT("return 1") SCRIPT(HOG) "DEL a\r\nEXEC\r\n",
     OK QUEUED QUEUED QUEUED ABORTED NO_MEMORY, 0},
    /* An error of the unit's own is no limit. */
    {SCRIPT("redis.call('INCR', 'n') return redis.error_reply('OOM own')") "GET n\r\n",
     "-OOM own\r\n$1\r\n1\r\n", 0},
    {"MULTI\r\nINCR n\r\nINCR s\r\nINCR n\r\nEXEC\r\n",
     OK QUEUED QUEUED QUEUED "*3\r\n:1\r\n-ERR value is not an integer or out of range\r\n:2\r\n",
     0},
};

Test(rollback, leaves_nothing) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(i % 2 == 0 ? 3 : 1);
        expect_on(leader, SCRIPT("for i = 1, 3000 do redis.call('SADD', 'set', i) end"), "$-1\r\n");
        struct box_client *subscriber = replica_box_client(&box, leader);
        expect_reply(subscriber, "SUBSCRIBE c\r\n", SUBSCRIBED);
        expect_on(follower, cases[i].requests, cases[i].replies);
        for (uint32_t node = 1; node <= box.count; node++) {
            expect_on(node, "GET a\r\n", BALANCE);
            cr_expect_eq(rollbacks(node), cases[i].rollbacks, "case %zu", i);
        }
        cr_expect_eq(subscriber->replies.size, 0, "case %zu", i);
        cr_expect_eq(replica_box_leader(&box), leader);
        box_client_close(&box, subscriber);
        end();
    }
}

Test(rollback, costs_other_clients_nothing) {
    begin(3);
    struct box_client *workers[4], *subscribers[4], *writers[4];
    for (uint32_t node = 1; node <= 3; node++) {
        workers[node] = replica_box_client(&box, node);
        box_client_send(&box, workers[node], "BLPOP q 0\r\n");
        subscribers[node] = replica_box_client(&box, node);
        expect_reply(subscribers[node], "SUBSCRIBE c\r\n", SUBSCRIBED);
        writers[node] = replica_box_client(&box, node);
    }
    struct box_client *client = replica_box_client(&box, follower);
    box_client_send(
        &box, client,
        "INCR n\r\n" SCRIPT("redis.call('RPUSH', 'q', 1) " MOVE HOG) "GET a\r\nINCR n\r\n"
                                                                     "GET n\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        box_client_send(&box, writers[node], "SADD w x\r\nGET a\r\nSREM none x\r\n");
    cr_expect(box_client_expect(&box, client, ":1\r\n-" NO_MEMORY BALANCE ":2\r\n$1\r\n2\r\n"));
    replica_box_run(&box, 100 * MS);
    expect_reply(client, "RPUSH q j j j\r\nPUBLISH c m\r\n", ":3\r\n:3\r\n");
    uint32_t additions = 0;
    for (uint32_t node = 1; node <= 3; node++) {
        additions += writers[node]->replies.data[1] == '1';
        writers[node]->replies.data[1] = '0';
        cr_expect(box_client_expect(&box, writers[node], ":0\r\n" BALANCE ":0\r\n"));
        cr_expect(box_client_expect(&box, workers[node], "*2\r\n$1\r\nq\r\n$1\r\nj\r\n"));
        cr_expect(box_client_expect(&box, subscribers[node], MESSAGE));
        cr_expect_eq(replica_statistics(box.replicas[node])->origins_opened, 1);
        box_client_close(&box, workers[node]);
        box_client_close(&box, subscribers[node]);
        box_client_close(&box, writers[node]);
    }
    cr_expect_eq(additions, 1);
    box_client_close(&box, client);
    end();
}

struct open_snapshot {
    struct snapshot_writer *writer;
    char name[DISK_NAME_SIZE];
};

/* The leader's rollback has to wait for it. */
static struct open_snapshot begin_snapshot(void) {
    cr_assert(replica_box_snapshot(&box, leader));
    struct snapshot_options options = {.redis_version = BYTES("7.0.15")};
    struct open_snapshot open;
    expect_on(leader, "SET later 1\r\n", OK);
    open.writer = replica_snapshot_begin(box.replicas[leader], &options, open.name);
    return open;
}

static void end_snapshot(struct open_snapshot open) {
    struct buffer file = {0};
    while (!snapshot_writer_next(open.writer, &file, 1 << 20))
        continue;
    snapshot_writer_destroy(open.writer);
    simulated_disk_put(box.disks[leader], open.name, 0, buffer_bytes(&file));
    replica_snapshot_written(box.replicas[leader], ERROR_NONE, file.size,
                             replica_box_moment(&box, leader));
    buffer_clear(&file);
}

/* For a single node. */
static void stop_slowly(struct box_client *client, uint64_t us) {
    struct open_snapshot open = begin_snapshot();
    expect_reply(client, STOPPED_SCRIPT, "-" NO_MEMORY);
    box_client_send(&box, client, "GET a\r\n");
    expect_on(1, "MULTI\r\nDISCARD\r\n", OK OK);
    replica_box_run(&box, us);
    cr_assert(replica_rolls_back(box.replicas[1]));
    cr_expect_eq(client->replies.size, 0);
    end_snapshot(open);
    cr_expect(box_client_expect(&box, client, BALANCE));
}

/* Its replay may need all of its memory, while the others have finished and go on writing. */
Test(rollback, limits_the_entries_that_a_slow_leader_holds) {
    enum { WRITES_MAX = 100 };
    begin(3);
    struct replica *replica = box.replicas[leader];
    struct open_snapshot open = begin_snapshot();
    struct box_client *client = replica_box_client(&box, follower);
    expect_reply(client, STOPPED_SCRIPT "GET a\r\n", "-" NO_MEMORY BALANCE);
    replica->config.raft.tail_bytes_max = raft_tail_bytes(replica->raft) + 1000;
    uint32_t writes = 0;
    do {
        client->replies.size = 0;
        box_client_send(&box, client, "SET b 1\r\n");
        replica_box_run(&box, 100 * MS);
    } while (client->replies.size > 0 && ++writes < WRITES_MAX);
    cr_assert(replica_rolls_back(replica));
    cr_assert(writes > 0 && writes < WRITES_MAX, "%u writes", writes);
    end_snapshot(open);
    cr_expect(box_client_expect(&box, client, OK));
    box_client_close(&box, client);
    end();
}

/* Its node has planned the subscription already. */
Test(rollback, closes_a_client_whose_stopped_transaction_subscribes) {
    begin(1);
    struct box_client *client = replica_box_client(&box, leader);
    expect_reply(client, "MULTI\r\nSUBSCRIBE c\r\nDEL a\r\n" SCRIPT(HOG) "EXEC\r\n",
                 OK QUEUED QUEUED QUEUED ABORTED NO_MEMORY);
    cr_expect_neq(client->session->ending, SESSION_STAYS);
    expect_on(leader, "PUBLISH c m\r\nGET a\r\n", ":0\r\n" BALANCE);
    box_client_close(&box, client);
    end();
}

Test(rollback, gives_a_stream_reader_nothing_of_the_stopped_unit) {
    begin(1);
    struct box_client *reader = replica_box_client(&box, leader);
    box_client_send(&box, reader, "XREAD BLOCK 0 STREAMS x $\r\n");
    replica_box_run(&box, 10 * MS);
    expect_on(leader, SCRIPT("redis.call('XADD', 'x', '1-1', 'f', 'v') " HOG), "-" NO_MEMORY);
    expect_on(leader, "XADD x 1-2 f v\r\n", "$3\r\n1-2\r\n");
    cr_expect(box_client_expect(&box, reader,
                                "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-2\r\n"
                                "*2\r\n$1\r\nf\r\n$1\r\nv\r\n"));
    box_client_close(&box, reader);
    end();
}

Test(rollback, does_not_leave_a_reader_waiting_whose_permission_it_restores) {
    begin(1);
    struct replica *replica = box.replicas[leader];
    expect_on(leader, "RAFT USER u resetchannels on ~* +@all\r\n", OK);
    struct box_client *reader = replica_box_client(&box, leader);
    replica_session_log_in(replica, reader->session,
                           storages_find_user(replica->storages, BYTES("u"))->number);
    box_client_send(&box, reader, "XREAD BLOCK 0 STREAMS x $\r\n");
    replica_box_run(&box, 10 * MS);
    expect_on(leader, "MULTI\r\nRAFT USER u resetchannels -xread\r\n" SCRIPT(HOG) "EXEC\r\n",
              OK QUEUED QUEUED ABORTED NO_MEMORY);
    cr_expect(
        box_client_expect(&box, reader, "-UNBLOCKED by a transaction that was rolled back\r\n"));
    expect_reply(reader, "XREAD STREAMS x 0\r\n", "*-1\r\n");
    box_client_close(&box, reader);
    end();
}

static const char *replay_log(struct replay *replay) {
    const struct replica *replica = box.replicas[leader];
    const char *problem = NULL;
    struct entry entry;
    for (uint64_t index = 1; index <= replica->applied_index && problem == NULL; index++) {
        cr_assert(raft_entry_at(replica->raft, index, &entry));
        problem = replay_apply(replay, entry.image);
    }
    return problem;
}

Test(rollback, fails_a_replay_until_it_omits_the_stopped_unit) {
    begin(3);
    expect_on(leader, STOPPED_SCRIPT "GET a\r\n", "-" NO_MEMORY BALANCE);
    const struct replica_config *config = &box.replicas[leader]->config;
    struct replay *failed = replay_create(config, &(struct snapshot_load){0});
    cr_expect_not_null(replay_log(failed));
    cr_assert_not_null(replay_find_stop(failed));
    struct replay *replay = replay_create(config, &(struct snapshot_load){0});
    replay_skip(replay, replay_find_stop(failed));
    cr_expect_null(replay_log(replay));
    cr_expect_eq(replay_digest(replay), replica_digest(box.replicas[leader]));
    replay_destroy(failed);
    replay_destroy(replay);
    end();
}

Test(rollback, refuses_retries_for_ten_times_its_duration) {
    begin(1);
    struct box_client *client = replica_box_client(&box, 1);
    stop_slowly(client, SECOND);
    replica_box_run(&box, 8 * SECOND);
    expect_reply(client, "EVAL \"" MOVE HOG "\" 1 other arguments\r\n", REFUSED);
    expect_reply(client, "MULTI\r\n" STOPPED_SCRIPT "EXEC\r\n",
                 OK QUEUED ABORTED "ERR a similar transaction was recently stopped by lua-memory "
                                   "after it had written, and is refused for a while: not "
                                   "executed\r\n");
    expect_reply(client, SCRIPT("return redis.call('INCR', 'n')"), ":1\r\n");
    cr_assert(replica_box_snapshot(&box, 1));
    box_client_close(&box, client);
    restart(1);
    expect_on(1, STOPPED_SCRIPT "GET a\r\n", REFUSED BALANCE);
    cr_expect_eq(rollbacks(1), 0);
    replica_box_run(&box, 4 * SECOND);
    expect_on(1, STOPPED_SCRIPT, "-" NO_MEMORY);
    end();
}

Test(rollback, lets_a_script_try_again_under_other_limits) {
    begin(1);
    struct box_client *client = replica_box_client(&box, 1);
    stop_slowly(client, SECOND);
    expect_reply(client, "RAFT SET lua-memory 100000000\r\n" STOPPED_SCRIPT, OK "-" NO_MEMORY);
    box_client_close(&box, client);
    end();
}

Test(rollback, happens_once_for_the_retries_in_flight) {
    begin(3);
    struct box_client *clients[4];
    for (uint32_t node = 1; node <= 3; node++) {
        clients[node] = replica_box_client(&box, node);
        box_client_send(&box, clients[node], STOPPED_SCRIPT);
    }
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= 3; node++) {
        cr_expect_not_null(memmem(clients[node]->replies.data, clients[node]->replies.size,
                                  "lua-memory", strlen("lua-memory")));
        cr_expect_eq(rollbacks(node), 1);
        box_client_close(&box, clients[node]);
    }
    end();
}

Test(rollback, is_not_repeated_by_a_restart_or_a_catch_up) {
    begin(3);
    uint32_t absent = follower % 3 + 1;
    replica_box_kill(&box, absent);
    expect_on(follower, STOPPED_SCRIPT SCRIPT("redis.call('DEL', 'a') " HOG) "GET a\r\n",
              "-" NO_MEMORY "-" NO_MEMORY BALANCE);
    replica_box_run(&box, SECOND);
    replica_box_boot(&box, absent);
    restart(follower);
    for (uint32_t node = 1; node <= 3; node++) {
        expect_on(node, "GET a\r\n", BALANCE);
        cr_expect_eq(rollbacks(node), node == leader ? 2 : 0);
    }
    end();
}

Test(rollback, is_repeated_at_a_start_without_the_file) {
    begin(1);
    expect_on(1, STOPPED_SCRIPT "INCR n\r\n", "-" NO_MEMORY ":1\r\n");
    replica_box_run(&box, SECOND);
    replica_box_kill(&box, 1);
    simulated_disk_remove(box.disks[1], SKIPS_NAME);
    replica_box_boot(&box, 1);
    cr_assert(replica_box_settle(&box));
    expect_on(1, "GET a\r\nINCR n\r\n", BALANCE ":2\r\n");
    cr_expect_eq(rollbacks(1), 1);
    end();
}

Test(rollback, fails_over_if_the_leader_cannot_read_its_files) {
    begin(3);
    cr_assert(replica_box_snapshot(&box, leader));
    simulated_disk_flip(box.disks[leader], SNAPSHOT_NAME, 20, 1);
    expect_on(follower, STOPPED_SCRIPT, "-" NO_MEMORY);
    replica_box_run(&box, 3 * SECOND);
    uint32_t next = replica_box_leader(&box);
    cr_assert(next != 0 && next != leader);
    cr_assert(replica_box_snapshot(&box, next));
    replica_box_run(&box, 5 * SECOND);
    expect_on(leader, "GET a\r\n", BALANCE);
    end();
}

#define STRANDED                                                                                   \
    "-LOADING this node can't reload its data after a stopped script or transaction: see its "     \
    "server log\r\n"

static void expect_stranded(void) {
    replica_box_run(&box, 5 * SECOND);
    cr_assert(replica_is_stranded(box.replicas[1]));
    cr_expect_not(replica_verifies_files(box.replicas[1]));
    cr_expect_eq(storages_db_size(replica_storages(box.replicas[1]), 0), 2);
    expect_on(1, "GET a\r\n", STRANDED);
}

static void put_snapshot(struct bytes file) {
    simulated_disk_remove(box.disks[1], SNAPSHOT_NAME);
    if (file.size > 0) simulated_disk_put(box.disks[1], SNAPSHOT_NAME, 0, file);
}

static struct buffer take_snapshot(void) {
    struct buffer copy = {0};
    struct bytes file;
    expect_on(1, "SET a 100\r\n", OK);
    cr_assert(replica_box_snapshot(&box, 1));
    cr_assert(simulated_disk_file(box.disks[1], SNAPSHOT_NAME, &file));
    buffer_append_bytes(&copy, file);
    return copy;
}

Test(rollback, keeps_the_data_until_the_snapshot_is_readable) {
    enum { MISSING, TRUNCATED, FLIPPED, OLDER, FAULTS };
    for (int fault = 0; fault < FAULTS; fault++) {
        begin(1);
        struct buffer older = take_snapshot(), file = take_snapshot();
        while (older.size != file.size) {
            buffer_clear(&older);
            older = file;
            file = take_snapshot();
        }
        if (fault == FLIPPED)
            simulated_disk_flip(box.disks[1], SNAPSHOT_NAME, file.size / 2, 1);
        else if (fault == OLDER)
            put_snapshot(buffer_bytes(&older));
        else
            put_snapshot(bytes_of(file.data, fault == MISSING ? 0 : file.size - 1));
        expect_on(1, STOPPED_SCRIPT, "-" NO_MEMORY);
        expect_stranded();
        struct snapshot_options options = {.redis_version = BYTES("7.0.15")};
        struct snapshot_writer *rescue = replica_read_state(box.replicas[1], &options);
        put_snapshot(buffer_bytes(&file));
        expect_stranded(); /* until the data has been saved */
        snapshot_writer_destroy(rescue);
        replica_box_run(&box, 5 * SECOND);
        expect_on(1, "GET a\r\nINCR n\r\n", BALANCE ":1\r\n");
        buffer_clear(&older);
        buffer_clear(&file);
        end();
    }
}

Test(rollback, answers_nothing_by_the_users_of_a_unit_that_it_could_not_undo) {
    begin(1);
    cr_assert(replica_box_snapshot(&box, 1));
    put_snapshot(BYTES(""));
    expect_on(1, "MULTI\r\nRAFT USER u on\r\n" SCRIPT(HOG) "EXEC\r\n",
              OK QUEUED QUEUED ABORTED NO_MEMORY);
    expect_stranded();
    expect_on(1, "MULTI\r\n", STRANDED);
    replica_box_clear(&box);
}

Test(rollback, has_no_data_to_save_after_a_replay_that_differs) {
    begin(1);
    struct open_snapshot open = begin_snapshot();
    expect_on(1, STOPPED_SCRIPT, "-" NO_MEMORY);
    box.replicas[1]->rollback.digest++;
    end_snapshot(open);
    replica_box_run(&box, SECOND);
    cr_expect_not(replica_is_stranded(box.replicas[1]));
    expect_on(1, "GET a\r\n", "-LOADING Hamok is loading a snapshot\r\n");
    replica_box_clear(&box);
}

Test(rollback, keeps_the_data_if_the_files_are_deleted_meanwhile) {
    begin(1);
    struct open_snapshot open = begin_snapshot();
    expect_on(1, "DEL later\r\n" STOPPED_SCRIPT, ":1\r\n-" NO_MEMORY);
    replica_note_deleted_files(box.replicas[1]);
    end_snapshot(open);
    expect_stranded();
    replica_box_clear(&box);
}

/* The agent repeats the read on another node. */
Test(rollback, ends_a_link_with_a_queued_read_if_it_fails) {
    begin(3);
    cr_assert(replica_box_snapshot(&box, follower));
    simulated_disk_flip(box.disks[follower], SNAPSHOT_NAME, 20, 1);
    struct box_client *link = replica_box_client(&box, follower);
    box_client_send(&box, link, "AGENT RESUME 0 0 0 0\r\nAGENT ROUND 1 7\r\nDEL x\r\n");
    replica_box_run(&box, 100 * MS);
    link->replies.size = 0;
    char round[64];
    (void)snprintf(round, sizeof(round), "AGENT ROUND 2 %zu\r\n",
                   strlen(STOPPED_SCRIPT "GET a\r\n"));
    box_client_send(&box, link, round);
    box_client_send(&box, link, STOPPED_SCRIPT "GET a\r\n");
    replica_box_run(&box, 3 * SECOND);
    cr_expect_eq(link->session->ending, SESSION_ENDS_NOW);
    cr_expect_eq(link->replies.size, 0, "%.*s", (int)link->replies.size, link->replies.data);
    box_client_close(&box, link);
    cr_assert(replica_box_snapshot(&box, leader));
    replica_box_run(&box, 5 * SECOND);
    end();
}

/* Large effects enter the backlog before their unit ends. */
Test(rollback, keeps_the_stream_of_a_redis_replica) {
    begin(1);
    struct effects_timing timing = {0, 1000 * SECOND};
    effects_begin(storages_effects(replica_storages(box.replicas[1])), 1, timing, NULL);
    cr_assert(replica_box_snapshot(&box, 1));
    struct backlog *backlog = effects_backlog(storages_effects(replica_storages(box.replicas[1])));
    struct backlog_cursor *cursor = backlog_cursor_open(backlog, 0, 0);
    expect_on(1,
              SCRIPT("for i = 1, 3 do redis.call('SET', i, ('v'):rep(1e6)) end " HOG) "DEL a\r\n",
              "-" NO_MEMORY ":1\r\n");
    cr_expect_eq(backlog_cursor_status(cursor), BACKLOG_CURSOR_OPEN);
    cr_expect(
        bytes_equal(backlog_cursor_peek(cursor, NULL),
                    BYTES("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*2\r\n$3\r\ndel\r\n$1\r\na\r\n")));
    backlog_cursor_close(cursor);
    end();
}

static void without_log(struct replica_config *config) {
    config->is_memory_only = true;
}

static void at_level_24(struct replica_config *config) {
    config->protocol = LEVEL_OF_WHOLE_UNITS - 1;
}

Test(rollback, needs_a_log_and_the_level) {
    void (*const configurations[])(struct replica_config *) = {without_log, at_level_24};
    for (size_t i = 0; i < COUNT_OF(configurations); i++) {
        replica_box_init(&box, 1);
        box.configure = configurations[i];
        follower = replica_box_start(&box);
        expect_on(1, STOPPED_SCRIPT "GET a\r\n",
                  "-ERR the script was stopped: it wants more than lua-memory; what it wrote "
                  "stays\r\n$3\r\n-30\r\n");
        end();
    }
}

Test(rollback, limits_its_list_of_refused_units) {
    struct stopped_units units = {0}, loaded = {0};
    for (uint64_t i = 1; i <= STOPPED_UNITS_MAX + 1; i++)
        stopped_units_add(&units, (struct stopped_unit){i, i, 0, 0, STOP_MEMBER, INT64_MAX});
    stopped_units_note_outage(&units, 2, UINT64_MAX, 5);
    struct buffer saved = {0};
    stopped_units_save(&units, &saved);
    cr_expect_not(stopped_units_load(&loaded, bytes_slice(buffer_bytes(&saved), 0, 39)));
    cr_assert(stopped_units_load(&loaded, buffer_bytes(&saved)));
    cr_expect_eq(stopped_units_refusal(&loaded, 1, 0), UNIT_NOT_STOPPED);
    cr_expect_eq(stopped_units_refusal(&loaded, 2, 3600 * 1000), STOP_MEMBER);
    cr_expect_eq(stopped_units_refusal(&loaded, 2, 3600 * 1000 + 5), UNIT_NOT_STOPPED);
    cr_expect_eq(stopped_units_find_open(&loaded)->index, 3);
    saved.data[28] = UNIT_STOPS;
    cr_expect_not(stopped_units_load(&(struct stopped_units){0}, buffer_bytes(&saved)));
    buffer_clear(&saved);
}
