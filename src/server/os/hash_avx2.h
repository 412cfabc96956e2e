/* hash_avx2.h: hash_bytes() for x86-64 processors with AVX2, which is faster on long input. */
#pragma once

#include "base/bytes.h"

uint64_t hash_bytes_avx2(struct bytes bytes, uint64_t seed);
