/* The heap of a Lua state: blocks don't overlap, equal calls give equal places, a copy goes on
 * where the original was, and bounds hold. */
#include "src/lua/vm/heap.h"

#include <criterion/criterion.h>
#include <sys/resource.h>

#include "base/allocation/region.h"
#include "base/memory.h"
#include "base/random.h"

enum { REACH = 1 << 24, BLOCKS = 300, STEPS = 20000 };

struct block {
    char *at;
    size_t size;
    char mark;
};

static void check_marks(const struct block *block) {
    for (size_t i = 0; i < block->size; i++)
        cr_assert_eq(block->at[i], block->mark);
}

/* A step of a random program; returns where the block went. */
static uint64_t step(struct heap *heap, struct block *blocks, struct random *random) {
    struct block *block = &blocks[random_below(random, BLOCKS)];
    size_t size =
        random_below(random, 3) == 0 ? 0 : random_below(random, 1 + random_below(random, 5000));
    size_t kept = size < block->size ? size : block->size;
    char *moved = heap_resize(heap, block->at, block->size, size);
    cr_assert_eq(moved == NULL, size == 0);
    if (moved != NULL)
        for (size_t i = 0; i < kept; i++)
            cr_assert_eq(moved[i], block->mark);
    block->mark = (char)random_next(random);
    block->size = size;
    block->at = moved;
    if (size > 0) memset(moved, block->mark, size);
    return moved == NULL ? 0 : (uint64_t)(moved - (char *)heap);
}

Test(heap, blocks_keep_their_bytes_and_equal_calls_give_equal_places) {
    void *regions[2];
    struct heap *heaps[2];
    struct block blocks[2][BLOCKS] = {0};
    struct random randoms[2];
    for (int i = 0; i < 2; i++) {
        regions[i] = region_create(REACH);
        heaps[i] = heap_begin(regions[i], 100, REACH, REACH);
        random_init(&randoms[i], 7);
    }
    for (int n = 0; n < STEPS; n++) {
        uint64_t places[2];
        for (int i = 0; i < 2; i++)
            places[i] = step(heaps[i], blocks[i], &randoms[i]);
        cr_assert_eq(places[0], places[1]);
        cr_assert_eq(places[0] % 16, 0);
    }
    for (int i = 0; i < BLOCKS; i++)
        if (blocks[0][i].at != NULL) check_marks(&blocks[0][i]);
    cr_expect_eq(memcmp(heaps[0], heaps[1], heaps[0]->top), 0);
    for (int i = 0; i < 2; i++)
        region_destroy(regions[i]);
}

struct scribbler {
    struct heap *heap;
    uint64_t begin, end; /* of the last visit */
};

static void scribble(void *context, uint64_t begin, uint64_t end) {
    struct scribbler *scribbler = context;
    memset((char *)scribbler->heap + begin, 0xff, end - begin);
    scribbler->begin = begin;
    scribbler->end = end;
}

Test(heap, the_unused_bytes_are_a_free_block_without_its_link) {
    void *region = region_create(REACH);
    for (size_t size = 1; size < REACH / 4; size += 1 + size / 16) {
        struct heap *heap = heap_begin(region, 0, REACH, REACH);
        uint64_t begin = heap->top;
        char *block = heap_resize(heap, NULL, 0, size);
        (void)heap_resize(heap, block, size, 0);
        struct scribbler scribbler = {heap};
        heap_visit_unused(heap, scribble, &scribbler);
        cr_assert(scribbler.begin == begin + 4 && scribbler.end == heap->top, "%zu", size);
        cr_assert_eq(heap_resize(heap, NULL, 0, size), block);
        cr_assert_eq(heap_resize(heap, NULL, 0, size), (char *)heap + scribbler.end);
    }
    region_destroy(region);
}

Test(heap, bounds) {
    void *region = region_create(REACH);
    struct heap *heap = heap_begin(region, 0, 10000, REACH);
    char *block = heap_resize(heap, NULL, 0, 6000);
    cr_assert_not_null(block);
    cr_expect_null(heap_resize(heap, NULL, 0, 4001), "more than may be held");
    cr_expect_null(heap_resize(heap, NULL, 0, SIZE_MAX));
    cr_expect_not_null(heap_resize(heap, block, 6000, 9000), "the old size does not count");
    heap = heap_begin(region, 0, REACH, 4096);
    cr_expect_null(heap_resize(heap, NULL, 0, 5000), "more than the region reaches");
    cr_expect_not_null(heap_resize(heap, NULL, 0, 100), "a smaller block finds room");
    region_destroy(region);
}

Test(heap, a_closed_region_is_zeroed) {
    char *region = region_create(REACH);
    cr_expect_eq((uintptr_t)region % REGION_ALIGNMENT, 0);
    memset(region, 1, 100000);
    region_close(region, 50000, REACH);
    region_open(region, REACH);
    cr_expect_eq(region[49999], 1);
    cr_expect_eq(region[60000], 0);
    region_destroy(region);
}

/* What a start of the server tells of. */
/* pytest marks: no_emulator */
Test(heap, a_limit_on_address_space_leaves_no_region) {
    struct rlimit limit, low;
    cr_assert_eq(getrlimit(RLIMIT_AS, &limit), 0);
    low = limit;
    low.rlim_cur = 6ull << 30;
    cr_assert_eq(setrlimit(RLIMIT_AS, &low), 0);
    void *region = region_reserve();
    cr_assert_eq(setrlimit(RLIMIT_AS, &limit), 0);
    cr_expect_null(region);
}

Test(heap, the_fast_path_gives_the_same_blocks_and_meets_the_same_bounds) {
    static const struct { uint64_t most, reach; } bounds[] = {{20000, REACH}, {REACH, 1 << 16}};
    for (size_t i = 0; i < COUNT_OF(bounds); i++) {
        void *regions[] = {region_create(REACH), region_create(REACH)};
        struct heap *slow = heap_begin(regions[0], 0, bounds[i].most, bounds[i].reach);
        struct heap *fast = heap_begin(regions[1], 0, bounds[i].most, bounds[i].reach);
        uint32_t refused = 0;
        for (size_t n = 0; n < 4 * (size_t)HEAP_FINE_SIZE; n++) {
            size_t size = 1 + n * 37 % HEAP_FINE_SIZE;
            void *expected = heap_resize(slow, NULL, 0, size);
            void *block = heap_allocate_small(fast, size);
            cr_assert_eq((uintptr_t)block % HEAP_REACH, (uintptr_t)expected % HEAP_REACH);
            cr_assert_arr_eq(fast, slow, sizeof(*fast));
            refused += block == NULL;
            if (block == NULL || n % 3 != 0) continue;
            (void)heap_resize(slow, expected, size, 0);
            (void)heap_resize(fast, block, size, 0);
        }
        cr_expect_gt(refused, 0);
        region_destroy(regions[0]);
        region_destroy(regions[1]);
    }
}
