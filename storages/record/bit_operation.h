/* bit_operation.h: the computation of BITOP, on strings of any sizes. */
#pragma once

#include "base/bytes.h"

/* With the sources X, Y1, Y2 and so on, the newer operations set the bits that are
 *     DIFF    in X and in no Y       DIFF1   in some Y and not in X
 *     ANDOR   in X and in some Y     ONE     in exactly one source */
enum bit_operation { BIT_AND, BIT_OR, BIT_XOR, BIT_NOT, BIT_DIFF, BIT_DIFF1, BIT_ANDOR, BIT_ONE };

/* Writes `size` bytes, the size of the longest source. Shorter sources are padded with zeros.
 * Requires at least one source, and reorders those after the first. */
void bit_operation_compute(enum bit_operation operation, struct bytes *sources, uint32_t count,
                           char *result, size_t size);
