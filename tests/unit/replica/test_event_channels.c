/* Subscription metadata and the channels __pubsub__:*, __raft__:leader and __raft__:members, on
 * three replicas. */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "src/replica/state/replica_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000 };

static struct replica_box box;
static uint32_t leader;
/* RESP3 clients, each on another node. `member` is on a follower, `other` on the leader. */
static struct box_client *watcher, *member, *other;

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

/* Ignores the reply. */
static void run(struct box_client *client, const char *request) {
    box_client_send(&box, client, request);
    replica_box_run(&box, SECOND / 10);
    client->replies.size = 0;
}

static void expect_silence(struct box_client *client) {
    replica_box_run(&box, SECOND / 2);
    cr_expect_eq(client->replies.size, 0, "%.*s", (int)client->replies.size, client->replies.data);
}

PRINTF_LIKE(3, 4)
static void add_message(struct buffer *expected, const char *channel, const char *format, ...) {
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    buffer_append_format(expected, ">3\r\n$7\r\nmessage\r\n$%zu\r\n%s\r\n$%d\r\n%s\r\n",
                         strlen(channel), channel, size, text);
}

static void expect_exactly(struct box_client *client, struct buffer *expected) {
    buffer_append_byte(expected, 0);
    cr_expect(box_client_expect(&box, client, expected->data), "%s", expected->data);
    buffer_clear(expected);
}

struct subscriber_name {
    uint32_t node;
    uint64_t id;
};

static struct subscriber_name name_of(const struct box_client *client) {
    return (struct subscriber_name){client->node, client->session->id};
}

static void expect_event(const char *type, struct subscriber_name name, const char *suffix) {
    struct buffer expected = {0};
    add_message(&expected, "__pubsub__:room", "%s %u %" PRIu64 "%s", type, name.node, name.id,
                suffix);
    expect_exactly(watcher, &expected);
}

static void expect_only_subscriber(struct box_client *asking, struct subscriber_name name,
                                   const char *metadata) {
    struct buffer expected = {0};
    buffer_append_format(&expected,
                         "*1\r\n%%3\r\n$4\r\nnode\r\n:%u\r\n$2\r\nid\r\n:%" PRIu64
                         "\r\n$4\r\nmeta\r\n$%zu\r\n%s\r\n",
                         name.node, name.id, strlen(metadata), metadata);
    box_client_send(&box, asking, "PUBSUB SUBSCRIBERS room\r\n");
    expect_exactly(asking, &expected);
}

static struct box_client *connect_to(uint32_t node) {
    struct box_client *client = replica_box_client(&box, node);
    client->session->protocol = 3;
    return client;
}

static void disconnect(struct box_client **client) {
    if (*client != NULL) box_client_close(&box, *client);
    *client = NULL;
}

/* The cluster is not told that the client has gone. */
static void kill_with_node(struct box_client **client) {
    uint32_t node = (*client)->node;
    box.cut[node] = true;
    disconnect(client);
    replica_box_kill(&box, node);
    box.cut[node] = false;
}

static void begin(void) {
    replica_box_init(&box, 3);
    box.segment_size = 4096;
    replica_box_start(&box);
    replica_box_run(&box, SECOND);
    leader = replica_box_leader(&box);
    other = connect_to(leader);
    member = connect_to(leader % 3 + 1);
    watcher = connect_to(member->node % 3 + 1);
    run(watcher, "SUBSCRIBE __pubsub__:room\r\n");
}

static void end(void) {
    disconnect(&watcher);
    disconnect(&member);
    disconnect(&other);
    replica_box_clear(&box);
}

TestSuite(event_channels, .init = begin, .fini = end);

static void join_room(void) {
    run(member, "SUBSCRIBE room\r\n");
    expect_event("subscribe", name_of(member), "");
    exchange(member, "PUBSUB SETMETA room \"a b\"\r\n", "+OK\r\n");
    expect_event("meta", name_of(member), " a b");
}

