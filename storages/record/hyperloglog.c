/* hyperloglog.c: see hyperloglog.h. */
#include "storages/record/hyperloglog.h"

#include "base/murmur.h"

#include <math.h>

enum {
    FORM_AT = 4,
    COUNT_AT = 8,
    HEAD_SIZE = 16,
    FORM_DENSE = 0,
    FORM_SPARSE = 1,
    REGISTER_BITS = 6,
    REGISTER_MAX = (1 << REGISTER_BITS) - 1,
    INDEX_BITS = 14,
    HASH_BITS = 64 - INDEX_BITS, /* of an element's hash, that are left for the row of zeros */
    DENSE_SIZE = HEAD_SIZE + HYPERLOGLOG_REGISTERS * REGISTER_BITS / 8,
    /* Of one run. */
    SHORT_ZEROS_MAX = 64,
    VALUE_MAX = 32,
    VALUES_MAX = 4,
};
_Static_assert(1 << INDEX_BITS == HYPERLOGLOG_REGISTERS, "an index for each register");
#define COUNT_IS_OUTDATED (UINT64_C(1) << 63)

bool hyperloglog_is_one(struct bytes value) {
    if (value.size < HEAD_SIZE || memcmp(value.data, "HYLL", 4) != 0) return false;
    uint8_t form = (uint8_t)value.data[FORM_AT];
    return form == FORM_SPARSE || (form == FORM_DENSE && value.size == DENSE_SIZE);
}

bool hyperloglog_is_sparse(struct bytes value) {
    return value.data[FORM_AT] == FORM_SPARSE;
}

bool hyperloglog_stored_count(struct bytes value, uint64_t *count) {
    *count = load_u64(value.data + COUNT_AT);
    return (*count & COUNT_IS_OUTDATED) == 0;
}

void hyperloglog_store_count(char *value, uint64_t count) {
    store_u64(value + COUNT_AT, count);
}

void hyperloglog_outdate_count(char *value) {
    store_u64(value + COUNT_AT, load_u64(value + COUNT_AT) | COUNT_IS_OUTDATED);
}

/* --- elements -------------------------------------------------------------------------------- */

/* The register of an element, and the value that it has at least once the element is added. */
struct mark {
    uint32_t index;
    uint8_t value;
};

static struct mark mark_of(struct bytes element) {
    uint64_t hash = murmur_64a(element, 0xadc83b19u);             /* Redis's seed */
    uint64_t row = hash >> INDEX_BITS | UINT64_C(1) << HASH_BITS; /* it ends somewhere */
    return (struct mark){hash & (HYPERLOGLOG_REGISTERS - 1), (uint8_t)(__builtin_ctzll(row) + 1)};
}

enum hyperloglog_outcome hyperloglog_add(struct buffer *value, struct bytes element,
                                         uint64_t sparse_size_max) {
    struct mark mark = mark_of(element);
    return hyperloglog_raise(value, mark.index, mark.value, sparse_size_max);
}

/* --- dense registers ------------------------------------------------------------------------- */

/* The last register ends with the last byte, so a pair of bytes ends with a register's last bit. */
static unsigned dense_last_bit(uint32_t index) {
    return HEAD_SIZE * 8 + index * REGISTER_BITS + REGISTER_BITS - 1;
}

static unsigned dense_shift(uint32_t index) {
    return dense_last_bit(index) % 8 + 9 - REGISTER_BITS;
}

static unsigned dense_get(const char *value, uint32_t index) {
    return load_u16(value + dense_last_bit(index) / 8 - 1) >> dense_shift(index) & REGISTER_MAX;
}

static bool dense_raise(char *value, uint32_t index, uint8_t to) {
    unsigned old = dense_get(value, index);
    if (old >= to) return false;
    char *at = value + dense_last_bit(index) / 8 - 1;
    store_u16(at, (uint16_t)(load_u16(at) + ((to - old) << dense_shift(index))));
    return true;
}

static void raise_to(uint8_t *reg, unsigned to) {
    *reg = to > *reg ? (uint8_t)to : *reg;
}

void hyperloglog_store_dense(const struct record_kernels *kernels, struct buffer *value,
                             const uint8_t registers[HYPERLOGLOG_REGISTERS]) {
    if (hyperloglog_is_sparse(buffer_bytes(value))) buffer_reserve(value, DENSE_SIZE);
    value->size = DENSE_SIZE;
    value->data[FORM_AT] = FORM_DENSE;
    kernels->pack_registers(value->data + HEAD_SIZE, registers, HYPERLOGLOG_REGISTERS);
}

