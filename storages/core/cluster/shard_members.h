/* shard_members.h: the nodes of one shard, as its leader describes them to the other shards.
 *
 * The format, little-endian: a count (1 byte), then for each node
 *
 *   size  field
 *     16  uuid
 *      1  flags: 1 is a voter, 2 is the leader
 *      1  enum shard_health
 *      4  port, tls_port
 *         host and hostname, each as one byte of size and the text
 *         its address: a port (2 bytes), and a host like the others
 *
 * Only the first node can be the leader. Texts have only letters, digits and ". : - _ % +", so they
 * are safe in replies, INFO and pages. */
#pragma once

#include "storages/core/cluster/wire.h"

enum { SHARD_UUID_SIZE = 16, SHARD_HOST_SIZE = 256, SHARD_MEMBERS_MAX = 16 };

enum shard_health { SHARD_NODE_ONLINE, SHARD_NODE_LOADING, SHARD_NODE_FAILED };

/* Where other shards reach a node: its address as a Raft member, from which the driver derives the
 * peer port. */
struct shard_address {
    uint16_t port;
    char host[SHARD_HOST_SIZE];
};

struct shard_member {
    char uuid[SHARD_UUID_SIZE];
    bool is_voter, is_leader;
    uint8_t health; /* enum shard_health */
    /* For clients. A port of 0 and an empty hostname mean that there is none. */
    uint16_t port, tls_port;
    char host[SHARD_HOST_SIZE], hostname[SHARD_HOST_SIZE];
    struct shard_address address;
};

struct shard_members {
    uint32_t count;
    struct shard_member at[SHARD_MEMBERS_MAX];
};

/* The values of cluster-preferred-endpoint-type. */
enum shard_endpoint { SHARD_ENDPOINT_IP, SHARD_ENDPOINT_HOSTNAME, SHARD_ENDPOINT_UNKNOWN };

/* How MOVED names a node to one client. Zeroed: by its host and its plain port. */
struct shard_addressing {
    enum shard_endpoint endpoint;
    bool is_tls;
    /* May replace a host that this client cannot use. NULL: none is replaced. */
    void (*adapt_host)(const void *client, char host[static SHARD_HOST_SIZE]);
    const void *client;
};

/* The room for a MOVED error. */
enum { SLOT_REDIRECTION_SIZE = SHARD_HOST_SIZE + 32 };

/* Writes the leader first. A text with other characters is written as an empty one. */
void shard_members_encode(const struct shard_members *members, struct buffer *out);
/* False if the bytes are anything but one list. Empty bytes are an empty list. */
bool shard_members_decode(struct bytes bytes, struct shard_members *members) MUST_USE;
/* The first node of a valid list, without decoding the others. False if the list is empty. */
bool shard_members_first(struct bytes bytes, struct shard_member *member) MUST_USE;

void shard_address_put(const struct shard_address *address, struct buffer *out);
void shard_address_take(struct wire *wire, struct shard_address *address);
bool shard_address_equal(const struct shard_address *a, const struct shard_address *b);
