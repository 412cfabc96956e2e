/* test_restore.c: RAFT RESTORE, step by step. Node 1 leads. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/state/source_entry.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/libraries.h"
#include "tests/unit/fixtures/restore_box.h"

#define EXPECT(client, command, start) expect_start(ask(client, command), start, command)
#define OLD_DATA "*2\r\n$3\r\nold\r\n$-1\r\n"
#define NEW_DATA "*2\r\n$-1\r\n$3\r\nnew\r\n"
#define HAS_ENDED "-ERR the restore has ended (restore_result:"

enum { STEP_US = 2000, SECOND_US = 1000 * 1000, VOLUME_BYTES = 4 << 20, HALF = 20 };

static struct restore_box box;
static struct box_client *admin, *user;
static struct buffer file; /* has the key "b", where the old data has "a" */
static uint64_t id;

static void run(uint64_t us) {
    for (uint64_t done = 0; done < us; done += STEP_US)
        restore_box_step(&box, STEP_US);
}

static struct replica *leader(void) {
    return box.replicas.replicas[1];
}

/* What has arrived since the last call. Lent until the next request. */
static const char *answer(struct box_client *client) {
    run((uint64_t)10 * STEP_US);
    *buffer_reserve(&client->replies, 1) = '\0';
    client->replies.size = 0;
    return client->replies.data;
}

static void send_line(struct box_client *client, const char *command) {
    box_client_send(&box.replicas, client, command);
    box_client_send(&box.replicas, client, "\r\n");
}

static const char *ask(struct box_client *client, const char *command) {
    send_line(client, command);
    return answer(client);
}

/* An empty `start` requires that there is no reply. */
static void expect_start(const char *reply, const char *start, const char *title) {
    cr_expect(strncmp(reply, start, start[0] == '\0' ? 1 : strlen(start)) == 0, "%s: %s, not %s",
              title, reply, start);
}

static void connect_clients(void) {
    admin = replica_box_client(&box.replicas, 1);
    user = replica_box_client(&box.replicas, 1);
}

static void close_clients(void) {
    box_client_close(&box.replicas, admin);
    box_client_close(&box.replicas, user);
}

static void transfer_to(uint32_t node) {
    (void)replica_operate(leader(),
                          &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = node});
    replica_turn_end(leader(), replica_box_moment(&box.replicas, 1));
}

/* After restore_box_init(). */
static void start(void) {
    for (uint32_t node = 1; node <= box.replicas.count; node++)
        restore_box_boot(&box, node);
    cr_assert(replica_box_settle(&box.replicas));
    if (replica_box_leader(&box.replicas) != 1) transfer_to(1);
    run(SECOND_US / 5);
    connect_clients();
    EXPECT(user, "SET a old", "+OK");
    restore_file_begin(&file);
    restore_file_add(&file, "b", BYTES("new"));
    restore_file_end(&file);
}

static void begin(void) {
    restore_box_init(&box, 1);
    start();
}

static void end(void) {
    close_clients();
    restore_box_clear(&box);
    buffer_clear(&file);
}

static void begin_cluster(void) {
    end();
    restore_box_init(&box, 3);
    start();
}

static void restart(void) {
    close_clients();
    restore_box_kill(&box, 1);
    restore_box_boot(&box, 1);
    cr_assert(replica_box_settle(&box.replicas));
    connect_clients();
}

TestSuite(restore, .init = begin, .fini = end);

static void expect_state(enum restore_phase phase, enum restore_result result, const char *error) {
    const struct restore_state *state = restore_box_state(&box, 1);
    cr_expect(state->phase == phase && state->result == result && strstr(state->error, error),
              "%s, %s, \"%s\"", restore_phase_name(state->phase),
              restore_result_name(state->result), state->error);
    storages_check(replica_storages(leader()));
}

static void begin_restore(void) {
    char command[64];
    (void)snprintf(command, sizeof(command), "RAFT RESTORE BEGIN %zu", file.size);
    const char *reply = ask(admin, command);
    cr_assert_eq(reply[0], ':', "%s", reply);
    id = strtoull(reply + 1, NULL, 10);
}

static const char *send_piece(size_t offset, size_t size) {
    restore_box_send_data(
        &box, admin,
        (struct restore_piece){id, offset, bytes_slice(buffer_bytes(&file), offset, size)});
    return answer(admin);
}

