/* backup_request.h: which backup to take, and where to store it. */
#pragma once

#include "src/admin/client/target.h"

struct backup_request {
    const struct target *target;
    struct address node;   /* a data node; ignored for a socket */
    const char *directory; /* gets the backup as a new subdirectory, and is created if necessary */
    /* Called a few times a second, unless it is NULL. If it returns false, the backup fails. */
    bool (*keep_alive)(void);
    bool merges; /* in cluster mode, also write dump.rdb */
    /* If the node fails, try these addresses, and then the members that the nodes have named.
     * Without `fails_over`, there is one attempt. */
    bool fails_over;
    struct bytes others; /* of `struct address` */
};
