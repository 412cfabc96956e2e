/* The deadline tree against a plain array. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/core/structures/deadline_tree.h"

enum { SLOTS = 300, STEPS = 3000 };

static void compare_earliest(const struct deadline_tree *tree, const uint64_t *codes,
                             uint32_t stride, bool is_date) {
    uint64_t earliest = 0;
    uint32_t position = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (codes[slot] == 0 || (codes[slot] & 1) != is_date) continue;
        if (earliest != 0 && codes[slot] > earliest) continue;
        earliest = codes[slot];
        position = slot * stride;
    }
    cr_assert_eq(deadline_tree_earliest(tree, is_date), earliest);
    if (earliest != 0) cr_assert_eq(deadline_tree_earliest_position(tree, is_date), position);
}

Test(deadline_tree, matches_an_array_at_every_height) {
    static const uint32_t strides[] = {1, 7, 1000, UINT32_MAX / SLOTS};
    for (size_t k = 0; k < COUNT_OF(strides); k++) {
        struct deadline_tree tree = {0};
        uint64_t codes[SLOTS] = {0};
        struct random random;
        random_init(&random, k);
        for (uint32_t step = 0; step < STEPS; step++) {
            uint32_t slot = (uint32_t)random_below(&random, step < SLOTS ? step + 1 : SLOTS);
            cr_assert_eq(deadline_tree_get(&tree, slot * strides[k]), codes[slot]);
            codes[slot] = random_below(&random, 3) == 0 ? 0 : 2 + random_below(&random, 200);
            deadline_tree_set(&tree, slot * strides[k], codes[slot]);
            compare_earliest(&tree, codes, strides[k], false);
            compare_earliest(&tree, codes, strides[k], true);
            if (step % 100 == 0) deadline_tree_check(&tree);
        }
        for (uint32_t slot = 0; slot < SLOTS; slot++)
            deadline_tree_set(&tree, slot * strides[k], 0);
        cr_expect_eq(tree.count, 0);
        cr_expect_eq(tree.memory, 0);
    }
}

Test(deadline_tree, keeps_all_48_bits_of_a_code) {
    const uint64_t largest = ((uint64_t)1 << 48) - 1;
    struct deadline_tree tree = {0};
    deadline_tree_set(&tree, 5, largest);
    cr_expect_eq(deadline_tree_get(&tree, 5), largest);
    cr_expect_eq(deadline_tree_earliest(&tree, true), largest);
    deadline_tree_set(&tree, 5, 0);
}

Test(deadline_tree, is_small_and_is_freed_in_pieces) {
    enum { COUNT = 10000 };
    struct deadline_tree tree = {0};
    deadline_tree_set(&tree, COUNT - 1, 2);
    cr_expect_lt(tree.memory, 2000, "positions without a deadline take no memory");
    for (uint32_t position = 0; position < COUNT; position++)
        deadline_tree_set(&tree, position, 2);
    cr_expect_lt(tree.memory, 7 * COUNT);
    uint32_t calls = 1;
    while (!deadline_tree_clear_some(&tree, &(uint64_t){10}))
        calls++;
    cr_expect_gt(calls, 10);
    cr_expect_eq(tree.memory, 0);
}