static void load_half(void) {
    begin_restore();
    expect_start(send_piece(0, HALF), "+OK", "the first piece");
}

/* It also waits for the pause between two attempts. */
static void restore_all(void) {
    begin_restore();
    run(SECOND_US);
    expect_start(send_piece(0, SIZE_MAX), "+OK", "the whole file");
    expect_state(RESTORE_NONE, RESTORE_COMPLETED, "");
}

static void use_large_file(size_t size) {
    file.size = 0;
    restore_file_begin(&file);
    restore_file_add_zeros(&file, "large", size);
    restore_file_end(&file);
}

/* Waits for the reply to each piece, and returns the first error or the last reply. */
static const char *send_large_file(void) {
    enum { PIECE_BYTES = 512 << 10 };
    const char *reply = "+";
    for (size_t offset = 0; offset < file.size && reply[0] == '+'; offset += PIECE_BYTES) {
        reply = send_piece(offset, PIECE_BYTES);
        for (int i = 0; i < 1000 && reply[0] == '\0'; i++)
            reply = answer(admin);
    }
    return reply;
}

/* --- the steps -------------------------------------------------------------------------------- */

Test(restore, replaces_the_data_and_shows_nothing_in_between) {
    static const char *const commands[] = {"GET a",
                                           "DBSIZE",
                                           "SCAN 0",
                                           "RANDOMKEY",
                                           "SET a 1",
                                           "FLUSHALL",
                                           "FUNCTION FLUSH",
                                           "FUNCTION LIST",
                                           "FUNCTION DUMP",
                                           "XREAD BLOCK 0 STREAMS s 0",
                                           "EVAL \"return 1\" 0",
                                           "RAFT EFFECTS ON 0 100"};
    begin_restore();
    expect_state(RESTORE_PAUSED, RESTORE_RUNNING, "");
    EXPECT(user, "MGET a b", OLD_DATA);
    EXPECT(user, "SET a 1", "-READONLY writes are paused: wait for hamok restore FILE");
    EXPECT(user, "EVAL \"#!lua\\nreturn 1\" 0", "-READONLY writes are paused");
    EXPECT(user, "EVAL \"return redis.call('del', 'a')\" 0", "-READONLY writes are paused");
    expect_start(send_piece(0, 0), "+OK", "an empty piece");
    EXPECT(user, "MGET a b", OLD_DATA);
    expect_start(send_piece(0, file.size - 1), "+OK", "all keys");
    expect_state(RESTORE_LOADING, RESTORE_RUNNING, "");
    for (size_t i = 0; i < COUNT_OF(commands); i++)
        EXPECT(user, commands[i], "-LOADING Hamok is loading a backup");
    EXPECT(user, "PUBLISH channel text", ":0");
    cr_expect_not(replica_snapshot_may_begin(leader()));
    expect_start(send_piece(file.size - 1, 1), "+OK", "the last piece");
    EXPECT(user, "MGET a b", NEW_DATA);
    EXPECT(user, "SET a 1", "+OK");
    expect_state(RESTORE_NONE, RESTORE_COMPLETED, "");
    expect_start(send_piece(0, 1), "-ERR this connection runs no restore", "after the end");
    restart();
    expect_state(RESTORE_NONE, RESTORE_COMPLETED, "");
    EXPECT(user, "MGET a b", "*2\r\n$1\r\n1\r\n$3\r\nnew\r\n");
}

