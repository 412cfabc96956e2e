/* test_relay_restarts.c: the subscribers of other shards are disconnected if a restart of shard A
 * has cost them a message. */
#include "src/replica/shards/relay_internal.h"
#include "tests/unit/shards/gateway_fixture.h"

#define MESSAGE(text) "*3 $7 message $1 c $1 " text

static void start(void) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
}

TestSuite(relay_restarts, .init = start, .fini = end);

static struct client *subscribe(void) {
    struct client *reader = connect_to(B, false);
    EXPECT(ask(reader, "SUBSCRIBE c\r\n"), "*3 $9 subscribe $1 c :1");
    return reader;
}

static void publish(const char *text) {
    EXPECT(call(A, "PUBLISH", "c", text), ":0");
}

/* `disk` replaces the node's own, unless it is NULL. */
static void restart(struct simulated_disk *disk) {
    replica_box_kill(&box.groups[A], 1);
    if (disk != NULL) {
        simulated_disk_destroy(box.groups[A].disks[1]);
        box.groups[A].disks[1] = disk;
    }
    replica_box_boot(&box.groups[A], 1);
}

static void expect_disconnection_and_recovery(struct client *reader) {
    AWAIT(is_ending(reader));
    EXPECT(after(MS, reader), "");
    reader = subscribe();
    publish("9");
    EXPECT(next(reader), MESSAGE("9"));
}

/* The new messages have positions that the other shard has already seen. */
Test(relay_restarts, from_an_old_directory) {
    struct client *reader = subscribe();
    publish("1");
    EXPECT(next(reader), MESSAGE("1"));
    struct simulated_disk *old = simulated_disk_copy(box.groups[A].disks[1]);
    for (int i = 0; i < 2; i++) {
        restart(NULL);
        publish("2");
        EXPECT(next(reader), MESSAGE("2"));
    }
    restart(old);
    EXPECT(after(SECOND, reader), "");
    publish("3");
    expect_disconnection_and_recovery(reader);
}

static void (*configure_shard)(struct replica_config *config);

static void configure_single_node(struct replica_config *config) {
    configure_shard(config);
    config->is_alone = true;
}

/* A single node accepts PUBLISH before its log has shown that it is a shard. */
Test(relay_restarts, with_a_message_during_the_load) {
    struct client *reader = subscribe();
    configure_shard = box.groups[A].configure;
    box.groups[A].configure = configure_single_node;
    restart(NULL);
    struct box_client *writer = replica_box_client(&box.groups[A], 1);
    box_client_send(&box.groups[A], writer, "PUBLISH c 1\r\n");
    cr_expect(box_client_expect(&box.groups[A], writer, ":0\r\n"));
    box_client_close(&box.groups[A], writer);
    expect_disconnection_and_recovery(reader);
}

Test(relay_restarts, a_leaders_acknowledgement_with_truncated_counts_is_malformed) {
    struct replica *replica = shard_box_replica(&box, A);
    for (uint32_t group = A; group <= B; group++) {
        struct buffer body = {0};
        buffer_append(&body, &shard_box_state(&box, group)->records[SHARD_SELF].id,
                      sizeof(struct shard_id));
        buffer_append_u64(&body, 0);
        buffer_append_byte(&body, 1);
        /* One for the node's own shard is ignored. */
        cr_expect_eq(relay_receive_packet(replica, buffer_bytes(&body)),
                     group == A ? ERROR_NONE : ERROR_MALFORMED);
        buffer_clear(&body);
    }
}

Test(relay_restarts, a_failed_transaction_leaves_no_count_to_correct) {
    (void)subscribe();
    struct client *writer = connect_to(A, true);
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), ":1");
    send_text(writer, "MULTI\r\nPUBLISH c 2\r\nEVAL \"return ('x'):rep(2e9)\" 1 b\r\nEXEC\r\n"
                      "PUBLISH c 3\r\n");
    const char *replies = after(SECOND, writer);
    cr_expect(strstr(replies, "+QUEUED -EXECABORT") != NULL &&
                  strstr(replies, "nothing :1") != NULL,
              "%s", replies);
}
