/* shard_map.h: the shards and their nodes, as one client of one node should see them. Plain values,
 * from which all CLUSTER replies about the topology are generated. A shard is a Raft group. Pure.
 */
#pragma once

#include "base/sha1.h"
#include "raft/types/members.h"
#include "src/replica/state/shard_config.h"
#include "src/server/peer/profile.h"
#include "storages/core/cluster/shard_state.h"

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
    uint64_t epoch;                  /* the Raft term */
    const struct slot_range *ranges; /* ascending */
    uint32_t range_count;
    /* One of `nodes`. NULL, only in this node's own shard: no leader is known and reachable. */
    const struct shard_node *master;
    uint32_t node_count;
    struct shard_node nodes[RAFT_NODES_MAX];
};

struct shard_map {
    struct shard *shards; /* this node's own comes first */
    uint32_t count;
    struct buffer ranges;            /* those of all shards */
    const struct shard_state *state; /* lent; NULL: the group has met no other */
    bool is_forgotten;        /* the others have removed this shard, so the map is not updated */
    const char *catalog;      /* "shared", or "apart" if any shard is; NULL without shards */
    const char *disk_fault;   /* of this node: "stalled", "full" or NULL */
    bool needs_full_coverage; /* cluster-require-full-coverage */
    enum shard_endpoint endpoint;
    bool is_tls;                       /* the client's connection */
    const struct shard_claims *claims; /* lent from the state; NULL if there is none */
};

/* Makes a map of a copy of `own`, and of the listed shards whose nodes are known. `state` gives all
 * of them their slots and ids. If it is NULL, `own` keeps its id and has all slots. */
void shard_map_init(struct shard_map *map, const struct shard *own,
                    const struct shard_state *state);
void shard_map_clear(struct shard_map *map);

/* The id of a node from its UUID, or that of a shard from its struct shard_id. */
void shard_format_id(const char uuid[static SHARD_UUID_SIZE], char id[static SHARD_ID_SIZE]);
/* `id` is a node's, as a client has sent it. NULL if the shard has no such node. */
const struct shard_node *shard_find_node(const struct shard *shard, struct bytes id);
/* Whether `id` is the shard's, or that of one of its nodes. */
bool shard_is_named(const struct shard *shard, struct bytes id);
/* Searches the other shards, including forgotten ones, and gives the <node> of RAFT SHARDS. For a
 * shard's id that is one of its nodes, if any is known. `state` may be NULL. */
bool shard_find_uuid(const struct shard_state *state, struct bytes id,
                     char uuid[static SHARD_UUID_SIZE]) MUST_USE;
/* `id` is a shard's or one of its nodes'. Returns the index of its record, or SHARD_NOBODY. */
uint8_t shard_find_record(const struct shard_state *state, const struct shard *own,
                          struct bytes id);
/* The slots that this record owns, and that are not vacant. */
void shard_mark_served(const struct shard_state *state, uint8_t owner,
                       bool served[static SLOT_COUNT]);
