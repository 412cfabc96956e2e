/* memory_usage.c: see memory_usage.h. jemalloc is linked by the build unless a sanitizer is. */
#include "src/server/os/memory_usage.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/allocation/mapping.h"
#include "base/chunk.h"
#include "base/memory.h"

static _Atomic int64_t chunk_bytes, reserved_bytes, mapped_bytes;

void chunk_note_memory(int64_t bytes) {
    atomic_fetch_add_explicit(&chunk_bytes, bytes, memory_order_relaxed);
}

void memory_note_reserved(ptrdiff_t bytes) {
    atomic_fetch_add_explicit(&reserved_bytes, bytes, memory_order_relaxed);
}

#ifdef HAMOK_JEMALLOC
#include <jemalloc/jemalloc.h>
#include <pthread.h>
#include <sys/mman.h>

#include "src/server/os/slabs.h"

/* jemalloc keeps the addresses of pages that it returns to the system, which is faster. But they
 * count against RLIMIT_DATA, so under that limit a node could fail with most of its memory free.
 * So do the 2 MB of metadata that each thread's arena begins with. */
const char *malloc_conf;

/* jemalloc maps 6 MB more metadata when its memory crosses a multiple of 1 GiB. Addresses are
 * random, so a small node could lose that much of its reserve in one start and not in another.
 * Filling the address space down to such a multiple lets the first GiB do without a crossing. */
static void start_below_boundary(void) {
    enum { SPAN = 1 << 30, PAGE = 4096, GAPS_MAX = 32 };
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    void *probe = mmap(NULL, SPAN, PROT_NONE, flags, -1, 0);
    if (probe == MAP_FAILED) return;
    munmap(probe, SPAN);
    uintptr_t boundary = ((uintptr_t)probe + SPAN) / SPAN * SPAN;
    for (size_t size = SPAN / 2; size >= PAGE; size /= 2) {
        for (int i = 0; i < GAPS_MAX; i++) {
            void *filler = mmap(NULL, size, PROT_NONE, flags, -1, 0);
            if (filler == MAP_FAILED) return;
            if ((uintptr_t)filler >= boundary) continue;
            munmap(filler, size);
            break;
        }
    }
}

static void configure_allocator(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_DATA, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
    malloc_conf = "retain:false,narenas:1";
    start_below_boundary();
}

/* jemalloc reads its options in a constructor of its library; this section runs before those. */
__attribute__((section(".preinit_array"),
               used)) static void (*const before_allocator)(void) = configure_allocator;

static uint64_t jemalloc_figure(const char *name) {
    size_t value = 0, size = sizeof(value);
    return mallctl(name, &value, &size, NULL, 0) == 0 ? value : 0;
}

/* The bytes that this thread has ever allocated and freed. */
struct traffic {
    uint64_t allocated, freed;
};

static struct traffic read_traffic(void) {
    return (struct traffic){jemalloc_figure("thread.allocated"),
                            jemalloc_figure("thread.deallocated")};
}

bool memory_is_measured(void) {
    uint64_t before = read_traffic().allocated;
    void *volatile block = malloc(1);
    free(block);
    return read_traffic().allocated > before;
}

static _Thread_local struct traffic traffic_at_refresh;

static void jemalloc_refresh(void) {
    traffic_at_refresh = read_traffic();
    uint64_t epoch = 1;
    size_t size = sizeof(epoch);
    mallctl("epoch", &epoch, &size, &epoch, size);
}

/* One thread does for all arenas. It sleeps while there is nothing to give back. Where it can't be
 * had, memory goes back when more is asked for or freed, as it does without it. */
void memory_give_back_in_background(bool on) {
    size_t threads_max = 1;
    mallctl("max_background_threads", NULL, NULL, &threads_max, sizeof(threads_max));
    mallctl("background_thread", NULL, NULL, &on, sizeof(on));
}

void mapping_note_memory(ptrdiff_t bytes) {
    atomic_fetch_add_explicit(&mapped_bytes, bytes, memory_order_relaxed);
}

uint64_t memory_used(void) {
    jemalloc_refresh();
    return jemalloc_figure("stats.allocated") - slabs_unused_bytes() +
           (uint64_t)(reserved_bytes + mapped_bytes);
}

