/* sample_block.c: see sample_block.h. */
#include "storages/time_series/sample_block.h"

#include "base/memory.h"

enum { WORD_BITS = 64, LEADING_BITS = 5, LENGTH_BITS = 6, FIRST_ZEROS = 32 };

/* By the number of ones in the prefix of a time. */
static const uint8_t change_bits[] = {0, 5, 8, 11, 15, 32, 64};
enum { ONES_MAX = COUNT_OF(change_bits) - 1 };

static uint64_t low_bits(uint64_t value, unsigned count) {
    return count == WORD_BITS ? value : value & ((UINT64_C(1) << count) - 1);
}

static uint64_t sign_extended(uint64_t value, unsigned count) {
    if (count == 0) return 0;
    uint64_t sign = UINT64_C(1) << (count - 1);
    return (low_bits(value, count) ^ sign) - sign;
}

/* 0 before the first window. A corrupt one is refused where it is read. */
static unsigned window_bits(const struct sample_coder *coder) {
    return WORD_BITS - coder->leading_zeros - coder->trailing_zeros;
}

struct sample_coder sample_coder_of(bool is_plain, struct sample first) {
    return (struct sample_coder){.last = first,
                                 .leading_zeros = FIRST_ZEROS,
                                 .trailing_zeros = FIRST_ZEROS,
                                 .is_plain = is_plain};
}

/* --- encoding --------------------------------------------------------------------------------- */

struct bit_field {
    uint64_t value;
    unsigned bits;
};

struct code {
    struct bit_field time_prefix, time, value_prefix, value;
};

static void encode_time(struct sample_coder *coder, int64_t time, struct code *code) {
    uint64_t distance = (uint64_t)(time - coder->last.time), change = distance - coder->distance;
    unsigned ones = 0;
    while (sign_extended(change, change_bits[ones]) != change)
        ones++;
    code->time_prefix = (struct bit_field){(1U << ones) - 1, ones + (ones < ONES_MAX)};
    code->time = (struct bit_field){low_bits(change, change_bits[ones]), change_bits[ones]};
    coder->distance = distance;
}

static void encode_value(struct sample_coder *coder, double value, struct code *code) {
    enum { LEADING_MAX = (1 << LEADING_BITS) - 1, WINDOW_COST = LEADING_BITS + LENGTH_BITS };
    uint64_t change = load_u64(&value) ^ load_u64(&coder->last.value);
    code->value_prefix = (struct bit_field){0, 1};
    if (change == 0) return;
    unsigned leading = (unsigned)__builtin_clzll(change);
    unsigned trailing = (unsigned)__builtin_ctzll(change);
    if (leading > LEADING_MAX) leading = LEADING_MAX;
    unsigned length = WORD_BITS - leading - trailing;
    code->value_prefix = (struct bit_field){1, 2};
    if (leading < coder->leading_zeros || trailing < coder->trailing_zeros ||
        window_bits(coder) > length + WINDOW_COST) {
        uint64_t window = leading | (length - 1) << LEADING_BITS;
        code->value_prefix = (struct bit_field){3 | window << 2, 2 + WINDOW_COST};
        coder->leading_zeros = (uint8_t)leading;
        coder->trailing_zeros = (uint8_t)trailing;
    }
    code->value = (struct bit_field){change >> coder->trailing_zeros, window_bits(coder)};
}

static struct code encode(struct sample_coder *coder, struct sample sample) {
    struct code code = {0};
    if (coder->is_plain) {
        code.time = (struct bit_field){(uint64_t)sample.time, WORD_BITS};
        code.value = (struct bit_field){load_u64(&sample.value), WORD_BITS};
    } else {
        encode_time(coder, sample.time, &code);
        encode_value(coder, sample.value, &code);
    }
    coder->last = sample;
    coder->bits +=
        code.time_prefix.bits + code.time.bits + code.value_prefix.bits + code.value.bits;
    return code;
}

