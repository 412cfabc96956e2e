/* slot_index.c: see slot_index.h, and docs/internals/shards.md for the choice of structure.
 *
 * An array holds the slot of each position. It is divided into blocks, and each block has a bitmap
 * of the slots that may occur in it, so that a search skips most blocks. Removing a key leaves its
 * bit set, because another key of the block may share it. Such stale bits only cost time, and
 * blocks that change have their bitmaps recomputed now and then. */
#include "storages/core/slots/slot_index.h"

#include "base/memory.h"
#include "base/prefetch.h"
#include "base/segments.h"

enum {
    NO_SLOT = UINT16_MAX, /* a hole, or a position that is not covered */
    BLOCK_POSITIONS = 2048,
    GROUP_POSITIONS = 32,        /* compared at once: one cache line */
    REMOVALS_PER_REFRESH = 1021, /* a prime, so that periodic workloads refresh all their blocks */
    BUILD_LOOKAHEAD = 16,        /* positions */
};

struct block {
    uint16_t slots[BLOCK_POSITIONS];
    uint64_t may_hold[SLOT_COUNT / 64];
};
_Static_assert(sizeof(struct block) == 3 * (size_t)BLOCK_POSITIONS, "3 bytes per key");

static const struct segments_layout block_layout = {sizeof(struct block), 4, 1};

struct slot_index {
    struct table *table;
    table_key_function *key;
    uint32_t covered;     /* positions below this one are indexed */
    uint32_t block_count; /* initialized blocks */
    uint32_t removals;    /* since the last refresh of a bitmap */
    struct segments blocks;
    uint32_t *counts; /* keys per slot */
};

/* --- blocks ----------------------------------------------------------------------------------- */

static struct block *block_of(const struct slot_index *index, uint32_t position) {
    return segments_at(&index->blocks, block_layout, position / BLOCK_POSITIONS);
}

static uint16_t *slot_at(const struct slot_index *index, uint32_t position) {
    return &block_of(index, position)->slots[position % BLOCK_POSITIONS];
}

static bool block_may_hold(const struct block *block, struct slot_range range) {
    uint64_t mask = UINT64_MAX << range.first % 64;
    for (uint32_t word = range.first / 64; word < range.last / 64; word++) {
        if ((block->may_hold[word] & mask) != 0) return true;
        mask = UINT64_MAX;
    }
    return (block->may_hold[range.last / 64] & mask & UINT64_MAX >> (63 - range.last % 64)) != 0;
}

static void block_mark(struct block *block, uint16_t slot) {
    block->may_hold[slot / 64] |= 1ull << slot % 64;
}

static void block_refresh(struct block *block) {
    memset(block->may_hold, 0, sizeof(block->may_hold));
    for (uint32_t i = 0; i < BLOCK_POSITIONS; i++)
        if (block->slots[i] != NO_SLOT) block_mark(block, block->slots[i]);
}

/* Has no early exit, so that the compiler vectorizes it. */
static bool group_holds(const uint16_t *group, struct slot_range range) {
    uint16_t found = 0;
    for (uint32_t i = 0; i < GROUP_POSITIONS; i++)
        found |= slot_range_has(range, group[i]) ? UINT16_MAX : 0;
    return found != 0;
}

/* The lowest offset at or above `from` with a slot of the range, or BLOCK_POSITIONS. */
static uint32_t block_find(const struct block *block, struct slot_range range, uint32_t from) {
    uint32_t at = from;
    while (at < BLOCK_POSITIONS && !slot_range_has(range, block->slots[at])) {
        bool skips = at % GROUP_POSITIONS == 0 && !group_holds(&block->slots[at], range);
        at += skips ? GROUP_POSITIONS : 1;
    }
    return at;
}

/* --- life ------------------------------------------------------------------------------------- */

struct slot_index *slot_index_create(struct table *table, table_key_function *key) {
    struct slot_index *index = memory_allocate(sizeof(*index));
    *index = (struct slot_index){.table = table, .key = key};
    index->counts = memory_allocate_zeroed(SLOT_COUNT * sizeof(*index->counts));
    return index;
}

void slot_index_destroy(struct slot_index *index) {
    uint64_t budget = UINT64_MAX;
    if (index != NULL) (void)slot_index_destroy_some(index, &budget);
}

bool slot_index_destroy_some(struct slot_index *index, uint64_t *budget) {
    if (!segments_clear_some(&index->blocks, budget)) return false;
    memory_release(index->counts);
    memory_release(index);
    return true;
}

/* --- following the table ---------------------------------------------------------------------- */

static void cover_next_position(struct slot_index *index) {
    if (LIKELY(index->covered++ / BLOCK_POSITIONS < index->block_count)) return;
    segments_reserve(&index->blocks, block_layout, ++index->block_count);
    struct block *block = block_of(index, index->covered - 1);
    memset(block->slots, 0xff, sizeof(block->slots));
    memset(block->may_hold, 0, sizeof(block->may_hold));
}

static void put_slot(struct slot_index *index, uint32_t position, uint16_t slot) {
    *slot_at(index, position) = slot;
    block_mark(block_of(index, position), slot);
}

static void put_key(struct slot_index *index, uint32_t position, struct bytes key) {
    uint16_t slot = key_slot(key);
    put_slot(index, position, slot);
    index->counts[slot]++;
}

