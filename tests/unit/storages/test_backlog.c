/* test_backlog.c: the backlog against a model in which the byte at each offset is known. */
#include <criterion/criterion.h>

#include "base/buffer.h"
#include "base/random.h"
#include "storages/core/effects/backlog.h"

static const uint64_t chunk_size = CHUNK_CAPACITY;

static char byte_at(uint64_t offset) {
    return (char)(offset % 251);
}

static void append(struct backlog *backlog, size_t size) {
    static char pattern[2 * 251 * 64];
    for (size_t i = 0; pattern[sizeof(pattern) - 1] == 0 && i < sizeof(pattern); i++)
        pattern[i] = byte_at(i);
    while (size > 0) {
        size_t piece = size < sizeof(pattern) / 2 ? size : sizeof(pattern) / 2;
        backlog_append(backlog, bytes_of(pattern + backlog_end_offset(backlog) % 251, piece));
        size -= piece;
    }
}

/* Checks both ends of each piece. */
static void read_some(struct backlog_cursor *cursor, uint64_t size) {
    while (size > 0 && backlog_cursor_lag(cursor) > 0) {
        struct bytes piece = bytes_slice(backlog_cursor_peek(cursor, NULL), 0, size);
        uint64_t offset = backlog_cursor_offset(cursor);
        cr_assert_gt(piece.size, 0);
        cr_assert_eq(piece.data[0], byte_at(offset));
        cr_assert_eq(piece.data[piece.size - 1], byte_at(offset + piece.size - 1));
        backlog_cursor_advance(cursor, piece.size);
        size -= piece.size;
    }
}

Test(backlog, keeps_its_size_and_little_more) {
    struct backlog *backlog = backlog_create(1000, 2 * chunk_size);
    cr_expect(backlog_reaches(backlog, 1000));
    cr_expect_not(backlog_reaches(backlog, 999));
    cr_expect_not(backlog_reaches(backlog, 1001));
    append(backlog, 10 * chunk_size + 5);
    uint64_t kept = backlog_end_offset(backlog) - backlog_first_offset(backlog);
    cr_expect(kept >= 2 * chunk_size && kept <= 4 * chunk_size);
    cr_expect_lt(backlog_memory(backlog), 6 * chunk_size);
    backlog_set_size(backlog, 1);
    cr_expect_eq(backlog_first_offset(backlog), 1000 + 10 * chunk_size);
    backlog_end(backlog);
}

Test(backlog, a_cursor_pins_until_it_is_overrun) {
    struct backlog *backlog = backlog_create(0, chunk_size);
    struct backlog_cursor *limited = backlog_cursor_open(backlog, 0, 4 * chunk_size);
    append(backlog, 4 * chunk_size);
    cr_expect_eq(backlog_cursor_status(limited), BACKLOG_CURSOR_OPEN);
    cr_expect(backlog_reaches(backlog, 0));
    append(backlog, 2 * chunk_size);
    cr_expect_eq(backlog_cursor_status(limited), BACKLOG_CURSOR_OVERRUN);
    cr_expect_eq(backlog_cursor_peek(limited, NULL).size, 0);
    cr_expect_not(backlog_reaches(backlog, 2 * chunk_size));
    backlog_cursor_close(limited);
    backlog_end(backlog);
}

Test(backlog, a_lower_limit_frees_memory_at_once) {
    struct backlog *backlog = backlog_create(0, chunk_size);
    struct backlog_cursor *cursor = backlog_cursor_open(backlog, 0, 0);
    append(backlog, 8 * chunk_size);
    backlog_lower_lag_max(backlog, 8 * chunk_size);
    cr_expect_eq(backlog_cursor_status(cursor), BACKLOG_CURSOR_OPEN);
    backlog_lower_lag_max(backlog, 4 * chunk_size);
    cr_expect_eq(backlog_cursor_status(cursor), BACKLOG_CURSOR_OVERRUN);
    cr_expect_lt(backlog_memory(backlog), 3 * chunk_size);
    backlog_cursor_close(cursor);
    backlog_end(backlog);
}

Test(backlog, a_cursor_and_a_held_chunk_outlive_the_stream) {
    struct backlog *backlog = backlog_create(7, 1);
    append(backlog, 10);
    struct backlog_cursor *cursor = backlog_cursor_open(backlog, 9, 0);
    struct chunk *chunk;
    struct bytes held = backlog_cursor_peek(cursor, &chunk);
    chunk_hold(chunk);
    for (unsigned i = 0; i < 4; i++) {
        read_some(cursor, UINT64_MAX);
        append(backlog, chunk_size);
    }
    backlog_end(backlog);
    cr_expect_eq(backlog_cursor_status(cursor), BACKLOG_CURSOR_ENDED);
    read_some(cursor, UINT64_MAX);
    cr_expect_eq(backlog_cursor_offset(cursor), 17 + 4 * chunk_size);
    backlog_cursor_close(cursor);
    cr_expect_eq(held.data[0], byte_at(9));
    chunk_release(chunk);
}

Test(backlog, random_cursors_read_the_right_bytes) {
    struct random random;
    random_init(&random, 1);
    struct backlog *backlog = backlog_create(12345, 2 * chunk_size);
    struct backlog_cursor *cursors[4] = {0};
    for (unsigned step = 0; step < 600; step++) {
        struct backlog_cursor **cursor = &cursors[random_below(&random, COUNT_OF(cursors))];
        uint64_t first = backlog_first_offset(backlog), end = backlog_end_offset(backlog);
        if (*cursor == NULL) {
            *cursor =
                backlog_cursor_open(backlog, first + random_below(&random, end - first + 1), 0);
        } else if (random_below(&random, 8) == 0) {
            backlog_cursor_close(*cursor);
            *cursor = NULL;
        } else {
            read_some(*cursor, random_below(&random, 2 * chunk_size));
        }
        append(backlog, random_below(&random, 3) * (chunk_size / 8));
    }
    backlog_end(backlog);
    for (size_t i = 0; i < COUNT_OF(cursors); i++)
        backlog_cursor_close(cursors[i]);
}