Test(restore, refuses_bad_arguments_and_continues) {
    static const char *const syntax_errors[] = {
        "RAFT RESTORE BEGIN",       "RAFT RESTORE DATA 1 0",       "RAFT RESTORE NOW",
        "RAFT RESTORE CANCEL SOON", "RAFT RESTORE CANCEL FORCE 1",
    };
    for (size_t i = 0; i < COUNT_OF(syntax_errors); i++)
        EXPECT(admin, syntax_errors[i], "-ERR syntax error");
    EXPECT(admin, "RAFT RESTORE BEGIN 0", "-ERR the size must be");
    EXPECT(admin, "RAFT RESTORE DATA 1 0 x", "-ERR this connection runs no restore");
    begin_restore();
    EXPECT(user, "RAFT RESTORE BEGIN 1", "-ERR another restore is running");
    EXPECT(admin, "RAFT RESTORE DATA -1 0 x", "-ERR the size, the ID and the offset");
    EXPECT(admin, "RAFT RESTORE DATA 1 -1 x", "-ERR the size, the ID and the offset");
    EXPECT(admin, "RAFT RESTORE DATA 1 0 x", "-ERR this connection runs no restore");
    restore_box_send_data(&box, user, (struct restore_piece){id, 0, BYTES("R")});
    expect_start(answer(user), "-ERR this connection runs no restore", "another client");
    expect_start(send_piece(1, 1), "-ERR the next piece must have the offset 0", "a gap");
    buffer_append_byte(&file, 'x');
    expect_start(send_piece(0, SIZE_MAX), "-ERR the piece exceeds", "a byte too many");
    EXPECT(user, "MGET a b", OLD_DATA);
    expect_start(send_piece(0, file.size - 1), "+OK", "the right piece");
}

/* Replaces the "#" of each step by the restore's ID. */
static void expect_steps(const char *const steps[][2], size_t count) {
    for (size_t i = 0; i < count; i++) {
        char command[80];
        int size = (int)strcspn(steps[i][0], "#");
        (void)snprintf(command, sizeof(command), "RAFT RESTORE %.*s%llu%s", size, steps[i][0],
                       (unsigned long long)id, steps[i][0] + size + 1);
        EXPECT(admin, command, steps[i][1]);
    }
}

Test(restore, the_steps_of_a_barrier_need_pause) {
    static const char *const steps[][2] = {
        {"STATE #", "-ERR this step needs"},
        {"HOLD #", "-ERR this step needs"},
        {"DELETE # 1 1", "-ERR this step needs"},
        {"RESUME #", "-ERR this step needs"},
    };
    begin_restore();
    expect_steps(steps, COUNT_OF(steps));
    EXPECT(user, "MGET a b", OLD_DATA);
}

Test(restore, the_steps_of_a_barrier_need_their_order) {
    static const char *const before_deletion[][2] = {
        {"DATA # 0 x", "-ERR send DELETE before DATA"},
        {"DELETE # 1 1", "-ERR send DELETE once, after HOLD"},
        {"HOLD #", "+OK"},
        {"DELETE # 0 1", "-ERR the size must be"},
        {"DELETE # 1 0", "-ERR the file's number must be"},
        {"DELETE #0 1 1", "-ERR this connection runs no restore"},
        {"OTHER #", "-ERR syntax error"},
    };
    static const char *const from_deletion[][2] = {
        {"DELETE # 100 1", "+OK"},
        {"DELETE # 100 1", "-ERR send DELETE once, after HOLD"},
        {"RESUME #", "-ERR the file is not loaded yet"},
    };
    id = strtoull(ask(admin, "RAFT RESTORE PAUSE") + 1, NULL, 10);
    expect_steps(before_deletion, COUNT_OF(before_deletion));
    EXPECT(user, "RAFT RESTORE CANCEL", "-ERR other shards may have deleted their data");
    expect_state(RESTORE_HELD, RESTORE_RUNNING, "");
    expect_steps(from_deletion, COUNT_OF(from_deletion));
    EXPECT(user, "GET a", "-LOADING");

    send_line(user, "RAFT RESTORE CANCEL FORCE");
    expect_steps(&(const char *const[2]){"RESUME #", HAS_ENDED "discarded)"}, 1);
}

Test(restore, refuses_a_piece_above_the_limit) {
    use_large_file(16 << 20);
    begin_restore();
    expect_start(send_piece(0, SIZE_MAX), "-ERR the piece exceeds 16 MiB", "a large piece");
}

Test(restore, cancel_needs_force_once_the_data_is_deleted) {
    EXPECT(user, "RAFT RESTORE CANCEL FORCE", "+OK");
    expect_state(RESTORE_NONE, RESTORE_NEVER, "");
    begin_restore();
    EXPECT(user, "RAFT RESTORE CANCEL FORCE", "+OK");
    expect_start(send_piece(0, SIZE_MAX), HAS_ENDED "cancelled)", "after CANCEL");
    EXPECT(user, "MGET a b", OLD_DATA);
    load_half();
    EXPECT(user, "RAFT RESTORE CANCEL", "-ERR the old data is deleted");
    expect_state(RESTORE_LOADING, RESTORE_RUNNING, "");
    EXPECT(user, "RAFT RESTORE CANCEL FORCE", "+OK");
    expect_state(RESTORE_NONE, RESTORE_DISCARDED, "FORCE");
    EXPECT(user, "DBSIZE", ":0");
    load_half();
    restart();
    EXPECT(user, "RAFT RESTORE CANCEL FORCE", "+OK");
    EXPECT(user, "SET a 1", "+OK");
}

