/* test_gateway_subscribers.c: a standalone subscriber gets each message once or is disconnected,
 * when its requests race with moves, its shard joins or leaves, or a backlog overflows. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/gateway/gateway.h"
#include "src/replica/halt/halt_internal.h"
#include "src/replica/remote/listening.h"
#include "storages/core/structures/event_classes.h"
#include "storages/core/subscribers/forwarding.h"
#include "tests/unit/shards/gateway_results.h"

#define SUBSCRIBED(channel, count) "*3 $10 ssubscribe $1 " channel " :" count
#define UNSUBSCRIBED(channel, count) "*3 $12 sunsubscribe $1 " channel " :" count
#define SMESSAGE(channel, text) "*3 $8 smessage $1 " channel " $1 " text
#define NOT_SERVED "-CLUSTERDOWN Hash slot not served"
#define EVENTS "SUBSCRIBE __keyevent@0__:set\r\n"
#define EVENTS_SUBSCRIBED "*3 $9 subscribe $18 __keyevent@0__:set :1"
#define EVENT(key) "*3 $7 message $18 __keyevent@0__:set $1 " key

static struct client *subscribe(uint32_t group, const char *channel) {
    char request[32], reply[48];
    (void)snprintf(request, sizeof(request), "SSUBSCRIBE %s\r\n", channel);
    (void)snprintf(reply, sizeof(reply), SUBSCRIBED("%s", "1"), channel);
    struct client *client = connect_to(group, true);
    EXPECT(ask(client, request), reply);
    return client;
}

static void expect_message_on_b(uint32_t owner, struct client *client) {
    EXPECT(call(owner, "SPUBLISH", "b", "!"), ":1");
    EXPECT(next(client), SMESSAGE("b", "!"));
    cr_expect(!is_ending(client));
}

static void expect_disconnection(struct client *client) {
    AWAIT(is_ending(client));
    EXPECT(after(20 * MS, client), "");
}

static struct client *subscribe_to_events(bool is_standalone) {
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct client *client = connect_to(A, is_standalone);
    EXPECT(ask(client, EVENTS), EVENTS_SUBSCRIBED);
    return client;
}

static void forget(uint32_t group) {
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, group)),
           "+OK");
}

static void vacate_c(void) {
    box.is_cut[C] = true;
    AWAIT(strcmp(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("VACATE"),
                                shard_box_node(&box, C)),
                 "+OK") == 0);
}

/* Valid until the next call. */
static const char *filler(size_t size) {
    static char text[3 << 20];
    memset(text, 'x', size);
    text[size] = '\0';
    return text;
}

TestSuite(subscribers, .fini = end, .timeout = 120);

/* --- SSUBSCRIBE and SUNSUBSCRIBE -------------------------------------------------------------- */

Test(subscribers, a_channel_may_have_an_empty_or_a_long_name) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "SSUBSCRIBE \"\"\r\n"), "*3 $10 ssubscribe $0  :1");
    EXPECT(call(A, "SPUBLISH", "", "1"), ":1");
    EXPECT(next(client), "*3 $8 smessage $0  $1 1");
    struct buffer names[2] = {{0}};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        buffer_append_format(&names[i], "{b}%zu%s", i, filler(300 << 10));
    const struct bytes args[] = {BYTES("SSUBSCRIBE"), buffer_bytes(&names[0]),
                                 buffer_bytes(&names[1])};
    shard_box_send(&box, A, client->box, args, COUNT_OF(args));
    cr_expect_not_null(strstr(next(client), "x :3"));
    cr_expect_eq(sharded_channels(B), 2);
    buffer_clear(&names[0]);
    buffer_clear(&names[1]);
}

Test(subscribers, a_slot_may_move_while_a_request_is_unanswered) {
    begin(1);
    struct client *client = connect_to(A, true);
    separate(A, C);
    send_text(client, "SSUBSCRIBE b c\r\n");
    AWAIT(sharded_channels(B) == 1);
    move(B, A, "b");
    heal();
    EXPECT(next(client), SUBSCRIBED("b", "1") " " SUBSCRIBED("c", "2"));
    expect_message_on_b(A, client);

    separate(A, C);
    EXPECT(ask(client, "SUNSUBSCRIBE c\r\n"), UNSUBSCRIBED("c", "1"));
    move(C, B, "c");
    heal();
    EXPECT(after(SECOND, client), "");
    EXPECT(call(B, "SPUBLISH", "c", "1"), ":0");
    expect_message_on_b(A, client);
}