Test(event_channels, announce_each_change_of_a_subscription_once) {
    struct subscriber_name name = name_of(member);
    join_room();
    expect_only_subscriber(other, name, "a b");
    run(member, "SUBSCRIBE room\r\nPSUBSCRIBE room\r\nSSUBSCRIBE room\r\nSUBSCRIBE hall\r\n");
    exchange(member, "PUBSUB SETMETA room c IFEQ a\r\n", "_\r\n");
    expect_silence(watcher);
    run(member, "UNSUBSCRIBE\r\n");
    expect_event("unsubscribe", name, "");
    join_room();
    disconnect(&member);
    expect_event("unsubscribe", name, "");
    exchange(other, "PUBSUB SUBSCRIBERS room\r\n", "*0\r\n");
}

Test(event_channels, skip_the_client_that_they_are_about) {
    watcher->session->protocol = 2;
    exchange(watcher, "SUBSCRIBE room\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nroom\r\n:2\r\n");
    exchange(watcher, "UNSUBSCRIBE room __pubsub__:room\r\nEXISTS k\r\n",
             "*3\r\n$11\r\nunsubscribe\r\n$4\r\nroom\r\n:1\r\n"
             "*3\r\n$11\r\nunsubscribe\r\n$15\r\n__pubsub__:room\r\n:0\r\n:0\r\n");
    expect_silence(watcher);
}

/* Both records are in one batch. */
Test(event_channels, precede_the_reply_to_a_later_unsubscribe) {
    disconnect(&member);
    member = connect_to(watcher->node);
    struct subscriber_name name = name_of(member);
    join_room();
    disconnect(&member);
    box_client_send(&box, watcher, "UNSUBSCRIBE\r\n");
    struct buffer expected = {0};
    add_message(&expected, "__pubsub__:room", "unsubscribe %u %" PRIu64, name.node, name.id);
    buffer_append_format(&expected, ">3\r\n$11\r\nunsubscribe\r\n$15\r\n__pubsub__:room\r\n:0\r\n");
    expect_exactly(watcher, &expected);
}

Test(event_channels, a_resp2_client_sets_metadata_in_a_transaction) {
    member->session->protocol = 2;
    exchange(
        member, "MULTI\r\nSUBSCRIBE room\r\nPUBSUB SETMETA room x\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*3\r\n$9\r\nsubscribe\r\n$4\r\nroom\r\n:1\r\n+OK\r\n");
    expect_only_subscriber(other, name_of(member), "x");
}

Test(event_channels, a_subscription_of_a_guarded_transaction_ends_with_its_client) {
    static const char *const requests[] = {"WATCH k\r\nMULTI\r\nSUBSCRIBE room\r\nEXEC\r\n",
                                           "MULTI\r\nSUBSCRIBE room\r\nEXEC NX k\r\n"};
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        struct subscriber_name name = name_of(member);
        run(member, requests[i]);
        expect_event("subscribe", name, "");
        disconnect(&member);
        expect_event("unsubscribe", name, "");
        member = connect_to(name.node);
    }
}

Test(event_channels, announce_the_subscribers_of_a_dead_node) {
    struct subscriber_name name = name_of(member);
    join_room();
    kill_with_node(&member);
    expect_silence(watcher);
    replica_box_run(&box, 11 * SECOND);
    expect_event("unsubscribe", name, "");
    exchange(other, "PUBSUB SUBSCRIBERS room\r\n", "*0\r\n");
}

Test(event_channels, announce_the_subscribers_of_a_restarted_node) {
    struct subscriber_name name = name_of(member);
    join_room();
    kill_with_node(&member);
    replica_box_boot(&box, name.node);
    expect_event("unsubscribe", name, "");
}

Test(event_channels, summarize_many_subscribers_of_a_dead_node) {
    struct box_client *crowd[DEPARTURES_LISTED_MAX];
    uint32_t node = member->node;
    join_room();
    run(other, "SUBSCRIBE room\r\n");
    for (size_t i = 0; i < COUNT_OF(crowd); i++) {
        crowd[i] = connect_to(node);
        box_client_send(&box, crowd[i], "SUBSCRIBE room\r\n");
    }
    replica_box_run(&box, SECOND);
    watcher->replies.size = 0;
    box.cut[node] = true;
    for (size_t i = 0; i < COUNT_OF(crowd); i++)
        disconnect(&crowd[i]);
    kill_with_node(&member);
    replica_box_boot(&box, node);

    struct buffer expected = {0};
    add_message(&expected, "__pubsub__:room", "lost %u", node);
    expect_exactly(watcher, &expected);
    expect_silence(watcher);
    expect_only_subscriber(watcher, name_of(other), "");
    run(other, "UNSUBSCRIBE room\r\n");
    expect_event("unsubscribe", name_of(other), "");
}