Test(restore, ignores_pieces_that_a_cancel_has_overtaken) {
    begin_restore();
    send_line(user, "RAFT RESTORE CANCEL");
    expect_start(send_piece(0, SIZE_MAX), HAS_ENDED "cancelled)", "behind CANCEL");
    expect_start(answer(user), "+OK", "CANCEL");
    EXPECT(user, "MGET a b", OLD_DATA);
}

Test(restore, does_not_take_the_next_restore_for_its_own) {
    load_half();
    restart();
    begin_restore();
    expect_start(send_piece(0, SIZE_MAX), "", "during the pause for a snapshot");
    run(SECOND_US / 2); /* By now the piece's task is polled seldom. */
    EXPECT(user, "RAFT RESTORE CANCEL FORCE\r\nRAFT RESTORE BEGIN 1", "+OK\r\n:");
    run(SECOND_US / 10);
    expect_start(answer(admin), "-UNKNOWN", "the piece");
}

Test(restore, loads_a_function_library) {
    file.size = 0;
    buffer_append_bytes(&file, BYTES("REDIS0010\xf5\x37#!lua name=l\n"
                                     "redis.register_function('f',function()end)"
                                     "\xff\0\0\0\0\0\0\0\0"));
    restore_all();
    cr_expect_eq(libraries_count(storages_libraries(replica_storages(leader()))), 1);
}

Test(restore, rejects_a_corrupt_file) {
    static const struct {
        struct bytes file;
        const char *error;
    } cases[] = {
        {BYTES("REDIS0009\0\1k\1v"), "truncated"},
        {BYTES("not a dump"), "not an RDB file"},
        {BYTES("REDIS0009\0\1k\1v\xff\1\0\0\0\0\0\0\0"), "checksum"},
        {BYTES("REDIS0009\0\1k\1v\xff\0\0\0\0\0\0\0\0x"), "cannot load the file"},
        {BYTES("REDIS0010\xf5\x0e#!lua name=l\n(\xff\0\0\0\0\0\0\0\0"), "library 'l'"},
        {BYTES("REDIS0009\xfa\x10hamok-incomplete\0011\xff\0\0\0\0\0\0\0\0"), "has no data"},
    };
    struct buffer good = file;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        file = (struct buffer){0};
        buffer_append_bytes(&file, cases[i].file);
        begin_restore();
        run(SECOND_US);
        expect_start(send_piece(0, SIZE_MAX), HAS_ENDED "failed)", cases[i].error);
        expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, cases[i].error);
        EXPECT(user, "DBSIZE", "-LOADING a restore has deleted the data");
        buffer_clear(&file);
    }
    file = good;
    cr_expect(replica_box_snapshot(&box.replicas, 1));
    restart();
    expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, "has no data");
    EXPECT(user, "SET a 1", "-LOADING a restore has deleted the data");
    begin_restore();
    expect_start(send_piece(0, SIZE_MAX), "", "during the pause for a snapshot");
    cr_expect(replica_snapshot_may_begin(leader()));
    cr_expect_not(replica_client_may_read(leader(), admin->session));
    run(SECOND_US);
    expect_start(answer(admin), "+OK", "after it");
    EXPECT(user, "MGET a b", NEW_DATA);
}

/* --- interruptions ---------------------------------------------------------------------------- */

static void reconnect_admin(void) {
    box_client_close(&box.replicas, admin);
    admin = replica_box_client(&box.replicas, 1);
    run(SECOND_US / 10);
}

