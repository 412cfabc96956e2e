/* sample_block.h: a short run of samples, encoded like a chunk of the module RedisTimeSeries.
 *
 * A plain block has 64 bits for each time and each value. A compressed one uses Gorilla's encoding
 * (Pelkonen et al. 2015), lowest bit first, from its second sample on:
 *
 *     time    0 to 6 ones, a zero unless there are 6, and the signed change of the distance to the
 *             previous time in 0, 5, 8, 11, 15, 32 or 64 bits
 *     value   xor the previous one: 0 if equal; 1 0 and the bits of the last window; or 1 1, and a
 *             new window: 5 bits of leading zeros, 6 bits of length - 1, and its bits
 *
 * A block's bytes depend only on its samples. */
#pragma once

#include <math.h>

#include "base/bytes.h"

enum { BLOCK_SAMPLES_MAX = 512, BLOCK_BYTES_MAX = 4096 };

struct sample {
    int64_t time; /* not negative */
    double value;
};

/* Processors disagree on the sign of a computed NaN, so only one NaN is ever stored. */
static inline double canonical_value(double value) {
    return isnan(value) ? (double)NAN : value;
}

/* The last sample that was encoded or decoded, and what the next one refers to. */
struct sample_coder {
    struct sample last;
    uint64_t distance;
    uint32_t bits; /* that are in use */
    uint8_t leading_zeros, trailing_zeros;
    bool is_plain;
};

struct sample_block {
    struct sample first;
    struct sample_coder coder;
    uint32_t place; /* block_view.h */
    uint32_t count; /* at least 1 */
    char data[];    /* whole 64-bit words; the unused bits are zero */
};

struct sample_coder sample_coder_of(bool is_plain, struct sample first);

/* The caller releases it with memory_release(). */
struct sample_block *sample_block_create(bool is_plain, struct sample first);
struct sample_block *sample_block_copy(const struct sample_block *block);
/* Requires a later time than the last one. Returns false, without a change, if the block would
 * exceed BLOCK_SAMPLES_MAX or `bytes_max`. The block may move. */
bool sample_block_append(struct sample_block **block, struct sample sample,
                         uint32_t bytes_max) MUST_USE;
struct bytes sample_block_data(const struct sample_block *block);
/* The size of its allocation. */
size_t sample_block_size(const struct sample_block *block);
/* Decodes the samples up to the time `until`, and returns their number. */
uint32_t sample_block_decode(const struct sample_block *block, int64_t until,
                             struct sample out[static BLOCK_SAMPLES_MAX]);

/* Reads the next sample into coder->last, from bytes that need not be trusted. Returns false if
 * they end too early or are invalid. The caller checks the order of the times. */
bool sample_decode(struct sample_coder *coder, struct bytes data) MUST_USE;

/* A *repeat* has the value and the distance of the sample before it, and takes two zero bits. This
 * is a cheap test for whether several may follow. */
static inline bool sample_run_follows(const struct sample_coder *coder, struct bytes data) {
    size_t next = coder->bits / 8 + 1;
    return !coder->is_plain && next < data.size && data.data[next] == 0;
}
/* Decodes and appends the next repeats at once, as far as they fit, and returns their number. The
 * block must be compressed and end with coder->last. It may move. */
uint32_t sample_block_append_repeats(struct sample_block **block, struct sample_coder *coder,
                                     struct bytes data, uint64_t count_max);