Test(subscribers, sunsubscribe_does_not_wait_for_a_silent_shard) {
    begin(1);
    struct client *client = subscribe(A, "b");
    separate(A, C);
    move(B, C, "b");
    send_text(client, "SUNSUBSCRIBE\r\n");
    EXPECT(after(5 * MS, client), UNSUBSCRIBED("b", "0"));
    heal();

    client = subscribe(A, "c");
    replica_of(client)->config.unsealed_wait_us = 50 * MS;
    separate(A, C);
    send_text(client, "SUNSUBSCRIBE\r\n");
    EXPECT(after(100 * MS, client), UNSUBSCRIBED("c", "0"));
    heal();
    AWAIT(sharded_channels(C) == 0);
}

Test(subscribers, a_slot_that_moves_out_of_reach_ends_its_subscribers) {
    begin(1);
    struct client *client = subscribe(A, "b");
    replica_of(client)->config.silence_us = SECOND;
    separate(A, C);
    move(B, C, "b");
    expect_disconnection(client);
}

Test(subscribers, the_slots_of_a_lost_shard_refuse_and_end_subscribers) {
    begin(1);
    struct client *moved = subscribe(A, "b"), *client = subscribe(A, "a");
    replica_of(client)->config.unsealed_wait_us = SECOND;
    separate(A, C);
    move(B, C, "b");
    box.is_cut[B] = true; /* C's slots have no owner until B confirms. */
    vacate_c();
    EXPECT(ask(client, "SSUBSCRIBE c\r\n"), NOT_SERVED);
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, A)->claims.vacant_count > 0);
    send_text(client, "SSUBSCRIBE c\r\n");
    shard_box_run(&box, 500 * MS);
    (void)subscribe(A, "x"); /* Its request does not repeat the one that is resting. */
    cr_expect_not_null(strstr(next(client), "-CLUSTERDOWN"));
    EXPECT(call(A, "SPUBLISH", "a", "1"), ":1");
    EXPECT(next(client), SMESSAGE("a", "1"));
    expect_disconnection(moved);
}

Test(subscribers, a_vacant_slot_is_refused_as_for_a_key) {
    begin(1);
    vacate_c();
    AWAIT(shard_box_state(&box, A)->claims.vacant_count > 0);
    struct client *client = connect_to(A, true);
    replica_of(client)->config.unsealed_wait_us = SECOND;
    EXPECT(ask(client, "GET c\r\n"), NOT_SERVED);
    EXPECT(ask(client, "SSUBSCRIBE c\r\n"), NOT_SERVED);
}

Test(subscribers, a_request_with_an_unusable_answer_is_sent_again) {
    struct buffer missed = {0};
    begin(1);
    struct client *client = subscribe(A, "c");
    notice_put(&(struct notice){.kind = NOTICE_MISSED,
                                .client = client->box->session->id,
                                .channel = BYTES("c")},
               &missed);
    const struct result_edit edits[] = {
        {RESULT_NOTICE, NULL, RESULT_NOTICE, BYTES("\2"), 0},
        {RESULT_NOTICE, NULL, RESULT_NOTICE, buffer_bytes(&missed), 0}, /* not B's channel */
        {RESULT_NOTICE, NULL, RESULT_WATCHED, BYTES("123456789"), 0},   /* ends the origin */
    };
    for (size_t i = 0; i < COUNT_OF(edits); i++) {
        replace_result(edits[i]);
        EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "2"));
        (void)call(B, "SPUBLISH", "b", "1");
        EXPECT(next(client), SMESSAGE("b", "1"));
        EXPECT(ask(client, "SUNSUBSCRIBE b\r\n"), UNSUBSCRIBED("b", "1"));
    }
    cr_expect(!is_ending(client) && result_edit.kind == 0);
    buffer_clear(&missed);
}

/* --- joining and leaving ---------------------------------------------------------------------- */

static uint32_t lagging_node;

