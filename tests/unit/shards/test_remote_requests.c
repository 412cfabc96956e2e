/* test_remote_requests.c: how a shard answers a gateway's requests: unusual commands, stale
 * origins, and messages and log entries that no version writes. */
#include "raft/journal/journal_parts.h"
#include "src/replica/remote/all_keys.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/shards/remote_fixture.h"

TestSuite(requests, .init = begin_peer, .fini = end_peer, .timeout = 120);
TestSuite(origins, .fini = end_peer, .timeout = 120);

#define CROSSSLOT "-CROSSSLOT Keys in request don't hash to the same slot"

static void put_transaction(const char *first, const char *second) {
    put_record(
        (struct command_record){
            .id = RECORD_EXEC, .flags = 2 | RECORD_GROUP, .client = 1, .count = 2},
        NULL);
    put_command((struct command_record){.flags = RECORD_IN_GROUP, .client = 1}, first, BYTES(""));
    put_command((struct command_record){.flags = RECORD_IN_GROUP, .client = 1}, second, BYTES(""));
}

/* --- commands --------------------------------------------------------------------------------- */

/* A command of a later version, and CLIENT UNBLOCK, which only the server defines. */
static const struct command further_commands[] = {
    {.id = 997,
     .name = "newer",
     .run = waiters_run_unblock,
     .arity = 1,
     .place = COMMAND_READ,
     .level = LEVEL_NEWEST + 1},
    {.id = 998, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 999,
     .name = "client|unblock",
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family further_family = {further_commands, COUNT_OF(further_commands)};

Test(requests, a_command_runs_or_is_returned) {
    static const struct {
        const char *line, *as_read, *in_batch;
    } cases[] = {
        {"INCR b", "needs-log", ":1"},
        {"XREAD STREAMS {b}s 0", "*-1", "*-1"},
        {"SUNION b c", CROSSSLOT, CROSSSLOT},
        {"GET c", "not-owned 7365-7365 known", "not-owned 7365-7365 known"},
        {"GET x", "not-owned 16031-16383 known", "not-owned 16031-16383 known"},
        {"FT.INFO index", "unsupported", "unsupported"},
        {"NEWER", "unsupported", "unsupported"},
        {"EVALSHA short 1 b", "needs-log", "-NOSCRIPT No matching script. Please use EVAL."},
        {"CLIENT UNBLOCK 99", "needs-log", ":0"},
        {"XREAD BLOCK 0 STREAMS {b}s 0", "needs-log", "blocked"},
        {"GET b", "$1 1", "unsupported"}, /* Its client is blocked. */
    };
    command_registry_add(box.groups[B].registry, &further_family);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        put(1, cases[i].line);
        EXPECT(exchange(REMOTE_READS), cases[i].as_read);
        put(1, cases[i].line);
        EXPECT(exchange(REMOTE_BATCH), cases[i].in_batch);
    }
}

Test(requests, a_transaction_runs_in_the_log_and_in_one_slot) {
    put_transaction("RPUSH b x", "BLPOP b 0");
    EXPECT(exchange(REMOTE_READS), "needs-log");
    put_transaction("RPUSH b x", "BLPOP b 0");
    EXPECT(exchange(REMOTE_BATCH), "*2 :1 *2 $1 b $1 x");
    put_transaction("MSET b 1 c 1", "SET b 2");
    EXPECT(exchange(REMOTE_BATCH), CROSSSLOT);
    put_transaction("INCR b", "SCAN 0");
    EXPECT(exchange(REMOTE_BATCH), "*2 :1 *2 $1 0 *1 $1 b");
}

Test(requests, a_part_of_a_walk_must_name_a_walk_with_its_arguments) {
    const uint16_t ids[] = {COMMAND_IDS, COMMAND_IDS - 1,
                            command_find(box.groups[B].registry, BYTES("get"))->id,
                            command_find(box.groups[B].registry, BYTES("keys"))->id};
    for (size_t i = 0; i < COUNT_OF(ids); i++) {
        struct buffer head = {0};
        all_keys_put_head(ids[i], &(struct all_keys_part){0}, &head);
        put_command((struct command_record){.client = 1}, "SCAN", buffer_bytes(&head));
        EXPECT(exchange(REMOTE_READS), "unsupported");
        buffer_clear(&head);
    }
}

Test(requests, scan_is_an_ordinary_command_in_another_database) {
    open_origin(A);
    put_command((struct command_record){.client = 1, .db = 1}, "SET k 1", BYTES(""));
    put_command((struct command_record){.client = 1, .db = 1}, "SCAN 0", BYTES(""));
    EXPECT(exchange(REMOTE_BATCH), "+OK *2 $1 0 *1 $1 k");
}

Test(requests, a_user_that_does_not_exist_may_do_nothing) {
    for (uint32_t count = 0; count <= 1; count++) {
        for (enum remote_type type = REMOTE_BATCH; type <= REMOTE_READS; type++) {
            put_record((struct command_record){.id = RECORD_USER, .count = count}, &BYTES("ann"));
            put(1, "GET b");
            const char *reply = exchange(type);
            cr_expect(strncmp(reply, "-NOPERM ", 8) == 0, "got: %s", reply);
        }
    }
}

Test(requests, standalone_clients_get_the_replies_of_one_server) {
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "EVAL \"return 1\" 0\r\n"), ":1");
    EXPECT(ask(client, "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0\r\n"), ":1");
    EXPECT(ask(client, "PFADD b x y\r\n"), ":1");
    EXPECT(ask(client, "PFCOUNT b\r\n"), ":2");

    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("notify-keyspace-events"),
                          BYTES("2050")),
           "+OK");
    struct client *subscriber = connect_to(B, false);
    EXPECT(ask(subscriber, "SUBSCRIBE __keyevent@0__:keymiss\r\n"),
           "*3 $9 subscribe $22 __keyevent@0__:keymiss :1");
    EXPECT(ask(client, "GET {b}none\r\n"), "$-1");
    EXPECT(after(MS, subscriber), "*3 $7 message $22 __keyevent@0__:keymiss $7 {b}none");
}

