/* host.c: creates the node's struct search_host, and reports on its indexes. */
#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/search/search_internal.h"
#include "storages/search/index/key_graphs.h"
#include "storages/search/schema/schema_set.h"

static uint64_t now_us(struct search_host *host) {
    const struct node_search *search = search_of_host(host);
    const struct replica_config *config = &search->replica->config;
    uint64_t now_us = replica_work_clock_us(search->replica);
    if (UNLIKELY(now_us >= search->long_query_us))
        config->search.note_progress(config->driver, false);
    return now_us;
}

static void note_progress(struct search_host *host) {
    struct replica *replica = search_of_host(host)->replica;
    if (replica_work_clock_us(replica) >= replica->now.now_us + (uint64_t)QUERY_SHORT_MS * 1000)
        replica->config.search.note_progress(replica->config.driver, true);
}

static bool has_room(struct search_host *host, uint64_t bytes) {
    const struct replica_config *config = &search_of_host(host)->replica->config;
    return config->search.has_room(config->driver, bytes);
}

static bool may_grow(struct search_host *host, uint64_t bytes) {
    const struct replica_config *config = &search_of_host(host)->replica->config;
    return config->search.may_grow(config->driver, bytes);
}

/* It differs between nodes, and between the processes of one node. */
static uint64_t cursor_seed(const struct replica_config *config) {
    return hash_bytes(bytes_of(config->node_uuid, sizeof(config->node_uuid)), config->nonce);
}

void search_create(struct replica *replica) {
    const struct replica_config *config = &replica->config;
    struct node_search *search = memory_allocate_zeroed(sizeof(*search));
    search->replica = replica;
    search->linking.due_us = UINT64_MAX;
    search->long_query_us = UINT64_MAX;
    search->host = (struct search_host){
        .kernels = config->search.kernels,
        .cursors = cursors_create(cursor_seed(config), &replica->now.now_us),
        /* That bug begins with the first snapshot that is installed. */
        .planted = config->search.planted & ~(uint32_t)SEARCH_PLANTED_SKIP_RESCAN,
        .now_us = config->apply_clock_us == NULL ? NULL : now_us,
        .note_progress = config->search.note_progress == NULL ? NULL : note_progress,
        .has_room = config->search.has_room == NULL ? NULL : has_room,
        .may_grow = config->search.may_grow == NULL ? NULL : may_grow,
        .note_indexing = search_note_indexing,
        .is_disabled = search_is_disabled,
        .note_linking = search_note_linking,
        .omits_graphs = search_omits_graphs,
        .begin_query = search_begin_query,
        .end_query = search_end_query,
    };
    replica->search.host = &search->host;
}

void search_destroy(struct replica *replica) {
    cursors_destroy(replica_cursors(replica));
    memory_release(search_of(replica));
}

bool replica_search_has_keys(const struct replica *replica) {
    return replica->state == REPLICA_RUNNING && !replica->is_unloaded &&
           !replica->config.is_witness && !replica_loads_source(replica);
}

bool replica_search_is_current(struct replica *replica) {
    if (!replica_search_has_keys(replica)) return true;
    return indexes_report(replica->storages, NULL).state != INDEX_SCANNING &&
           !search_backlog_exceeds(replica, NULL, BACKLOG_MAX_US);
}

bool replica_search_holds_apply(const struct replica *replica) {
    return replica->search.holds_apply;
}

/* Below these sizes, the manual calls a volume too small. */
uint64_t replica_search_spare_disk(const struct replica *replica) {
    enum { SNAPSHOTS = 4, FIXED_BYTES = 100 << 20 };
    const struct disk_space *space = &replica->disk_space;
    if (!space->is_measured) return UINT64_MAX;
    uint64_t volume = space->capacity + space->dump_bytes;
    uint64_t needed = SNAPSHOTS * replica->snapshots.size + FIXED_BYTES;
    return volume <= needed || journal_is_full(replica->journal) ? 0 : volume - needed;
}

struct search_statistics *replica_search_statistics(struct replica *replica) {
    return &search_of(replica)->statistics;
}

struct search_status replica_search_status(struct replica *replica) {
    struct storages *storages = replica->storages;
    struct search_status status = {.indexes = schemas_count(storages),
                                   .omits_graphs = search_omits_graphs(replica->search.host)};
    cursors_review(replica_cursors(replica), storages);
    status.cursors = cursors_count(replica_cursors(replica), NULL);
    if (!replica_search_has_keys(replica)) {
        status.scanning = status.indexes;
        return status;
    }
    for (uint32_t i = 0; status.indexes > 0 && i < table_size(replica->sessions); i++)
        status.waiting_clients += session_awaits_index(table_at(replica->sessions, i));
    status.total = indexes_report(storages, NULL);
    status.total.unlinked_vectors += key_graphs_unlinked(storages);
    for (uint32_t i = 0; i < status.indexes; i++) {
        enum index_state state = indexes_report(storages, schemas_at(storages, i)).state;
        status.scanning += state == INDEX_SCANNING;
        status.out_of_memory += state == INDEX_OUT_OF_MEMORY;
        status.disabled += state == INDEX_DISABLED;
    }
    return status;
}