/* Returns the position after the field. */
static inline uint32_t put_bits(char *data, uint32_t at, struct bit_field field) {
    if (field.bits == 0) return at;
    char *word = data + at / WORD_BITS * sizeof(uint64_t);
    unsigned shift = at % WORD_BITS;
    store_u64(word, (shift == 0 ? 0 : load_u64(word)) | field.value << shift);
    if (shift + field.bits > WORD_BITS)
        store_u64(word + sizeof(uint64_t), field.value >> (WORD_BITS - shift));
    return at + field.bits;
}

static size_t bytes_of_bits(uint32_t bits) {
    return (bits + WORD_BITS - 1) / WORD_BITS * sizeof(uint64_t);
}

static size_t size_for(uint32_t bits) {
    return memory_round_up(sizeof(struct sample_block) + bytes_of_bits(bits));
}

bool sample_block_append(struct sample_block **block, struct sample sample, uint32_t bytes_max) {
    struct sample_coder coder = (*block)->coder;
    uint32_t at = coder.bits;
    sample.value = canonical_value(sample.value);
    struct code code = encode(&coder, sample);
    if ((*block)->count == BLOCK_SAMPLES_MAX || bytes_of_bits(coder.bits) > bytes_max) return false;
    if (bytes_of_bits(coder.bits) != bytes_of_bits(at) && size_for(coder.bits) != size_for(at))
        *block = memory_resize(*block, size_for(coder.bits));
    char *data = (*block)->data;
    at = put_bits(data, put_bits(data, at, code.time_prefix), code.time);
    (void)put_bits(data, put_bits(data, at, code.value_prefix), code.value);
    (*block)->coder = coder;
    (*block)->count++;
    return true;
}

struct sample_block *sample_block_create(bool is_plain, struct sample first) {
    first.value = canonical_value(first.value);
    struct sample_block *block = memory_allocate(size_for(0));
    *block = (struct sample_block){
        .first = first, .coder = sample_coder_of(is_plain, first), .count = !is_plain};
    if (is_plain) CHECK(sample_block_append(&block, first, BLOCK_BYTES_MAX));
    return block;
}

struct sample_block *sample_block_copy(const struct sample_block *block) {
    struct sample_block *copy = memory_allocate(sample_block_size(block));
    memcpy(copy, block, sizeof(*block) + bytes_of_bits(block->coder.bits));
    copy->place = 0;
    return copy;
}

struct bytes sample_block_data(const struct sample_block *block) {
    return bytes_of(block->data, bytes_of_bits(block->coder.bits));
}

size_t sample_block_size(const struct sample_block *block) {
    return size_for(block->coder.bits);
}

/* --- decoding --------------------------------------------------------------------------------- */

/* The next 64 bits. Those beyond the last whole word are zero. */
static inline uint64_t peek_bits(struct bytes data, uint32_t at) {
    const size_t word = sizeof(uint64_t), offset = at / WORD_BITS * word;
    unsigned shift = at % WORD_BITS;
    uint64_t low = offset + word <= data.size ? load_u64(data.data + offset) : 0;
    uint64_t high = offset + 2 * word <= data.size ? load_u64(data.data + offset + word) : 0;
    return shift == 0 ? low : low >> shift | high << (WORD_BITS - shift);
}

static inline uint64_t take_bits(struct sample_coder *coder, struct bytes data, unsigned count) {
    if (count == 0) return 0;
    coder->bits += count;
    return low_bits(peek_bits(data, coder->bits - count), count);
}

static inline uint64_t decode_time(struct sample_coder *coder, struct bytes data) {
    unsigned ones = (unsigned)__builtin_ctzll(~peek_bits(data, coder->bits) | 1U << ONES_MAX);
    coder->bits += ones + (ones < ONES_MAX);
    coder->distance += sign_extended(take_bits(coder, data, change_bits[ones]), change_bits[ones]);
    return (uint64_t)coder->last.time + coder->distance;
}