Test(requests, a_read_of_a_module_that_is_off_is_refused) {
    put(1, "JSON.GET b");
    EXPECT(exchange(REMOTE_READS), "-ERR unknown command 'json.get': the module json is off: add "
                                   "it with CONFIG SET enabled-modules");
}

Test(requests, the_end_of_a_loan_needs_its_feature_level) {
    replica_box_lower_level(&box.groups[B], LEVEL_OF_LOANS - 1);
    put_record((struct command_record){.id = RECORD_DECLINE, .flags = 2, .user = RECORD_OF_NOBODY},
               NULL);
    EXPECT(exchange(REMOTE_BATCH), "unsupported");
}

Test(requests, a_script_is_sought_inside_once) {
    put(1, "ONCE t EVALSHA_RO ffffffffffffffffffffffffffffffffffffffff 1 b");
    EXPECT(exchange(REMOTE_BATCH), "no-script");
    put(1, "ONCE t EVALSHA ffffffffffffffffffffffffffffffffffffffff 1 b");
    EXPECT(exchange(REMOTE_BATCH), "no-script");
}

Test(requests, an_agent_is_refused_in_cluster_mode) {
    const char *reply = ask(connect_to(A, false), "AGENT PING\r\n");
    cr_expect(strstr(reply, "-NOAGENT this cluster is in cluster mode") == reply, "got: %s", reply);
}

/* --- slots ------------------------------------------------------------------------------------ */

Test(requests, a_flush_is_returned_while_the_first_slot_is_frozen) {
    open_origin(A);
    EXPECT(shard_box_start_job(&box, A, B, (struct slot_range){0, 0}), "+OK");
    AWAIT(shard_box_state(&box, A)->statuses[0] == SLOT_FROZEN);
    separate(A, B);
    put(1, "FLUSHALL");
    EXPECT(exchange(REMOTE_BATCH), "frozen");
}

Test(requests, a_vacant_slot_has_no_owner) {
    box.is_cut[B] = box.is_lost[B] = true;
    const struct shard_state *state = shard_box_state(&box, A);
    AWAIT(state->records[state->owners[key_slot(BYTES("b"))]].is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("VACATE"),
                          shard_box_node(&box, B)),
           "+OK");
    AWAIT(state->claims.vacant_count > 0);
    open_origin(A);
    put(1, "GET b");
    EXPECT(exchange(REMOTE_READS), "no-owner");
    put(1, "RESTORE b 0 x VACANT");
    EXPECT(exchange(REMOTE_BATCH), "-ERR DUMP payload version or checksum are wrong");
    put(1, "RESTORE c 0 x VACANT");
    EXPECT(exchange(REMOTE_BATCH), "not-owned 7365-7365 known");
    replica_box_lower_level(&box.groups[A], LEVEL_FLOOR);
    put(1, "RESTORE b 0 x VACANT");
    EXPECT(exchange(REMOTE_BATCH), "no-owner");
}

