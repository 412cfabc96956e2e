/* fragmentation.c: see fragmentation.h. */
#include "src/server/os/fragmentation.h"

#ifdef HAMOK_JEMALLOC
#include <jemalloc/jemalloc.h>

#include "base/allocation/memory_sized.h"
#include "base/bytes.h"
#include "src/server/os/slabs.h"

/* The name of one of jemalloc's controls, translated to a number for each of its parts. */
struct control {
    size_t parts[6], length;
};

/* Its length is 0 if this jemalloc does not have it. */
static struct control find_control(const char *name) {
    struct control control = {.length = COUNT_OF(control.parts)};
    if (mallctlnametomib(name, control.parts, &control.length) != 0) control.length = 0;
    return control;
}

static bool read_control(const struct control *control, void *value, size_t size) {
    return mallctlbymib(control->parts, control->length, value, &size, NULL, 0) == 0;
}

/* A bin has the slabs of one size class, and a region is a block in one of them. */
uint64_t fragmentation_bytes(void) {
    struct control region_size = find_control("arenas.bin.0.size"),
                   slab_regions = find_control("arenas.bin.0.nregs"),
                   slabs = find_control("stats.arenas.0.bins.0.curslabs"),
                   used_regions = find_control("stats.arenas.0.bins.0.curregs");
    unsigned arena = 0, bins = 0;
    mallctl("thread.arena", &arena, &(size_t){sizeof(arena)}, NULL, 0);
    mallctl("arenas.nbins", &bins, &(size_t){sizeof(bins)}, NULL, 0);
    slabs.parts[2] = used_regions.parts[2] = arena;
    uint64_t bytes = slabs_unused_bytes();
    for (unsigned bin = 0; bin < bins; bin++) {
        region_size.parts[2] = slab_regions.parts[2] = slabs.parts[4] = used_regions.parts[4] = bin;
        size_t size, slab_count, used;
        uint32_t per_slab;
        if (read_control(&region_size, &size, sizeof(size)) &&
            read_control(&slab_regions, &per_slab, sizeof(per_slab)) &&
            read_control(&slabs, &slab_count, sizeof(slab_count)) &&
            read_control(&used_regions, &used, sizeof(used)))
            bytes += (slab_count * per_slab - used) * size;
    }
    return bytes;
}

void fragmentation_flush_cache(void) {
    mallctl("thread.tcache.flush", NULL, NULL, NULL, 0);
}

/* Without its cache, jemalloc fills one slab after the other. Every block leaves a slab that is not
 * full, so one pass over all blocks leaves only full slabs, and it never needs a new one. */
void *memory_defragment(void *memory, size_t size) {
    static _Thread_local struct control query;
    if (query.length == 0) query = find_control("experimental.utilization.batch_query");
    struct {
        size_t free_regions, regions, bytes;
    } slab = {0};
    mallctlbymib(query.parts, query.length, &slab, &(size_t){sizeof(slab)}, (void *)&memory,
                 sizeof(memory));
    if (slab.free_regions == 0) return memory;
    size_t region_size = slab.bytes / slab.regions;
    void *moved = mallocx(region_size, MALLOCX_TCACHE_NONE);
    if (moved == NULL) return memory;
    memcpy(moved, memory, size);
    sdallocx(memory, region_size, MALLOCX_TCACHE_NONE);
    return moved;
}
#else
uint64_t fragmentation_bytes(void) {
    return 0;
}

void fragmentation_flush_cache(void) {}
#endif