void slot_index_build(struct slot_index *index, uint32_t positions) {
    uint32_t backlog = slot_index_backlog(index);
    uint32_t end = index->covered + (positions < backlog ? positions : backlog);
    for (uint32_t position = index->covered; position < end; position++) {
        if (end - position > BUILD_LOOKAHEAD)
            prefetch_line(table_at(index->table, position + BUILD_LOOKAHEAD));
        cover_next_position(index);
        const void *entry = table_at(index->table, position);
        if (entry != NULL) put_key(index, position, index->key(entry));
    }
}

uint32_t slot_index_backlog(const struct slot_index *index) {
    return table_span(index->table) - index->covered;
}

void slot_index_add(struct slot_index *index, uint32_t position, struct bytes key) {
    if (position > index->covered) return;
    if (position == index->covered) cover_next_position(index);
    put_key(index, position, key);
}

void slot_index_remove(struct slot_index *index, uint32_t position) {
    if (position >= index->covered) return;
    uint16_t *slot = slot_at(index, position);
    CHECK(*slot != NO_SLOT);
    index->counts[*slot]--;
    *slot = NO_SLOT;
    if (++index->removals < REMOVALS_PER_REFRESH) return;
    index->removals = 0;
    block_refresh(block_of(index, position));
}

static void follow_move(void *context, struct table_move move) {
    struct slot_index *index = context;
    if (move.from < index->covered) {
        uint16_t *slot = slot_at(index, move.from);
        put_slot(index, move.to, *slot);
        *slot = NO_SLOT;
    } else if (move.to < index->covered) {
        put_key(index, move.to, index->key(table_at(index->table, move.to)));
    }
}

void slot_index_fill_holes(struct slot_index *index) {
    table_fill_holes_reporting(index->table, follow_move, index);
    uint32_t span = table_span(index->table);
    if (span >= index->covered) return;
    index->covered = span;
    /* One spare block keeps a table whose size hovers around a block boundary cheap. */
    uint32_t kept = span / BLOCK_POSITIONS + 2;
    if (kept >= index->block_count) return;
    index->block_count = kept;
    segments_shrink(&index->blocks, block_layout, kept);
}

/* --- queries ---------------------------------------------------------------------------------- */

uint32_t slot_index_count(const struct slot_index *index, uint16_t slot) {
    CHECK(slot < SLOT_COUNT);
    CHECK(slot_index_backlog(index) == 0);
    return index->counts[slot];
}

uint32_t slot_index_next(const struct slot_index *index, uint16_t slot, uint32_t from) {
    if (slot_index_count(index, slot) == 0) return TABLE_NONE;
    return slot_index_next_in_range(index, (struct slot_range){slot, slot}, from);
}

uint32_t slot_index_previous(const struct slot_index *index, uint16_t slot, uint32_t before) {
    if (slot_index_count(index, slot) == 0) return TABLE_NONE;
    struct slot_range range = {slot, slot};
    for (uint32_t end = before < index->covered ? before : index->covered; end > 0;) {
        const struct block *block = block_of(index, end - 1);
        uint32_t at = (end - 1) % BLOCK_POSITIONS + 1;
        end -= at;
        if (!block_may_hold(block, range)) continue;
        while (at > 0 && block->slots[at - 1] != slot) {
            bool skips = at % GROUP_POSITIONS == 0 &&
                         !group_holds(&block->slots[at - GROUP_POSITIONS], range);
            at -= skips ? GROUP_POSITIONS : 1;
        }
        if (at > 0) return end + at - 1;
    }
    return TABLE_NONE;
}

uint32_t slot_index_count_range(const struct slot_index *index, struct slot_range range) {
    CHECK(range.first <= range.last && range.last < SLOT_COUNT);
    CHECK(slot_index_backlog(index) == 0);
    uint32_t count = 0;
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        count += index->counts[slot];
    return count;
}

uint32_t slot_index_next_in_range(const struct slot_index *index, struct slot_range range,
                                  uint32_t from) {
    CHECK(range.first <= range.last && range.last < SLOT_COUNT);
    CHECK(slot_index_backlog(index) == 0);
    uint32_t offset = from % BLOCK_POSITIONS;
    for (uint64_t first = from - offset; first < index->covered; first += BLOCK_POSITIONS) {
        const struct block *block = block_of(index, (uint32_t)first);
        if (block_may_hold(block, range)) {
            uint32_t found = block_find(block, range, offset);
            if (found < BLOCK_POSITIONS) return (uint32_t)first + found;
        }
        offset = 0;
    }
    return TABLE_NONE;
}

size_t slot_index_memory(const struct slot_index *index) {
    if (index == NULL) return 0;
    return sizeof(*index) + SLOT_COUNT * sizeof(*index->counts) +
           segments_memory(&index->blocks, block_layout);
}

void slot_index_check(const struct slot_index *index) {
    uint64_t capacity = (uint64_t)index->block_count * BLOCK_POSITIONS;
    CHECK(index->covered <= table_span(index->table));
    CHECK(index->covered <= capacity);
    uint32_t *counts = memory_allocate_zeroed(SLOT_COUNT * sizeof(*counts));
    for (uint32_t position = 0; position < capacity; position++) {
        const void *entry = position < index->covered ? table_at(index->table, position) : NULL;
        uint16_t slot = *slot_at(index, position);
        CHECK(slot == (entry == NULL ? NO_SLOT : key_slot(index->key(entry))));
        if (slot == NO_SLOT) continue;
        CHECK(block_may_hold(block_of(index, position), (struct slot_range){slot, slot}));
        counts[slot]++;
    }
    CHECK(memcmp(counts, index->counts, SLOT_COUNT * sizeof(*counts)) == 0);
    memory_release(counts);
}
