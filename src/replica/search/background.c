/* background.c: indexes in slices, one in each event-loop iteration.
 *
 * Indexing a key can take much longer than writing it, so slices alone may never catch up. While a
 * client waits, or while the backlog is large, the keys that an iteration marks become a debt. It
 * is paid in longer slices, and the apply pauses until it is, or until that has taken too long. */
#include "src/replica/search/search_internal.h"
#include "storages/search/schema/schema_set.h"

enum {
    SLICE_US = 1000,
    SLICE_IN_DEBT_US = 3000,
    STEP_US = 100, /* between two looks at the clock */
    LARGE_BACKLOG_US = 200 * 1000,
    UNAWAITED_DEBT_MAX_US = 100 * 1000, /* for one iteration */
    /* An entry waits for at most twice this time, which is well below the time limit of reads. */
    HOLD_MAX_US = 1000 * 1000,
};

/* A single burst of writes causes no debt, because nothing was behind before it. */
static void add_debt(struct node_search *search, struct storages *storages) {
    const struct replica *replica = search->replica;
    uint64_t backlog = indexes_backlog(storages, NULL), before = search->backlog_left;
    if (before == 0 || backlog <= before || search->scan_count != indexes_scan_count(storages))
        return;
    uint64_t marked = backlog - before, most = search_units(replica, UNAWAITED_DEBT_MAX_US);
    if (search->is_awaited)
        search->debt += 2 * marked;
    else if (before > search_units(replica, LARGE_BACKLOG_US))
        search->debt += marked < most ? marked : most;
}

/* Returns true if more is left to do. Without a clock, time is estimated from the backlog. */
static bool run_slice(struct node_search *search, struct storages *storages, uint64_t began_us) {
    struct replica *replica = search->replica;
    uint64_t step = search_units(replica, STEP_US);
    CHECK(step > 0);
    uint64_t elapsed_us = 0;
    bool has_more = true;
    while (has_more && elapsed_us < (search->debt > 0 ? SLICE_IN_DEBT_US : SLICE_US)) {
        uint64_t before = search->backlog_left;
        has_more = indexes_work(storages, step);
        search->backlog_left = indexes_backlog(storages, NULL);
        /* One key can take longer than a step. */
        uint64_t done = before > search->backlog_left + step ? before - search->backlog_left : step;
        search->debt -= search->debt < done ? search->debt : done;
        elapsed_us = search->host.now_us == NULL ? elapsed_us + STEP_US * done / step
                                                 : replica_work_clock_us(replica) - began_us;
    }
    return has_more;
}

static bool index_some(struct replica *replica) {
    struct node_search *search = search_of(replica);
    struct storages *storages = replica->storages;
    search->slice_us = 0;
    bool may_work = replica_search_has_keys(replica) && !replica->stopping;
    if (LIKELY(schemas_count(storages) == 0) || !may_work) {
        search->backlog_left = 0;
        /* A dropped index may still have to be freed. */
        return may_work && indexes_work(storages, search_units(replica, SLICE_US));
    }
    add_debt(search, storages);
    search->backlog_left = indexes_backlog(storages, NULL);
    bool is_indexing = search->backlog_left > 0;
    uint64_t began_us = replica_work_clock_us(replica);
    bool has_more = run_slice(search, storages, began_us);
    if (is_indexing) search->slice_us = replica_work_clock_us(replica) - began_us;
    search->statistics.indexing_us += search->slice_us;
    search->scan_count = indexes_scan_count(storages);
    return has_more;
}

/* Once true, it stays true until the entries that have waited are applied. */
static bool has_held_too_long(struct node_search *search) {
    const struct replica *replica = search->replica;
    if (replica->applied_index >= search->held_index) {
        search->held_index = raft_commit_index(replica->raft);
        search->held_since_us = replica->now.now_us;
    }
    return replica->now.now_us - search->held_since_us >= HOLD_MAX_US;
}

void replica_search_end_iteration(struct replica *replica) {
    struct node_search *search = search_of(replica);
    /* A huge key makes a slice slow, and the next index may have the same key. */
    bool skips_slice = search->slice_us >= SLOW_US && search_is_resting(search);
    bool has_more = !skips_slice && index_some(replica);
    if (!has_more || search->backlog_left == 0) search->debt = 0;
    if (search->debt > 0 && has_held_too_long(search)) search->debt = 0;
    replica->search.holds_apply = search->debt > 0;
    search_link_some(replica, replica_search_has_keys(replica) && !replica->stopping &&
                                  search->debt == 0 && !search->is_awaited);
    search_review_crashes(replica);
    cursors_work(replica_cursors(replica), replica->storages);
    replica->search.has_work =
        search_resume_queries(replica, skips_slice ? 0 : search->slice_us) || has_more;
}

void replica_search_await(struct replica *replica) {
    search_of(replica)->is_awaited = true;
}

uint64_t replica_search_deadline_us(const struct replica *replica) {
    const struct node_search *search = search_of(replica);
    if (replica->search.has_work) return 0;
    uint64_t due_us = cursors_deadline_us(replica_cursors(replica));
    if (search->linking.due_us < due_us) due_us = search->linking.due_us;
    bool awaits_rest = search->waiter_count > 0 || search->has_no_share;
    return awaits_rest && search->rest_until_us < due_us ? search->rest_until_us : due_us;
}
