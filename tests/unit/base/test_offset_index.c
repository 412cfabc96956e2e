/* Lookups are correct at every size, and read a constant number of records on average. */
#include "base/offset_index.h"

#include <criterion/criterion.h>

#include "base/buffer.h"

enum { RECORD_SIZE = 4, RECORDS = 20000 };

static uint64_t reads;

static struct bytes take_record(struct bytes *rest) {
    struct bytes key = bytes_slice(*rest, 0, RECORD_SIZE);
    *rest = bytes_slice(*rest, RECORD_SIZE, SIZE_MAX);
    reads++;
    return key;
}

static size_t find(struct offset_index *index, const struct buffer *records, uint32_t number) {
    char key[RECORD_SIZE];
    store_u32(key, number);
    return offset_index_find(index, buffer_bytes(records), take_record, bytes_of(key, sizeof(key)));
}

Test(offset_index, finds_the_last_record_in_linear_total_time) {
    struct offset_index index = {0};
    struct buffer records = {0};
    for (uint32_t i = 0; i < RECORDS; i++) {
        cr_assert_eq(find(&index, &records, i), records.size);
        buffer_append_u32(&records, i);
        buffer_append_u32(&records, i);
        cr_assert_eq(find(&index, &records, i / 2), (size_t)(i / 2 * 2 + 1) * RECORD_SIZE);
    }
    cr_expect_lt(reads, 30 * RECORDS);

    records.size -= 2 * RECORD_SIZE;
    offset_index_clear(&index);
    cr_expect_eq(find(&index, &records, RECORDS - 1), records.size);
    cr_expect_eq(find(&index, &records, 0), RECORD_SIZE);
    offset_index_clear(&index);
    buffer_clear(&records);
}
