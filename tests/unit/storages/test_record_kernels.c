/* Each table of kernels that this CPU can run, against the definitions bit by bit. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/record/record_kernels.h"

enum { TABLES_MAX = 3 };

static size_t list_tables(const struct record_kernels *tables[TABLES_MAX]) {
    size_t count = 0;
    tables[count++] = &record_kernels_baseline;
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) tables[count++] = &record_kernels_avx2;
    if (__builtin_cpu_supports("avx512vpopcntdq")) tables[count++] = &record_kernels_avx512;
#endif
    return count;
}

static unsigned bit_of(const char *bytes, size_t bit) {
    return (uint8_t)bytes[bit / 8] >> bit % 8 & 1;
}

Test(record_kernels, count_bits_at_any_size_and_alignment) {
    const struct record_kernels *tables[TABLES_MAX];
    size_t table_count = list_tables(tables);
    struct random random;
    random_init(&random, 1);
    for (size_t size = 0; size <= 1100; size++) {
        size_t offset = 1 + random_below(&random, 64);
        char *block = memory_allocate(offset + size), *text = block + offset;
        for (size_t i = 0; i < size; i++)
            text[i] = (char)(size % 5 == 0 ? 0xff : random_next(&random));
        uint64_t expected = 0;
        for (size_t bit = 0; bit < 8 * size; bit++)
            expected += bit_of(text, bit);
        for (size_t i = 0; i < table_count; i++)
            cr_assert_eq(tables[i]->count_bits(bytes_of(text, size)), expected,
                         "table %zu, %zu bytes", i, size);
        memory_release(block);
    }
}

Test(record_kernels, merge_and_pack_registers) {
    enum { COUNT = 4096, PACKED_SIZE = COUNT * 6 / 8 };
    const struct record_kernels *tables[TABLES_MAX];
    size_t table_count = list_tables(tables);
    struct random random;
    random_init(&random, 2);
    char packed[PACKED_SIZE], repacked[PACKED_SIZE + 1];
    uint8_t unpacked[COUNT] = {0}, before[COUNT], larger[COUNT], merged[COUNT];
    for (size_t i = 0; i < PACKED_SIZE; i++)
        packed[i] = (char)random_next(&random);
    for (size_t i = 0; i < COUNT; i++) {
        for (unsigned bit = 0; bit < 6; bit++)
            unpacked[i] |= (uint8_t)(bit_of(packed, 6 * i + bit) << bit);
        before[i] = (uint8_t)random_below(&random, 64);
        larger[i] = before[i] > unpacked[i] ? before[i] : unpacked[i];
    }
    for (size_t i = 0; i < table_count; i++) {
        memcpy(merged, before, COUNT);
        tables[i]->merge_registers(merged, packed, COUNT);
        cr_expect_eq(memcmp(merged, larger, COUNT), 0, "table %zu", i);
        memset(repacked, 'x', sizeof(repacked));
        tables[i]->pack_registers(repacked, unpacked, COUNT);
        cr_expect_eq(memcmp(repacked, packed, PACKED_SIZE), 0, "table %zu", i);
        cr_expect_eq(repacked[PACKED_SIZE], 'x', "table %zu writes past the end", i);
    }
}