Test(restore, needs_its_client_until_the_file_has_arrived) {
    begin_restore();
    reconnect_admin();
    expect_state(RESTORE_NONE, RESTORE_INTERRUPTED, "disconnected");
    EXPECT(user, "MGET a b", OLD_DATA);
    load_half();
    replica_hold(leader(), true);
    uint64_t index = raft_last_index(replica_raft(leader()));
    reconnect_admin();
    cr_expect_eq(raft_last_index(replica_raft(leader())), index + 1, "it is ended once");
    replica_hold(leader(), false);
    run(SECOND_US / 10);
    expect_state(RESTORE_INCOMPLETE, RESTORE_INTERRUPTED, "disconnected");
    begin_restore();
    (void)send_piece(0, SIZE_MAX);
    reconnect_admin();
    run(SECOND_US);
    expect_state(RESTORE_NONE, RESTORE_COMPLETED, "");
}

Test(restore, any_command_keeps_it_alive) {
    box.settings.timeout_us = SECOND_US;
    begin_restore();
    for (int i = 0; i < 4; i++) {
        run(SECOND_US / 2);
        EXPECT(admin, "EXISTS a", ":1");
    }
    expect_state(RESTORE_PAUSED, RESTORE_RUNNING, "");
    run(SECOND_US + SECOND_US / 10);
    expect_state(RESTORE_NONE, RESTORE_INTERRUPTED, "repl-timeout");
    cr_expect_eq(source_link_deadline_us(box.links[1]), UINT64_MAX);
}

Test(restore, a_restart_interrupts_it) {
    begin_restore();
    cr_expect_leq(source_link_deadline_us(box.links[1]), box.replicas.now_us + SECOND_US);
    cr_expect(replica_box_snapshot(&box.replicas, 1));
    restart();
    expect_state(RESTORE_NONE, RESTORE_INTERRUPTED, "leader changed");
    EXPECT(user, "MGET a b", OLD_DATA);
    load_half();
    restart();
    expect_state(RESTORE_INCOMPLETE, RESTORE_INTERRUPTED, "leader changed");
    restore_all();
}

Test(restore, survives_a_power_loss_without_raft_fsync) {
    box.replicas.sync = JOURNAL_SYNC_EVERYSEC;
    restart();
    restore_all();
    restart();
    EXPECT(user, "MGET a b", NEW_DATA);
}

Test(restore, makes_way_for_a_snapshot) {
    load_half();
    replica_snapshots_want(leader());
    run(SECOND_US / 10);
    expect_state(RESTORE_INCOMPLETE, RESTORE_INTERRUPTED, "snapshot");
    begin_restore();
    run(SECOND_US);
    /* A wish that is older than the load would interrupt every attempt. */
    replica_snapshots_want(leader());
    leader()->snapshots.retry_us = UINT64_MAX;
    expect_start(send_piece(0, HALF), "+OK", "the first piece");
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
}

Test(restore, outlasts_a_save_that_is_put_off) {
    char name[DISK_NAME_SIZE];
    begin_restore();
    snapshot_writer_destroy(replica_snapshot_begin(leader(), &(struct snapshot_options){0}, name));
    expect_start(send_piece(0, HALF), "+OK", "the first piece");
    replica_snapshot_put_off(leader());
    run(SECOND_US / 10);
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
    run(SECOND_US / 10);
    cr_expect_eq(replica_snapshot_status(leader()).made, 1, "the snapshot follows the restore");
}

static void make_third_a_witness(struct replica_config *config) {
    config->is_witness = config->raft.id == 3;
}

Test(restore, outlasts_the_compaction_of_a_witness) {
    end();
    restore_box_init(&box, 3);
    box.replicas.configure = make_third_a_witness;
    start();
    restore_box_kill(&box, 2); /* The witness would ask that node first. */
    run((uint64_t)3 * SECOND_US);
    load_half();
    replica_snapshot_ask(box.replicas.replicas[3]);
    run((uint64_t)2 * SECOND_US);
    cr_expect(leader()->snapshots.is_wanted, "the witness has asked");
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
    run((uint64_t)2 * SECOND_US);
    cr_expect_gt(replica_snapshot_status(box.replicas.replicas[3]).position.index, id);
}

Test(restore, needs_the_leader) {
    begin_cluster();
    struct box_client *other = replica_box_client(&box.replicas, 2);
    EXPECT(other, "RAFT RESTORE BEGIN 1", "-NOTLEADER");
    box_client_close(&box.replicas, other);
    begin_restore();
    box.replicas.cut[1] = true;
    transfer_to(2);
    EXPECT(user, "RAFT RESTORE CANCEL", "-NOTLEADER");
    box.replicas.cut[1] = false;
    run((uint64_t)3 * SECOND_US);
    transfer_to(2);
    run(SECOND_US);
    expect_state(RESTORE_NONE, RESTORE_INTERRUPTED, "leader changed");
}