/* The allocator has four size classes for each doubling. Class 0 is here the first one above
 * MEMORY_LARGE_ELEMENT_BYTES. */
static int size_class_of(size_t size) {
    int shift = 61 - __builtin_clzll(size - 1);
    return 4 * (shift + 1 - __builtin_ctz(MEMORY_LARGE_ELEMENT_BYTES)) + (int)((size - 1) >> shift);
}

static _Atomic uint64_t new_element_classes; /* a bit for each */

void memory_note_element(size_t size) {
    new_element_classes |= UINT64_C(1) << size_class_of(size);
}

static _Atomic int32_t document_counts[64]; /* by class */

void memory_note_document(size_t old_size, size_t size) {
    if (size > MEMORY_LARGE_ELEMENT_BYTES)
        document_counts[size_class_of(memory_for_element(size))]++;
    if (old_size > MEMORY_LARGE_ELEMENT_BYTES) document_counts[size_class_of(old_size)]--;
}

/* Nobody reports a deleted element. A class is forgotten when the allocator has no block of it. */
uint64_t memory_largest_element(uint64_t size_max) {
    static uint64_t classes;
    uint64_t recent = atomic_exchange(&new_element_classes, 0);
    classes |= recent;
    for (int class = 63; class >= 0 && classes != 0; class --) {
        if ((classes >> class & 1) == 0 || class > size_class_of(size_max)) continue;
        char name[64];
        (void)snprintf(name, sizeof(name), "stats.arenas.%d.lextents.%d.curlextents",
                       MALLCTL_ARENAS_ALL,
                       class - size_class_of(jemalloc_figure("arenas.lextent.0.size")));
        if ((recent >> class & 1) != 0 || document_counts[class] > 0 || jemalloc_figure(name) > 0)
            return (uint64_t)MEMORY_LARGE_ELEMENT_BYTES / 4 * (5 + (unsigned)class % 4)
                   << class / 4;
        classes &= ~(UINT64_C(1) << class);
    }
    return 0;
}

uint64_t memory_unused_in_slabs(void) {
    return slabs_unused_bytes();
}

/* Shared by the transient threads. 0, the event loop's arena, until the first of them starts. */
static _Atomic unsigned transient_arena;

static void create_transient_arena(void) {
    unsigned arena;
    size_t size = sizeof(arena);
    if (mallctl("arenas.create", &arena, &size, NULL, 0) == 0) transient_arena = arena;
}

void memory_mark_thread_transient(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, create_transient_arena);
    unsigned arena = transient_arena;
    if (arena != 0) mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
}

static uint64_t allocated_in(unsigned arena, const char *size_class) {
    char name[64];
    snprintf(name, sizeof(name), "stats.arenas.%u.%s.allocated", arena, size_class);
    return jemalloc_figure(name);
}

static uint64_t memory_of_transient_threads(void) {
    unsigned arena = transient_arena;
    return arena == 0 ? 0 : allocated_in(arena, "small") + allocated_in(arena, "large");
}

/* A refresh adds up all statistics, so small changes are added to the last one instead. */
static void read_allocator(struct memory_usage *usage) {
    enum { UNREFRESHED_BYTES_MAX = 1 << 20 };
    struct traffic now = read_traffic();
    uint64_t allocated = now.allocated - traffic_at_refresh.allocated;
    uint64_t freed = now.freed - traffic_at_refresh.freed;
    if (allocated + freed > UNREFRESHED_BYTES_MAX) {
        jemalloc_refresh();
        allocated = freed = 0;
    }
    uint64_t growth = allocated - freed; /* It may wrap around. */
    usage->allocated = jemalloc_figure("stats.allocated") + growth - slabs_unused_bytes();
    usage->active = jemalloc_figure("stats.active") + growth;
    usage->resident = jemalloc_figure("stats.resident") + growth;
}

static void purge(void) {
    char name[32];
    snprintf(name, sizeof(name), "arena.%u.purge", (unsigned)MALLCTL_ARENAS_ALL);
    mallctl(name, NULL, NULL, NULL, 0);
}

