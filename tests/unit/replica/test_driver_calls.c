/* The parts of a replica's interface that the server uses and the simulator does not: durability
 * for WAITAOF, the snapshot schedule, logins, and commands that run on the client's node. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "raft/journal/journal_parts.h"
#include "src/replica/node_internal.h"
#include "src/replica/replay.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/source_entry.h"
#include "src/replica/state/task.h"
#include "storages/core/acl/users.h"
#include "tests/unit/fixtures/replica_box.h"

#define NO_LEADER "-CLUSTERDOWN no leader is known to this node: this attempt was not executed\r\n"

enum { MS = 1000, SECOND = 1000 * MS };

static struct replica_box box;
static struct box_client *client;
static struct replica *replica; /* of the client */

/* --- commands like the server's --------------------------------------------------------------- */

static void run_ok(struct command_call *call) {
    reply_ok(call->reply);
}

static bool poll_wait(struct task *task, struct command_call *call) {
    if (task->unblocked == UNBLOCK_NOT) return false;
    reply_integer(call->reply, 0);
    return true;
}

/* Like WAIT for replicas that never answer. */
static void run_wait(struct command_call *call) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll_wait, .release = task_free, .is_unblockable = true};
    task_start(call, task);
}

/* Like CONFIG SET of a cluster-wide setting. */
static void run_configure(struct command_call *call) {
    static const struct bytes args[] = {BYTES("set"), BYTES("setting"), BYTES("1")};
    call->instead = command_find(call->registry, args[0]);
    call->instead_args = args;
    call->instead_count = COUNT_OF(args);
}

static void run_select(struct command_call *call) {
    struct session *session = call->session;
    bool is_valid = bytes_equal(call->args[1], BYTES("1"));
    if (is_valid) session->db = 1;
    reply_integer(call->reply, is_valid);
}

static void run_flood(struct command_call *call) {
    static const char zeros[600];
    reply_bulk(call->reply, bytes_of(zeros, sizeof(zeros)));
}