Test(restore, the_outcome_is_unknown_on_a_partitioned_leader) {
    for (int step = 0; step < 3; step++) {
        begin_cluster();
        if (step > 0) begin_restore();
        box.replicas.cut[1] = true;
        expect_start(step == 0   ? ask(admin, "RAFT RESTORE BEGIN 1")
                     : step == 1 ? ask(admin, "RAFT RESTORE CANCEL")
                                 : send_piece(0, SIZE_MAX),
                     "", "before the leader steps down");
        cr_expect_eq(replica_client_may_read(leader(), admin->session), step < 2);
        if (step == 0) EXPECT(user, "RAFT RESTORE BEGIN 1", "-ERR another restore is running");
        run((uint64_t)3 * SECOND_US);
        expect_start(answer(admin), "-UNKNOWN", "after that");
    }
}

Test(restore, a_provisional_login_cannot_begin_it) {
    admin->session->login_barrier = UINT64_MAX;
    admin->session->login_us = 0;
    EXPECT(admin, "RAFT RESTORE BEGIN 1", "-NOTLEADER");
}

Test(restore, a_follower_catches_up_before_it_refuses_a_read) {
    begin_cluster();
    load_half();
    run(SECOND_US);
    struct box_client *other = replica_box_client(&box.replicas, 2);
    EXPECT(other, "MGET a b", "-LOADING");
    box.replicas.starved[2] = true;
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
    EXPECT(other, "MGET a b", "");
    box.replicas.starved[2] = false;
    cr_expect(box_client_expect(&box.replicas, other, NEW_DATA));
    box_client_close(&box.replicas, other);
}

/* --- limits ----------------------------------------------------------------------------------- */

static void report_memory(uint64_t data_mb) {
    const uint64_t mb = 1 << 20;
    struct replica_process process = {24 * mb, 12 * mb, data_mb * mb, 0};
    replica_report_process(leader(), &process, replica_box_moment(&box.replicas, 1));
    run(SECOND_US / 10);
}

Test(restore, fails_if_the_data_does_not_fit_the_memory) {
    use_large_file(13 << 20);
    report_memory(0);
    begin_restore();
    expect_start(send_large_file(), HAS_ENDED "failed)", "a large value");
    expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, "no memory");
}

Test(restore, replaces_data_that_fills_the_memory) {
    EXPECT(user, "EVAL \"for i = 1, 50000 do redis.call('sadd', 'set', 'x' .. i) end\" 0", "$-1");
    report_memory(12);
    box.settings.is_out_of_memory = true;
    begin_restore();
    run((uint64_t)3 * SECOND_US);
    replica_hold(leader(), true);
    expect_start(send_piece(0, HALF), "+OK", "the first piece");
    replica_hold(leader(), false);
    replica_turn_end(leader(), replica_box_moment(&box.replicas, 1));
    cr_expect(storages_free_some(replica_storages(leader()), 0), "the old data is being freed");
    run(SECOND_US);
    report_memory(0);
    run((uint64_t)3 * SECOND_US);
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
}

static void report_free_memory(int64_t free_mb) {
    struct free_memory_measurement measurement = {.process_bytes = 64 << 20,
                                                  .free_bytes = free_mb << 20};
    replica_report_free_memory(leader(), &measurement, replica_box_moment(&box.replicas, 1));
    run((uint64_t)3 * SECOND_US);
}

/* A node of 64 MB is full below 16 MB of free memory, and exhausted below 11 MB. */
Test(restore, may_fill_a_node_but_not_exhaust_it) {
    load_half();
    report_free_memory(14);
    report_memory(12);
    report_free_memory(14);
    expect_state(RESTORE_LOADING, RESTORE_RUNNING, "");
    report_free_memory(10);
    expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, "no memory");
}

