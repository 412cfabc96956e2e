/* shard_port.h: the peer port as other shards use it, and the messages that the replica sends them.
 *
 * A single node has no peer port by default. In cluster mode it opens one for other shards only. */
#pragma once

#include "src/server/peer/peers.h"
#include "src/server/state/server_state.h"

/* Passes the replica's messages to the links. Call peers_flush() afterwards. */
void shard_port_send(struct server *server);
/* Opens, moves or closes the peer port of a single node. */
void shard_port_cron(struct server *server);
/* True if the peer port is open; otherwise one line in `error`. */
bool shard_port_open(struct server *server, struct buffer *error) MUST_USE;
/* Whether other nodes may depend on this node's port number. */
bool shard_port_is_fixed(const struct server *server);

/* How many file descriptors to reserve for connections with the known shards. */
uint32_t shard_port_descriptors(const struct server *server);
