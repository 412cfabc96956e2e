/* linking.c: links vectors into their graphs, with a quarter of a busy node's time and all of an
 * idle one's. The node counts as busy if it has run a command since the last slice. */
#include "src/replica/search/search_internal.h"
#include "storages/search/index/graphs.h"

enum {
    STEP_US = 100, /* between two looks at the clock */
    SLICE_US = 500,
    BUSY_SLICE_MAX_US = 3000,
    /* Queries are slow while vectors are unlinked. Short slices between them would never end that.
     */
    SLICE_AFTER_QUERIES_MAX_US = SLOW_US / 2,
    BUSY_FACTOR = 3, /* the time of other work, for each microsecond of linking */
};

static uint64_t least(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static uint64_t activity_of(const struct replica *replica) {
    const struct replica_statistics *counts = &replica->statistics;
    return counts->batches_sealed + counts->entries_applied + counts->reads_immediate +
           counts->reads_lease + counts->reads_index;
}

/* 0 if the slice has to wait. */
static uint64_t slice_length_us(const struct node_search *search) {
    const struct replica *replica = search->replica;
    const struct linking *linking = &search->linking;
    if (activity_of(replica) == linking->activity) return SLICE_US;
    if (replica->now.now_us < linking->ended_us + (uint64_t)BUSY_FACTOR * SLICE_US) return 0;
    uint64_t most = least(linking->query_us / BUSY_FACTOR, SLICE_AFTER_QUERIES_MAX_US);
    return least((replica->now.now_us - linking->ended_us) / BUSY_FACTOR,
                 most > BUSY_SLICE_MAX_US ? most : BUSY_SLICE_MAX_US);
}

/* Without a clock, time is estimated from the work. */
static uint64_t run_slice(struct replica *replica, uint64_t length_us) {
    uint64_t began_us = replica_work_clock_us(replica), elapsed_us = 0;
    for (bool has_more = true; has_more && elapsed_us < length_us;) {
        has_more = graphs_work(replica->storages, search_units(replica, STEP_US));
        elapsed_us = search_of(replica)->host.now_us == NULL
                         ? elapsed_us + STEP_US
                         : replica_work_clock_us(replica) - began_us;
    }
    return elapsed_us;
}

void search_link_some(struct replica *replica, bool may_work) {
    struct node_search *search = search_of(replica);
    struct linking *linking = &search->linking;
    bool (*awaits_graphs)(void *) = replica->config.search.awaits_graphs;
    if (!may_work || !graphs_have_work(replica->storages) ||
        (awaits_graphs != NULL && awaits_graphs(replica->config.driver))) {
        linking->due_us = UINT64_MAX;
        return;
    }
    if (linking->due_us == UINT64_MAX) {
        linking->ended_us = replica->now.now_us;
        linking->query_us = 0;
    }
    uint64_t length_us = slice_length_us(search);
    if (length_us == 0) {
        linking->due_us = linking->ended_us + (uint64_t)BUSY_FACTOR * SLICE_US;
        return;
    }
    uint64_t elapsed_us = run_slice(replica, length_us);
    search->statistics.indexing_us += elapsed_us;
    *linking = (struct linking){.ended_us = replica->now.now_us + elapsed_us,
                                .activity = activity_of(replica)};
}
