/* vector.c: see vector.h.
 *
 * COSINE divides by both norms instead of storing normalized vectors. So a stored vector can be
 * compared with a new value, and its distance from itself is exactly 0. */
#include "storages/search/vector/vector_internal.h"

#include <math.h>

#include "base/memory.h"

const char *vector_type_name(enum vector_type type) {
    static const char *const names[VECTOR_TYPES] = {"FLOAT32", "FLOAT64", "BFLOAT16",
                                                    "FLOAT16", "INT8",    "UINT8"};
    return names[type];
}

const char *vector_metric_name(enum vector_metric metric) {
    static const char *const names[VECTOR_METRICS] = {"L2", "IP", "COSINE"};
    return names[metric];
}

size_t vector_size(struct vector_shape shape) {
    return shape.dimension * vector_element_size(shape.type);
}

/* --- elements --------------------------------------------------------------------------------- */

/* Rounds once, to the nearest value of a 16-bit format, and a tie to even. */
static bool append_half(double number, int fraction_bits, struct buffer *out) {
    int exponent_bits = 15 - fraction_bits, lowest = 2 - (1 << (exponent_bits - 1));
    int exponent = (int)(load_u64(&number) >> 52 & 0x7ff) - 1023;
    if (exponent < lowest) exponent = lowest;
    /* The leading bit of the significand, and a carry from rounding, add to the exponent. */
    uint32_t significand = (uint32_t)lrint(ldexp(fabs(number), fraction_bits - exponent));
    uint32_t magnitude = ((uint32_t)(exponent - lowest) << fraction_bits) + significand;
    if (magnitude >> fraction_bits >= (1u << exponent_bits) - 1) return false;
    uint16_t half = (uint16_t)(magnitude | (signbit(number) ? 0x8000 : 0));
    buffer_append(out, &half, sizeof(half));
    return true;
}

static bool append_integer(double number, int lowest, struct buffer *out) {
    if (number < lowest || number > lowest + UINT8_MAX || (int)number != number) return false;
    buffer_append_byte(out, (char)(int)number);
    return true;
}

bool vector_append_element(enum vector_type type, double number, struct buffer *out) {
    static const double rounds_to_infinite_float = 0x1.ffffffp127;
    if (!isfinite(number)) return false;
    switch (type) {
    case VECTOR_FLOAT32:
        if (fabs(number) >= rounds_to_infinite_float) return false;
        buffer_append(out, &(float){(float)number}, sizeof(float));
        return true;
    case VECTOR_FLOAT64:
        buffer_append(out, &number, sizeof(number));
        return true;
    case VECTOR_BFLOAT16:
        return append_half(number, 7, out);
    case VECTOR_FLOAT16:
        return append_half(number, 10, out);
    default:
        return append_integer(number, type == VECTOR_INT8 ? INT8_MIN : 0, out);
    }
}

/* --- distances -------------------------------------------------------------------------------- */

/* NaN if an element is. */
static double largest_magnitude(struct vector_shape shape, const char *vector) {
    double largest = 0;
    for (size_t i = 0; i < shape.dimension; i++) {
        double magnitude = fabs(vector_double_at(shape.type, vector, i));
        if (magnitude > largest || isnan(magnitude)) largest = magnitude;
    }
    return largest;
}

double vector_squared_norm(struct vector_shape shape, const char *vector) {
    double norm = vector_kernels_baseline.of[shape.type].product(vector, vector, shape.dimension);
    if (norm > 0x1p-80 && norm < 0x1p100) return norm;
    return largest_magnitude(shape, vector) == 0 ? 0 : -1;
}

/* For vectors with very large or very small elements. Neither is a zero vector. */
static double scaled_cosine(struct vector_shape shape, const char *a, const char *b) {
    double scale_a = largest_magnitude(shape, a), scale_b = largest_magnitude(shape, b);
    double product = 0, norm_a = 0, norm_b = 0;
    for (size_t i = 0; i < shape.dimension; i++) {
        double x = vector_double_at(shape.type, a, i) / scale_a;
        double y = vector_double_at(shape.type, b, i) / scale_b;
        product += x * y;
        norm_a += x * x;
        norm_b += y * y;
    }
    return product / sqrt(norm_a * norm_b);
}

static double cosine_of(const struct vector_probe *probe, const char *vector, double squared_norm) {
    if (squared_norm == 0 || probe->squared_norm == 0) return 0;
    double cosine = UNLIKELY(squared_norm < 0 || probe->squared_norm < 0)
                        ? scaled_cosine(probe->shape, vector, probe->vector)
                        : probe->kernel(vector, probe->vector, probe->shape.dimension) /
                              sqrt(squared_norm * probe->squared_norm);
    return cosine > 1 ? 1 : cosine < -1 ? -1 : cosine;
}

double vector_probe_distance(const struct vector_probe *probe, const char *vector,
                             double squared_norm) {
    double result = probe->shape.metric == VECTOR_COSINE
                        ? cosine_of(probe, vector, squared_norm)
                        : probe->kernel(vector, probe->vector, probe->shape.dimension);
    if (UNLIKELY(isnan(result))) return NAN; /* Its sign and payload depend on the instructions. */
    enum vector_metric metric = probe->shape.metric;
    return metric == VECTOR_L2 || metric == VECTOR_HAMMING ? result : 1 - result;
}

vector_kernel *vector_kernel_for(const struct vector_kernels *kernels, struct vector_shape shape) {
    if (kernels == NULL) kernels = &vector_kernels_baseline;
    if (shape.metric == VECTOR_HAMMING) return kernels->differing_bits;
    return shape.metric == VECTOR_L2 ? kernels->of[shape.type].squared_distance
                                     : kernels->of[shape.type].product;
}

struct vector_probe *vector_probe_create(const struct vector_kernels *kernels,
                                         struct vector_shape shape, struct bytes vector) {
    CHECK(vector.size == vector_size(shape));
    struct vector_probe *probe = memory_allocate(sizeof(*probe) + vector.size);
    probe->kernel = vector_kernel_for(kernels, shape);
    probe->shape = shape;
    probe->squared_norm =
        shape.metric == VECTOR_COSINE ? vector_squared_norm(shape, vector.data) : 0;
    probe->vector = memcpy(probe + 1, vector.data, vector.size);
    return probe;
}

void vector_probe_destroy(struct vector_probe *probe) {
    memory_release(probe);
}
