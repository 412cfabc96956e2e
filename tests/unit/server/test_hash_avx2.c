/* The server's hash of long input is the one that every other build computes. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "base/random.h"

Test(hash_avx2, equals_the_baseline) {
    static char data[5000];
    struct random random;
    random_init(&random, 1);
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (char)random_next(&random);
    unsigned wrong = 0;
    for (size_t size = 0; size + 32 <= sizeof(data); size++) {
        struct bytes bytes = bytes_of(data + size % 32, size);
        uint64_t seed = size % 3 == 0 ? 0 : random_next(&random);
        wrong += hash_bytes(bytes, seed) != hash_bytes_baseline(bytes, seed);
    }
    cr_expect_eq(wrong, 0);
}
