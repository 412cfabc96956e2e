/* shard_catalog.h: a shard's copy of the catalog, which is what all shards have in common. See
 * docs/internals/catalog.md. */
#pragma once

#include "storages/cluster/catalog_version.h"

/* The part that is equal in all shards with this version. Only the home changes it. */
struct catalog_head {
    struct catalog_version version;
    struct buffer goal; /* of the balancing; empty if there is none */
};

struct shard_catalog {
    struct catalog_head head;
};