/* --- sparse runs ----------------------------------------------------------------------------- */

struct run {
    unsigned value; /* of its registers */
    uint32_t length;
    unsigned size; /* bytes */
};

/* The run that begins at `at`; no length if it is cut off by the value's end. */
static inline struct run read_run(struct bytes value, size_t at) {
    unsigned first = (uint8_t)value.data[at];
    if (first & 0x80) return (struct run){(first >> 2 & 0x1f) + 1, (first & 3) + 1, 1};
    if ((first & 0x40) == 0) return (struct run){0, (first & 0x3f) + 1, 1};
    if (at + 1 == value.size) return (struct run){0, 0, 1};
    return (struct run){0, ((first & 0x3f) << 8 | (uint8_t)value.data[at + 1]) + 1, 2};
}

/* The runs that lie wholly in eight bytes, the first of which begins a run. */
struct stretch {
    uint32_t length;    /* registers */
    unsigned size;      /* 7 or 8 bytes */
    unsigned last_size; /* of the last run */
};

/* The masks are 0xff in each byte that they select. */
static inline struct stretch read_stretch(uint64_t word) {
    const uint64_t ones = 0x0101010101010101u, even = 0x00ff00ff00ff00ffu;
    /* In a row of bytes 01nnnnnn, every other one begins a run of two bytes. The addition carries
     * through the rows that begin at an odd position, and so tells them from the others. */
    uint64_t like_long = (word >> 6 & ~word >> 7 & ones) * 0xff, follows = like_long << 8;
    uint64_t even_rows = (like_long & ~follows & ones & ~even) + like_long;
    uint64_t seconds = (even ^ even_rows << 8) & follows;
    uint64_t longs = like_long & ~seconds;
    uint64_t cut_off = longs & UINT64_C(0xff) << 56;
    uint64_t firsts = ~seconds & ~cut_off, values = (word >> 7 & ones) * 0xff;

    uint64_t low_bits = seconds | (firsts & ~longs & (0x03 * ones | (~values & 0x3f * ones)));
    uint64_t low = (word & low_bits) + (firsts & ones),
             high = word & longs & ~cut_off & 0x3f * ones;
    uint64_t length = ((low & even) + (low >> 8 & even)) * (ones & even) >> 48;
    unsigned size = cut_off != 0 ? 7 : 8;
    return (struct stretch){(uint32_t)(length + (high * ones >> 56 << 8)), size,
                            1 + (seconds >> 8 * (size - 1) & 1)};
}

/* A run, where it is, and the place of the one before it. */
struct found_run {
    struct run run;
    size_t at; /* at least the value's size if no run has the register */
    uint32_t first;
    struct hyperloglog_place before;
};

/* Searches from a place that is not behind the register. */
static struct found_run find_run(struct bytes value, struct hyperloglog_place from,
                                 uint32_t index) {
    size_t at = HEAD_SIZE + from.offset;
    uint32_t first = from.first;
    unsigned last_size = 0;
    while (at + 8 <= value.size) {
        struct stretch stretch = read_stretch(load_u64(value.data + at));
        if (index < first + stretch.length) break;
        at += stretch.size;
        first += stretch.length;
        last_size = stretch.last_size;
    }
    at -= last_size;
    if (last_size > 0) first -= read_run(value, at).length;

    struct run run = {0};
    for (; at < value.size; at += run.size, first += run.length) {
        run = read_run(value, at);
        if (index < first + run.length) break;
        from = (struct hyperloglog_place){at - HEAD_SIZE, first};
    }
    return (struct found_run){run, at, first, from};
}

bool hyperloglog_covers(struct bytes value, struct bytes element) {
    struct mark mark = mark_of(element);
    if (!hyperloglog_is_sparse(value)) return dense_get(value.data, mark.index) >= mark.value;
    struct found_run found = find_run(value, (struct hyperloglog_place){0}, mark.index);
    return found.at < value.size && found.run.value >= mark.value;
}

static size_t write_run(char *at, unsigned value, uint32_t length) {
    if (value > 0) {
        at[0] = (char)(0x80 | (value - 1) << 2 | (length - 1));
        return 1;
    }
    if (length <= SHORT_ZEROS_MAX) {
        at[0] = (char)(length - 1);
        return 1;
    }
    at[0] = (char)(0x40 | (length - 1) >> 8);
    at[1] = (char)(length - 1);
    return 2;
}

