/* vector_internal.h: what the files of this folder share: elements, kernels and norms. */
#pragma once

#include "storages/search/vector/vector.h"

static inline size_t vector_element_size(enum vector_type type) {
    if (type == VECTOR_FLOAT32) return 4;
    if (type == VECTOR_FLOAT64) return 8;
    return type == VECTOR_BFLOAT16 || type == VECTOR_FLOAT16 ? 2 : 1;
}

static inline float vector_float_of_bits(uint32_t bits) {
    float value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

/* Exact, and without branches, so that the compiler vectorizes it. */
static inline float vector_float_of_half(uint32_t half) {
    float magnitude = vector_float_of_bits((half & 0x7fff) << 13) * 0x1p112f;
    uint32_t not_finite = (half & 0x7c00) == 0x7c00 ? 0x7f800000 : 0;
    return vector_float_of_bits(load_u32(&magnitude) | not_finite | (half & 0x8000) << 16);
}

/* An element of FLOAT32, BFLOAT16 or FLOAT16. */
static inline float vector_float_at(enum vector_type type, const char *vector, size_t at) {
    if (type == VECTOR_FLOAT16) return vector_float_of_half(load_u16(vector + 2 * at));
    if (type == VECTOR_BFLOAT16)
        return vector_float_of_bits((uint32_t)load_u16(vector + 2 * at) << 16);
    float value;
    memcpy(&value, vector + 4 * at, sizeof(value));
    return value;
}

/* An element of INT8 or UINT8. */
static inline int16_t vector_integer_at(enum vector_type type, const char *vector, size_t at) {
    return type == VECTOR_INT8 ? (int16_t)(int8_t)vector[at] : (int16_t)(uint8_t)vector[at];
}

/* An element of any type. */
static inline double vector_double_at(enum vector_type type, const char *vector, size_t at) {
    if (type == VECTOR_INT8 || type == VECTOR_UINT8) return vector_integer_at(type, vector, at);
    if (type != VECTOR_FLOAT64) return vector_float_at(type, vector, at);
    double value;
    memcpy(&value, vector + 8 * at, sizeof(value));
    return value;
}

/* Both vectors have the same type, and any alignment. */
typedef double vector_kernel(const char *a, const char *b, size_t dimension);

struct vector_kernels {
    struct {
        vector_kernel *squared_distance, *product;
    } of[VECTOR_TYPES];
    vector_kernel *differing_bits;
};

/* NULL kernels: the baseline. */
vector_kernel *vector_kernel_for(const struct vector_kernels *kernels, struct vector_shape shape);

struct vector_probe {
    vector_kernel *kernel;
    struct vector_shape shape;
    double squared_norm;
    const char *vector;
};

/* What COSINE keeps beside a vector: its product with itself. It is 0 only for a zero vector, and
 * negative if a kernel might overflow or underflow with this vector. */
double vector_squared_norm(struct vector_shape shape, const char *vector);

/* Only COSINE uses the norm. */
double vector_probe_distance(const struct vector_probe *probe, const char *vector,
                             double squared_norm);