static const struct command rows[] = {
    {.id = 980,
     .name = "wait",
     .run = run_wait,
     .arity = 1,
     .place = COMMAND_SESSION,
     .waits = true},
    {.id = 981,
     .name = "configure",
     .run = run_configure,
     .arity = 1,
     .place = COMMAND_SESSION,
     .flags = COMMAND_LOADING},
    {.id = 982,
     .name = "select",
     .run = run_select,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_SELECTS},
    {.id = 983,
     .name = "hello",
     .run = run_ok,
     .arity = -1,
     .place = COMMAND_SESSION,
     .flags = COMMAND_LOGS_IN | COMMAND_NO_AUTH | COMMAND_LOADING},
    {.id = 984,
     .name = "whoami",
     .run = run_ok,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOGS_IN | COMMAND_LOADING},
    {.id = 985,
     .name = "quit",
     .run = run_ok,
     .arity = 1,
     .place = COMMAND_SESSION,
     .flags = COMMAND_NOT_QUEUED},
    {.id = 986, .name = "flood", .run = run_flood, .arity = 1, .place = COMMAND_SESSION},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

/* --- the fixture ------------------------------------------------------------------------------ */

static uint32_t logins, early_logins, scripts_begun, forbidden_count;
static uint64_t clock_us, clock_ns;

static void log_in(struct session *session, bool users_are_known) {
    session->awaits_user = false;
    logins += users_are_known;
    early_logins += !users_are_known;
}

static bool keeps_logins;

static void review_login(struct session *session) {
    session->authenticated &= keeps_logins;
}

static void note_forbidden(struct session *session, const struct replica_forbidden *forbidden) {
    (void)session, (void)forbidden;
    forbidden_count++;
}

/* Each entry takes 10 ms. */
static uint64_t read_clock_us(void) {
    return clock_us += (uint64_t)10 * MS;
}

/* So slow that recovery yields after each entry. */
static uint64_t read_clock_ns(void) {
    return clock_ns += (uint64_t)1000 * SECOND;
}

static void ignore_run(struct session *session, const struct replica_observed *observed) {
    (void)session, (void)observed;
}

static void ignore_command(struct session *session, const struct command *command) {
    (void)session, (void)command;
}

static void note_script(struct session *session, const struct replica_observed *observed) {
    (void)session, (void)observed;
    scripts_begun++;
}

static void configure(struct replica_config *config) {
    static const struct replica_observer observer = {read_clock_ns, ignore_run, ignore_command,
                                                     ignore_command, note_script};
    config->log_in = log_in;
    config->review_login = review_login;
    config->forbidden = note_forbidden;
    config->apply_clock_us = read_clock_us;
    config->observer = &observer;
}

static void connect_to(uint32_t node) {
    client = replica_box_client(&box, node);
    replica = box.replicas[node];
}

/* With three nodes, the client is on a follower. */
static void begin_with(uint32_t count) {
    replica_box_init(&box, count);
    command_registry_add(box.registry, &family);
    box.configure = configure;
    connect_to(replica_box_start(&box) % count + 1);
    replica_box_run(&box, 200 * MS);
}

static void begin_one(void) {
    begin_with(1);
}

static void begin_three(void) {
    begin_with(3);
}

static void end(void) {
    box_client_close(&box, client);
    replica_box_clear(&box);
}

/* No time passes, so the node is still loading afterwards. */
static void restart(void (*how)(struct replica_config *config)) {
    uint32_t node = client->node;
    box_client_close(&box, client);
    replica_box_kill(&box, node);
    box.configure = how;
    replica_box_boot(&box, node);
    connect_to(node);
}

static void exchange(const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

static void expect_reply_with(const char *request, const char *part) {
    box_client_send(&box, client, request);
    replica_box_run(&box, 50 * MS);
    *buffer_reserve(&client->replies, 1) = '\0';
    cr_expect(strstr(client->replies.data, part) != NULL, "%s", client->replies.data);
    client->replies.size = 0;
}

static void expect_silence(const char *request, uint64_t us) {
    box_client_send(&box, client, request);
    replica_box_run(&box, us);
    cr_expect_eq(client->replies.size, 0, "%s", request);
}

static void run_on_leader(const char *request) {
    struct box_client *admin = replica_box_client(&box, replica_box_leader(&box));
    box_client_send(&box, admin, request);
    cr_expect(box_client_expect(&box, admin, "+OK\r\n"), "%s", request);
    box_client_close(&box, admin);
}

/* --- durability ------------------------------------------------------------------------------- */

Test(driver_calls, a_write_is_synced_only_after_the_disk_has_it, .init = begin_one, .fini = end) {
    uint64_t index = replica_applied_index(replica) + 1;
    box_client_send(&box, client, "SET a 1\r\n");
    cr_expect_not(replica_sync_through(replica, index));
    replica_seal(replica, 0);
    cr_expect(replica_has_batch_in_flight(replica));
    exchange("", "+OK\r\n");
    cr_expect_not(replica_has_batch_in_flight(replica));
    cr_expect(replica_sync_through(replica, index));
    cr_expect_gt(replica_write_durations(replica)->sum_us, 0);
    box_client_send(&box, client, "SET a 2\r\n");
    cr_expect(replica_sync_through(replica, index), "a later write is not waited for");
    restart(configure);
    cr_expect_not(replica_sync_through(replica, index));
}

static void never_sync(struct replica_config *config) {
    config->sync = JOURNAL_SYNC_EVERYSEC;
}

Test(driver_calls, an_unsynced_single_node_seals_without_a_further_poll, .init = begin_one,
     .fini = end) {
    box_client_send(&box, client, "SET a 1\r\n");
    cr_expect_not(replica_has_batch_in_flight(replica));
    exchange("", "+OK\r\n");
    replica->journal->config.sync = JOURNAL_SYNC_EVERYSEC;
    exchange("SET a 2\r\n", "+OK\r\n");
    box_client_send(&box, client, "SET a 3\r\n");
    cr_expect(replica_has_batch_in_flight(replica));
    exchange("", "+OK\r\n");
}

Test(driver_calls, a_peer_without_syncs_does_not_count, .init = begin_three, .fini = end) {
    struct replica *leader = box.replicas[replica_box_leader(&box)];
    uint32_t bit = 1U << client->node;
    cr_expect(replica_syncing_peers(leader) & bit);
    restart(never_sync);
    replica_box_run(&box, (uint64_t)12 * SECOND);
    cr_expect_not(replica_syncing_peers(leader) & bit);
    cr_expect_eq(replica_syncing_peers(replica), 0);
    box.cut[client->node] = true;
    replica_box_run(&box, (uint64_t)12 * SECOND);
    cr_expect_not(replica_syncing_peers(leader) & bit, "a frozen peer cannot repeat its notice");
    box.cut[client->node] = false;
    replica_box_run(&box, SECOND);

    restart(configure);
    replica_box_run(&box, (uint64_t)11 * SECOND);
    cr_expect(replica_syncing_peers(leader) & bit, "it has not repeated its notice");
}

Test(driver_calls, the_notice_of_no_syncs_is_sent_and_received_while_loading, .init = begin_three,
     .fini = end) {
    uint32_t sender = client->node % 3 + 1, receiver = sender % 3 + 1;
    replica_box_kill(&box, sender);
    replica_box_kill(&box, receiver);
    replica_box_boot(&box, receiver);
    box.configure = never_sync;
    replica_box_boot(&box, sender);
    cr_assert_eq(replica_state(box.replicas[sender]), REPLICA_RECOVERING);
    cr_assert_eq(replica_state(box.replicas[receiver]), REPLICA_RECOVERING);
    struct replica_packet *packet;
    while ((packet = replica_next_packet(box.replicas[sender])) != NULL)
        replica_box_deliver(&box, sender, packet);
    cr_expect_not(replica_syncing_peers(box.replicas[receiver]) & 1U << sender);
}

/* --- packets ---------------------------------------------------------------------------------- */

Test(driver_calls, a_packet_needs_the_protocol_that_introduced_it) {
    static const struct {
        enum packet_kind kind;
        uint32_t protocol;
    } cases[] = {{PACKET_RAFT, 24},
                 {PACKET_SCRIPT_USES, 24},
                 {PACKET_RELAYED, 25},
                 {PACKET_USAGE_POLL, 25},
                 {PACKET_USAGE_ANSWER, 25}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct replica_packet *packet = packet_create(1, false, cases[i].kind);
        cr_expect_eq(replica_packet_protocol(packet), cases[i].protocol, "row %zu", i);
        replica_packet_destroy(packet);
    }
}

Test(driver_calls, a_profile_packet_returns_its_body) {
    struct replica_packet *packet = replica_create_profile_packet(2, BYTES("profile"));
    struct bytes body;
    cr_assert(replica_read_profile_packet(bytes_of(packet->head.data, packet->size), &body));
    cr_expect(bytes_equal(body, BYTES("profile")));
    cr_expect_not(replica_read_profile_packet(BYTES(""), &body));
    cr_expect_not(replica_read_profile_packet(BYTES("\1profile"), &body));
    replica_packet_destroy(packet);
}

Test(driver_calls, key_usage_is_asked_only_of_peers_that_can_answer, .init = begin_three,
     .fini = end) {
    uint32_t other = client->node % 3 + 1, down = other % 3 + 1;
    replica_peer_link(replica, down, false, replica->now);
    cr_expect(replica_poll_key_usage(replica, BYTES("")));
    cr_expect(replica_awaits_key_usage(replica, box.now_us));
    cr_expect_not(replica_awaits_key_usage(replica, box.now_us + SECOND));
    replica_peer_link(replica, other, false, replica->now);
    cr_expect_not(replica_poll_key_usage(replica, BYTES("")));
    restart(configure);
    cr_expect_not(replica_poll_key_usage(replica, BYTES("")), "it knows no members yet");
}

/* --- snapshots -------------------------------------------------------------------------------- */

static bool is_due(void) {
    replica_turn_end(replica, replica_box_moment(&box, client->node));
    replica_box_run(&box, (uint64_t)10 * MS);
    return replica_snapshot_is_due(replica);
}

static void begin_and_drop_snapshot(void) {
    char name[DISK_NAME_SIZE];
    struct snapshot_options options = {.redis_version = BYTES("7.0.15")};
    snapshot_writer_destroy(replica_snapshot_begin(replica, &options, name));
}

Test(driver_calls, a_snapshot_is_due_while_any_request_remains, .init = begin_one, .fini = end) {
    replica_snapshot_withdraw(replica);
    replica_snapshot_ask(replica);
    replica_snapshot_ask(replica);
    replica_snapshot_withdraw(replica);
    cr_expect(is_due());
    replica_snapshot_withdraw(replica);
    cr_expect_not(is_due());
}

Test(driver_calls, a_cancelled_snapshot_is_repeated_for_any_other_reason) {
    static const struct {
        uint32_t requests;
        bool was_wanted, becomes_wanted, is_repeated;
    } cases[] = {{1, false, false, false},
                 {2, false, false, true},
                 {1, true, false, true},
                 {1, false, true, true}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin_one();
        for (uint32_t request = 0; request < cases[i].requests; request++)
            replica_snapshot_ask(replica);
        if (cases[i].was_wanted) replica_snapshots_want(replica);
        begin_and_drop_snapshot();
        if (cases[i].becomes_wanted) replica_snapshots_want(replica);
        replica_snapshot_abandon(replica);
        cr_expect_eq(is_due(), cases[i].is_repeated, "row %zu", i);
        end();
    }
}

Test(driver_calls, a_snapshot_is_due_when_a_replay_would_take_long, .init = begin_one,
     .fini = end) {
    cr_assert(replica_box_snapshot(&box, 1));
    replica->config.snapshot.replay_ms = 45;
    for (int entries = 1; entries <= 7; entries++) {
        exchange("SET a 1\r\n", "+OK\r\n");
        cr_expect_eq(replica_snapshot_is_due(replica), entries >= 5, "%d", entries);
        cr_expect_eq(replica_snapshot_is_late(replica), entries >= 7, "%d", entries);
    }
}

/* Each entry takes 10 ms. */
static int count_entries_until_due(void) {
    replica->config.snapshot.replay_ms = 1;
    int entries = 0;
    for (; entries < 100 && !replica_snapshot_is_due(replica); entries++)
        exchange("SET a 1\r\n", "+OK\r\n");
    return entries;
}

static void write_snapshot_at_cost(uint64_t cost_us) {
    char name[DISK_NAME_SIZE];
    replica_box_write_snapshot(&box, 1, name, ERROR_NONE);
    replica_snapshot_note_cost(replica, cost_us);
    replica_box_run(&box, 100 * MS);
}

Test(driver_calls, a_replay_may_take_twice_the_measured_load_time, .init = begin_one, .fini = end) {
    write_snapshot_at_cost(50 * MS);
    cr_expect_eq(count_entries_until_due(), 21, "before any load, from the cost of writing");

    /* The file is loaded in one piece, so in 10 ms. */
    write_snapshot_at_cost(50 * MS);
    restart(configure);
    cr_assert(replica_box_settle(&box));
    write_snapshot_at_cost(50 * MS);
    int entries = count_entries_until_due();
    cr_expect(entries == 2 || entries == 3, "%d", entries);

    exchange("SETRANGE large 1000000 x\r\n", ":1000001\r\n");
    write_snapshot_at_cost(50 * MS);
    cr_expect_eq(count_entries_until_due(), 21, "that load was of a much smaller file");
}

Test(driver_calls, a_backlog_of_slow_entries_is_applied_over_several_turns, .init = begin_one,
     .fini = end) {
    enum { ENTRIES = 5 };
    replica_hold(replica, true);
    uint64_t applied = replica_applied_index(replica);
    struct buffer command = {0};
    buffer_append_format(&command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$70000\r\n%070000d\r\n%c", 0,
                         '\0');
    for (int i = 0; i < ENTRIES; i++)
        box_client_send(&box, client, command.data);
    buffer_clear(&command);
    for (int ms = 0; ms < 1000 && raft_commit_index(replica->raft) < applied + ENTRIES; ms++)
        replica_box_run(&box, MS);
    cr_assert_eq(raft_commit_index(replica->raft), applied + ENTRIES);

    replica_hold(replica, false);
    for (uint64_t turns = 1; turns <= ENTRIES; turns++) {
        cr_expect_eq(replica_deadline_us(replica), 0);
        replica_tick(replica, replica_box_moment(&box, 1));
        replica_turn_end(replica, replica_box_moment(&box, 1));
        cr_expect_eq(replica_applied_index(replica), applied + turns);
    }
}

Test(driver_calls, the_state_can_be_read_for_its_digest, .init = begin_one, .fini = end) {
    exchange("SET a 1\r\n", "+OK\r\n");
    uint64_t digest = replica_full_digest(replica);
    struct snapshot_writer *writer = replica_read_state(replica, &(struct snapshot_options){0});
    exchange("SET a 2\r\n", "+OK\r\n");
    struct buffer file = {0};
    while (!snapshot_writer_next(writer, &file, 1000))
        cr_assert_not(snapshot_writer_is_lost(writer));
    cr_expect_not(snapshot_writer_is_lost(writer));
    cr_expect_eq(snapshot_writer_own_digest(writer), digest);
    snapshot_writer_close(writer);
    snapshot_writer_close(writer);
    cr_expect_not(snapshot_writer_is_lost(writer));
    snapshot_writer_destroy(writer);
    buffer_clear(&file);
}

static const char *entry_at(uint64_t index) {
    struct entry entry;
    cr_assert(raft_entry_at(replica->raft, index, &entry));
    return entry.image;
}

Test(driver_calls, a_replay_has_the_state_of_the_node, .init = begin_three, .fini = end) {
    exchange("SET a 1\r\n", "+OK\r\n");
    struct replay *replay = replay_create(&replica->config, &(struct snapshot_load){0});
    for (uint64_t index = 1; index <= replica->applied_index; index++)
        cr_assert_null(replay_apply(replay, entry_at(index)));
    cr_expect_eq(storages_digest(replay_storages(replay)), storages_digest(replica->storages));
    cr_expect_eq(replay_marker(replay)->completed_index, replica->applied_index);

    struct entry_header unknown = {
        .format = ENTRY_FORMAT, .type = ENTRY_DATA, .index = replica->applied_index + 1};
    char image[ENTRY_HEADER_SIZE];
    entry_header_write(image, &unknown);
    cr_expect_not_null(replay_apply(replay, image));
    cr_expect_not_null(replay_apply(replay, image), "it applies nothing more");
    replay_destroy(replay);
    replay_destroy(NULL);
}

/* --- scripts that another build of Lua has run ------------------------------------------------ */

static uint64_t script_index;

static void have_other_lua(struct replica_config *config) {
    config->foreign_script_index = script_index;
}

static void run_script(void) {
    exchange("SET a 1\r\n", "+OK\r\n");
    cr_expect_not(batch_has_script(entry_at(1), box.registry));
    cr_expect_not(batch_has_script(entry_at(replica->applied_index), box.registry));
    exchange("MULTI\r\nEVAL \"return redis.call('incr', 'a')\" 0\r\nEXEC\r\n",
             "+OK\r\n+QUEUED\r\n*1\r\n:2\r\n");
    cr_expect_eq(scripts_begun, 1);
    script_index = replica->applied_index;
    cr_expect(batch_has_script(entry_at(script_index), box.registry));
    replica_box_run(&box, SECOND); /* The log records that it is committed. */
}

Test(driver_calls, a_foreign_script_is_not_replayed, .init = begin_three, .fini = end) {
    run_script();
    restart(have_other_lua);
    replica_box_run(&box, SECOND);
    cr_assert_not_null(replica_trouble(replica));
    cr_expect(strstr(replica_trouble(replica), "this build's Lua") != NULL);
}

Test(driver_calls, a_snapshot_replaces_a_foreign_script, .init = begin_three, .fini = end) {
    run_script();
    cr_assert(replica_box_snapshot(&box, client->node));
    restart(have_other_lua);
    cr_assert(replica_box_settle(&box));
    exchange("GET a\r\n", "$1\r\n2\r\n");
    cr_expect_geq(raft_base_index(replica->raft), script_index, "no peer is sent the script");
}

Test(driver_calls, a_source_entry_has_records_only_in_a_run) {
    static const struct {
        enum source_step step;
        bool has_script;
    } cases[] = {{SOURCE_RUN, true}, {SOURCE_PIECE, false}, {SOURCE_STEPS, false}};
    enum { BODY_SIZE = SOURCE_ENTRY_HEAD_SIZE + COMMAND_RECORD_SIZE };
    replica_box_init(&box, 1);
    char image[ENTRY_HEADER_SIZE + BODY_SIZE], *body = image + ENTRY_HEADER_SIZE;
    entry_header_write(image, &(struct entry_header){.type = ENTRY_DATA,
                                                     .flags = REPLICA_ENTRY_SOURCE,
                                                     .body_size = BODY_SIZE});
    struct command_record record = {.id = command_find(box.registry, BYTES("eval"))->id};
    command_record_write(body + SOURCE_ENTRY_HEAD_SIZE, &record, NULL);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        source_entry_write_head(body, &(struct source_entry){.step = cases[i].step});
        cr_expect_eq(batch_has_script(image, box.registry), cases[i].has_script, "row %zu", i);
    }
    replica_box_clear(&box);
}

/* --- logins ----------------------------------------------------------------------------------- */

Test(driver_calls, a_login_is_repeated_until_users_are_known, .init = begin_three, .fini = end) {
    restart(configure);
    session_await_user(client->session);
    box_client_send(&box, client, "HELLO\r\n");
    cr_expect_eq(early_logins, 1);
    cr_assert(replica_box_settle(&box));
    exchange("HELLO\r\n", "+OK\r\n+OK\r\n");
    exchange("HELLO\r\n", "+OK\r\n");
    cr_expect_eq(logins, 1);
}

Test(driver_calls, only_a_login_waits_for_the_latest_users, .init = begin_three, .fini = end) {
    box.starved[client->node] = true;
    run_on_leader("SET a 1\r\n");
    exchange("HELLO 3 SETNAME name\r\n", "+OK\r\n");
    expect_silence("HELLO 3 AUTH user password\r\nWHOAMI\r\n", (uint64_t)100 * MS);
    box.starved[client->node] = false;
    exchange("", "+OK\r\n+OK\r\n");
}

Test(driver_calls, a_provisional_login_delays_a_setting, .init = begin_three, .fini = end) {
    box.starved[client->node] = true;
    run_on_leader("SET a 1\r\n");
    replica_session_confirm_login(replica, client->session);
    expect_silence("CONFIGURE\r\n", (uint64_t)4 * SECOND);
    replica_box_run(&box, (uint64_t)2 * SECOND);
    exchange("", NO_LEADER);
    box.starved[client->node] = false;
    exchange("CONFIGURE\r\n", "+OK\r\n");
}

Test(driver_calls, a_revoked_login_ends_a_client_that_receives_messages) {
    static const struct {
        bool monitors, subscribes, tracks, was_authenticated, is_kept, ends;
    } cases[] = {
        {.monitors = true, .was_authenticated = true, .ends = true},
        {.subscribes = true, .was_authenticated = true, .ends = true},
        {.tracks = true, .was_authenticated = true, .ends = true},
        {.monitors = true, .was_authenticated = true, .is_kept = true},
        {.monitors = true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin_three();
        if (cases[i].subscribes) expect_reply_with("SUBSCRIBE channel\r\n", "subscribe");
        if (cases[i].tracks) session_track(replica, client->session, &(struct tracking_wish){0});
        client->session->monitors = cases[i].monitors;
        client->session->authenticated = cases[i].was_authenticated;
        keeps_logins = cases[i].is_kept;
        box.starved[client->node] = true;
        run_on_leader("RAFT USER default allchannels resetpass\r\n");
        replica_session_confirm_login(replica, client->session);
        box.starved[client->node] = false;
        replica_box_run(&box, SECOND);
        cr_expect_eq(session_may_end(client->session), cases[i].ends, "row %zu", i);
        end();
    }
}

static void read_locally(struct replica_config *config) {
    configure(config);
    config->read_mode = REPLICA_READ_LOCAL;
}

Test(driver_calls, a_provisional_login_delays_only_what_needs_a_leader, .init = begin_three,
     .fini = end) {
    restart(read_locally);
    replica_session_confirm_login(replica, client->session);
    exchange("HELLO\r\n", "+OK\r\n");
    cr_assert(replica_box_settle(&box));
    box.cut[client->node] = true;
    replica_box_run(&box, (uint64_t)7 * SECOND);
    for (int i = 0; i < 2; i++)
        replica_session_confirm_login(replica, client->session);
    exchange("QUIT\r\nEXISTS a\r\nEXEC\r\n", "+OK\r\n:0\r\n-ERR EXEC without MULTI\r\n");
    expect_reply_with("MULTI\r\nEXEC\r\n", "no leader is known");
}

Test(driver_calls, rights_are_checked_again_at_exec, .init = begin_one, .fini = end) {
    static const char *const transactions[] = {
        "MULTI\r\nFLOOD\r\n", "WATCH a\r\nMULTI\r\nFLOOD\r\n", "MULTI\r\nSELECT 1\r\nGET a\r\n"};
    for (uint32_t i = 0; i < COUNT_OF(transactions); i++) {
        run_on_leader("RAFT USER worker resetchannels on ~* +@all\r\n");
        replica_session_log_in(replica, client->session,
                               storages_find_user(replica->storages, BYTES("worker"))->number);
        expect_reply_with(transactions[i], "+QUEUED");
        run_on_leader("RAFT USER worker resetchannels -@all +exec +multi +watch +select\r\n");
        expect_reply_with("EXEC\r\n", "NOPERM");
        cr_expect_eq(forbidden_count, i + 1);
    }
}

/* --- commands on the client's node ------------------------------------------------------------ */

Test(driver_calls, a_waiting_command_can_be_unblocked_once, .init = begin_one, .fini = end) {
    uint64_t id = client->session->id;
    cr_expect_not(replica_unblock(replica, id, UNBLOCK_LIKE_TIMEOUT));
    expect_silence("WAIT\r\nQUIT\r\n", SECOND);
    cr_expect(replica_unblock(replica, id, UNBLOCK_LIKE_TIMEOUT));
    cr_expect_not(replica_unblock(replica, id, UNBLOCK_LIKE_TIMEOUT));
    exchange("", ":0\r\n+OK\r\n");

    expect_silence("WAIT\r\n", (uint64_t)10 * MS);
    box_client_close(&box, client);
    connect_to(1);
    replica_box_run(&box, (uint64_t)100 * MS);
    cr_expect_eq(replica->asking.count, 0, "a closed client is forgotten");
}

Test(driver_calls, a_transaction_follows_only_a_valid_select, .init = begin_one, .fini = end) {
    expect_reply_with("MULTI\r\nSELECT x\r\nSELECT -1\r\nSELECT 999\r\nSET a 1\r\nQUIT\r\n"
                      "SELECT 1\r\nMSET b 1 c 1\r\nEXEC\r\n",
                      "*6\r\n:0\r\n:0\r\n:0\r\n+OK\r\n:1\r\n+OK\r\n");
    cr_expect_eq(storages_db_size(replica->storages, 0), 1);
    cr_expect_eq(storages_db_size(replica->storages, 1), 2);
}

Test(driver_calls, a_watched_transaction_cannot_change_a_setting, .init = begin_one, .fini = end) {
    expect_reply_with("WATCH a\r\nMULTI\r\nCONFIGURE\r\nEXEC\r\n", "can't be changed");
    exchange("EXISTS setting\r\n", ":0\r\n");
}

static void believe_to_be_alone(struct replica_config *config) {
    config->is_alone = true;
}

Test(driver_calls, a_loading_node_refuses_a_setting_and_loses_a_watch, .init = begin_one,
     .fini = end) {
    restart(believe_to_be_alone);
    expect_reply_with("MULTI\r\nCONFIGURE\r\nEXEC\r\nWATCH a\r\n", "*1\r\n-LOADING");
    cr_assert(replica_box_settle(&box));
    exchange("MULTI\r\nSET a 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
}

Test(driver_calls, local_replies_of_a_transaction_count_as_output, .init = begin_one, .fini = end) {
    replica_set_output_limits(replica, (struct replica_output_limits){.normal_bytes = 1000});
    box_client_send(&box, client, "MULTI\r\nFLOOD\r\nFLOOD\r\nEXEC\r\n");
    cr_expect_eq(client->session->ending, SESSION_ENDS_NOW);
}

/* Other nodes may have published messages that it did not get. */
Test(driver_calls, an_early_subscriber_ends_if_the_log_has_other_members, .init = begin_three,
     .fini = end) {
    restart(believe_to_be_alone);
    expect_reply_with("MULTI\r\nSUBSCRIBE channel\r\nEXEC\r\n", "subscribe");
    cr_assert(replica_box_settle(&box));
    cr_expect(session_may_end(client->session));
}

Test(driver_calls, an_http_request_ends_the_client, .init = begin_one, .fini = end) {
    static const char *const requests[] = {"POST / HTTP/1.1\r\nSET a 1\r\n",
                                           "Host: x\r\nSET a 1\r\n"};
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        expect_silence(requests[i], (uint64_t)10 * MS);
        cr_expect(session_may_end(client->session));
        box_client_close(&box, client);
        connect_to(1);
    }
    cr_expect_eq(storages_db_size(replica->storages, 0), 0);
}

Test(driver_calls, an_unknown_name_has_the_error_of_redis_8, .init = begin_one, .fini = end) {
    run_on_leader("RAFT SET redis-compatibility 1\r\n");
    exchange("NOTHING\r\n", "-ERR unknown command 'NOTHING'\r\n");
    expect_reply_with("GET\r\n", "wrong number of arguments");
}

Test(driver_calls, many_watches_stay_in_force, .init = begin_one, .fini = end) {
    struct buffer request = {0};
    buffer_append_bytes(&request, BYTES("WATCH \"\""));
    for (int i = 0; i < 300; i++)
        buffer_append_format(&request, " key:%d", i);
    buffer_append(&request, "\r\n", 3);
    exchange(request.data, "+OK\r\n");
    run_on_leader("SET key:0 1\r\n");
    exchange("MULTI\r\nSET a 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
    buffer_clear(&request);
}

Test(driver_calls, a_key_is_watched_in_each_database, .init = begin_one, .fini = end) {
    exchange("WATCH a\r\nSELECT 1\r\nWATCH a\r\nSET a 1\r\nMULTI\r\nEXEC\r\n",
             "+OK\r\n:1\r\n+OK\r\n+OK\r\n+OK\r\n*-1\r\n");
}

Test(driver_calls, a_key_that_expired_before_watch_is_not_touched, .init = begin_one, .fini = end) {
    replica_expire_lazily(replica, true);
    exchange("SET a 1 PX 5\r\nHSET h f 1\r\nHPEXPIRE h 5 FIELDS 1 f\r\n",
             "+OK\r\n:1\r\n*1\r\n:1\r\n");
    replica_box_run(&box, (uint64_t)50 * MS);
    exchange("WATCH a\r\n", "+OK\r\n");
    exchange("MULTI\r\nEXISTS a h\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n");
}

Test(driver_calls, a_refused_watch_in_a_transaction_does_not_affect_the_next, .init = begin_one,
     .fini = end) {
    run_on_leader("RAFT USER worker resetchannels on ~* +@all -watch\r\n");
    replica_session_log_in(replica, client->session,
                           storages_find_user(replica->storages, BYTES("worker"))->number);
    expect_reply_with("MULTI\r\nWATCH a\r\nEXEC\r\n", "EXECABORT");
    exchange("MULTI\r\nEXEC\r\n", "+OK\r\n*0\r\n");
}

Test(driver_calls, a_silent_transaction_runs_without_a_reply, .init = begin_one, .fini = end) {
    client->session->reply_mode = SESSION_REPLY_OFF;
    client->session->no_touch = true;
    expect_silence("MULTI\r\nSET a 1\r\nEXEC\r\nSET b 1\r\n", (uint64_t)50 * MS);
    cr_expect_eq(storages_db_size(replica->storages, 0), 2);
}

Test(driver_calls, reset_ends_the_subscriptions, .init = begin_one, .fini = end) {
    for (int subscribes = 0; subscribes <= 1; subscribes++) {
        if (subscribes) expect_reply_with("SUBSCRIBE channel\r\n", "subscribe");
        replica_session_reset(replica, client->session);
        exchange("PUBLISH channel text\r\n", ":0\r\n");
    }
}

Test(driver_calls, empty_arguments_count_against_the_query_limit, .init = begin_one, .fini = end) {
    enum { COUNT = 1024 * 1024 + 100000 };
    struct buffer request = {0};
    buffer_append_format(&request, "*%d\r\n", 2 * COUNT);
    for (int i = 0; i < COUNT; i++)
        buffer_append_bytes(&request, BYTES("$0\r\n\r\n"));
    replica_set_query_limit(replica, request.size + 1000);
    buffer_append_byte(&request, '\0');
    box_client_send(&box, client, request.data);
    cr_expect_eq(client->session->ending, SESSION_ENDS_NOW);
    buffer_clear(&request);
}

Test(driver_calls, many_clients_can_wait_at_once, .init = begin_three, .fini = end) {
    struct box_client *clients[70];
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        clients[i] = replica_box_client(&box, client->node);
        box_client_send(&box, clients[i], "EXISTS a\r\n");
    }
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        cr_expect(box_client_expect(&box, clients[i], ":0\r\n"));
        box_client_close(&box, clients[i]);
    }
}

Test(driver_calls, a_node_that_stops_participating_ends_its_waiting_clients, .init = begin_three,
     .fini = end) {
    struct box_client *blocked = replica_box_client(&box, client->node);
    struct box_client *reader = replica_box_client(&box, client->node);
    box_client_send(&box, blocked, "BLPOP list 0\r\n");
    box_client_send(&box, reader, "XREAD BLOCK 0 STREAMS s $\r\n");
    expect_silence("WAIT\r\n", SECOND);
    cr_assert(replica_unblock(replica, client->session->id, UNBLOCK_LIKE_TIMEOUT));
    replica_note_removed(replica, replica->applied_index);
    replica_turn_end(replica, replica_box_moment(&box, client->node));
    exchange("", ":0\r\n");
    box.cut[client->node] = true;
    replica_box_run(&box, (uint64_t)15 * SECOND);
    cr_expect(session_may_end(blocked->session));
    cr_expect(session_may_end(reader->session));
    box_client_close(&box, blocked);
    box_client_close(&box, reader);
}

/* The node cannot tell any more whether the watched key was among the changed ones. */
Test(driver_calls, one_entry_that_touches_too_many_keys_fails_a_watch, .init = begin_one,
     .fini = end) {
    exchange("WATCH a\r\n", "+OK\r\n");
    run_on_leader(
        "EVAL \"redis.call('set', 'a', 1) for i = 1, 66000 do redis.call('set', i, 1) end "
        "return {ok = 'OK'}\" 0\r\n");
    exchange("MULTI\r\nEXEC\r\n", "+OK\r\n*-1\r\n");
}

Test(driver_calls, a_script_that_is_tried_as_a_read_sees_no_expired_key, .init = begin_one,
     .fini = end) {
#define SCRIPT "EVAL \"return redis.call('exists', 'a')\" 0\r\n"
    replica_expire_lazily(replica, true);
    for (int i = 0; i < 100 && replica->statistics.reads_immediate == 0; i++)
        exchange(SCRIPT, ":0\r\n");
    cr_assert_gt(replica->statistics.reads_immediate, 0);
    exchange("SET a 1 PX 50\r\n", "+OK\r\n");
    replica_box_run(&box, (uint64_t)100 * MS);
    exchange(SCRIPT, ":0\r\n");
    exchange("SET a 1 PX 100000\r\n", "+OK\r\n");
    exchange(SCRIPT, ":1\r\n");
}

static struct verdict refusal; /* of commands that need memory */

static struct verdict admit(struct session *session, const struct command *command) {
    (void)session;
    return (command->flags & COMMAND_DENYOOM) != 0 ? refusal : verdict_run();
}

Test(driver_calls, a_script_is_restricted_only_by_a_current_lack_of_memory, .init = begin_three,
     .fini = end) {
#define WRITING_SCRIPT "EVAL \"return redis.call('incr', 'a')\" 0\r\n"
    replica->config.admit = admit;
    refusal = verdict_refuse(REASON_UNAVAILABLE, "MISCONF not about memory");
    exchange(WRITING_SCRIPT, ":1\r\n");
    refusal = verdict_refuse(REASON_OUT_OF_MEMORY, "OOM above maxmemory");
    expect_reply_with(WRITING_SCRIPT, "OOM");
    exchange("DEL a\r\n", ":1\r\n");

    box.starved[client->node] = true; /* What it has not applied may free memory. */
    run_on_leader("SET b 1\r\n");
    expect_silence(WRITING_SCRIPT, SECOND);
    refusal = verdict_run();
    box.starved[client->node] = false;
    exchange("", ":1\r\n");

    refusal = verdict_refuse(REASON_OUT_OF_MEMORY, "OOM above maxmemory");
    box.starved[client->node] = true;
    run_on_leader("SET b 2\r\n");
    expect_silence("SET a 1\r\n", (uint64_t)4 * SECOND);
    replica_box_run(&box, (uint64_t)2 * SECOND);
    exchange("", "-OOM above maxmemory\r\n");
}

Test(driver_calls, a_loading_node_answers_local_commands, .init = begin_three, .fini = end) {
    restart(configure);
    box_client_send(&box, client, "WHOAMI\r\n");
    cr_expect(bytes_equal(buffer_bytes(&client->session->output), BYTES("+OK\r\n")));
}

Test(driver_calls, a_monitor_has_the_output_limit_of_a_subscriber, .init = begin_one, .fini = end) {
    replica_set_output_limits(replica, (struct replica_output_limits){.pubsub_bytes = 100});
    expect_reply_with("FLOOD\r\n", "$600");
    client->session->monitors = true;
    box_client_send(&box, client, "MULTI\r\nFLOOD\r\nEXEC\r\n");
    cr_expect_eq(client->session->ending, SESSION_ENDS_NOW);
}

Test(driver_calls, a_removed_node_answers_local_commands_of_a_new_client, .init = begin_three,
     .fini = end) {
    box.cut[client->node] = true;
    replica_note_removed(replica, replica->applied_index);
    replica_session_confirm_login(replica, client->session);
    exchange("HELLO\r\n", "+OK\r\n");
}

static void wait_for_bootstrap(struct replica_config *config) {
    config->is_unfounded = config->is_alone = true;
}

Test(driver_calls, a_single_node_accepts_subscribers_before_bootstrap, .init = begin_one,
     .fini = end) {
    restart(wait_for_bootstrap);
    cr_expect_lt(client->session->id, 1ULL << SESSION_ID_NODE_SHIFT, "it will be node 1");
    expect_reply_with("SUBSCRIBE channel\r\n", "subscribe");
}

/* The state of a new cluster has no users, so the driver decides by the node's own password. */
Test(driver_calls, a_login_is_never_final_below_the_level_of_users, .fini = end) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    box.configure = configure;
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND);
    connect_to(1);
    session_await_user(client->session);
    exchange("WHOAMI\r\nWHOAMI\r\n", "+OK\r\n+OK\r\n");
    cr_expect(early_logins == 2 && logins == 0);
    replica->config.admit = admit;
    refusal = verdict_refuse(REASON_NO_LOGIN, "NOAUTH by this node's own password");
    exchange("SET a 1\r\n", "-NOAUTH by this node's own password\r\n");

    replica->config.admit = NULL;
    replica_box_boot(&box, 2);
    cr_assert(replica_box_settle(&box));
    exchange("WHOAMI\r\n", "+OK\r\n");
    cr_expect_eq(logins, 1);
}

