/* search_setup.c: see search_setup.h. */
#include "src/server/search/search_setup.h"

#include "src/server/state/process_memory.h"
#include "storages/vector/vector.h"

#if defined(__x86_64__)
#include <cpuid.h>
#endif

enum {
    /* A measurement takes tens of microseconds, and an index that does not fit asks in every
     * event-loop iteration. */
    MEASURE_INTERVAL_US = 1000,
    SCAN_PERCENT = 80, /* of the memory of the process */
    GROWTH_PERCENT = 90,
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

/* A cache is always full. There a new index takes its memory from the keys, as a write does. */
static bool fits_maxmemory(const struct server *server, uint64_t bytes) {
    uint64_t max = (uint64_t)config_maxmemory(&server->config);
    /* The credit for memory that an index will free is of the last look, and may be outdated. */
    uint64_t used = server_counted_memory(server) + server->indexes.reclaimable_bytes;
    if (max == 0 || used + bytes <= max) return true;
    return process_memory_can_evict(server) && server->indexes.bytes + bytes <= max;
}

static bool has_room(void *driver, uint64_t bytes) {
    measure(driver);
    return fits_process(driver, bytes, SCAN_PERCENT) && fits_maxmemory(driver, bytes);
}

static bool may_grow(void *driver, uint64_t bytes) {
    measure(driver);
    return fits_process(driver, bytes, GROWTH_PERCENT);
}

static const struct vector_kernels *choose_kernels(void) {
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
    bool is_debug_allowed = CONFIG_NUMBER(config, ENABLE_DEBUG_COMMAND) != 0;
    return (struct search_config){.kernels = choose_kernels(),
                                  .has_room = has_room,
                                  .may_grow = may_grow,
                                  .crashing_index = is_debug_allowed ? "raft:crash" : NULL,
                                  .ends_iterations = true};
}