static bool drop_entries(uint32_t from, struct replica_packet *packet) {
    (void)from;
    if (packet->to != lagging_node || !packet->bulk ||
        (uint8_t)packet->head.data[0] == PACKET_REMOTE)
        return false;
    replica_packet_destroy(packet);
    return true;
}

Test(subscribers, a_message_for_an_ended_subscription_from_before_cluster_mode_is_dropped) {
    shard_box_begin(&box, 2, 3);
    set_setting(A, "cluster-enabled", 0);
    shard_box_run(&box, 100 * MS);
    struct client *left = subscribe(A, "b"), *again = subscribe(A, "b");
    EXPECT(call(A, "SPUBLISH", "b", "1"), ":2");
    EXPECT(next(left), SMESSAGE("b", "1"));
    EXPECT(next(again), SMESSAGE("b", "1"));
    set_setting(A, "cluster-enabled", 1);
    shard_box_meet_all(&box);
    lagging_node = left->box->node;
    box.groups[A].delays = drop_entries;
    (void)call(A, "SPUBLISH", "b", "2");
    EXPECT(ask(left, "SUNSUBSCRIBE\r\n"), UNSUBSCRIBED("b", "0"));
    EXPECT(ask(again, "SUNSUBSCRIBE\r\nSSUBSCRIBE b\r\n"),
           UNSUBSCRIBED("b", "0") " " SUBSCRIBED("b", "1"));
    (void)call(A, "SPUBLISH", "b", "3");
    box.groups[A].delays = NULL;
    EXPECT(after(SECOND, left), "");
    EXPECT(after(0, again), SMESSAGE("b", "3"));
}

Test(subscribers, a_subscription_follows_its_slot_when_its_group_joins_during_a_handover) {
    shard_box_begin(&box, 3, 1);
    struct client *client = subscribe(C, "b");
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    uint16_t slot = key_slot(BYTES("b"));
    EXPECT(shard_box_start_job(&box, A, B, (struct slot_range){slot, slot}), "+OK");
    AWAIT(shard_box_state(&box, A)->step.phase == STEP_GIVEN);
    box.is_cut[B] = true;
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    shard_box_run(&box, 100 * MS);
    box.is_cut[B] = false;
    AWAIT(sharded_channels(B) == 1);
    expect_message_on_b(B, client);
}

static void leave_and_meet_again(uint64_t pause_us) {
    begin(1);
    struct client *client = subscribe(A, "b"), *events = subscribe_to_events(true);
    move(B, A, "b");
    move(C, A, "c");
    forget(B);
    forget(C);
    shard_box_run(&box, pause_us);
    expect_message_on_b(A, client);
    set_setting(A, "cluster-enabled", 0);
    expect_disconnection(client);
    AWAIT(sharded_channels(A) == 0);
    (void)call(A, "SET", "b", "1");
    EXPECT(next(events), EVENT("b"));
    cr_expect_eq(is_ending(events), pause_us == 0, "a tap that is cut off may lose events");

    /* In the new cluster, C has the record that was B's. */
    set_setting(C, "cluster-enabled", 0);
    set_setting(C, "cluster-enabled", 1);
    set_setting(A, "cluster-enabled", 1);
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    move(A, C, "c");
    EXPECT(ask(events = connect_to(A, true), EVENTS), EVENTS_SUBSCRIBED);
    (void)call(C, "SET", "c", "1");
    EXPECT(next(events), EVENT("c"));
}

Test(subscribers, the_end_of_cluster_mode_ends_those_of_the_gateway) {
    leave_and_meet_again(300 * MS);
}

Test(subscribers, a_tap_from_a_former_cluster_does_not_double_events) {
    leave_and_meet_again(0);
}

Test(subscribers, a_forgotten_shard_delivers_no_more_messages) {
    begin(1);
    struct client *client = subscribe(C, "b"), *events = connect_to(C, true);
    EXPECT(ask(events, EVENTS), EVENTS_SUBSCRIBED);
    move(C, A, "c");
    forget(C);
    AWAIT(is_ending(client) && is_ending(events));
    (void)call(B, "SPUBLISH", "b", "1");
    EXPECT(after(100 * MS, client), "");
}

