/* slabs.c: see slabs.h. A slab is aligned to its size, so a block's address leads to the struct
 * slab at its end. */
#include "src/server/os/slabs.h"

#include <pthread.h>

#include "base/allocation/memory_sized.h"
#include "base/bytes.h"
#include "base/memory.h"

enum { STEP_MIN = 4, NO_BLOCK = UINT16_MAX, CAPACITY_MASK = 0xfff, NUMBER_MASK = 15 };
_Static_assert(SLAB_RUN_LENGTH - 1 <= NUMBER_MASK, "the numbers fit");

struct slab {
    struct slab *next, *previous; /* in the list of its size, while it has a free block */
    struct slab **list;
    /* Offsets of blocks. Each freed block starts with the offset of the next one. Blocks from
     * `fresh` on were never used. */
    uint16_t freed, fresh;
    uint16_t used, capacity : 12; /* in blocks */
    uint16_t number : 4;          /* in its run */
};

enum { BLOCKS_SIZE = SLAB_SIZE - sizeof(struct slab) };

/* Indexed by block size / STEP_MIN. */
static _Thread_local struct slab *lists[SLAB_BLOCK_MAX / STEP_MIN + 1];
static _Thread_local uint64_t unused_bytes;

/* The steps grow with the size, because a free block can only be reused for the same size. */
static size_t block_size(size_t size) {
    size_t mask = size <= 128 ? STEP_MIN - 1 : size <= 256 ? 7 : 15;
    return (size + mask) & ~mask;
}

/* A large block that nearly fills one of jemalloc's size classes is better off there. */
static bool is_in_slab(size_t size) {
    return size <= 128 || (size <= SLAB_BLOCK_MAX && block_size(size) != memory_round_up(size));
}

static char *blocks_of(struct slab *slab) {
    return (char *)slab - BLOCKS_SIZE;
}

/* At the front: a slab that was full gets the next block, so that emptier slabs can drain. */
static void list_add(struct slab *slab) {
    slab->previous = NULL;
    slab->next = *slab->list;
    if (slab->next != NULL) slab->next->previous = slab;
    *slab->list = slab;
}

static void list_remove(struct slab *slab) {
    if (slab->next != NULL) slab->next->previous = slab->previous;
    *(slab->previous == NULL ? slab->list : &slab->previous->next) = slab->next;
}

/* The slab with this number in the same run. */
static struct slab *sibling(struct slab *slab, int number) {
    return (void *)((char *)slab + (ptrdiff_t)(number - slab->number) * SLAB_SIZE);
}

static int used_in_run(struct slab *slab) {
    int used = 0;
    for (int i = 0; i < SLAB_RUN_LENGTH; i++)
        used += sibling(slab, i)->used;
    return used;
}

static void destroy_run(struct slab *slab, size_t size) {
    for (int i = 0; i < SLAB_RUN_LENGTH; i++)
        list_remove(sibling(slab, i));
    unused_bytes -= size * slab->capacity * SLAB_RUN_LENGTH;
    memory_release(blocks_of(sibling(slab, 0)));
}

/* Runs when a thread ends. It has released its blocks, so at most one run of each size is left. */
static void destroy_kept_slabs(void *unused) {
    (void)unused;
    for (size_t i = 0; i < COUNT_OF(lists); i++)
        if (lists[i] != NULL && used_in_run(lists[i]) == 0) destroy_run(lists[i], i * STEP_MIN);
}

static pthread_key_t exit_key;

static void create_exit_key(void) {
    CHECK(pthread_key_create(&exit_key, destroy_kept_slabs) == 0);
}

static void register_thread(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    static _Thread_local bool is_registered;
    if (is_registered) return;
    CHECK(pthread_once(&once, create_exit_key) == 0);
    CHECK(pthread_setspecific(exit_key, (void *)lists) == 0);
    is_registered = true;
}