Test(requests, a_removed_shard_knows_no_owner_of_its_former_slot) {
    box.is_cut[B] = box.is_cut[C] = true; /* A inherits the slot only when C has confirmed. */
    const struct shard_state *state = shard_box_state(&box, A);
    AWAIT(state->records[state->owners[key_slot(BYTES("b"))]].is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B), BYTES("FORCE")),
           "+OK");
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, B)->owners[key_slot(BYTES("b"))] == SHARD_NOBODY);
    box.is_cut[C] = false;
    peer.request.origin = 0;
    put(0, "GET b"); /* Without a client, the catalogs are not compared. */
    EXPECT(exchange(REMOTE_READS), "not-owned 3300-3300 unknown");
}

/* A restore makes a new version, which a member that lags does not have. */
Test(requests, a_member_that_names_a_catalog_needs_the_present_one) {
    struct catalog_version present = shard_box_state(&box, B)->catalog.head.content;
    struct catalog_version other = {.epoch = present.epoch, .counter = present.counter + 1};
    const struct catalog_version versions[] = {{0}, present, other};
    struct remote_peer self = {.node = shard_box_leader(&box, B)};
    target()->config.read_mode = REPLICA_READ_LEASE; /* so that it answers at once */
    put(1, "EXISTS b");
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        struct buffer message = {0};
        remote_request_put(&(struct remote_request){.type = REMOTE_READS, .catalog = versions[i]},
                           &message);
        buffer_append_bytes(&message, buffer_bytes(&peer.records));
        cr_assert(remote_receive_request(target(), &self, buffer_bytes(&message)));
        struct replica_packet *answer = remote_next_loopback(target());
        show_results(bytes_slice(buffer_bytes(&answer->head), 2 + 3 * sizeof(uint64_t), SIZE_MAX));
        EXPECT(results(), i < 2 ? ":0" : "other-catalog");
        replica_packet_destroy(answer);
        buffer_clear(&message);
    }
}

/* --- malformed messages ----------------------------------------------------------------------- */

static void expect_malformed(struct command_record fields, size_t row) {
    const struct bytes args[] = {BYTES("x"), BYTES("y")};
    for (enum remote_type type = REMOTE_BATCH; type <= REMOTE_READS; type++) {
        put(1, "INCR b");
        put_record(fields, args);
        put(2, "INCR b");
        cr_expect_eq(deliver(type), ERROR_MALFORMED, "row %zu, type %d", row, type);
        (void)results();
    }
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_eq(peer.status.logged, 0, "row %zu", row);
}