Test(subscribers, a_shard_that_is_forced_out_during_a_handover_ends_all_subscriptions) {
    begin(1);
    move(B, C, "b");
    struct client *remote = subscribe(A, "c"), *local = subscribe(C, "c");
    uint16_t slot = key_slot(BYTES("b"));
    EXPECT(shard_box_start_job(&box, C, B, (struct slot_range){slot, slot}), "+OK");
    AWAIT(shard_box_state(&box, C)->step.phase == STEP_GIVEN);
    box.is_cut[B] = true; /* Nobody inherits C's slots yet. */
    vacate_c();
    expect_disconnection(remote);
    box.is_cut[C] = false;
    expect_disconnection(local);
    cr_expect_eq(sharded_channels(C), 0);
}

Test(subscribers, wait_until_a_restarted_node_has_its_gateway) {
    begin(1);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct replica_box *group = &box.groups[A];
    cr_assert(replica_box_snapshot(group, 1));
    replica_box_kill(group, 1);
    replica_box_boot(group, 1);
    while (storages_shards(group->replicas[1]->storages) == NULL)
        replica_box_run(group, 10);
    cr_assert_eq(group->replicas[1]->state, REPLICA_RECOVERING);
    for (; client_count < 2; client_count++) {
        clients[client_count] = (struct client){A, replica_box_client(group, 1)};
        clients[client_count].box->session->is_standalone = true;
    }
    send_text(&clients[0], "SSUBSCRIBE b\r\n");
    send_text(&clients[1], EVENTS);
    EXPECT(next(&clients[0]), SUBSCRIBED("b", "1"));
    EXPECT(next(&clients[1]), EVENTS_SUBSCRIBED);
    (void)call(C, "SET", "c", "1");
    EXPECT(next(&clients[1]), EVENT("c"));
    expect_message_on_b(B, &clients[0]);
}

/* --- keyspace events -------------------------------------------------------------------------- */

Test(subscribers, a_node_that_loads_a_snapshot_ends_those_who_miss_an_event) {
    begin(3);
    struct client *client = subscribe_to_events(true), *cluster = subscribe_to_events(false);
    struct client *gone = subscribe_to_events(true);
    struct replica_box *group = &box.groups[A];
    group->starved[client->box->node] = true;
    box_client_close(group, gone->box); /* The node's state still has its subscription. */
    gone->box = NULL;
    (void)call(B, "SET", "b", "1");
    EXPECT(next(client), EVENT("b"));

    for (uint32_t i = 0; i < 8; i++)
        (void)call(A, "APPEND", "a", filler(32 << 10));
    cr_assert(replica_box_snapshot(group, shard_box_leader(&box, A)));
    shard_box_run(&box, SECOND);
    simulated_disk_configure(
        group->disks[client->box->node],
        &(struct simulated_disk_config){.delay_min_us = 20 * MS, .delay_max_us = 20 * MS});
    group->starved[client->box->node] = false;
    AWAIT(replica_is_unloaded(replica_of(client)));
    (void)call(B, "SET", "b", "2");
    shard_box_run(&box, MS);
    cr_assert(replica_is_unloaded(replica_of(client)));
    cr_expect(is_ending(client) && !is_ending(cluster));
    AWAIT(!replica_is_unloaded(replica_of(client)));
}

/* --- the backlog ------------------------------------------------------------------------------ */

Test(subscribers, a_slot_with_too_many_messages_ends_those_who_still_want_them) {
    begin(1);
    struct client *client = subscribe(A, "b"), *leaving = subscribe(A, "b");
    (void)subscribe(A, "c"); /* So the requests for C are sealed at once. */
    separate(A, C);
    move(B, C, "b");
    EXPECT(call(C, "SPUBLISH", "b", filler(2 << 20)), ":0");
    send_text(leaving, "SUNSUBSCRIBE\r\n");
    heal();
    expect_disconnection(client);
    EXPECT(next(leaving), UNSUBSCRIBED("b", "0"));
    cr_expect(!is_ending(leaving));
}

