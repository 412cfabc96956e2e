/* gateway.h: what the driver may know of the gateway, which takes the commands of standalone
 * clients to the shards that own their keys (docs/internals/gateway.md). */
#pragma once

#include "src/replica/state/replica.h"

struct gateway_figures {
    /* Since the start. A transaction counts as one command. */
    uint64_t commands; /* that clients have sent through the gateway */
    uint64_t spanning; /* those of them that concerned several slots or shards */
    uint64_t returned; /* how often a shard did not run one, so that it was routed again */
    uint64_t batches, batches_resent;
    uint64_t origins_lost; /* each time, the commands in flight at that shard got -UNKNOWN */
    /* At present. */
    uint32_t unreachable_shards; /* that are needed, and have not answered for some time */
    uint32_t remote_origins;     /* that gateways have open in this shard's log */
    uint64_t result_bytes;       /* that this node keeps for them */
};

/* What is known of the writes that a client has made through the gateway. */
struct gateway_writes {
    uint64_t own_index; /* of the last one in this shard's log, which this node may not have yet */
    bool has_foreign;   /* in another shard */
    uint8_t copies, synced_copies; /* the fewest nodes that have one of those */
};

struct gateway_writes session_gateway_writes(const struct session *session);

/* Appends the lines of INFO keyspace for a client that sees the keys of other shards too. Returns
 * false for any other client, for which this node's own figures are the right ones. */
bool session_print_keyspace(struct replica *replica, const struct session *session,
                            struct buffer *out);

/* Whether a reachable shard has yet to learn that blocked clients have left, or to get back what
 * they were served. A node should not stop before that. */
bool replica_gateway_is_busy(const struct replica *replica);
/* Whether a client of this node is blocked through the gateway. */
bool replica_gateway_has_blocked(const struct replica *replica);

struct gateway_figures replica_gateway_figures(const struct replica *replica);
