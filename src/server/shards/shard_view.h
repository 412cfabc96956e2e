/* shard_view.h: builds the shard map from the Raft core, the links and the profiles. */
#pragma once

#include "src/server/client/client.h"
#include "src/server/shards/shard_map.h"

/* `map` points into the view, which must therefore not be copied. */
struct shard_view {
    struct shard_map map;
    struct shard own;
};

/* The addresses are those at which this client can reach the nodes. */
void shard_view_read(const struct client *client, struct shard_view *view);

/* Whether a query about the topology should wait, because the leader is gone or is stopping and
 * there may soon be another. False once that has lasted for raft-unsealed-timeout. */
bool shard_view_awaits_leader(struct server *server, const struct shard_view *view,
                              uint64_t waited_us);

/* The id of a node from its UUID, or that of a shard from its cluster id. */
void shard_format_id(const char uuid[static MEMBER_UUID_SIZE], char id[static SHARD_ID_SIZE]);
