/* bit_operation.c: see bit_operation.h.
 *
 * The result is computed one cache line at a time in vector registers, so each byte of a source is
 * read once and each byte of the result is written once. */
#include "storages/record/bit_operation.h"

#include <stdlib.h>

/* Inlining with a constant operation removes the tests of it from the loops. */
#define SPECIALIZED static inline __attribute__((always_inline))

typedef uint64_t bit_vector __attribute__((vector_size(16)));

enum { LINE_SIZE = 64, LINE_VECTORS = LINE_SIZE / sizeof(bit_vector) };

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

/* The line at this offset. If the source ends earlier, it is a copy in `padded`. */
SPECIALIZED const char *line_of(struct bytes source, size_t at, char padded[LINE_SIZE]) {
    if (LIKELY(at + LINE_SIZE <= source.size)) return source.data + at;
    memset(padded, 0, LINE_SIZE);
    if (at < source.size) memcpy(padded, source.data + at, source.size - at);
    return padded;
}

static bit_vector vector_of(const char *line, size_t index) {
    bit_vector vector;
    memcpy(&vector, line + index * sizeof(vector), sizeof(vector));
    return vector;
}

SPECIALIZED void compute_line(enum bit_operation operation, struct operands operands, size_t at,
                              char result[LINE_SIZE]) {
    char padded[LINE_SIZE];
    struct partial_result partial[LINE_VECTORS];
    const char *line = line_of(operands.first, at, padded);
#pragma GCC unroll 4
    for (size_t i = 0; i < LINE_VECTORS; i++)
        partial[i] = (struct partial_result){.bits = vector_of(line, i)};
    for (uint32_t other = 0; other < operands.other_count; other++) {
        line = line_of(operands.others[other], at, padded);
#pragma GCC unroll 4
        for (size_t i = 0; i < LINE_VECTORS; i++)
            add_source(operation, &partial[i], vector_of(line, i));
        /* The remaining sources have ended too, and more zeros would change nothing. */
        if (operands.others[other].size <= at) break;
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < LINE_VECTORS; i++) {
        bit_vector vector = finish(operation, partial[i]);
        memcpy(result + i * sizeof(vector), &vector, sizeof(vector));
    }
}

SPECIALIZED void compute(enum bit_operation operation, struct operands operands, char *result,
                         size_t size) {
    size_t at = 0;
    for (; at + LINE_SIZE <= size; at += LINE_SIZE)
        compute_line(operation, operands, at, result + at);
    char last[LINE_SIZE];
    compute_line(operation, operands, at, last);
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
