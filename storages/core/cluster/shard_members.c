/* shard_members.c: see shard_members.h. */
#include "storages/core/cluster/shard_members.h"

enum { FLAG_VOTER = 1, FLAG_LEADER = 2 };

static bool is_host_text(struct bytes text) {
    for (size_t i = 0; i < text.size; i++) {
        char c = text.data[i];
        bool is_alphanumeric =
            (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_alphanumeric && (c == '\0' || strchr(".:-_%+", c) == NULL)) return false;
    }
    return true;
}

static void put_host(const char host[static SHARD_HOST_SIZE], struct buffer *out) {
    struct bytes text = bytes_of(host, strnlen(host, SHARD_HOST_SIZE - 1));
    if (!is_host_text(text)) text.size = 0;
    wire_put_u8(out, (uint8_t)text.size);
    buffer_append_bytes(out, text);
}

static void take_host(struct wire *wire, char host[static SHARD_HOST_SIZE]) {
    struct bytes text = wire_take(wire, wire_u8(wire));
    wire_require(wire, is_host_text(text));
    memcpy(host, text.data, text.size);
    host[text.size] = '\0';
}

void shard_address_put(const struct shard_address *address, struct buffer *out) {
    wire_put_u16(out, address->port);
    put_host(address->host, out);
}

void shard_address_take(struct wire *wire, struct shard_address *address) {
    address->port = wire_u16(wire);
    take_host(wire, address->host);
}

bool shard_address_equal(const struct shard_address *a, const struct shard_address *b) {
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

static void put_member(const struct shard_member *member, bool is_leader, struct buffer *out) {
    buffer_append(out, member->uuid, SHARD_UUID_SIZE);
    wire_put_u8(out, (member->is_voter ? FLAG_VOTER : 0) | (is_leader ? FLAG_LEADER : 0));
    wire_put_u8(out, member->health);
    wire_put_u16(out, member->port);
    wire_put_u16(out, member->tls_port);
    put_host(member->host, out);
    put_host(member->hostname, out);
    shard_address_put(&member->address, out);
}

/* Flags of later versions are ignored. */
static void take_member(struct wire *wire, struct shard_member *member) {
    wire_copy(wire, member->uuid, SHARD_UUID_SIZE);
    uint8_t flags = wire_u8(wire);
    member->is_voter = (flags & FLAG_VOTER) != 0;
    member->is_leader = (flags & FLAG_LEADER) != 0;
    member->health = wire_u8(wire);
    wire_require(wire, member->health <= SHARD_NODE_FAILED);
    member->port = wire_u16(wire);
    member->tls_port = wire_u16(wire);
    take_host(wire, member->host);
    take_host(wire, member->hostname);
    shard_address_take(wire, &member->address);
}

void shard_members_encode(const struct shard_members *members, struct buffer *out) {
    CHECK(members->count <= SHARD_MEMBERS_MAX);
    uint32_t leader = 0;
    while (leader < members->count && !members->at[leader].is_leader)
        leader++;
    wire_put_u8(out, (uint8_t)members->count);
    if (leader < members->count) put_member(&members->at[leader], true, out);
    for (uint32_t i = 0; i < members->count; i++)
        if (i != leader) put_member(&members->at[i], false, out);
}

bool shard_members_decode(struct bytes bytes, struct shard_members *members) {
    struct wire wire = {.rest = bytes};
    uint32_t count = bytes.size == 0 ? 0 : wire_u8(&wire);
    members->count = 0;
    if (count > SHARD_MEMBERS_MAX) return false;
    for (uint32_t i = 0; i < count; i++) {
        take_member(&wire, &members->at[i]);
        wire_require(&wire, i == 0 || !members->at[i].is_leader);
    }
    if (wire_is_complete(&wire)) members->count = count;
    return wire_is_complete(&wire);
}

bool shard_members_first(struct bytes bytes, struct shard_member *member) {
    struct wire wire = {.rest = bytes};
    if (wire_u8(&wire) == 0) return false;
    take_member(&wire, member);
    return !wire.is_malformed;
}