void hyperloglog_begin(struct buffer *value) {
    char empty[HEAD_SIZE + 2] = {'H', 'Y', 'L', 'L', FORM_SPARSE};
    size_t size = HEAD_SIZE + write_run(empty + HEAD_SIZE, 0, HYPERLOGLOG_REGISTERS);
    buffer_append(value, empty, size);
}

static bool sparse_merge(uint8_t registers[HYPERLOGLOG_REGISTERS], struct bytes value) {
    uint32_t index = 0;
    for (size_t at = HEAD_SIZE; at < value.size;) {
        /* Most runs are one register with a value, or a few of 0. Which of the two comes next
         * cannot be predicted, so they share a path without branches. */
        unsigned first = (uint8_t)value.data[at], is_value = 0 - (first >> 7);
        if (LIKELY((first & (0x40 ^ (is_value & 0x43))) == 0 && index < HYPERLOGLOG_REGISTERS)) {
            raise_to(&registers[index], ((first >> 2 & 0x1f) + 1) & is_value);
            index += (first & ~is_value) + 1;
            at++;
            continue;
        }
        struct run run = read_run(value, at);
        if (run.length == 0 || index + run.length > HYPERLOGLOG_REGISTERS) return false;
        for (uint32_t i = 0; i < run.length && run.value > 0; i++)
            raise_to(&registers[index + i], run.value);
        index += run.length;
        at += run.size;
    }
    return index == HYPERLOGLOG_REGISTERS;
}

bool hyperloglog_merge(const struct record_kernels *kernels,
                       uint8_t registers[HYPERLOGLOG_REGISTERS], struct bytes value) {
    if (hyperloglog_is_sparse(value)) return sparse_merge(registers, value);
    kernels->merge_registers(registers, value.data + HEAD_SIZE, HYPERLOGLOG_REGISTERS);
    return true;
}

bool hyperloglog_make_dense(struct buffer *value) {
    if (!hyperloglog_is_sparse(buffer_bytes(value))) return true;
    uint8_t registers[HYPERLOGLOG_REGISTERS] = {0};
    if (!sparse_merge(registers, buffer_bytes(value))) return false;
    hyperloglog_store_dense(&record_kernels_baseline, value, registers);
    return true;
}

/* Puts `size` bytes in the place of `old_size` at `at`. */
static void replace_run(struct buffer *value, size_t at, size_t old_size, const char *with,
                        size_t size) {
    size_t behind = at + old_size;
    CHECK(behind <= value->size);
    buffer_reserve(value, size);
    memmove(value->data + at + size, value->data + behind, value->size - behind);
    memcpy(value->data + at, with, size);
    value->size += size - old_size;
}

/* Joins neighbours of one value where one run can hold both; looks at five runs from `at` on. */
static void join_runs(struct buffer *value, size_t at) {
    for (unsigned left = 5; left > 0 && at < value->size; left--) {
        struct bytes bytes = buffer_bytes(value);
        struct run run = read_run(bytes, at);
        struct run next = {0};
        if (run.value > 0 && at + 1 < value->size) next = read_run(bytes, at + 1);
        uint32_t length = run.length + next.length;
        if (run.value > 0 && next.value == run.value && length <= VALUES_MAX) {
            char joined;
            size_t size = write_run(&joined, run.value, length);
            replace_run(value, at, 2, &joined, size);
        } else {
            at += run.size;
        }
    }
}

static enum hyperloglog_outcome raise_as_dense(struct buffer *value, uint32_t index, uint8_t to) {
    if (!hyperloglog_make_dense(value)) return HYPERLOGLOG_CORRUPT;
    if (!dense_raise(value->data, index, to)) return HYPERLOGLOG_SAME;
    return HYPERLOGLOG_CHANGED;
}

enum hyperloglog_outcome hyperloglog_raise(struct buffer *value, uint32_t index, uint8_t to,
                                           uint64_t sparse_size_max) {
    return hyperloglog_raise_from(value, &(struct hyperloglog_place){0}, index, to,
                                  sparse_size_max);
}

