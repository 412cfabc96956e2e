/* vector.h: the element types of vectors, and the distances between vectors. */
#pragma once

#include "base/buffer.h"

/* The numbers of both enums are those of Redis's dumps. */
enum vector_type {
    VECTOR_FLOAT32,
    VECTOR_FLOAT64,
    VECTOR_BFLOAT16,
    VECTOR_FLOAT16,
    VECTOR_INT8,
    VECTOR_UINT8,
    VECTOR_TYPES,
};
enum vector_metric {
    VECTOR_L2,
    VECTOR_IP,
    VECTOR_COSINE,
    VECTOR_METRICS,
    /* Only for vector sets: the bits that differ, in whole words of 8 elements of UINT8. */
    VECTOR_HAMMING,
};

enum { VECTOR_DIMENSION_MAX = 32768, VECTOR_SET_DIMENSION_MAX = 65536 };

struct vector_shape {
    enum vector_type type;
    enum vector_metric metric;
    uint32_t dimension;
};

const char *vector_type_name(enum vector_type type);       /* "FLOAT32" */
const char *vector_metric_name(enum vector_metric metric); /* "L2" */
/* The bytes of a vector as clients send it. */
size_t vector_size(struct vector_shape shape);
/* Appends a number as one element, rounded to the nearest. Returns false if it is beyond the type's
 * range, or a fraction for an integer type. The apply uses this, so the result is the same on every
 * machine. */
bool vector_append_element(enum vector_type type, double number, struct buffer *out) MUST_USE;

/* The functions that compute distances. All tables give the same bits. */
struct vector_kernels;
extern const struct vector_kernels vector_kernels_baseline;
/* For a processor with AVX2 and F16C. NULL on other architectures. */
const struct vector_kernels *vector_kernels_avx2(void);

/* The vector of a query, prepared for many comparisons. */
struct vector_probe;
/* Copies the vector, which has vector_size() bytes at any alignment. NULL kernels: the baseline. */
struct vector_probe *vector_probe_create(const struct vector_kernels *kernels,
                                         struct vector_shape shape, struct bytes vector);
void vector_probe_destroy(struct vector_probe *probe); /* NULL is allowed. */