Test(event_channels, metadata_is_in_snapshots) {
    join_room();
    uint32_t node = watcher->node;
    cr_assert(replica_box_snapshot(&box, node));
    kill_with_node(&watcher);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    watcher = connect_to(node);
    expect_only_subscriber(watcher, name_of(member), "a b");
    replica_box_run(&box, SECOND);
    cr_expect_eq(replica_full_digest(box.replicas[node]),
                 replica_full_digest(box.replicas[leader]));
}

static void replace_leader(void) {
    kill_with_node(&other);
    replica_box_run(&box, 2 * SECOND);
    cr_assert(replica_box_settle(&box));
    leader = replica_box_leader(&box);
}

Test(event_channels, announce_a_new_leader_on_every_node) {
    run(watcher, "SUBSCRIBE __raft__:leader\r\n");
    run(member, "SUBSCRIBE __raft__:leader\r\n");
    replace_leader();
    struct box_client *clients[] = {watcher, member};
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        struct buffer expected = {0};
        add_message(&expected, "__raft__:leader", "%u %" PRIu64, leader,
                    raft_term(replica_raft(box.replicas[leader])));
        expect_exactly(clients[i], &expected);
        expect_silence(clients[i]);
    }
}

static void change_members(enum replica_change_kind kind) {
    struct replica_change change = {.kind = kind, .id = kind == REPLICA_ADD ? 0 : 4};
    if (kind == REPLICA_ADD) change.member = replica_box_member(&box, 4);
    cr_assert_eq(replica_box_change(&box, leader, &change).state, REPLICA_CHANGE_DONE);
}

/* `fourth`: the role of node 4, or NULL. */
static void expect_members(const char *fourth) {
    struct buffer list = {0}, expected = {0};
    for (uint32_t node = 1; node <= (fourth == NULL ? 3u : 4u); node++) {
        struct member listed = replica_box_member(&box, node);
        buffer_append_format(&list, " %u,%s:%u,%s", node, listed.host, listed.port,
                             node == 4 ? fourth : "voter");
    }
    add_message(&expected, "__raft__:members", "%.*s", (int)list.size - 1, list.data + 1);
    expect_exactly(watcher, &expected);
    buffer_clear(&list);
}

Test(event_channels, announce_each_final_configuration) {
    run(watcher, "SUBSCRIBE __raft__:members\r\n");
    change_members(REPLICA_ADD);
    expect_members("learner");
    replica_box_join(&box, 4, leader);
    expect_members("voter");
    change_members(REPLICA_REMOVE);
    expect_members(NULL);
    expect_silence(watcher);
}

static void expect_no_events(void) {
    run(member, "SUBSCRIBE room\r\n");
    change_members(REPLICA_ADD);
    replace_leader();
    expect_silence(watcher);
}

Test(event_channels, never_reach_patterns) {
    run(watcher, "UNSUBSCRIBE\r\nPSUBSCRIBE * __raft__:leader __pubsub__:*\r\n");
    expect_no_events();
}

Test(event_channels, stay_open_to_publish) {
    exchange(other, "PUBLISH __pubsub__:room x\r\n", ":1\r\n");
    struct buffer expected = {0};
    add_message(&expected, "__pubsub__:room", "x");
    expect_exactly(watcher, &expected);
}

Test(event_channels, need_channel_permissions) {
    static const char denied[] = "-NOPERM this user has no permissions to access one of the "
                                 "channels used as arguments\r\n";
    exchange(other, "RAFT USER guest resetchannels on &room +@all\r\n", "+OK\r\n");
    replica_box_run(&box, SECOND);
    struct replica *replica = box.replicas[member->node];
    replica_session_log_in(replica, member->session,
                           storages_find_user(replica_storages(replica), BYTES("guest"))->number);
    join_room();
    expect_only_subscriber(member, name_of(member), "a b");
    exchange(member, "PUBSUB SUBSCRIBERS hall\r\n", denied);
    exchange(member, "PUBSUB SETMETA hall room\r\n", denied);
    exchange(member, "SUBSCRIBE __pubsub__:room\r\n", denied);
    exchange(member, "SUBSCRIBE __raft__:leader\r\n", denied);
}