/* jemalloc ignores a purge while its background thread is in one. Stopping the thread is the only
 * way to wait for that. */
static void purge_without_background_thread(void) {
    bool was_on = false, is_on = false;
    size_t size = sizeof(was_on);
    mallctl("background_thread", &was_on, &size, &is_on, sizeof(is_on));
    purge();
    if (was_on) memory_give_back_in_background(true);
}

void memory_give_back(void) {
    enum { LEFT_BYTES_MAX = 4 << 20 };
    purge();
    jemalloc_refresh();
    if (memory_free_pages() > LEFT_BYTES_MAX) purge_without_background_thread();
}

/* Freed pages count against RLIMIT_DATA, and may be too small or in another thread's arena. */
bool memory_reclaim(void) {
    purge_without_background_thread();
    return true;
}

uint64_t memory_footprint(void) {
    return jemalloc_figure("stats.active") + jemalloc_figure("stats.metadata") +
           (uint64_t)mapped_bytes;
}

uint64_t memory_free_pages(void) {
    uint64_t resident = jemalloc_figure("stats.resident") + (uint64_t)mapped_bytes;
    uint64_t footprint = memory_footprint();
    return resident > footprint ? resident - footprint : 0;
}

uint64_t memory_retained(void) {
    return jemalloc_figure("stats.retained");
}

static void append_report(void *out, const char *text) {
    buffer_append_bytes(out, bytes_of_text(text));
}

void memory_describe_allocator(struct buffer *out) {
    malloc_stats_print(append_report, out, NULL);
}

const char *memory_allocator(void) {
#define TEXT_OF(value) TEXT_OF_EXPANDED(value)
#define TEXT_OF_EXPANDED(value) #value
    return "jemalloc-" TEXT_OF(JEMALLOC_VERSION_MAJOR) "." TEXT_OF(
        JEMALLOC_VERSION_MINOR) "." TEXT_OF(JEMALLOC_VERSION_BUGFIX);
#undef TEXT_OF
#undef TEXT_OF_EXPANDED
}
#else
bool memory_is_measured(void) {
    return true;
}

void memory_give_back_in_background(bool on) {
    (void)on;
}

#ifdef __SANITIZE_ADDRESS__
/* GCC has no header for it. */
size_t sanitizer_allocated_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes");

/* The resident set would include the quarantine, so that eviction could never lower it. */
static uint64_t read_allocated(void) {
    return sanitizer_allocated_bytes();
}
#else
/* The resident set. */
static uint64_t read_allocated(void) {
    unsigned long pages = 0;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file != NULL) {
        if (fscanf(file, "%*u %lu", &pages) != 1) pages = 0;
        fclose(file);
    }
    return (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
}
#endif

void memory_mark_thread_transient(void) {}

static uint64_t memory_of_transient_threads(void) {
    return 0;
}

uint64_t memory_used(void) {
    return read_allocated() + (uint64_t)reserved_bytes;
}

uint64_t memory_unused_in_slabs(void) {
    return 0;
}

static void read_allocator(struct memory_usage *usage) {
    usage->allocated = usage->active = usage->resident = read_allocated();
}

void memory_give_back(void) {}

uint64_t memory_largest_element(uint64_t size_max) {
    (void)size_max;
    return 0;
}

uint64_t memory_footprint(void) {
    return 0;
}

uint64_t memory_free_pages(void) {
    return 0;
}

uint64_t memory_retained(void) {
    return 0;
}

void memory_describe_allocator(struct buffer *out) {
    buffer_append_bytes(out, BYTES("Stats not supported for the current allocator"));
}

const char *memory_allocator(void) {
    return "libc";
}
#endif

uint64_t memory_reserved(void) {
    return (uint64_t)reserved_bytes;
}

uint64_t memory_transient(void) {
    return (uint64_t)chunk_bytes + memory_of_transient_threads();
}

void memory_usage_read(struct memory_usage *usage) {
    uint64_t reserved = (uint64_t)(reserved_bytes + mapped_bytes); /* unknown to the allocator */
    read_allocator(usage);
    usage->allocated += reserved;
    usage->active += reserved;
    usage->resident += reserved;
}
