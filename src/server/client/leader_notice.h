/* leader_notice.h: a new leader notifies its StackExchange.Redis clients.
 *
 * That library writes only to the node that it knows as the master, and reads the roles once a
 * minute. It subscribes to __Booksleeve_MasterChanged on every node, and reads them again when a
 * message arrives there. */
#pragma once

#include "src/server/state/server_state.h"

struct leader_notice { /* start with a zeroed one */
    uint64_t term;     /* in which this node was last elected */
    uint64_t elected_us;
    uint32_t sent; /* messages in that term */
};

/* Once per event-loop iteration, before the clients' output is sent. */
void leader_notice_tend(struct leader_notice *notice, struct server *server);
