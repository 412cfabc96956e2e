/* crashes.c: counts crashes while indexing, and keeps them apart from those of the apply.
 *
 * While the node indexes, the apply marker names an entry that no log reaches, with the hash of the
 * index's name. The next process counts a crash at that position like any other. The work
 * on all vector graphs counts as one more index, because the indexes can do without them. */
#include "base/hash.h"
#include "src/replica/search/search_internal.h"
#include "storages/search/index/graphs.h"
#include "storages/search/schema/schema_set.h"

enum { HASH_OF_GRAPHS = 1 };

static uint64_t hash_of(struct bytes name) {
    return hash_bytes(name, 0);
}

static bool is_of_indexing(const struct apply_crash *crash) {
    return crash->count > 0 && crash->position.index == APPLY_MARKER_INDEXING;
}

/* --- the marker ------------------------------------------------------------------------------- */

/* The process can end between any two stores, so nothing runs while the position changes. */
static void move_marker(struct replica *replica, struct apply_position position) {
    struct apply_marker *marker = replica->halt.marker;
    replica_mark_running(replica, 0);
    marker->index = position.index;
    marker->hash = position.hash;
    replica_mark_running(replica, position.record);
}

static void note_work(struct node_search *search, bool is_working, uint64_t hash) {
    struct replica *replica = search->replica;
    const struct apply_marker *marker = replica->halt.marker;
    if (!search->is_indexing)
        search->before_indexing =
            (struct apply_position){marker->index, marker->hash, marker->running};
    search->is_indexing = is_working;
    move_marker(replica, is_working ? (struct apply_position){APPLY_MARKER_INDEXING, hash, 1}
                                    : search->before_indexing);
}

void search_note_indexing(struct search_host *host, const struct bytes *name) {
    struct node_search *search = search_of_host(host);
    note_work(search, name != NULL, name == NULL ? 0 : hash_of(*name));
    const char *crashing_index = search->replica->config.search.crashing_index;
    CHECK(name == NULL || crashing_index == NULL ||
          !bytes_equal(*name, bytes_of_text(crashing_index)));
}

void search_note_linking(struct search_host *host, bool is_linking) {
    struct node_search *search = search_of_host(host);
    note_work(search, is_linking, HASH_OF_GRAPHS);
    const char *crashing_graph = search->replica->config.search.crashing_graph;
    CHECK(crashing_graph == NULL ||
          schemas_find(search->replica->storages, bytes_of_text(crashing_graph)) == NULL);
}

void search_mark_query(struct node_search *search) {
    search->running_before_query = search->replica->halt.marker->running;
    if (search->running_before_query != 0) replica_mark_running(search->replica, 0);
}

void search_unmark_query(struct node_search *search) {
    if (search->running_before_query != 0)
        replica_mark_running(search->replica, search->running_before_query);
}

/* --- earlier crashes -------------------------------------------------------------------------- */

/* One bug may crash more indexes than the marker can name, so that the crashes would never end. */
static bool disables_all(const struct apply_marker *marker) {
    enum { INDEXES_MAX = APPLY_MARKER_CRASHES - 2 };
    uint32_t indexes = 0;
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++)
        indexes += is_of_indexing(&marker->crashes[i]);
    return indexes >= INDEXES_MAX;
}

static bool has_crashed_twice(const struct apply_marker *marker, uint64_t hash) {
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++) {
        const struct apply_crash *crash = &marker->crashes[i];
        if (is_of_indexing(crash) && crash->position.hash == hash)
            return crash->count >= HALT_AFTER_CRASHES;
    }
    return false;
}

bool search_is_disabled(struct search_host *host, struct bytes name) {
    const struct apply_marker *marker = search_of_host(host)->replica->halt.marker;
    return disables_all(marker) || has_crashed_twice(marker, hash_of(name));
}

bool replica_search_graphs_crashed(const struct replica *replica) {
    return has_crashed_twice(replica->halt.marker, HASH_OF_GRAPHS);
}

bool search_omits_graphs(struct search_host *host) {
    const struct replica *replica = search_of_host(host)->replica;
    return replica->config.search.omits_graphs || replica_search_graphs_crashed(replica);
}

/* A process that is killed from outside is often indexing. Such crashes must not add up over the
 * months, so a single one is forgotten when the index has been built. */
static bool is_obsolete(struct storages *storages, const struct apply_crash *crash) {
    if (crash->position.hash == HASH_OF_GRAPHS) {
        struct index_report report = indexes_report(storages, NULL);
        return crash->count < HALT_AFTER_CRASHES && report.state == INDEX_READY &&
               report.backlog_keys + report.unlinked_vectors == 0 && !graphs_have_work(storages);
    }
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        const struct schema *schema = schemas_at(storages, i);
        if (hash_of(schema->name) == crash->position.hash)
            return indexes_report(storages, schema).state != INDEX_DISABLED &&
                   indexes_backlog(storages, schema) == 0;
    }
    return true;
}

/* The definition, or the key that caused the crash, may be in an entry that is not applied yet. */
static bool has_caught_up(struct replica *replica) {
    struct node_search *search = search_of(replica);
    if (!replica_search_has_keys(replica) || !replica_serves(replica)) return false;
    if (search->crash_barrier == 0) search->crash_barrier = replica_barrier_begin(replica);
    return replica_barrier_is_passed(replica, search->crash_barrier);
}

void search_review_crashes(struct replica *replica) {
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++) {
        struct apply_crash *crash = &replica->halt.marker->crashes[i];
        if (UNLIKELY(is_of_indexing(crash)) && has_caught_up(replica) &&
            is_obsolete(replica->storages, crash))
            crash->count = 0;
    }
}

void search_forget_crashes(struct replica *replica) {
    apply_marker_forget(replica->halt.marker, APPLY_MARKER_INDEXING);
}