/* The run with the register becomes up to three: what is before it, itself, what is behind. */
enum hyperloglog_outcome hyperloglog_raise_from(struct buffer *value,
                                                struct hyperloglog_place *place, uint32_t index,
                                                uint8_t to, uint64_t sparse_size_max) {
    CHECK(index < HYPERLOGLOG_REGISTERS && to > 0 && to <= REGISTER_MAX);
    struct bytes bytes = buffer_bytes(value);
    if (!hyperloglog_is_sparse(bytes) || to > VALUE_MAX) return raise_as_dense(value, index, to);
    /* Joining starts at the run before the register's, so the search has to pass that one. */
    if (place->offset > 0 &&
        index < place->first + read_run(bytes, HEAD_SIZE + place->offset).length)
        *place = (struct hyperloglog_place){0};
    struct found_run found = find_run(bytes, *place, index);
    struct run run = found.run;
    *place = found.before;
    if (found.at >= bytes.size) return HYPERLOGLOG_CORRUPT;
    if (run.value >= to) return HYPERLOGLOG_SAME;

    char runs[5];
    size_t size = 0;
    uint32_t behind = found.first + run.length - index - 1;
    if (index > found.first) size += write_run(runs, run.value, index - found.first);
    size += write_run(runs + size, to, 1);
    if (behind > 0) size += write_run(runs + size, run.value, behind);
    if (size > run.size && bytes.size + size - run.size > sparse_size_max)
        return raise_as_dense(value, index, to);
    replace_run(value, found.at, run.size, runs, size);
    join_runs(value, HEAD_SIZE + found.before.offset);
    hyperloglog_outdate_count(value->data);
    return HYPERLOGLOG_CHANGED;
}

void hyperloglog_print_runs(struct bytes value, struct buffer *text) {
    for (size_t at = HEAD_SIZE; at < value.size;) {
        struct run run = read_run(value, at);
        if (at > HEAD_SIZE) buffer_append_byte(text, ' ');
        if (run.value > 0)
            buffer_append_format(text, "v:%u,%u", run.value, run.length);
        else
            buffer_append_format(text, "%c:%u", run.size == 2 ? 'Z' : 'z', run.length);
        at += run.size;
    }
}

/* --- the estimate ---------------------------------------------------------------------------- */

/* The estimator of Otmar Ertl (arXiv:1702.01284, algorithm 6), which needs no table of corrections:
 * the two sums stand for registers that say nothing and for those that are full. Only exact
 * operations of IEEE 754, so every node counts alike. */
static double sum_of_empty(double share) {
    if (share == 1) return INFINITY;
    double sum = share, weight = 1, before;
    do {
        share *= share;
        before = sum;
        sum += share * weight;
        weight += weight;
    } while (sum != before);
    return sum;
}

static double sum_of_full(double share) {
    if (share == 0 || share == 1) return 0;
    double sum = 1 - share, weight = 1, before;
    do {
        share = sqrt(share);
        before = sum;
        weight *= 0.5;
        sum -= (1 - share) * (1 - share) * weight;
    } while (sum != before);
    return sum / 3;
}

uint32_t hyperloglog_count_equal(const uint8_t registers[HYPERLOGLOG_REGISTERS], uint8_t value) {
    typedef uint8_t lanes __attribute__((vector_size(16)));
    enum { BLOCK = 2048 }; /* A lane counts at most 128 registers of it. */
    const lanes wanted = (lanes){0} + value;
    uint32_t count = 0;
    for (const uint8_t *block = registers; block < registers + HYPERLOGLOG_REGISTERS;
         block += BLOCK) {
        lanes counts = {0}, first, second;
#pragma GCC unroll 4
        for (size_t at = 0; at < BLOCK; at += 2 * sizeof(lanes)) {
            memcpy(&first, block + at, sizeof(lanes));
            memcpy(&second, block + at + sizeof(lanes), sizeof(lanes));
            counts -= (lanes)((first == wanted) + (second == wanted));
        }
        for (size_t i = 0; i < sizeof(lanes); i++)
            count += counts[i];
    }
    return count;
}

uint64_t hyperloglog_estimate(const uint8_t registers[HYPERLOGLOG_REGISTERS]) {
    static const double count = HYPERLOGLOG_REGISTERS;
    static const double alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    uint32_t with[REGISTER_MAX + 1] = {0};
    /* Few values occur, so a vector pass for each is faster than one scalar pass. */
    for (uint32_t value = 0, left = HYPERLOGLOG_REGISTERS; left > 0 && value <= REGISTER_MAX;
         value++) {
        with[value] = hyperloglog_count_equal(registers, (uint8_t)value);
        left -= with[value];
    }
    double sum = count * sum_of_full((count - with[HASH_BITS + 1]) / count);
    for (unsigned value = HASH_BITS; value > 0; value--)
        sum = (sum + with[value]) * 0.5;
    sum += count * sum_of_empty(with[0] / count);
    double estimate = alpha * count * count / sum;
    /* Registers that no element can have left say more than there can be. */
    return estimate < 0x1p63 ? (uint64_t)llround(estimate) : COUNT_IS_OUTDATED;
}
