/* quantization.c: see quantization.h. */
#include "storages/vector_set/quantization.h"

#include <math.h>

#include "base/memory.h"

struct vector_shape format_shape(struct vector_format format) {
    if (format.quantization == QUANTIZATION_NONE)
        return (struct vector_shape){VECTOR_FLOAT32, VECTOR_IP, format.dimension};
    if (format.quantization == QUANTIZATION_Q8)
        return (struct vector_shape){VECTOR_INT8, VECTOR_COSINE, format.dimension};
    return (struct vector_shape){VECTOR_UINT8, VECTOR_HAMMING, (format.dimension + 63) / 64 * 8};
}

float format_projection_at(struct vector_format format, uint32_t row, uint32_t column) {
    return (__builtin_parity(row & column) ? -1.0F : 1.0F) / (float)sqrt(format.input_dimension);
}

/* The fast Walsh-Hadamard transform needs no matrix. */
void format_project(struct vector_format format, float *values) {
    size_t size = 1;
    while (size < format.input_dimension)
        size *= 2;
    double *sums = memory_allocate(size * sizeof(*sums));
    for (size_t i = 0; i < size; i++)
        sums[i] = i < format.input_dimension ? values[i] : 0;
    for (size_t half = 1; half < size; half *= 2) {
        for (size_t start = 0; start < size; start += 2 * half) {
            for (size_t i = start; i < start + half; i++) {
                double second = sums[i + half];
                sums[i + half] = sums[i] - second;
                sums[i] += second;
            }
        }
    }
    double scale = format_projection_at(format, 0, 0);
    for (size_t i = 0; i < format.dimension; i++)
        values[i] = (float)(sums[i] * scale);
    memory_release(sums);
}

/* Returns the range. */
static float round_to_bytes(const float *values, uint32_t count, char *bytes) {
    float range = 0;
    for (uint32_t i = 0; i < count; i++)
        range = fabsf(values[i]) > range ? fabsf(values[i]) : range;
    float scale = range == 0 ? 0 : INT8_MAX / range;
    for (uint32_t i = 0; i < count; i++) {
        double scaled = values[i] * scale;
        bytes[i] = (char)(int)(scaled + copysign(0.5, scaled));
    }
    return range;
}

bool format_quantize(struct vector_format format, float *values, struct buffer *out,
                     struct stored_vector *stored) {
    double squares = 0;
    for (uint32_t i = 0; i < format.dimension; i++)
        squares += (double)values[i] * values[i];
    float norm = squares == 0 ? 1 : (float)sqrt(squares);
    if (!isfinite(norm)) return false;
    for (uint32_t i = 0; i < format.dimension; i++)
        values[i] /= norm;

    size_t size = vector_size(format_shape(format));
    char *bytes = memset(buffer_reserve(out, size), 0, size);
    *stored = (struct stored_vector){bytes_of(bytes, size), {.norm = norm}};
    if (format.quantization == QUANTIZATION_NONE) memcpy(bytes, values, size);
    if (format.quantization == QUANTIZATION_Q8)
        stored->scales.range = round_to_bytes(values, format.dimension, bytes);
    for (uint32_t i = 0; format.quantization == QUANTIZATION_BINARY && i < format.dimension; i++)
        bytes[i / 8] = (char)(bytes[i / 8] | (values[i] > 0) << i % 8);
    return true;
}

float format_value_at(struct vector_format format, struct stored_vector stored, uint32_t at) {
    const char *bytes = stored.bytes.data;
    if (format.quantization == QUANTIZATION_BINARY) return bytes[at / 8] >> at % 8 & 1 ? 1 : -1;
    float value;
    if (format.quantization == QUANTIZATION_Q8)
        value = (float)(int8_t)bytes[at] * stored.scales.range / INT8_MAX;
    else
        memcpy(&value, bytes + at * sizeof(value), sizeof(value));
    value *= stored.scales.norm;
    return isnan(value) ? NAN : value; /* A dump may have one. Its sign depends on the CPU. */
}