static inline bool decode_value(struct sample_coder *coder, struct bytes data, uint64_t *value) {
    uint64_t prefix = peek_bits(data, coder->bits);
    *value = load_u64(&coder->last.value);
    coder->bits += 1 + (unsigned)(prefix & 1);
    if ((prefix & 1) == 0) return true;
    if ((prefix & 2) != 0) {
        uint64_t leading = low_bits(prefix >> 2, LEADING_BITS);
        uint64_t length = 1 + low_bits(prefix >> (2 + LEADING_BITS), LENGTH_BITS);
        if (leading + length > WORD_BITS) return false;
        coder->bits += LEADING_BITS + LENGTH_BITS;
        coder->leading_zeros = (uint8_t)leading;
        coder->trailing_zeros = (uint8_t)(WORD_BITS - leading - length);
    }
    *value ^= take_bits(coder, data, window_bits(coder)) << coder->trailing_zeros;
    return true;
}

bool sample_decode(struct sample_coder *coder, struct bytes data) {
    uint64_t time = coder->is_plain ? take_bits(coder, data, WORD_BITS) : decode_time(coder, data);
    uint64_t value;
    if (coder->is_plain)
        value = take_bits(coder, data, WORD_BITS);
    else if (!decode_value(coder, data, &value))
        return false;
    coder->last.time = (int64_t)time;
    store_u64(&coder->last.value, value);
    return bytes_of_bits(coder->bits) <= data.size;
}

enum { REPEAT_BITS = 2 };

static uint64_t at_most(uint64_t value, uint64_t max) {
    return value < max ? value : max;
}

static uint32_t count_repeats(const struct sample_coder *coder, struct bytes data, uint64_t max) {
    max = at_most(max, (data.size / sizeof(uint64_t) * WORD_BITS - coder->bits) / REPEAT_BITS);
    max = at_most(max, (uint64_t)(INT64_MAX - coder->last.time) / coder->distance);
    for (uint32_t zeros = 0; zeros < max * REPEAT_BITS; zeros += WORD_BITS) {
        uint64_t word = peek_bits(data, coder->bits + zeros);
        if (word != 0) max = at_most(max, (zeros + (unsigned)__builtin_ctzll(word)) / REPEAT_BITS);
    }
    return (uint32_t)max;
}

static void skip_repeats(struct sample_coder *coder, uint32_t count) {
    coder->bits += count * REPEAT_BITS;
    coder->last.time += (int64_t)(count * coder->distance);
}

uint32_t sample_block_append_repeats(struct sample_block **block, struct sample_coder *coder,
                                     struct bytes data, uint64_t count_max) {
    if ((*block)->count == 1) return 0; /* It has no distance yet. */
    uint32_t from = (*block)->coder.bits;
    count_max = at_most(count_max, BLOCK_SAMPLES_MAX - (*block)->count);
    count_max = at_most(count_max, (BLOCK_BYTES_MAX * 8 - from) / REPEAT_BITS);
    uint32_t count = count_repeats(coder, data, count_max), to = from + count * REPEAT_BITS;
    if (size_for(to) != size_for(from)) *block = memory_resize(*block, size_for(to));
    memset((*block)->data + bytes_of_bits(from), 0, bytes_of_bits(to) - bytes_of_bits(from));
    (*block)->count += count;
    skip_repeats(&(*block)->coder, count);
    skip_repeats(coder, count);
    return count;
}

uint32_t sample_block_decode(const struct sample_block *block, int64_t until,
                             struct sample out[static BLOCK_SAMPLES_MAX]) {
    struct sample_coder coder = sample_coder_of(block->coder.is_plain, block->first);
    struct bytes data = sample_block_data(block);
    for (uint32_t i = 0; i < block->count; i++) {
        if (i > 0 || coder.is_plain) CHECK(sample_decode(&coder, data));
        if (coder.last.time > until) return i;
        out[i] = coder.last;
    }
    return block->count;
}
