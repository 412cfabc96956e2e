/* sector_stamps.c: see sector_stamps.h. */
#include "raft/journal/sector_stamps.h"

#include "base/hash.h"

uint64_t sector_stamps_place(uint64_t offset) {
    CHECK(offset >= CELL_SIZE);
    uint64_t behind_header = offset - CELL_SIZE;
    return CELL_SIZE + behind_header / CELL_LOG_SIZE * CELL_SIZE + behind_header % CELL_LOG_SIZE;
}

uint64_t sector_stamps_capacity(uint64_t file_size) {
    return file_size < CELL_SIZE ? file_size
                                 : CELL_SIZE + (file_size / CELL_SIZE - 1) * CELL_LOG_SIZE;
}

static uint32_t check_of(uint32_t sequence, uint64_t place) {
    return (uint32_t)(hash_chain(sequence, place) >> 32);
}

void sector_stamps_seal(char *cell, uint64_t place, uint64_t sequence) {
    store_u32(cell + CELL_LOG_SIZE, (uint32_t)sequence);
    store_u32(cell + CELL_LOG_SIZE + 4, check_of((uint32_t)sequence, place));
}

/* Sequences only rise, and no file has seen 2^31 of them. */
static bool is_older(const char *cell, uint64_t place, uint64_t sequence) {
    uint32_t sealed = load_u32(cell + CELL_LOG_SIZE);
    if (load_u32(cell + CELL_LOG_SIZE + 4) != check_of(sealed, place)) return false;
    return (int32_t)((uint32_t)sequence - sealed) > 0;
}

void sector_stamps_claim(char *cell, uint64_t place, uint64_t sequence) {
    if (is_older(cell, place, sequence)) memset(cell, 0, CELL_SIZE);
}

size_t sector_stamps_read(char *bytes, size_t size, uint64_t place, uint64_t sequence) {
    CHECK(size % CELL_SIZE == 0 && place % CELL_SIZE == 0);
    char *into = bytes;
    for (size_t at = 0; at < size; at += CELL_SIZE) {
        const char *cell = bytes + at;
        if (is_older(cell, place + at, sequence))
            memset(into, 0, CELL_LOG_SIZE);
        else
            memmove(into, cell, CELL_LOG_SIZE);
        into += CELL_LOG_SIZE;
    }
    return (size_t)(into - bytes);
}