Test(subscribers, a_full_backlog_drops_the_slots_that_arrived_first) {
    static const char *const others[] = {"d", "e", "f", "g"};
    begin(1);
    move(A, B, "x");
    struct client *first = subscribe(A, "x"), *last = subscribe(A, "b");
    for (size_t i = 0; i < COUNT_OF(others); i++)
        move(A, C, others[i]);
    separate(A, C);
    move(B, C, "x");
    shard_box_run(&box, SECOND);
    move(B, C, "b");
    EXPECT(call(C, "SPUBLISH", "b", "1"), ":0");
    EXPECT(call(C, "SPUBLISH", "x", filler(1700 << 10)), ":0");
    for (size_t i = 0; i < COUNT_OF(others); i++)
        EXPECT(call(C, "SPUBLISH", others[i], filler(1700 << 10)), ":0");
    heal();
    expect_disconnection(first);
    EXPECT(next(last), SMESSAGE("b", "1"));
    cr_expect(!is_ending(last));
}

/* A later slot keeps the backlog itself alive in the first round, but not in the second. */
Test(subscribers, an_expired_backlog_ends_those_who_come_late) {
    begin(1);
    struct replica *target = shard_box_replica(&box, C);
    for (uint32_t round = 0; round < 2; round++) {
        struct client *client = subscribe(A, "b");
        target->config.silence_us = SECOND;
        separate(A, C);
        move(B, C, "b");
        EXPECT(call(C, "SPUBLISH", "b", "1"), ":0");
        shard_box_run(&box, 700 * MS);
        if (round == 0) {
            separate(A, B);
            move(C, B, "c");
            move(B, C, "c");
        }
        shard_box_run(&box, 400 * MS);
        heal();
        expect_disconnection(client);
        move(C, B, "b");
    }
}

Test(subscribers, events_arrive_after_their_backlog_has_overflowed) {
    begin(1);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct buffer key = {0};
    buffer_append_format(&key, "{b}%s%c", filler(2 << 20), '\0');
    EXPECT(call(B, "SET", key.data, "1"), "+OK");
    buffer_clear(&key);
    struct client *client = subscribe_to_events(true);
    cr_expect_lt(box.bytes_to[A], 1 << 20);
    (void)call(B, "SET", "b", "1");
    EXPECT(next(client), EVENT("b"));
}

/* --- a node that stops participating ---------------------------------------------------------- */

static struct apply_marker marker;
static void (*configure_shard)(struct replica_config *config);

static void lend_marker(struct replica_config *config) {
    configure_shard(config);
    config->apply_marker = &marker;
}

/* The node restarts as if it had crashed repeatedly in the leader's last entry, which it lacks. */
static void restart_with_crashes(struct replica_box *group, uint32_t node) {
    struct raft *raft = replica_raft(shard_box_replica(&box, A));
    struct entry entry;
    cr_assert(raft_entry_at(raft, raft_commit_index(raft), &entry));
    replica_box_kill(group, node);
    apply_marker_reset(&marker, true);
    for (uint32_t i = 0; i < HALT_AFTER_CRASHES; i++) {
        apply_marker_recover(&marker);
        marker.index = entry_index(entry.image);
        marker.hash = entry_hash(entry.image);
        marker.running = 1;
    }
    configure_shard = group->configure;
    group->configure = lend_marker;
    replica_box_boot(group, node);
}

Test(subscribers, a_node_taps_the_other_shards_again_after_a_halt) {
    begin(3);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct replica_box *group = &box.groups[A];
    uint32_t node = shard_box_leader(&box, A) % group->count + 1;
    shard_box_run(&box, 200 * MS);
    group->starved[node] = true;
    EXPECT(call(A, "SET", "a", "1"), "+OK");
    restart_with_crashes(group, node);
    AWAIT(group->replicas[node]->state == REPLICA_RUNNING);
    struct client *early = connect_to(A, true);
    send_text(early, EVENTS);
    AWAIT(replica_gateway_figures(shard_box_replica(&box, B)).remote_origins == 1);
    group->starved[node] = false;
    AWAIT(replica_is_halted(replica_of(early)));
    shard_box_run(&box, 200 * MS);
    cr_expect(is_ending(early));
    cr_assert(replica_box_snapshot(group, shard_box_leader(&box, A)));
    AWAIT(replica_serves(replica_of(early)) && !replica_is_halted(replica_of(early)));
    struct client *client = subscribe_to_events(true);
    (void)call(B, "SET", "b", "1");
    EXPECT(next(client), EVENT("b"));
}
