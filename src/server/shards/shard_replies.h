/* shard_replies.h: the replies of the CLUSTER subcommands that describe the topology. Pure. */
#pragma once

#include "resp/reply.h"
#include "src/server/shards/shard_map.h"

void shards_reply_info(const struct shard_map *map, struct reply *reply);
/* Appends the text of that reply. */
void shards_print_info(const struct shard_map *map, struct buffer *text);
void shards_reply_nodes(const struct shard_map *map, struct reply *reply);
void shards_reply_links(const struct shard_map *map, struct reply *reply);
/* These two reply CLUSTERDOWN if this node's shard has no master, so that the client asks another
 * node instead of storing a map without its slots. */
void shards_reply_slots(const struct shard_map *map, struct reply *reply);
void shards_reply_shards(const struct shard_map *map, struct reply *reply);
/* `id` is a node's, as a client has sent it. */
void shards_reply_replicas(const struct shard_map *map, struct bytes id, struct reply *reply);
void shards_reply_failure_reports(const struct shard_map *map, struct bytes id,
                                  struct reply *reply);
void shards_reply_unknown_node(struct bytes id, struct reply *reply);

/* "host:port", where the map's client reaches the node. */
void shards_append_address(const struct shard_map *map, const struct shard_node *node,
                           struct buffer *text);

/* The slots that this record serves, as "0-99 200-200". */
void shards_print_ranges(const struct shard_state *state, uint8_t owner, struct buffer *text);
/* Redis has none of these fields, and they are left out while they do not apply. INFO omits the
 * numbers, because exporters make a metric of each one in both INFO and CLUSTER INFO. */
void shards_print_claims(const struct shard_claims *claims, bool has_numbers, struct buffer *text);
/* For INFO: the line of the vacant slots that this shard holds, if it holds any. */
void shards_print_held(const struct shard_state *state, struct buffer *text);
/* For INFO: the part `addresses` of another shard's line, with the comma before it. */
void shards_print_addresses(const struct shard_record *record, struct buffer *text);
