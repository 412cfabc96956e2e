/* vector_samples.h: seeded vectors in clusters, as embeddings are. */
#pragma once

#include "base/bytes.h"
#include "base/random.h"

enum { SAMPLE_CLUSTERS = 20, SAMPLE_DIRECTIONS = 8 };

static inline float sample_noise(uint64_t seed) {
    return (float)(random_mix(seed) >> 40) / (1 << 23) - 1;
}

/* The vector with this number is in cluster `number % SAMPLE_CLUSTERS`. */
static inline struct bytes sample_vector(uint64_t number, float *vector, uint32_t dimension) {
    for (uint64_t i = 0; i < dimension; i++)
        vector[i] = i >= SAMPLE_DIRECTIONS ? vector[i % SAMPLE_DIRECTIONS]
                                           : 2 * sample_noise(number % SAMPLE_CLUSTERS << 8 | i) +
                                                 sample_noise((number + 100) << 8 | i);
    return bytes_of(vector, dimension * sizeof(float));
}
