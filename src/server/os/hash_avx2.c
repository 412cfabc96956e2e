/* hash_avx2.c: see hash_avx2.h. The compiler's option for AVX2 makes xxHash use it. */
#include "src/server/os/hash_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t hash_bytes_avx2(struct bytes bytes, uint64_t seed) {
    return XXH3_64bits_withSeed(bytes.data, bytes.size, seed);
}
