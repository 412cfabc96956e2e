/* host.h: what a node provides to its indexes and queries. None of it affects replicated state. */
#pragma once

#include "storages/vector/vector.h"

struct storages;

/* Any member may be NULL. */
struct search_host {
    const struct vector_kernels *kernels;
    /* A monotonic clock. Without one, a query's time is estimated from its work. */
    uint64_t (*now_us)(struct search_host *host);
    /* Whether a new index may take so many more bytes. Without it, there is no limit. */
    bool (*has_room)(struct search_host *host, uint64_t bytes);
    /* The same for an index that is built and follows the writes. The proposer enforces `maxmemory`
     * for those, so this refuses only if the process itself is running out of memory. */
    bool (*may_grow)(struct search_host *host, uint64_t bytes);
    /* Called with the index's name before keys are indexed, and with NULL afterwards. */
    void (*note_indexing)(struct search_host *host, const struct bytes *name);
    /* Whether this node must not build the index, because that has crashed it. */
    bool (*is_disabled)(struct search_host *host, struct bytes name);
};
