/* test_slabs.c: the server's allocator for small blocks. */
#include <criterion/criterion.h>
#include <malloc.h>
#include <pthread.h>

#include "base/allocation/memory_sized.h"
#include "base/bytes.h"
#include "base/random.h"
#include "src/server/os/slabs.h"

enum { RUN_SIZE = SLAB_RUN_LENGTH * SLAB_SIZE };

struct block {
    uint8_t *data;
    size_t size;
    uint8_t mark;
};

static void fill(struct block *block, uint64_t mark) {
    block->mark = (uint8_t)mark;
    memset(block->data, block->mark, block->size);
}

static bool has_mark(const struct block *block, size_t size) {
    return block->data[0] == block->mark && memcmp(block->data, block->data + 1, size - 1) == 0;
}

Test(slabs, sizes_are_rounded_in_small_steps) {
    static const struct {
        size_t size, usable;
    } cases[] = {{1, 4}, {25, 28}, {56, 56}, {128, 128}, {129, 136}, {257, 272}, {400, 400}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char *first = memory_allocate_sized(cases[i].size);
        char *second = memory_allocate_sized(cases[i].size);
        cr_expect_eq(memory_usable_sized(first, cases[i].size), cases[i].usable, "case %zu", i);
        cr_expect_eq((size_t)(second - first), cases[i].usable, "case %zu", i);
        memory_release_sized(first, cases[i].size);
        memory_release_sized(second, cases[i].size);
    }
}

Test(slabs, freed_blocks_are_counted_and_reused_and_empty_slabs_are_freed) {
    enum { SIZE = 52, COUNT = 10000 };
    static void *blocks[COUNT];
    for (size_t i = 0; i < COUNT; i++)
        blocks[i] = memory_allocate_sized(SIZE);
    uint64_t when_full = slabs_unused_bytes();
    cr_expect_lt(when_full, RUN_SIZE);
    for (size_t i = 0; i < COUNT; i += 2)
        memory_release_sized(blocks[i], SIZE);
    cr_expect_eq(slabs_unused_bytes(), when_full + (uint64_t)COUNT / 2 * SIZE);
    for (size_t i = 0; i < COUNT; i += 2)
        blocks[i] = memory_allocate_sized(SIZE);
    cr_expect_eq(slabs_unused_bytes(), when_full);
    for (size_t i = 0; i < COUNT; i++)
        memory_release_sized(blocks[i], SIZE);
    cr_expect_leq(slabs_unused_bytes(), RUN_SIZE);
}

Test(slabs, one_pass_of_defragmentation_frees_all_sparse_slabs) {
    enum { SIZE = 50, COUNT = 40000 };
    static struct block blocks[COUNT];
    struct random random;
    random_init(&random, 1);
    for (size_t i = 0; i < COUNT; i++) {
        size_t other = random_below(&random, i + 1);
        blocks[i] = blocks[other];
        blocks[other] = (struct block){.data = memory_allocate_sized(SIZE), .size = SIZE};
        fill(&blocks[other], i);
    }
    for (size_t i = COUNT / 4; i < COUNT; i++)
        memory_release_sized(blocks[i].data, SIZE);
    for (size_t i = 0; i < COUNT / 4; i++)
        blocks[i].data = memory_defragment_sized(blocks[i].data, SIZE);
    cr_expect_lt(slabs_unused_bytes(), RUN_SIZE);
    for (size_t i = 0; i < COUNT / 4; i++) {
        cr_assert(has_mark(&blocks[i], SIZE), "block %zu", i);
        memory_release_sized(blocks[i].data, SIZE);
    }
    cr_expect_leq(slabs_unused_bytes(), RUN_SIZE);
}

static void *use_all_sizes(void *unused) {
    for (size_t size = 1; size <= SLAB_BLOCK_MAX; size++)
        memory_release_sized(memory_allocate_sized(size), size);
    return unused;
}

static size_t allocated_after_a_thread(void) {
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, use_all_sizes, NULL) == 0);
    CHECK(pthread_join(thread, NULL) == 0);
    return mallinfo2().uordblks;
}

Test(slabs, a_thread_frees_its_slabs_when_it_ends) {
    size_t before = allocated_after_a_thread();
    cr_expect_lt(allocated_after_a_thread(), before + (size_t)3 * RUN_SIZE);
    cr_expect_eq(slabs_unused_bytes(), 0);
}

/* Half of the blocks have a few sizes, so that their slabs fill. The rest cross the limit. */
static size_t random_size(struct random *random) {
    if (random_below(random, 2) == 0) return SLAB_BLOCK_MAX - random_below(random, 40);
    return 1 + random_below(random, SLAB_BLOCK_MAX + 100);
}

static void change(struct block *block, struct random *random) {
    size_t size = random_size(random);
    if (block->data == NULL) {
        block->data = memory_allocate_sized(size);
    } else if (random_below(random, 2) == 0) {
        CHECK(has_mark(block, block->size));
        memory_release_sized(block->data, block->size);
        block->data = NULL;
        return;
    } else {
        block->data = memory_resize_sized(block->data, block->size, size);
        CHECK(has_mark(block, size < block->size ? size : block->size));
    }
    CHECK((uintptr_t)block->data % (size % 8 == 0 ? 8 : 4) == 0);
    block->size = size;
    fill(block, random_below(random, 256));
}

Test(slabs, blocks_keep_their_contents_under_random_changes) {
    enum { COUNT = 5000, STEPS = 200000, BLOCK_SIZES = 64 };
    static struct block blocks[COUNT];
    struct random random;
    random_init(&random, 1);
    for (size_t step = 0; step < STEPS; step++)
        change(&blocks[random_below(&random, COUNT)], &random);
    for (size_t i = 0; i < COUNT; i++) {
        if (blocks[i].data == NULL) continue;
        cr_assert(has_mark(&blocks[i], blocks[i].size), "block %zu", i);
        memory_release_sized(blocks[i].data, blocks[i].size);
    }
    cr_expect_leq(slabs_unused_bytes(), (uint64_t)BLOCK_SIZES * RUN_SIZE);
}
