/* bit_operation.c: see bit_operation.h.
 *
 * The result is computed in blocks that stay in the first-level cache while each source is added.
 */
#include "storages/record/bit_operation.h"

#include <stdlib.h>

/* Inlining with a constant operation removes the tests of it from the loops. */
#define SPECIALIZED static inline __attribute__((always_inline))

typedef uint64_t bit_vector __attribute__((vector_size(16)));

enum { BLOCK_VECTORS = 64, BLOCK_SIZE = BLOCK_VECTORS * sizeof(bit_vector) };

struct operands {
    struct bytes first;
    const struct bytes *others; /* the longest first */
    uint32_t other_count;
};

struct partial_result {
    bit_vector bits;  /* starts as the first source */
    bit_vector extra; /* DIFF1, ANDOR: set in another source. ONE: set in several sources. */
};

SPECIALIZED void add_source(enum bit_operation operation, struct partial_result *partial,
                            bit_vector source) {
    if (operation == BIT_ONE) partial->extra |= partial->bits & source;
    if (operation == BIT_DIFF1 || operation == BIT_ANDOR) partial->extra |= source;
    if (operation == BIT_OR || operation == BIT_ONE) partial->bits |= source;
    if (operation == BIT_AND) partial->bits &= source;
    if (operation == BIT_XOR) partial->bits ^= source;
    if (operation == BIT_DIFF) partial->bits &= ~source;
}

SPECIALIZED bit_vector finish(enum bit_operation operation, struct partial_result partial) {
    if (operation == BIT_NOT) return ~partial.bits;
    if (operation == BIT_DIFF1) return ~partial.bits & partial.extra;
    if (operation == BIT_ANDOR) return partial.bits & partial.extra;
    if (operation == BIT_ONE) return partial.bits & ~partial.extra;
    return partial.bits;
}

/* The `size` bytes at this offset. If the source ends earlier, they are a copy in `padded`. */
static const char *block_of(struct bytes source, size_t at, size_t size, char *padded) {
    if (LIKELY(at + size <= source.size)) return source.data + at;
    memset(padded, 0, size);
    if (at < source.size) memcpy(padded, source.data + at, source.size - at);
    return padded;
}

static bit_vector vector_of(const char *block, size_t index) {
    bit_vector vector;
    memcpy(&vector, block + index * sizeof(vector), sizeof(vector));
    return vector;
}

SPECIALIZED void compute_block(enum bit_operation operation, struct operands operands, size_t at,
                               size_t vectors, char *result) {
    size_t size = vectors * sizeof(bit_vector);
    char padded[BLOCK_SIZE];
    bit_vector extra[BLOCK_VECTORS] = {0};
    const char *bits = block_of(operands.first, at, size, result);
    for (uint32_t other = 0; other < operands.other_count; other++) {
        const char *block = block_of(operands.others[other], at, size, padded);
#pragma GCC unroll 4
        for (size_t i = 0; i < vectors; i++) {
            struct partial_result partial = {vector_of(bits, i), extra[i]};
            add_source(operation, &partial, vector_of(block, i));
            memcpy(result + i * sizeof(bit_vector), &partial.bits, sizeof(bit_vector));
            extra[i] = partial.extra;
        }
        bits = result;
        /* The remaining sources have ended too, and more zeros would change nothing. */
        if (operands.others[other].size <= at) break;
    }
    bool is_final = operation == BIT_AND || operation == BIT_OR || operation == BIT_XOR;
    if (is_final && bits == result) return;
    for (size_t i = 0; i < vectors; i++) {
        bit_vector vector =
            finish(operation, (struct partial_result){vector_of(bits, i), extra[i]});
        memcpy(result + i * sizeof(vector), &vector, sizeof(vector));
    }
}

SPECIALIZED void compute(enum bit_operation operation, struct operands operands, char *result,
                         size_t size) {
    size_t at = 0;
    for (; at + BLOCK_SIZE <= size; at += BLOCK_SIZE)
        compute_block(operation, operands, at, BLOCK_VECTORS, result + at);
    char last[BLOCK_SIZE];
    compute_block(operation, operands, at, (size - at) / sizeof(bit_vector) + 1, last);
    memcpy(result + at, last, size - at);
}

static int longest_first(const void *left, const void *right) {
    const struct bytes *a = left, *b = right;
    return (a->size < b->size) - (a->size > b->size);
}

void bit_operation_compute(enum bit_operation operation, struct bytes *sources, uint32_t count,
                           char *result, size_t size) {
    struct operands operands = {sources[0], sources + 1, count - 1};
    qsort(sources + 1, count - 1, sizeof(*sources), longest_first);
    if (operation == BIT_AND) compute(BIT_AND, operands, result, size);
    if (operation == BIT_OR) compute(BIT_OR, operands, result, size);
    if (operation == BIT_XOR) compute(BIT_XOR, operands, result, size);
    if (operation == BIT_NOT) compute(BIT_NOT, operands, result, size);
    if (operation == BIT_DIFF) compute(BIT_DIFF, operands, result, size);
    if (operation == BIT_DIFF1) compute(BIT_DIFF1, operands, result, size);
    if (operation == BIT_ANDOR) compute(BIT_ANDOR, operands, result, size);
    if (operation == BIT_ONE) compute(BIT_ONE, operands, result, size);
}
