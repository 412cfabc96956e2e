/* member_address.h: recognizes a member of this cluster in the address of REPLICAOF.
 *
 * After a promotion, a Sentinel tells the other nodes to follow the promoted one. A cluster that
 * followed one of its members would be read-only, and never get any data.
 *
 * A node learns a member's additional ports from its profile. If a member has been down since this
 * node started, any port of its host may be one of them, unless a server is listening there. */
#pragma once

#include "src/server/state/server_state.h"
#include "storages/snapshot/source.h"

enum address_owner {
    ADDRESS_OF_MEMBER,
    ADDRESS_OF_OTHER,
    ADDRESS_IN_DOUBT,  /* it is on the host of such a member, and has to be checked */
    ADDRESS_IS_SILENT, /* likewise, and it accepts no connection */
};

/* The members that are known by this address, as bits 1 << id. Several may announce the same. */
uint32_t member_address_nodes(const struct server *server, struct source_address address);

/* Never ADDRESS_IS_SILENT. A cluster that follows a source is in no doubt: it is read-only anyway.
 */
enum address_owner member_address_owner(const struct server *server, struct source_address address);

struct address_check;
/* Likewise, but it resolves a doubt by connecting, which takes up to two seconds. Repeat the call
 * while it returns ADDRESS_IN_DOUBT. *check begins as NULL, and is NULL after any other result. */
enum address_owner member_address_check(const struct server *server, struct source_address address,
                                        struct address_check **check);
void member_address_end_check(struct address_check **check); /* *check may be NULL. */
