/* record_kernels.c: see record_kernels.h. Four packed registers take three bytes. */
#include "storages/record/record_kernels.h"

#include "storages/core/command/command.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

/* Sums the bits in fields of growing width. */
static uint64_t count_in_word(uint64_t word) {
    word -= word >> 1 & 0x5555555555555555u;
    word = (word & 0x3333333333333333u) + (word >> 2 & 0x3333333333333333u);
    word = (word + (word >> 4)) & 0x0f0f0f0f0f0f0f0fu;
    return word * 0x0101010101010101u >> 56;
}

static uint64_t count_bits(struct bytes text) {
    uint64_t count = 0;
    size_t at = 0;
    for (; at + 8 <= text.size; at += 8)
        count += count_in_word(load_u64(text.data + at));
    for (; at < text.size; at++)
        count += count_in_word((uint8_t)text.data[at]);
    return count;
}

/* The compiler vectorizes the second inner loop. */
static void merge_registers(uint8_t *registers, const char *packed, size_t count) {
    for (const uint8_t *end = registers + count; registers < end; registers += 16) {
        uint8_t unpacked[16];
#pragma GCC unroll 2
        for (size_t i = 0; i < 16; i += 8, packed += 6) {
            uint64_t word = (load_u32(packed) & 0xffffff) | (uint64_t)(load_u32(packed + 2) >> 8)
                                                                << 32;
            word = (word & 0x00000fff00000fffu) | (word << 4 & 0x0fff00000fff0000u);
            word = (word & 0x003f003f003f003fu) | (word << 2 & 0x3f003f003f003f00u);
            memcpy(unpacked + i, &word, sizeof(word));
        }
        for (size_t i = 0; i < 16; i++)
            registers[i] = unpacked[i] > registers[i] ? unpacked[i] : registers[i];
    }
}

static void pack_registers(char *packed, const uint8_t *registers, size_t count) {
    for (const uint8_t *at = registers; at < registers + count; at += 4, packed += 3) {
        uint32_t four = (uint32_t)(at[0] | at[1] << 6 | at[2] << 12 | at[3] << 18);
        memcpy(packed, &four, 3);
    }
}

const struct record_kernels record_kernels_baseline = {count_bits, merge_registers, pack_registers};

#ifdef __x86_64__

#define WITH_AVX2 __attribute__((target("avx2")))
/* No variable has a type that needs more alignment than malloc's, so vectors are kept in arrays. */
#define LOAD_256(from) _mm256_loadu_si256((const void *)(from))
#define STORE_256(to, vector) _mm256_storeu_si256((void *)(to), (vector))

/* A table gives the count of each half of a byte. */
static WITH_AVX2 uint64_t count_bits_avx2(struct bytes text) {
    enum { STEP = 256 };
    static const char table[32] = {0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4,
                                   0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4};
#define COUNT_LOW(vector) _mm256_shuffle_epi8(LOAD_256(table), (vector)&_mm256_set1_epi8(15))
    uint64_t sums[4] = {0};
    for (; text.size >= STEP; text.data += STEP, text.size -= STEP) {
        uint8_t counts[32] = {0};
#pragma GCC unroll 8
        for (const char *at = text.data; at < text.data + STEP; at += 32)
            STORE_256(counts, LOAD_256(counts) + COUNT_LOW(LOAD_256(at)) +
                                  COUNT_LOW(_mm256_srli_epi16(LOAD_256(at), 4)));
        STORE_256(sums, LOAD_256(sums) + _mm256_sad_epu8(LOAD_256(counts), _mm256_setzero_si256()));
    }
#undef COUNT_LOW
    return sums[0] + sums[1] + sums[2] + sums[3] + count_bits(text);
}

static __attribute__((target("avx512f,avx512vpopcntdq"))) uint64_t
count_bits_avx512(struct bytes text) {
    enum { STEP = 256 };
#define COUNT_AT_OFFSET(offset) _mm512_popcnt_epi64(_mm512_loadu_si512(text.data + (offset)))
    uint64_t sums[8] = {0};
    for (; text.size >= STEP; text.data += STEP, text.size -= STEP)
        _mm512_storeu_si512(sums, _mm512_loadu_si512(sums) + COUNT_AT_OFFSET(0) +
                                      COUNT_AT_OFFSET(64) + COUNT_AT_OFFSET(128) +
                                      COUNT_AT_OFFSET(192));
#undef COUNT_AT_OFFSET
    return (uint64_t)_mm512_reduce_add_epi64(_mm512_loadu_si512(sums)) + count_bits(text);
}

/* Each 32-bit lane gets three bytes. The upper half loads early, to stay inside the 24 bytes. */
static WITH_AVX2 void merge_registers_avx2(uint8_t *registers, const char *packed, size_t count) {
    static const char spread[32] = {0, 1, 2, -1, 3, 4, 5, -1, 6,  7,  8,  -1, 9,  10, 11, -1,
                                    4, 5, 6, -1, 7, 8, 9, -1, 10, 11, 12, -1, 13, 14, 15, -1};
#define MOVED(bits, mask) (_mm256_slli_epi32(LOAD_256(lanes), (bits)) & _mm256_set1_epi32(mask))
    for (const uint8_t *end = registers + count; registers < end; registers += 32, packed += 24) {
        uint32_t lanes[8];
        STORE_256(lanes, _mm256_shuffle_epi8(
                             _mm256_loadu2_m128i((const void *)(packed + 8), (const void *)packed),
                             LOAD_256(spread)));
        STORE_256(lanes, MOVED(0, 0x00000fff) | MOVED(4, 0x0fff0000));
        STORE_256(lanes, MOVED(0, 0x003f003f) | MOVED(2, 0x3f003f00));
        STORE_256(registers, _mm256_max_epu8(LOAD_256(registers), LOAD_256(lanes)));
    }
#undef MOVED
}

/* The multiplications shift and join the registers of a 32-bit lane. */
static WITH_AVX2 void pack_registers_avx2(char *packed, const uint8_t *registers, size_t count) {
    static const char gather[32] = {0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1,
                                    0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1};
    for (const uint8_t *end = registers + count; registers < end; registers += 32, packed += 24) {
        char lanes[32];
        STORE_256(lanes, _mm256_maddubs_epi16(LOAD_256(registers), _mm256_set1_epi16(0x4001)));
        STORE_256(lanes, _mm256_madd_epi16(LOAD_256(lanes), _mm256_set1_epi32(0x10000001)));
        STORE_256(lanes, _mm256_shuffle_epi8(LOAD_256(lanes), LOAD_256(gather)));
        memcpy(packed, lanes, 16);
        memcpy(packed + 12, lanes + 16, 12);
    }
}

const struct record_kernels record_kernels_avx2 = {count_bits_avx2, merge_registers_avx2,
                                                   pack_registers_avx2};
const struct record_kernels record_kernels_avx512 = {count_bits_avx512, merge_registers_avx2,
                                                     pack_registers_avx2};

#endif

const struct record_kernels *record_kernels_of(const struct command_registry *registry) {
    const struct record_kernels *kernels = registry == NULL ? NULL : command_kernels(registry);
    return kernels == NULL ? &record_kernels_baseline : kernels;
}
