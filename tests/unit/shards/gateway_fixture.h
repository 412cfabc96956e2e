/* gateway_fixture.h: three shards and their standalone clients, for the tests of the gateway and of
 * the remote side that serves it. */
#pragma once

#include <stdio.h>

#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS, CLIENTS_MAX = 8 };

static struct shard_box box;
static struct client {
    uint32_t group;
    struct box_client *box;
} clients[CLIENTS_MAX];
static uint32_t client_count;

static inline void move(uint32_t source, uint32_t target, const char *key) {
    uint16_t slot = key_slot(bytes_of_text(key));
    shard_box_migrate(&box, source, target, (struct slot_range){slot, slot});
}

/* Each shard has the key that is named after it, and the keys with that hash tag. */
static inline void begin(uint32_t nodes) {
    shard_box_begin(&box, 3, nodes);
    shard_box_meet_all(&box);
    move(A, B, "b");
    move(A, C, "c");
    shard_box_run(&box, 1100 * MS);
}

static inline void end(void) {
    for (uint32_t i = 0; i < client_count; i++)
        if (clients[i].box != NULL) box_client_close(&box.groups[clients[i].group], clients[i].box);
    shard_box_end(&box);
}

static inline struct client *connect_to(uint32_t group, bool is_standalone) {
    cr_assert_lt(client_count, CLIENTS_MAX);
    uint32_t follower = shard_box_leader(&box, group) % box.groups[group].count + 1;
    clients[client_count] =
        (struct client){group, replica_box_client(&box.groups[group], follower)};
    clients[client_count].box->session->is_standalone = is_standalone;
    return &clients[client_count++];
}

static inline void leave(struct client *client) {
    box_client_close(&box.groups[client->group], client->box);
    client->box = NULL;
}

static inline struct replica *replica_of(const struct client *client) {
    return box.groups[client->group].replicas[client->box->node];
}

static inline void send_text(struct client *client, const char *text) {
    box_client_send(&box.groups[client->group], client->box, text);
}

/* Waits for the first byte. */
static inline const char *next(struct client *client) {
    AWAIT(client->box->replies.size > 0);
    shard_box_run(&box, 20 * MS);
    return shard_box_take(&box, client->box);
}

static inline const char *ask(struct client *client, const char *text) {
    send_text(client, text);
    return next(client);
}

static inline const char *after(uint64_t us, struct client *client) {
    shard_box_run(&box, us);
    return shard_box_take(&box, client->box);
}

static inline struct client *block(struct client *client, const char *command) {
    send_text(client, command);
    AWAIT(client->box->session->is_blocked_remotely);
    return client;
}

/* On the cluster port. */
static inline const char *call(uint32_t group, const char *name, const char *key,
                               const char *value) {
    return SHARD_BOX_CALL(&box, group, bytes_of_text(name), bytes_of_text(key),
                          bytes_of_text(value));
}

static inline void set_setting(uint32_t group, const char *name, int value) {
    char text[24];
    (void)snprintf(text, sizeof(text), "%d", value);
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SET"), bytes_of_text(name),
                          bytes_of_text(text)),
           "+OK");
}

static inline uint32_t sharded_channels(uint32_t group) {
    return emitter_topics(storages_emitter(replica_storages(shard_box_replica(&box, group))),
                          TOPIC_SHARDED);
}

/* A message between shards, without its envelope. */
static inline struct bytes body_of(struct bytes message) {
    struct wire wire = {.rest = message};
    struct shard_address sender;
    (void)wire_take(&wire, 2 + 3 * sizeof(struct shard_id));
    shard_address_take(&wire, &sender);
    return wire.rest;
}

static inline void separate(uint32_t first, uint32_t second) {
    box.unreachable[first] |= 1u << second;
    box.unreachable[second] |= 1u << first;
}

static inline void heal(void) {
    memset(box.unreachable, 0, sizeof(box.unreachable));
}

static inline bool is_ending(const struct client *client) {
    return client->box->session->ending != SESSION_STAYS;
}