/* Returns its first slab. */
static __attribute__((noinline)) struct slab *create_run(size_t size) {
    CHECK(size > 0);
    register_thread();
    char *run = memory_allocate_aligned((size_t)SLAB_RUN_LENGTH * SLAB_SIZE);
    for (size_t i = SLAB_RUN_LENGTH; i-- > 0;) {
        struct slab *slab = (void *)(run + i * SLAB_SIZE + BLOCKS_SIZE);
        *slab = (struct slab){.list = &lists[size / STEP_MIN],
                              .freed = NO_BLOCK,
                              .capacity = (BLOCKS_SIZE / size) & CAPACITY_MASK,
                              .number = i & NUMBER_MASK};
        list_add(slab);
        unused_bytes += slab->capacity * size;
    }
    return lists[size / STEP_MIN];
}

/* The only run with room stays, or a key that is set and deleted would allocate one each time. */
static __attribute__((noinline)) void destroy_run_if_empty(struct slab *slab, size_t size) {
    if (used_in_run(slab) > 0) return;
    const struct slab *other = *slab->list;
    for (int i = 0; i < SLAB_RUN_LENGTH; i++)
        other = other->next;
    if (other != NULL) destroy_run(slab, size);
}

static inline void *take_block(size_t size) {
    struct slab *slab = lists[size / STEP_MIN];
    if (UNLIKELY(slab == NULL)) slab = create_run(size);
    char *block;
    if (slab->freed != NO_BLOCK) {
        block = blocks_of(slab) + slab->freed;
        slab->freed = load_u16(block);
    } else {
        block = blocks_of(slab) + slab->fresh;
        slab->fresh = (uint16_t)(slab->fresh + size);
    }
    if (++slab->used == slab->capacity) list_remove(slab);
    unused_bytes -= size;
    return block;
}

static inline struct slab *slab_of(void *block, size_t size) {
    struct slab *slab = (void *)((char *)block - (uintptr_t)block % SLAB_SIZE + BLOCKS_SIZE);
    CHECK(slab->list == &lists[size / STEP_MIN]); /* the same size and the same thread */
    return slab;
}

static inline void return_block(void *block, size_t size) {
    struct slab *slab = slab_of(block, size);
    store_u16(block, slab->freed);
    slab->freed = (uint16_t)((uintptr_t)block % SLAB_SIZE);
    unused_bytes += size;
    if (slab->used-- == slab->capacity) list_add(slab);
    if (UNLIKELY(slab->used == 0)) destroy_run_if_empty(slab, size);
}

void *memory_allocate_sized(size_t size) {
    return is_in_slab(size) ? take_block(block_size(size)) : memory_allocate(size);
}

void memory_release_sized(void *memory, size_t size) {
    if (is_in_slab(size))
        return_block(memory, block_size(size));
    else
        memory_release(memory);
}

void *memory_resize_sized(void *memory, size_t old_size, size_t size) {
    if (!is_in_slab(old_size) && !is_in_slab(size)) return memory_resize(memory, size);
    if (block_size(old_size) == block_size(size)) return memory;
    void *resized = memory_allocate_sized(size);
    memcpy(resized, memory, old_size < size ? old_size : size);
    memory_release_sized(memory, old_size);
    return resized;
}

/* Every block leaves a run that is not full, for the run at the front of the list. That one stays
 * there until it is full, so one pass over all blocks leaves only full runs. */
void *memory_defragment_sized(void *memory, size_t size) {
    if (!is_in_slab(size)) return memory_defragment(memory, size);
    size = block_size(size);
    struct slab *slab = slab_of(memory, size), *target = *slab->list;
    if (slab->used == slab->capacity && used_in_run(slab) == SLAB_RUN_LENGTH * slab->capacity)
        return memory;
    if (sibling(slab, 0) == sibling(target, 0)) return memory;
    void *moved = memcpy(take_block(size), memory, size);
    return_block(memory, size);
    for (int i = 0; i < SLAB_RUN_LENGTH; i++) {
        struct slab *next = sibling(target, i);
        if (next->used == next->capacity) continue;
        list_remove(next);
        list_add(next);
        break;
    }
    return moved;
}

size_t memory_usable_sized(const void *memory, size_t size) {
    return is_in_slab(size) ? block_size(size) : memory_usable_size(memory);
}

uint64_t slabs_unused_bytes(void) {
    return unused_bytes;
}
