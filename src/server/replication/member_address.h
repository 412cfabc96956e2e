/* member_address.h: recognizes a member of this cluster in the address of REPLICAOF.
 *
 * After a promotion, a Sentinel tells the other nodes to follow the promoted one. */
#pragma once

#include "src/server/state/server_state.h"
#include "storages/snapshot/source.h"

bool member_address_matches(const struct server *server, struct source_address address);
