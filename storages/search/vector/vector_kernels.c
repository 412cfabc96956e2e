/* vector_kernels.c: the sums over two vectors, compiled once for each instruction set.
 *
 * Element i is added to sum i % 32, and the sums are then added in a fixed order. The compiler may
 * not reorder floating-point operations, but it can put independent sums into vector registers of
 * any width. So every table gives the same bits. This relies on -ffp-contract=off. */
#include "storages/search/vector/vector_internal.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

#define SPECIALIZED static inline __attribute__((always_inline))

enum { SUMS = 32 };

/* Converts SUMS elements of FLOAT16. */
typedef void half_converter(float *out, const char *halves);

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are types and attributes. */

/* The unrolling applies to the vectorized loop, and keeps the sums in registers. */
#define DEFINE_SUM_STEPS(number, element_at)                                                       \
    SPECIALIZED void add_##number##s(number *sums, size_t count, const char *a, const char *b,     \
                                     enum vector_type type, bool is_product) {                     \
        _Pragma("GCC unroll 16") for (size_t i = 0; i < count; i++) {                              \
            number x = element_at(type, a, i), y = element_at(type, b, i);                         \
            sums[i] += is_product ? x * y : (x - y) * (x - y);                                     \
        }                                                                                          \
    }                                                                                              \
    SPECIALIZED double total_of_##number##s(number *sums) {                                        \
        for (size_t i = 0; i < 8; i++)                                                             \
            sums[i] = (sums[i] + sums[i + 8]) + (sums[i + 16] + sums[i + 24]);                     \
        for (size_t i = 0; i < 4; i++)                                                             \
            sums[i] += sums[i + 4];                                                                \
        return (sums[0] + sums[2]) + (sums[1] + sums[3]);                                          \
    }
DEFINE_SUM_STEPS(float, vector_float_at)
DEFINE_SUM_STEPS(double, vector_double_at)

SPECIALIZED double sum_floats(const char *a, const char *b, size_t dimension, enum vector_type type,
                              bool is_product, half_converter *convert) {
    float sums[SUMS] = {0};
    size_t step = SUMS * vector_element_size(type);
    for (; dimension >= SUMS; dimension -= SUMS, a += step, b += step) {
        if (type == VECTOR_FLOAT16 && convert != NULL) {
            float x[SUMS], y[SUMS];
            convert(x, a);
            convert(y, b);
            add_floats(sums, SUMS, (const char *)x, (const char *)y, VECTOR_FLOAT32, is_product);
        } else {
            add_floats(sums, SUMS, a, b, type, is_product);
        }
    }
    add_floats(sums, dimension, a, b, type, is_product);
    return total_of_floats(sums);
}

SPECIALIZED double sum_doubles(const char *a, const char *b, size_t dimension, bool is_product) {
    double sums[SUMS] = {0};
    for (; dimension >= SUMS; dimension -= SUMS, a += sizeof(sums), b += sizeof(sums))
        add_doubles(sums, SUMS, a, b, VECTOR_FLOAT64, is_product);
    add_doubles(sums, dimension, a, b, VECTOR_FLOAT64, is_product);
    return total_of_doubles(sums);
}

_Static_assert(255 * 255 * (int64_t)VECTOR_DIMENSION_MAX <= INT32_MAX, "integer sums fit");
_Static_assert(128 * 128 * (int64_t)VECTOR_SET_DIMENSION_MAX <= INT32_MAX, "products of INT8 fit");

SPECIALIZED int32_t integer_term(const char *a, const char *b, size_t at, enum vector_type type,
                                 bool is_product) {
    int16_t x = vector_integer_at(type, a, at), y = vector_integer_at(type, b, at);
    int16_t difference = (int16_t)(x - y);
    return is_product ? x * y : difference * difference;
}

/* Integer sums are exact in any order, so the compiler splits this one itself. */
SPECIALIZED double sum_integers(const char *a, const char *b, size_t dimension,
                                enum vector_type type, bool is_product) {
    int32_t sum = 0;
    size_t whole = dimension / SUMS * SUMS;
    for (size_t i = 0; i < whole; i++)
        sum += integer_term(a, b, i, type, is_product);
    for (size_t i = whole; i < dimension; i++)
        sum += integer_term(a, b, i, type, is_product);
    return sum;
}

SPECIALIZED double sum_terms(const char *a, const char *b, size_t dimension, enum vector_type type,
                             bool is_product, half_converter *convert) {
    if (type == VECTOR_FLOAT64) return sum_doubles(a, b, dimension, is_product);
    if (type == VECTOR_INT8 || type == VECTOR_UINT8)
        return sum_integers(a, b, dimension, type, is_product);
    return sum_floats(a, b, dimension, type, is_product, convert);
}