Test(restore, fails_if_the_file_does_not_fit_the_disk) {
    simulated_disk_configure(box.replicas.disks[1],
                             &(struct simulated_disk_config){.delay_min_us = 100,
                                                             .delay_max_us = 400,
                                                             .volume_bytes = VOLUME_BYTES});
    restart();
    box.settings.timeout_us = SECOND_US; /* A client that waits for a reply is not silent. */
    use_large_file((size_t)2 * VOLUME_BYTES);
    begin_restore();
    expect_start(send_large_file(), HAS_ENDED "failed)", "a large file");
    expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, "no space");
    use_large_file(VOLUME_BYTES / 8);
    begin_restore();
    expect_start(send_large_file(), "+OK", "a smaller one");
}

/* --- other features --------------------------------------------------------------------------- */

Test(restore, releases_blocked_clients_and_fails_transactions) {
    struct box_client *blocked = replica_box_client(&box.replicas, 1);
    struct box_client *queued = replica_box_client(&box.replicas, 1);
    struct box_client *checks = replica_box_client(&box.replicas, 1);
    EXPECT(blocked, "BLPOP list 0", "");
    EXPECT(queued, "MULTI\r\nDBSIZE", "+OK\r\n+QUEUED");
    EXPECT(checks, "MULTI\r\nDBSIZE", "+OK\r\n+QUEUED");
    EXPECT(user, "WATCH b", "+OK");
    load_half();
    expect_start(answer(blocked), "-UNBLOCKED", "BLPOP");
    EXPECT(queued, "EXEC", "*1\r\n-LOADING");
    EXPECT(checks, "EXEC XX a", "-LOADING");
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
    EXPECT(user, "MULTI\r\nSET b 1\r\nEXEC", "+OK\r\n+QUEUED\r\n*-1\r\n");
    box_client_close(&box.replicas, blocked);
    box_client_close(&box.replicas, queued);
    box_client_close(&box.replicas, checks);
}

Test(restore, keeps_feeds_and_ends_the_replication_stream) {
    EXPECT(user, "RAFT FEED CREATE b MATCH * MAXLEN 9", "+OK");
    EXPECT(user, "RAFT FEED CREATE feed MATCH * MAXLEN 9", "+OK");
    EXPECT(user, "RAFT EFFECTS ON 0 100", "+OK");
    begin_restore();
    cr_expect(storages_effects_state(replica_storages(leader()))->is_on);
    expect_start(send_piece(0, SIZE_MAX), "+OK", "a file with the key of a feed");
    cr_expect_not(storages_effects_state(replica_storages(leader()))->is_on);
    EXPECT(user, "DBSIZE", ":1");
    EXPECT(user, "SET c 1", "+OK");
    cr_expect(strstr(ask(user, "XRANGE feed - +"), "$1\r\nn\r\n$1\r\n2\r\n"), "the gap in n");
}

static void add_expiring_key(const char *key, uint64_t wall_ms) {
    buffer_append_byte(&file, (char)0xfc);
    buffer_append_u64(&file, wall_ms);
    restore_file_add(&file, key, BYTES("x"));
}

Test(restore, expires_keys_before_and_after_the_load) {
    struct storages *storages = replica_storages(leader());
    EXPECT(user, "SET c 1 PX 100", "+OK");
    uint64_t now_ms = replica_box_moment(&box.replicas, 1).wall_ms;
    file.size = 0;
    restore_file_begin(&file);
    add_expiring_key("past", now_ms - 1000);
    add_expiring_key("soon", now_ms + 1500);
    buffer_append(&file, "\xfe\x14", 2); /* database 20 */
    add_expiring_key("late", now_ms + 100000);
    restore_file_end(&file);
    begin_restore();
    run(SECOND_US);
    cr_expect_eq(storages_db_size(storages, 0), 1);
    expect_start(send_piece(0, file.size - 1), "+OK", "all keys");
    run(SECOND_US);
    cr_expect_eq(storages_db_size(storages, 0), 1);
    expect_start(send_piece(file.size - 1, 1), "+OK", "the last piece");
    run(SECOND_US);
    cr_expect_eq(storages_db_size(storages, 0), 0);
    cr_expect_eq(storages_db_size(storages, 20), 1);
}

