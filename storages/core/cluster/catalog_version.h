/* catalog_version.h: the order of the catalogs of a cluster of shards (shard_catalog.h). */
#pragma once

#include "storages/core/cluster/wire.h"

/* Zeroed: the shard does not share a catalog. */
struct catalog_version {
    uint32_t epoch;   /* of slot 0 when the version was made, so a new home outranks a lost one */
    uint64_t counter; /* rises with each version */
};

static inline bool catalog_version_is_set(struct catalog_version version) {
    return version.counter != 0;
}

/* Negative if `a` is older than `b`, positive if it is newer. */
static inline int catalog_version_compare(struct catalog_version a, struct catalog_version b) {
    if (a.epoch != b.epoch) return a.epoch < b.epoch ? -1 : 1;
    return (a.counter > b.counter) - (a.counter < b.counter);
}

static inline void catalog_version_put(struct catalog_version version, struct buffer *out) {
    buffer_append_u32(out, version.epoch);
    buffer_append_u64(out, version.counter);
}

static inline struct catalog_version catalog_version_take(struct wire *wire) {
    struct catalog_version version;
    version.epoch = wire_u32(wire);
    version.counter = wire_u64(wire);
    return version;
}