Test(requests, nothing_of_a_malformed_batch_is_logged) {
    const struct command_record cases[] = {
        {.id = RECORD_CANCELLED},
        {.id = RECORD_ALLOWANCE, .count = 1},
        {.id = RECORD_RETURNED, .count = 1},
        {.id = RECORD_EXEC, .flags = RECORD_GROUP, .count = 2},
        {.id = RECORD_USER, .count = 2},
        {.id = RECORD_USER, .flags = RECORD_GROUP, .count = 1},
        {.id = RECORD_GUARD, .count = 2},
        {.id = RECORD_GUARD, .flags = RECORD_GROUP},
        {.id = command_find(box.groups[B].registry, BYTES("get"))->id, .flags = 2, .count = 2},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        expect_malformed(cases[i], i);
}

/* With RECORD_GROUP, `count` is not the number of arguments that the record has. */
Test(requests, a_guard_that_opens_a_group_is_refused_before_its_arguments_are_read) {
    expect_malformed(
        (struct command_record){.id = RECORD_GUARD, .flags = RECORD_GROUP, .count = UINT32_MAX}, 0);
}

Test(messages, are_validated) {
    struct buffer out = {0};
    struct remote_request request = {.type = REMOTE_HELLO, .origin = 5};
    remote_request_put(&request, &out);
    cr_expect_not(remote_request_read(buffer_bytes(&out), &request), "the origin of a node");
    out.size = 0;
    struct remote_status status = {.origin = 5};
    remote_status_put(&status, &out);
    cr_expect_not(remote_status_read(buffer_bytes(&out), &status), "the origin of a node");
    out.size = 0;
    struct letter letter = {.kind = LETTER_MESSAGE};
    letter_put(&letter, &out);
    cr_expect(letter_read(buffer_bytes(&out), &letter));
    out.data[0] = LETTER_LOAN + 1;
    cr_expect_not(letter_read(buffer_bytes(&out), &letter));
    buffer_clear(&out);
}

/* --- entries that no version writes ----------------------------------------------------------- */

static const char *log_records(void) {
    struct batch *batch = batch_create_apart(0);
    struct command_record record;
    for (struct bytes rest = buffer_bytes(&peer.records), at = rest;
         command_record_take(&rest, &record); at = rest)
        batch_append_copy(batch, bytes_slice(at, 0, record.size), NULL);
    peer.records.size = 0;
    uint64_t number = origins_find(&target()->origins, peer.request.origin)->last + 1;
    batch_seal(batch, peer.request.origin, number, REPLICA_ENTRY_BATCH, 0);
    replica_propose_image(target(), chunk_hold(batch->chunk), batch->image);
    batch_destroy(batch);
    return results();
}

Test(requests, the_apply_returns_a_unit_that_it_cannot_read) {
    const struct {
        struct command_record fields;
        struct bytes argument;
        const char *results;
    } cases[] = {
        {{.id = RECORD_RETURNED}, BYTES(""), "unsupported :1"},
        {{.id = RECORD_RETURNED, .count = 1}, BYTES(""), "unsupported :2"},
        {{.id = RECORD_RETURNED, .count = 1}, BYTES("\0"), "unsupported :3"},
        {{.id = RECORD_RETURNED, .count = 1}, BYTES("\x7f"), "unsupported :4"},
        {{.id = COMMAND_IDS - 1, .flags = 2}, BYTES(""), "unsupported :5"},
        {{.id = RECORD_CANCELLED}, BYTES(""), ":6"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        put_record(cases[i].fields, &cases[i].argument);
        put(1, "INCR b");
        EXPECT(log_records(), cases[i].results);
    }
}

static void expect_stop_at(struct command_record fields) {
    struct replica *replica = target();
    put_record(fields, NULL);
    put(1, "INCR b");
    EXPECT(log_records(), "");
    const char *trouble = replica_trouble(replica);
    cr_expect(trouble != NULL && strstr(trouble, "malformed command") != NULL);
    box.is_lost[B] = true;
}

Test(requests, a_transaction_that_is_cut_short_in_the_log_stops_the_node) {
    expect_stop_at((struct command_record){.id = RECORD_EXEC, .flags = RECORD_GROUP, .count = 2});
}

Test(requests, a_malformed_allowance_in_the_log_stops_the_node) {
    expect_stop_at((struct command_record){.id = RECORD_ALLOWANCE});
}

Test(requests, an_entry_cannot_close_the_origin_of_a_node) {
    char close[9] = {2};
    uint64_t own = replica_origin(target());
    store_u64(close + 1, own);
    (void)replica_propose(target(), REPLICA_ENTRY_REMOTE, bytes_of(close, sizeof(close)));
    EXPECT(call(B, "SET", "b", "1"), "+OK");
    cr_expect_eq(replica_origin(target()), own);
}

/* --- origins ---------------------------------------------------------------------------------- */

Test(requests, a_gateway_that_has_seen_more_than_the_log_has_loses_its_origin) {
    const struct remote_request known = peer.request;
    const struct remote_request cases[] = {
        {.origin = known.origin, .received = 1000},
        {.origin = known.origin, .awaited = 2},
        {.origin = known.origin + 1000},
        {.origin = known.origin - 1}, /* closed, and then opened again by a delayed request */
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        peer.request = cases[i];
        peer.request.nonce = NONCE;
        peer.status.flags = 0;
        put(1, "INCR b");
        EXPECT(exchange(REMOTE_BATCH), "");
        cr_expect(peer.status.flags & STATUS_LOST, "row %zu", i);
    }
    peer.request = (struct remote_request){.nonce = NONCE};
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), "");
    peer.request = known;
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), ":1");
}

/* Another leader may have opened that origin, and sent those results. */
Test(origins, only_a_confirmed_leader_declares_an_origin_lost) {
    begin(3);
    open_origin(B);
    struct replica_box *group = &box.groups[B];
    uint32_t leader = shard_box_leader(&box, B);
    for (uint32_t node = 1; node <= 3; node++)
        group->cut[node] = node != leader;
    uint32_t answers = peer.answers;
    peer.request.origin += 1000;
    EXPECT(exchange(REMOTE_HELLO), "");
    peer.request.origin -= 1000;
    peer.request.received = replica_applied_index(target()) + 1000;
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_eq(peer.answers, answers);
    cr_assert(raft_has_lease(target()->raft, group->now_us), "which does not suffice");

    memset(group->cut, 0, sizeof(group->cut));
    AWAIT(peer.answers == answers + 2);
    cr_expect(peer.status.flags & STATUS_LOST);
}

