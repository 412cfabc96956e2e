/* shard_contact.h: decides whether a connection with a node of another shard may be used, and
 * passes its messages to the replica.
 *
 * The member address of a single node is a loopback address until a shard on another machine is in
 * contact with it. Then it stores a usable one in the Raft log, as it does when a node joins. */
#pragma once

#include "src/server/peer/peers.h"
#include "src/server/state/server_state.h"

/* This node is the only member of its group. */
bool shard_contact_is_single_node(const struct server *server);

/* Where other shards reach a member of this group. */
struct founding_address shard_contact_address_of(const struct server *server,
                                                 const struct member *member);

/* For struct peers_handlers. The context is the server. */
enum shard_admission shard_contact_check(void *context, const struct shard_contact *contact,
                                         struct founding_address *own, struct buffer *reason);
enum error shard_contact_receive(void *context, struct bytes message);
