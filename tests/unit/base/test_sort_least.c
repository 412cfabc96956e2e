/* The least elements of random arrays, as qsort() has them. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/random.h"
#include "base/sort.h"

struct element {
    uint64_t rank;
    char rest[80]; /* more than one piece of a swap */
};

static int compare_ranks(const void *one, const void *other) {
    const struct element *a = one, *b = other;
    return a->rank < b->rank ? -1 : a->rank > b->rank;
}

static int compare_ranks_down(const void *one, const void *other) {
    return compare_ranks(other, one);
}

Test(sort_least, begins_as_qsort) {
    enum { COUNT_MAX = 200 };
    struct random random;
    random_init(&random, 1);
    for (unsigned turn = 0; turn < 2000; turn++) {
        struct element all[COUNT_MAX], some[COUNT_MAX];
        size_t count = random_below(&random, COUNT_MAX + 1);
        size_t wanted = random_below(&random, count + 1) / (1 + turn % 8);
        for (size_t i = 0; i < count; i++) {
            all[i].rank = random_next(&random);
            memset(all[i].rest, (char)all[i].rank, sizeof(all[i].rest));
        }
        /* Some come in order, or the other way round. */
        if (turn % 3 > 0)
            qsort(all, count, sizeof(*all), turn % 3 == 1 ? compare_ranks : compare_ranks_down);
        memcpy(some, all, sizeof(all));
        qsort(all, count, sizeof(*all), compare_ranks);
        sort_least(some, count, sizeof(*some), wanted, compare_ranks);
        cr_assert_arr_eq(some, all, wanted * sizeof(*all), "%zu of %zu", wanted, count);
        qsort(some, count, sizeof(*some), compare_ranks); /* None is lost. */
        cr_assert_arr_eq(some, all, count * sizeof(*all));
    }
}
