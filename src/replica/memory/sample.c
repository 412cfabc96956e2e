/* sample.c: see sample.h. */
#include "src/replica/memory/sample.h"

#include "storages/snapshot/view.h"

enum { PRESSURE_RESERVES = 2 }; /* of free memory, below which a node is under pressure */

/* Writes wait for the indexes to free more than this, while that has changed within this time. */
enum { RECLAIMABLE_MIN_BYTES = 1 << 20, RECLAIM_STALLED_US = 500 * 1000 };

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

static bool is_low(uint64_t process_bytes, int64_t free_bytes) {
    return free_bytes < PRESSURE_RESERVES * (int64_t)memory_reserve(process_bytes);
}

/* A member that is down is judged by this node's pages, so those must be few then too. */
bool memory_is_under_pressure(const struct replica *replica, const struct memory_sample *sample) {
    const struct fullest_member *fullest = replica_fullest_member(replica);
    int64_t spare = sample->free - (int64_t)(sample->host_shortfall + sample->delivery_reserve);
    return is_low(sample->plan.process_bytes, spare) || sample->host_is_short ||
           (fullest->is_estimate && is_low(fullest->process_bytes, fullest->free_bytes));
}

/* A snapshot gives up the deleted data that it keeps if an entry needs that memory. */
static uint64_t releasable_memory(const struct memory_sample *sample, struct view_memory view) {
    return !view.is_partial && view.kept > sample->snapshot_max ? view.kept : 0;
}

struct replica_process memory_describe_process(struct replica *replica,
                                               const struct memory_sample *sample) {
    struct replica_process process = {.process_bytes = sample->plan.process_bytes,
                                      .capacity = memory_plan_capacity(&sample->plan),
                                      .data_bytes = sample->data,
                                      .arriving_bytes = sample->arriving,
                                      .untouched_bytes = sample->untouched};
    uint64_t clients_share = memory_usable(process.process_bytes) - process.capacity;
    uint64_t clients = difference(sample->clients, sample->arriving);
    if (clients > clients_share) clients = clients_share;
    uint64_t kept = releasable_memory(sample, view_measure_memory(replica_storages(replica)));
    process.local_bytes =
        difference(sample->footprint, sample->data + sample->arriving + clients + kept);
    return process;
}

/* Some of that memory can stay for long, so writes wait for it only while it changes. */
static bool reclaims_indexes(const struct memory_sample *sample) {
    return sample->reclaimable > RECLAIMABLE_MIN_BYTES &&
           sample->reclaimable_age_us < RECLAIM_STALLED_US;
}

/* A witness gives up its earlier entries. The backlog of the search indexes will take its memory
 * without any entry. */
struct free_memory_measurement memory_describe_free(struct replica *replica,
                                                    const struct memory_sample *sample) {
    struct view_memory view = view_measure_memory(replica_storages(replica));
    uint64_t kept = releasable_memory(sample, view);
    if (replica_is_witness(replica)) kept = sample->transient;
    uint64_t buffers = sample->transient + sample->clients + sample->threads;
    return (struct free_memory_measurement){
        .process_bytes = sample->plan.process_bytes,
        .free_bytes = sample->free + (int64_t)kept - (int64_t)sample->unindexed,
        .host_shortfall = sample->host_shortfall,
        .delivery_reserve = sample->delivery_reserve,
        .buffer_bytes = view.is_partial ? 0 : difference(buffers, sample->arriving + kept),
        .is_releasing = sample->is_releasing || view.is_partial || sample->unindexed > 0 ||
                        reclaims_indexes(sample)};
}
