/* scan_memory.c: see scan_memory.h. */
#include "storages/core/structures/scan_memory.h"

#include "base/hash.h"
#include "base/memory.h"

/* The cursor of a remembered scan has 31 bits, because programs parse it as an int. From the top:
 * a bit that is set, the node, the record and the position. */
enum { POSITION_BITS = 20, NODE_SHIFT = 26, REMEMBERED_SHIFT = 30, FIRST_CAPACITY = 64 };
_Static_assert(SCAN_RECORDS == 1 << (NODE_SHIFT - POSITION_BITS), "the record fits");

/* Added to a position that could be taken for such a cursor. */
static const uint64_t large_offset = 1ULL << 32;

uint64_t scan_cursor_position(uint64_t cursor) {
    if (cursor >> REMEMBERED_SHIFT == 1) return cursor & ((1u << POSITION_BITS) - 1);
    return cursor > large_offset && (cursor - large_offset) >> REMEMBERED_SHIFT == 1
               ? cursor - large_offset
               : cursor;
}

uint64_t scan_cursor_of(uint32_t position) {
    return position >> REMEMBERED_SHIFT == 1 ? position + large_offset : position;
}

uint64_t scan_memory_cursor(const struct scan_memory *memory, const struct scan_record *record) {
    if (record->position == 0) return 0;
    return 1u << REMEMBERED_SHIFT | (memory->node - 1) << NODE_SHIFT |
           (uint32_t)(record - memory->records) << POSITION_BITS | record->position;
}

static void forget(struct scan_memory *memory, struct scan_record *record) {
    memory->bytes -= record->capacity * sizeof(*record->names);
    memory_release(record->names);
    *record = (struct scan_record){0};
}

void scan_memory_clear(struct scan_memory *memory) {
    for (uint32_t i = 0; i < SCAN_RECORDS; i++)
        forget(memory, &memory->records[i]);
}

/* Among all records, or only among those that hold memory. NULL if there is none. */
static struct scan_record *least_recent(struct scan_memory *memory, bool holds_memory) {
    struct scan_record *found = NULL;
    for (struct scan_record *at = memory->records; at < memory->records + SCAN_RECORDS; at++)
        if ((!holds_memory || at->capacity > 0) && (found == NULL || at->used < found->used))
            found = at;
    return found;
}

struct scan_record *scan_memory_open(struct scan_memory *memory, uint64_t subject, uint64_t cursor,
                                     uint32_t end) {
    struct scan_record *record = &memory->records[(cursor >> POSITION_BITS) % SCAN_RECORDS];
    if (cursor == 0) {
        if (end == 0 || end >> POSITION_BITS != 0) return NULL;
        record = least_recent(memory, false);
        forget(memory, record);
        record->subject = subject;
    } else if (record->subject != subject || cursor != scan_memory_cursor(memory, record)) {
        return NULL;
    }
    record->used = ++memory->uses;
    record->position = end;
    return record;
}

/* Its slot, or the empty one that it would take. */
static uint64_t *slot_of(const struct scan_record *record, uint64_t hash) {
    uint32_t at = (uint32_t)(hash >> 32) & (record->capacity - 1);
    while (record->names[at] != 0 && record->names[at] != hash)
        at = (at + 1) & (record->capacity - 1);
    return &record->names[at];
}

/* The open record is the most recent one, and alone it is below the limit, so it stays. */
static void grow(struct scan_memory *memory, struct scan_record *record) {
    struct scan_record old = *record;
    record->capacity = old.capacity == 0 ? FIRST_CAPACITY : 2 * old.capacity;
    memory->bytes += (record->capacity - old.capacity) * sizeof(*record->names);
    while (memory->bytes > SCAN_MEMORY_BYTES_MAX)
        forget(memory, least_recent(memory, true));
    record->names = memory_allocate_zeroed(record->capacity * sizeof(*record->names));
    for (uint32_t i = 0; i < old.capacity; i++)
        if (old.names[i] != 0) *slot_of(record, old.names[i]) = old.names[i];
    memory_release(old.names);
}

bool scan_memory_add(struct scan_memory *memory, struct scan_record *record, struct bytes name) {
    uint64_t hash = hash_bytes(name, memory->seed) | 1;
    if (record->count > 0 && *slot_of(record, hash) == hash) return false;
    if (record->count == SCAN_NAMES_MAX || record->position == 0) return true;
    if (record->count >= record->capacity / 4 * 3) grow(memory, record);
    *slot_of(record, hash) = hash;
    record->count++;
    return true;
}

void scan_memory_close(struct scan_memory *memory, struct scan_record *record) {
    if (record->position == 0) forget(memory, record);
}
