/* The counters of HOTKEYS. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/server/monitor/heavy_keys.h"

static void add_numbered(struct heavy_keys *keys, unsigned number, uint64_t weight) {
    char name[32];
    heavy_keys_add(keys, bytes_of(name, (size_t)sprintf(name, "key:%u", number)), weight);
}

static bool has_name(const struct heavy_key *key, const char *name) {
    return bytes_equal(bytes_of(key->name, key->size), bytes_of_text(name));
}

Test(heavy_keys, are_exact_while_there_are_counters) {
    struct heavy_keys keys = {0};
    struct heavy_key *list[HEAVY_KEYS_MAX];
    cr_expect_eq(heavy_keys_list(&keys, 10, list), 0);
    for (unsigned round = 0; round < 2; round++)
        for (unsigned i = 0; i < HEAVY_KEYS_MAX; i++)
            add_numbered(&keys, i, (uint64_t)i << 32);
    cr_assert_eq(heavy_keys_list(&keys, 2, list), 2);
    cr_expect(has_name(list[0], "key:1023") && has_name(list[1], "key:1022"));
    cr_expect_eq(list[0]->weight, UINT64_C(2046) << 32);
    heavy_keys_clear(&keys);
}

/* Each of its accesses is lighter than that of any other key. */
Test(heavy_keys, find_a_late_key_among_many) {
    enum { OTHERS = 100000, WEIGHT = 1000, LATE_WEIGHT = 100 };
    struct heavy_keys keys = {0};
    struct heavy_key *list[HEAVY_KEYS_MAX];
    for (unsigned i = 0; i < OTHERS; i++) {
        add_numbered(&keys, i, WEIGHT);
        if (i >= OTHERS / 2) heavy_keys_add(&keys, BYTES("late"), LATE_WEIGHT);
    }
    uint64_t late = (uint64_t)OTHERS / 2 * LATE_WEIGHT, total = (uint64_t)OTHERS * WEIGHT + late;
    cr_assert_leq(heavy_keys_list(&keys, UINT32_MAX, list), HEAVY_KEYS_MAX);
    cr_expect(has_name(list[0], "late"));
    cr_expect_leq(list[0]->weight, late);
    cr_expect_geq(list[0]->weight, late - 2 * total / HEAVY_KEYS_MAX);
    cr_expect_eq(list[1]->weight, WEIGHT, "a key does not inherit the weight of evicted ones");
    heavy_keys_clear(&keys);
}

Test(heavy_keys, keep_the_start_of_a_long_name) {
    static char name[2 * HEAVY_KEY_NAME_MAX];
    struct heavy_keys keys = {0};
    struct heavy_key *list[HEAVY_KEYS_MAX];
    heavy_keys_add(&keys, bytes_of(name, sizeof(name)), 3);
    heavy_keys_add(&keys, bytes_of(name, sizeof(name) - 1), 2);
    heavy_keys_add(&keys, BYTES(""), 1);
    cr_assert_eq(heavy_keys_list(&keys, 10, list), 3);
    cr_expect(list[0]->size == HEAVY_KEY_NAME_MAX && list[1]->size == HEAVY_KEY_NAME_MAX);
    cr_expect_eq(list[2]->size, 0);
    heavy_keys_clear(&keys);
}