Test(origins, a_former_leader_declares_none_lost) {
    begin(3);
    open_origin(B);
    struct replica *former = target();
    uint32_t leader = shard_box_leader(&box, B), answers = peer.answers;
    for (uint32_t node = 1; node <= 3; node++)
        box.groups[B].cut[node] = node != leader;
    peer.request.origin += 1000;
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_assert_not_null(former->remote->doubts);
    AWAIT(!former->leading);
    EXPECT(results(), "");
    cr_expect(peer.answers == answers && former->remote->doubts == NULL);
    memset(box.groups[B].cut, 0, sizeof(box.groups[B].cut));
}

Test(requests, a_batch_is_not_logged_behind_the_entry_that_closes_its_origin) {
    target()->config.silence_us = 200 * MS;
    simulated_disk_hang(box.groups[B].disks[1], true);
    shard_box_run(&box, 300 * MS);
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), "");
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_eq(peer.status.logged, 0);
    simulated_disk_hang(box.groups[B].disks[1], false);
    EXPECT(call(B, "INCRBY", "b", "1"), ":1");
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect(peer.status.flags & STATUS_LOST);
}

Test(requests, a_repeated_request_opens_one_origin) {
    peer.request = (struct remote_request){.nonce = NONCE + 1, .flags = REQUEST_WANTS_ORIGIN};
    uint64_t last = raft_commit_index(target()->raft);
    simulated_disk_hang(box.groups[B].disks[1], true);
    EXPECT(exchange(REMOTE_HELLO), "");
    shard_box_run(&box, target()->config.shards.report_us + 100 * MS);
    EXPECT(exchange(REMOTE_HELLO), "");
    simulated_disk_hang(box.groups[B].disks[1], false);
    EXPECT(results(), "");
    cr_expect_geq(replica_applied_index(target()), last + 2);
    cr_expect_eq(replica_gateway_figures(target()).remote_origins, 2);
}

Test(requests, a_status_reports_the_copies_that_are_not_synced) {
    cr_expect(peer.status.copies == 1 && peer.status.synced_copies == 1);
    target()->journal->config.sync = JOURNAL_SYNC_EVERYSEC;
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect(peer.status.copies == 1 && peer.status.synced_copies == 0);
}

Test(requests, a_recovered_shard_has_no_blocked_clients_of_gateways) {
    put(1, "BLPOP b 0");
    EXPECT(exchange(REMOTE_BATCH), "blocked");
    uint32_t recovered = shard_box_recover(&box, B, 1);
    cr_expect_eq(replica_gateway_figures(shard_box_replica(&box, recovered)).remote_origins, 0);
    cr_expect_eq(waiters_count(storages_waiters(shard_box_replica(&box, recovered)->storages)), 0);
}

/* --- a group that has met no other one -------------------------------------------------------- */

/* The request may have been sent before cluster mode was turned off. */
Test(origins, a_member_is_served_outside_cluster_mode) {
    shard_box_begin(&box, 1, 3);
    EXPECT(call(A, "MSET", "k", "1"), "+OK");
    EXPECT(
        SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("cluster-enabled"), BYTES("0")),
        "+OK");
    put(1, "SUNION b c");
    put(1, "SCAN 0");
    struct remote_peer self = {.node = shard_box_leader(&box, A)};
    struct buffer message = {0};
    remote_request_put(&(struct remote_request){.type = REMOTE_READS}, &message);
    buffer_append_bytes(&message, buffer_bytes(&peer.records));
    target()->config.read_mode = REPLICA_READ_LEASE; /* so that it answers at once */
    cr_assert(remote_receive_request(target(), &self, buffer_bytes(&message)));
    struct replica_packet *answer = remote_next_loopback(target());
    show_results(bytes_slice(buffer_bytes(&answer->head), 2 + 3 * sizeof(uint64_t), SIZE_MAX));
    EXPECT(results(), "*0 *2 $1 0 *1 $1 k");
    cr_expect_eq(replica_packet_protocol(answer), LEVEL_FLOOR);
    replica_packet_destroy(answer);
    buffer_clear(&message);
}
