/* search_setup.c: see search_setup.h. */
#include "src/server/search/search_setup.h"

#include "src/server/state/process_memory.h"
#include "storages/generic/eviction.h"
#include "storages/search/vector/vector.h"

#if defined(__x86_64__)
#include <cpuid.h>
#endif

enum {
    /* A measurement takes tens of microseconds, and an index that does not fit asks in every
     * event-loop iteration. */
    MEASURE_INTERVAL_US = 1000,
    SCAN_PERCENT = 80, /* of the memory of the process */
    GROWTH_PERCENT = 90,
    REBUILD_MARGIN_DIVISOR = 8, /* of maxmemory */
};

static void measure(struct server *server) {
    uint64_t now_us = clock_us();
    if (now_us - server->indexes.measured_us < MEASURE_INTERVAL_US) return;
    server->indexes.measured_us = now_us;
    process_memory_measure(server);
}

/* Clients are left out, because they are evicted when the data needs their memory. */
static bool fits_process(const struct server *server, uint64_t bytes, uint64_t percent) {
    uint64_t limit = server->process_memory / 100 * percent;
    uint64_t usable = memory_usable(server->process_memory);
    uint64_t clients =
        server->clients_memory < server->footprint ? server->clients_memory : server->footprint;
    return server->footprint - clients + bytes <= (limit < usable ? limit : usable);
}

/* The memory of the keys without a TTL under a volatile policy is known only after all others have
 * been evicted. Without it, every new key with a TTL would start another futile scan. */
static bool eviction_makes_room(struct server *server, uint64_t bytes, uint64_t used,
                                uint64_t max) {
    const struct storages *storages = replica_storages(server->replica);
    if (!eviction_is_enabled(storages)) return false;
    struct index_memory *indexes = &server->indexes;
    uint64_t keys = eviction_count_exempt(storages);
    if (!eviction_has_candidate(storages)) {
        indexes->exempt_bytes = used > indexes->bytes ? used - indexes->bytes : 0;
        indexes->exempt_keys = keys;
        return false;
    }
    double share = keys >= indexes->exempt_keys ? 1 : (double)keys / (double)indexes->exempt_keys;
    return (uint64_t)(share * (double)indexes->exempt_bytes) + indexes->bytes + bytes <= max;
}

/* A cache is always full. There a new index takes its memory from the keys, as a write does. */
static bool fits_maxmemory(struct server *server, uint64_t bytes, bool is_rebuilt) {
    uint64_t max = (uint64_t)config_maxmemory(&server->config);
    uint64_t margin = is_rebuilt ? max / REBUILD_MARGIN_DIVISOR : 0;
    /* The credit for memory that an index will free is of the last look, and may be outdated. */
    uint64_t used = server_counted_memory(server) + server->indexes.reclaimable_bytes;
    return max == 0 || used + bytes <= max + margin ||
           eviction_makes_room(server, bytes, used, max);
}

/* Writes may have filled a node up to its limits, and its indexes may be a little larger when they
 * are built again. It must not lose them by a restart. */
static bool has_room(void *driver, uint64_t bytes) {
    struct server *server = driver;
    bool is_rebuilt = !server->indexes.were_current;
    measure(server);
    return fits_process(server, bytes, is_rebuilt ? GROWTH_PERCENT : SCAN_PERCENT) &&
           fits_maxmemory(server, bytes, is_rebuilt);
}

static bool may_grow(void *driver, uint64_t bytes) {
    measure(driver);
    return fits_process(driver, bytes, GROWTH_PERCENT);
}

static bool awaits_graphs(void *driver) {
    const struct server *server = driver;
    return server->indexes.awaits_graphs;
}

const struct vector_kernels *search_choose_kernels(void) {
#if defined(__x86_64__)
    /* Clang 14 does not know F16C by name. */
    unsigned eax, ebx, ecx, edx;
    if (__builtin_cpu_supports("avx2") && __get_cpuid(1, &eax, &ebx, &ecx, &edx) &&
        (ecx & bit_F16C))
        return vector_kernels_avx2();
#endif
    return &vector_kernels_baseline;
}

struct search_config search_setup(const struct config *config) {
    /* Not with `local`, because any client may create an index. */
    bool is_debug_allowed = CONFIG_NUMBER(config, ENABLE_DEBUG_COMMAND) == 1;
    return (struct search_config){.kernels = search_choose_kernels(),
                                  .has_room = has_room,
                                  .may_grow = may_grow,
                                  .awaits_graphs = awaits_graphs,
                                  .crashing_index = is_debug_allowed ? "raft:crash" : NULL,
                                  .crashing_graph = is_debug_allowed ? "raft:crash-graph" : NULL,
                                  .omits_graphs = !CONFIG_IS_ON(config, SEARCH_VECTOR_GRAPHS),
                                  .ends_iterations = true};
}
