/* source_box.c: see source_box.h. */
#include "tests/unit/source_box.h"

enum { STEP_US = 1000, SETTLE_US = 5 * STEP_US };

static void attach(struct source_box *box) {
    CHECK(replica_box_settle(&box->replicas));
    box->link = source_link_create(box->replicas.replicas[1]);
    box->client = replica_box_client(&box->replicas, 1);
    source_box_run(box, SETTLE_US);
}

static void detach(struct source_box *box) {
    box_client_close(&box->replicas, box->client);
    source_link_destroy(box->link);
}

static void make_first_node_lead(struct replica_box *replicas) {
    CHECK(replica_box_settle(replicas));
    if (replica_box_leader(replicas) == 1) return;
    (void)replica_operate(replicas->replicas[1],
                          &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = 1});
    replica_turn_end(replicas->replicas[1], replica_box_moment(replicas, 1));
    replica_box_run(replicas, (uint64_t)100 * STEP_US);
    CHECK(replica_box_leader(replicas) == 1);
}

static void begin(struct source_box *box, uint32_t count, uint32_t level) {
    *box =
        (struct source_box){.settings = {.announced_port = 7001, .timeout_us = 60 * 1000 * 1000}};
    replica_box_init(&box->replicas, count);
    box->replicas.segment_size = 64 << 10;
    box->replicas.protocol = level;
    replica_box_boot_all(&box->replicas);
    make_first_node_lead(&box->replicas);
    attach(box);
}

void source_box_begin(struct source_box *box) {
    begin(box, 1, LEVEL_NEWEST);
}

void source_box_begin_cluster(struct source_box *box, uint32_t count) {
    begin(box, count, LEVEL_NEWEST);
}

void source_box_begin_at_level(struct source_box *box, uint32_t level) {
    begin(box, 1, level);
}

void source_box_clear(struct source_box *box) {
    detach(box);
    replica_box_clear(&box->replicas);
}

void source_box_restart(struct source_box *box) {
    detach(box);
    replica_box_kill(&box->replicas, 1);
    replica_box_boot(&box->replicas, 1);
    attach(box);
}

void source_box_run(struct source_box *box, uint64_t us) {
    for (uint64_t done = 0; done < us; done += STEP_US) {
        source_link_tend(box->link, &box->settings, replica_box_moment(&box->replicas, 1));
        replica_box_run(&box->replicas, STEP_US);
    }
}

void source_box_receive(struct source_box *box, enum source_channel channel, struct bytes bytes) {
    while (bytes.size > 0 && source_link_may_read(box->link, channel)) {
        size_t room;
        char *at = source_link_input_room(box->link, channel, &room);
        struct bytes part = bytes_slice(bytes, 0, room);
        memcpy(at, part.data, part.size);
        source_link_received(box->link, channel, part.size);
        bytes = bytes_slice(bytes, part.size, SIZE_MAX);
        source_box_run(box, SETTLE_US);
    }
}

const char *source_box_ask(struct source_box *box, const char *command) {
    struct buffer *replies = &box->client->replies;
    replies->size = 0;
    box_client_send(&box->replicas, box->client, command);
    box_client_send(&box->replicas, box->client, "\r\n");
    source_box_run(box, SETTLE_US);
    *buffer_reserve(replies, 1) = '\0';
    return replies->data;
}

const struct source_state *source_box_state(const struct source_box *box) {
    return storages_source(replica_storages(box->replicas.replicas[1]));
}