Test(restore, excludes_following_and_cluster_mode) {
    load_half();
    EXPECT(user, "RAFT REPLICAOF redis 6379 DISCARD", "-ERR a restore has not finished");
    EXPECT(user, "RAFT HANDOVER redis 6379 id 0", "-ERR a restore has not finished");
    EXPECT(user, "RAFT SET cluster-enabled 1",
           "-ERR cluster-enabled can't be turned on: a restore");
    EXPECT(user, "RAFT REPLICAOF NO ONE FORCE", "+OK");
    expect_start(send_piece(HALF, SIZE_MAX), "+OK", "the last piece");
    replica_hold(leader(), true);
    EXPECT(user, "RAFT REPLICAOF redis 6379 DISCARD", "");
    EXPECT(admin, "RAFT RESTORE BEGIN 1", "");
    replica_hold(leader(), false);
    expect_start(answer(admin), "-ERR the restore has not begun", "behind REPLICAOF");
    EXPECT(admin, "RAFT RESTORE BEGIN 1", "-ERR the cluster follows a Redis");
    EXPECT(user, "RAFT REPLICAOF NO ONE FORCE\r\nRAFT SET cluster-enabled 1", "+OK\r\n+OK\r\n+OK");
    replica_box_lower_level(&box.replicas, LEVEL_OF_SHARD_RESTORE - 1);
    EXPECT(admin, "RAFT RESTORE BEGIN 1", "-ERR this restore needs a newer version on all nodes");
    EXPECT(admin, "RAFT RESTORE PAUSE", "-ERR this restore needs a newer version on all nodes");
}

/* --- the log ---------------------------------------------------------------------------------- */

static struct apply_marker marker;

static void lend_marker(struct replica_config *config) {
    config->apply_marker = &marker;
}

Test(restore, fails_at_a_piece_that_crashes_the_node) {
    apply_marker_reset(&marker, false);
    box.replicas.configure = lend_marker;
    restart();
    load_half();
    replica_hold(leader(), true);
    (void)send_piece(HALF, SIZE_MAX);
    struct entry entry;
    cr_assert(raft_entry_at(replica_raft(leader()), replica_applied_index(leader()) + 1, &entry));
    for (int crashes = 0; crashes < HALT_AFTER_CRASHES; crashes++) {
        apply_marker_recover(&marker);
        marker.index = entry_index(entry.image);
        marker.hash = entry_hash(entry.image);
        marker.running = 1;
    }
    restart();
    expect_state(RESTORE_INCOMPLETE, RESTORE_FAILED, "crashed");
}

static void expect_malformed(struct source_entry entry) {
    char body[SOURCE_ENTRY_HEAD_SIZE];
    source_entry_write_head(body, &entry);
    (void)replica_propose(leader(), REPLICA_ENTRY_SOURCE, bytes_of(body, sizeof(body)));
    run(SECOND_US / 10);
    cr_assert_not_null(replica_trouble(leader()));
    cr_expect(strstr(replica_trouble(leader()), "malformed") != NULL);
}

Test(restore, an_abort_cannot_claim_success) {
    expect_malformed(
        (struct source_entry){.step = SOURCE_RESTORE_ABORT, .detail = RESTORE_COMPLETED});
}

Test(restore, is_malformed_in_an_older_log) {
    replica_box_lower_level(&box.replicas, LEVEL_OF_RESTORE - 1);
    expect_malformed((struct source_entry){.step = SOURCE_RESTORE_BEGIN, .to = 1});
}

Test(restore, loads_only_a_valid_state) {
    struct restore_state state = {.phase = RESTORE_INCOMPLETE,
                                  .result = RESTORE_FAILED,
                                  .id = 7,
                                  .loaded_bytes = 8,
                                  .total_bytes = 9,
                                  .error = "why"},
                         loaded;
    struct buffer stored = {0};
    restore_state_save(&state, &stored);
    cr_expect(restore_state_load(&loaded, buffer_bytes(&stored)));
    cr_expect_eq(restore_state_digest(&loaded, 1), restore_state_digest(&state, 1));
    cr_expect_not(restore_state_load(&loaded, bytes_of(stored.data, 25)));
    const struct {
        size_t at;
        char byte;
    } changes[] = {{0, RESTORE_LOADING}, {1, RESTORE_RESULTS}, {2, 0}, {27, '\n'}};
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        char byte = stored.data[changes[i].at];
        stored.data[changes[i].at] = changes[i].byte;
        cr_expect_not(restore_state_load(&loaded, buffer_bytes(&stored)), "row %zu", i);
        stored.data[changes[i].at] = byte;
    }
    buffer_clear(&stored);
}
