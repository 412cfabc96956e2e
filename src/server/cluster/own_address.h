/* own_address.h: the address under which other nodes know this node. */
#pragma once

#include "src/server/peer/founding.h"
#include "src/server/peer/host_table.h"
#include "src/server/peer/joining.h"
#include "src/server/state/server_state.h"

/* What --announce says; *given is false if it says nothing. False with one line in `error`. */
bool address_read_announced(const struct config *config, struct founding_address *announced,
                            bool *given, struct buffer *error) MUST_USE;
/* Where others find this node, which is to join through that member: by --announce, else the
 * address from which it reaches the member. After start-up only for an IP address. */
bool address_towards(const struct server *server, struct host_table *hosts,
                     const struct founding_address *member, struct founding_address *own,
                     struct buffer *error) MUST_USE;
/* Whether no other machine can connect to this node's ports directly. */
bool address_binds_only_loopback(const struct server *server);
/* A single node's member entry has 127.0.0.1, whatever `bind` is. Replaces that host in `address`
 * if the node does not listen on it. */
void address_follow_bind(const struct server *server, struct founding_address *address);
/* The address that this node has, or should have, among members: by --announce, as it is written
 * in the configuration in force, or as `question` (NULL: none) has reached it. */
void address_of_self(const struct server *server, const struct joining_question *question,
                     struct founding_address *address);
