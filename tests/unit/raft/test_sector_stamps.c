/* A cell gives back what its segment wrote, and nothing of an earlier one. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "raft/journal/sector_stamps.h"

enum { PLACE = 3 * CELL_SIZE };

Test(sector_stamps, have_a_place_for_every_byte_of_the_log) {
    static const struct {
        uint64_t offset, place;
    } cases[] = {{512, 512},
                 {512 + 503, 512 + 503},
                 {512 + 504, 1024},
                 {512 + 505, 1025},
                 {512 + 2 * 504 - 1, 1024 + 503},
                 {512 + 2 * 504, 1536},
                 {512 + 1000 * 504, 512512}};
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(sector_stamps_place(cases[i].offset), cases[i].place, "%d",
                     (int)cases[i].offset);
    cr_expect_eq(sector_stamps_capacity(1 << 20), 512 + 2047 * 504);
    cr_expect_eq(sector_stamps_place(sector_stamps_capacity(1 << 20) - 1), (1 << 20) - 9,
                 "the last seal ends it");
    cr_expect_eq(sector_stamps_capacity(1000), 512, "half a cell is none");
    cr_expect_eq(sector_stamps_capacity(100), 100, "a file that was cut short");
}

static void make_cell(char *cell, uint64_t sequence) {
    for (int i = 0; i < CELL_LOG_SIZE; i++)
        cell[i] = (char)(1 + i % 100);
    sector_stamps_seal(cell, PLACE, sequence);
}

Test(sector_stamps, tell_who_wrote_them) {
    static const struct {
        const char *name;
        uint64_t sealed, read, moved;
        bool is_blank;
    } cases[] = {
        {"the segment itself", 7, 7, 0, false},
        {"the one before", 6, 7, 0, true},
        {"one of long ago", 1, 4000000, 0, true},
        {"around 32 bits", UINT32_MAX, 1ull << 32, 0, true},
        {"a later one: never; its records will tell", 8, 7, 0, false},
        {"an earlier one's from elsewhere: likewise", 6, 7, CELL_SIZE, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char cells[2 * CELL_SIZE], expected[CELL_LOG_SIZE] = {0};
        make_cell(cells, cases[i].sealed);
        make_cell(cells + CELL_SIZE, cases[i].sealed);
        if (!cases[i].is_blank) memcpy(expected, cells, sizeof(expected));
        size_t size = sector_stamps_read(cells, CELL_SIZE, PLACE + cases[i].moved, cases[i].read);
        cr_expect_eq(size, CELL_LOG_SIZE);
        cr_expect_arr_eq(cells, expected, sizeof(expected), "%s", cases[i].name);
    }
}

Test(sector_stamps, are_blank_before_another_segment_writes_some_of_them) {
    char cell[CELL_SIZE], before[CELL_SIZE], zeros[CELL_SIZE] = {0};
    make_cell(cell, 6);
    memcpy(before, cell, CELL_SIZE);
    sector_stamps_claim(cell, PLACE, 6);
    cr_expect_arr_eq(cell, before, CELL_SIZE, "its own");
    sector_stamps_claim(cell, PLACE, 7);
    cr_expect_arr_eq(cell, zeros, CELL_SIZE, "an earlier one's");
}

/* What never was written has no seal, and a damaged one can't hide what the log wrote. */
Test(sector_stamps, are_given_as_they_are_without_a_valid_seal) {
    char cells[3 * CELL_SIZE] = {0}, written[CELL_SIZE], zeros[CELL_LOG_SIZE] = {0};
    make_cell(written, 6);
    for (int bit = 0; bit < 64; bit++) {
        memcpy(cells + CELL_SIZE, written, CELL_SIZE);
        cells[2 * CELL_SIZE - 1 - bit / 8] ^= (char)(1 << bit % 8);
        sector_stamps_seal(cells + 2 * CELL_SIZE, PLACE + CELL_SIZE, 9);
        cr_assert_eq(sector_stamps_read(cells, sizeof(cells), PLACE - CELL_SIZE, 9),
                     3 * CELL_LOG_SIZE);
        cr_expect_arr_eq(cells, zeros, CELL_LOG_SIZE);
        cr_expect_arr_eq(cells + CELL_LOG_SIZE, written, CELL_LOG_SIZE, "bit %d", bit);
        memset(cells, 0, sizeof(cells));
    }
}

/* Format 2 is what directories are made of: this sum changes only with the format's number. */
Test(sector_stamps, have_their_bytes) {
    char cell[CELL_SIZE];
    make_cell(cell, 5);
    uint64_t sum = hash_bytes(bytes_of(cell, sizeof(cell)), 0);
    cr_expect_eq(sum, 0x92e6b41ea162773d, "0x%016llx", (unsigned long long)sum);
}