static void be_alone_with_other_lua(struct replica_config *config) {
    believe_to_be_alone(config);
    have_other_lua(config);
}

Test(driver_calls, an_early_subscriber_ends_if_the_node_cannot_start, .init = begin_three,
     .fini = end) {
    run_script();
    restart(be_alone_with_other_lua);
    expect_reply_with("SUBSCRIBE channel\r\n", "subscribe");
    replica_box_run(&box, SECOND);
    replica_turn_end(replica, replica_box_moment(&box, client->node));
    cr_expect(session_may_end(client->session));
    cr_expect_not(replica_could_not_read(replica), "another start would fail too");
}

Test(driver_calls, a_read_error_at_start_is_worth_another_start, .init = begin_one, .fini = end) {
    simulated_disk_configure(box.disks[1],
                             &(struct simulated_disk_config){.read_errors_per_mille = 1000});
    restart(configure);
    replica_box_run(&box, SECOND);
    cr_expect(replica_could_not_read(replica));
}

static void belong_to_another_cluster(struct replica_config *config) {
    config->cluster[0]++;
}

Test(driver_calls, a_foreign_log_is_not_worth_another_start, .init = begin_one, .fini = end) {
    restart(belong_to_another_cluster);
    replica_box_run(&box, SECOND);
    cr_expect_not_null(replica_trouble(replica));
    cr_expect_not(replica_could_not_read(replica));
}

Test(driver_calls, a_local_read_waits_for_the_write_before_it, .init = begin_three, .fini = end) {
    restart(read_locally);
    cr_assert(replica_box_settle(&box));
    box_client_send(&box, client, "SET a 1\r\n");
    replica_seal(replica, 0);
    exchange("EXISTS a\r\n", "+OK\r\n:1\r\n");
}

Test(driver_calls, a_node_that_fails_ends_blocked_clients_and_subscribers, .init = begin_three,
     .fini = end) {
    struct box_client *subscriber = replica_box_client(&box, client->node);
    box_client_send(&box, subscriber, "SUBSCRIBE channel\r\n");
    expect_silence("BLPOP list 0\r\n", SECOND);
    replica_fail(replica, "its state differs from the majority's");
    expect_reply_with("", "-UNKNOWN this node has stopped participating");
    cr_expect(session_may_end(client->session));
    cr_expect(session_may_end(subscriber->session));
    box_client_close(&box, subscriber);
}