SPECIALIZED double count_differing_bits(const char *a, const char *b, size_t size) {
    int count = 0;
    for (size_t i = 0; i < size; i += sizeof(uint64_t))
        count += __builtin_popcountll(load_u64(a + i) ^ load_u64(b + i));
    return count;
}

#define FOR_EACH_TYPE(apply, ...)                                                                  \
    apply(FLOAT32, __VA_ARGS__) apply(FLOAT64, __VA_ARGS__) apply(BFLOAT16, __VA_ARGS__)           \
        apply(FLOAT16, __VA_ARGS__) apply(INT8, __VA_ARGS__) apply(UINT8, __VA_ARGS__)

#define DEFINE_KERNELS(type, set, attributes, convert, byte_product)                               \
    static attributes double set##_distance_##type(const char *a, const char *b, size_t count) {   \
        return sum_terms(a, b, count, VECTOR_##type, false, convert);                              \
    }                                                                                              \
    static attributes double set##_product_##type(const char *a, const char *b, size_t count) {    \
        vector_kernel *own = VECTOR_##type == VECTOR_INT8 ? (byte_product) : NULL;                 \
        return own != NULL ? own(a, b, count)                                                      \
                           : sum_terms(a, b, count, VECTOR_##type, true, convert);                 \
    }

/* NOLINTEND(bugprone-macro-parentheses) */

#define KERNEL_ROW(type, set) [VECTOR_##type] = {set##_distance_##type, set##_product_##type},

#ifdef __aarch64__
/* Every arm64 processor has an instruction for this. Its result is exact. */
static inline void convert_natively(float *out, const char *halves) {
    __fp16 elements[SUMS];
    memcpy(elements, halves, sizeof(elements));
    for (size_t i = 0; i < SUMS; i++)
        out[i] = elements[i];
}

FOR_EACH_TYPE(DEFINE_KERNELS, baseline, , convert_natively, NULL)
#else
FOR_EACH_TYPE(DEFINE_KERNELS, baseline, , NULL, NULL)
#endif

static double baseline_bits(const char *a, const char *b, size_t size) {
    return count_differing_bits(a, b, size);
}

const struct vector_kernels vector_kernels_baseline = {{FOR_EACH_TYPE(KERNEL_ROW, baseline)},
                                                       baseline_bits};

#ifdef __x86_64__

#define WITH_AVX2 __attribute__((target("avx2,f16c")))

/* The compiler does not find this instruction itself. Its result is exact. */
static inline WITH_AVX2 void convert_with_f16c(float *out, const char *halves) {
#pragma GCC unroll 4
    for (size_t i = 0; i < SUMS; i += 8)
        _mm256_storeu_ps(out + i, _mm256_cvtph_ps(_mm_loadu_si128((const void *)(halves + 2 * i))));
}

/* Adds the products of 16 bytes to 8 sums. The compiler does not find this instruction either. */
static inline WITH_AVX2 void add_byte_products(int32_t *sums, const char *a, const char *b) {
    int32_t pairs[8];
    _mm256_storeu_si256((void *)pairs,
                        _mm256_madd_epi16(_mm256_cvtepi8_epi16(_mm_loadu_si128((const void *)a)),
                                          _mm256_cvtepi8_epi16(_mm_loadu_si128((const void *)b))));
    for (size_t i = 0; i < COUNT_OF(pairs); i++)
        sums[i] += pairs[i];
}

static inline WITH_AVX2 double byte_product_with_avx2(const char *a, const char *b, size_t count) {
    int32_t sums[8] = {0}, sum = 0;
    for (; count >= SUMS; count -= SUMS, a += SUMS, b += SUMS) {
        add_byte_products(sums, a, b);
        add_byte_products(sums, a + SUMS / 2, b + SUMS / 2);
    }
    for (size_t i = 0; i < COUNT_OF(sums); i++)
        sum += sums[i];
    return sum + sum_integers(a, b, count, VECTOR_INT8, true);
}

FOR_EACH_TYPE(DEFINE_KERNELS, avx2, WITH_AVX2, convert_with_f16c, byte_product_with_avx2)

static WITH_AVX2 double avx2_bits(const char *a, const char *b, size_t size) {
    return count_differing_bits(a, b, size);
}

const struct vector_kernels *vector_kernels_avx2(void) {
    static const struct vector_kernels kernels = {{FOR_EACH_TYPE(KERNEL_ROW, avx2)}, avx2_bits};
    return &kernels;
}

#else

const struct vector_kernels *vector_kernels_avx2(void) {
    return NULL;
}

#endif
