/* quantization.h: converts between the vector that a client sends and the form that a set stores.
 *
 * The results are replicated. So each is computed in a fixed order, from operations that IEEE 754
 * specifies exactly. */
#pragma once

#include "storages/search/vector/vector.h"

/* The numbers are those of Redis's dumps. */
enum quantization { QUANTIZATION_NONE, QUANTIZATION_Q8, QUANTIZATION_BINARY, QUANTIZATIONS };

struct vector_format {
    enum quantization quantization;
    uint32_t dimension;       /* as stored */
    uint32_t input_dimension; /* before REDUCE, and at least `dimension`; 0 without REDUCE */
};

/* What a stored vector has lost. It is normalized, and with Q8 the value 127 stands for `range`. */
struct vector_scales {
    float norm, range;
};

struct stored_vector {
    struct bytes bytes;
    struct vector_scales scales;
};

/* How a graph compares the stored vectors. Its vector_size() is theirs. */
struct vector_shape format_shape(struct vector_format format);

/* An element of the matrix of REDUCE: Redis's is a part of a scaled Hadamard matrix. */
float format_projection_at(struct vector_format format, uint32_t row, uint32_t column);
/* Replaces the first `dimension` of the `input_dimension` values by their product with it. */
void format_project(struct vector_format format, float *values);

/* Normalizes the values in place, and appends their stored bytes to the empty `out`, which the
 * result borrows. Returns false if a value or the norm is not finite. */
bool format_quantize(struct vector_format format, float *values, struct buffer *out,
                     struct stored_vector *stored) MUST_USE;
/* Approximately the value that was sent, after REDUCE. It is 1 or -1 with QUANTIZATION_BINARY. */
float format_value_at(struct vector_format format, struct stored_vector stored, uint32_t at);
