/* shard_view.h: builds the shard map from the Raft core, the links and the profiles, and from the
 * replicated state for the slots and the other shards. */
#pragma once

#include "src/server/client/client.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/shards/shard_map.h"

/* The addresses in both are those at which this client can reach the nodes. */
/* This node's shard, without its slots. */
void shard_view_read_own(const struct client *client, struct shard *own);
/* The caller clears the map. */
void shard_view_read(const struct client *client, const struct shard *own, struct shard_map *map);

/* Appends the fields of CLUSTER INFO, without waiting for a leader. */
void shard_view_print_info(const struct server *server, struct buffer *text);

/* One node of this shard, for a client or (NULL) for another shard. Returns whether the node can be
 * reported as the master. */
bool shard_view_read_node(const struct server *server, const struct client *client,
                          const struct node_figures *figures, struct shard_node *node);

/* Whether a query about the topology should wait, because the leader is gone or is stopping and
 * there may soon be another. False once that has lasted for raft-unsealed-timeout. */
bool shard_view_awaits_leader(struct server *server, const struct shard *own, uint64_t waited_us);

/* The id of this node's shard. */
void shard_view_own_id(const struct server *server, char id[static SHARD_ID_SIZE]);

/* replica_config.shards.addressing */
struct shard_addressing shard_view_addressing(const struct session *session);
