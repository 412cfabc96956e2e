/* shard_port.h: connects the protocol between shards (src/replica/shards/shards.h) to the peer
 * port, and makes sure that other shards can reach this node.
 *
 * A single node has no peer port by default. In cluster mode it opens one for other shards only.
 * Its member address is a loopback address until a shard on another machine is in contact with it;
 * then it stores a usable one in the Raft log, as it does when a node joins. */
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

/* Where other shards reach a member of this group. */
struct founding_address shard_port_address_of(const struct server *server,
                                              const struct member *member);

/* For struct peers_handlers. The context is the server. */
enum shard_verdict shard_port_check_contact(void *context, const struct shard_contact *contact,
                                            struct founding_address *own, struct buffer *reason);
enum error shard_port_receive(void *context, struct bytes message);
