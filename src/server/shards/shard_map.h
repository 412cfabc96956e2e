/* shard_map.h: the shards and their nodes, as one client of one node should see them. Plain values,
 * from which all CLUSTER replies about the topology are generated. A shard is a Raft group. */
#pragma once

#include "base/sha1.h"
#include "raft/types/members.h"
#include "src/replica/state/shard_config.h"
#include "src/server/peer/profile.h"
#include "storages/cluster/shard_state.h"

enum { SHARD_ID_SIZE = SHA1_TEXT_SIZE + 1 };

struct shard_node {
    char id[SHARD_ID_SIZE];
    char host[PROFILE_HOST_SIZE];     /* Redis's "ip", but it may be a name */
    char hostname[PROFILE_HOST_SIZE]; /* cluster-announce-hostname, or empty */
    uint16_t port, tls_port;          /* 0: none */
    uint32_t peer_port;
    enum shard_health health;
    bool is_self, is_voter, is_stopping;
    uint64_t applied_index;
    uint64_t last_packet_ms; /* wall time; 0: never, or it is this node */
    /* This node's link to it. */
    bool is_connected;
    uint64_t connected_ms, queued_bytes;
};

struct shard {
    char id[SHARD_ID_SIZE];
    uint64_t epoch; /* the Raft term */
    const struct slot_range *ranges;
    uint32_t range_count;
    const struct shard_node *master; /* one of `nodes`; NULL: no leader is known and reachable */
    uint32_t node_count;
    struct shard_node nodes[RAFT_NODES_MAX];
};

struct shard_map {
    const struct shard *shards; /* this node's own comes first */
    uint32_t count;
    enum shard_endpoint endpoint;
    bool is_tls; /* the client's connection */
};
