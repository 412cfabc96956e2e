/* packed_set.c: the layout of a packed set.
 *
 *     header
 *     u16 ends[span]          where each member ends in `text`, and two flags
 *     u8  tags[span]          a byte of each member's hash
 *         text                the members, without separators
 *     u16 notes[note_count]   see packed_set_noted_hole(); not aligned
 *
 * The ends give access by position in constant time. A lookup searches the tags with memchr(), so
 * it is about as fast as a table's, and SINTER needs no temporary index.
 *
 * A hole keeps its member's bytes. Converting to a table instead would multiply the memory of a
 * transaction that only removes members, which a full node does not refuse. */
#include "storages/set/packed_set.h"

#include "base/allocation/memory_sized.h"
#include "base/hash.h"
#include "base/memory.h"

struct packed_set {
    uint16_t span, hole_count, note_count;
    uint8_t hash_seed; /* so that a client cannot choose members with equal tags */
    uint16_t ends[];
};

enum { END_MASK = 0x3fff, IS_NOTED = 0x4000, IS_HOLE = 0x8000 };
enum { END_SIZE = 2, INDEX_SIZE = PACKED_SET_INDEX_SIZE, NOTE_SIZE = 2 };
_Static_assert((int)PACKED_SET_BYTES_MAX <= END_MASK, "an end leaves room for its flags");

static uint8_t *tags_of(const struct packed_set *set) {
    return (uint8_t *)(uintptr_t)(set->ends + set->span);
}

static char *text_of(const struct packed_set *set) {
    return (char *)tags_of(set) + set->span;
}

static uint32_t start_of(const struct packed_set *set, uint32_t position) {
    return position == 0 ? 0 : set->ends[position - 1] & END_MASK;
}

static size_t text_size(const struct packed_set *set) {
    return start_of(set, set->span);
}

static char *note_at(const struct packed_set *set, size_t index) {
    return text_of(set) + text_size(set) + index * NOTE_SIZE;
}

static struct bytes member_at(const struct packed_set *set, uint32_t position) {
    uint32_t start = start_of(set, position);
    return bytes_of(text_of(set) + start, (set->ends[position] & END_MASK) - start);
}

static bool is_hole(const struct packed_set *set, uint32_t position) {
    return set->ends[position] & IS_HOLE;
}

static uint8_t tag_of(const struct packed_set *set, struct bytes member) {
    return (uint8_t)(hash_bytes(member, set->hash_seed) >> 56);
}

/* --- memory -------------------------------------------------------------------------------- */

static size_t used_size(const struct packed_set *set) {
    return (size_t)(note_at(set, set->note_count) - (const char *)set);
}

static size_t capacity_of(const struct packed_set *set, size_t more) {
    size_t size = used_size(set) + more;
    return size <= 256 ? (size + 3) & ~(size_t)3 : memory_round_up(size);
}

static struct packed_set *resize(struct packed_set *set, size_t old_capacity, size_t capacity) {
    return capacity == old_capacity ? set : memory_resize_sized(set, old_capacity, capacity);
}

static struct packed_set *grow(struct packed_set *set, size_t more) {
    return resize(set, capacity_of(set, 0), capacity_of(set, more));
}

struct packed_set *packed_set_create(uint64_t hash_seed) {
    struct packed_set *set = memory_allocate_sized(sizeof(*set));
    *set = (struct packed_set){.hash_seed = (uint8_t)hash_seed};
    return set;
}

void packed_set_destroy(struct packed_set *set) {
    memory_release_sized(set, capacity_of(set, 0));
}

struct packed_set *packed_set_copy(const struct packed_set *set) {
    if (set->note_count == 0)
        return memcpy(memory_allocate_sized(capacity_of(set, 0)), set, used_size(set));
    struct packed_set *copy = packed_set_create(set->hash_seed);
    for (uint32_t i = 0; i < set->span; i++)
        if (!is_hole(set, i)) packed_set_add(&copy, member_at(set, i));
    return copy;
}

struct packed_set *packed_set_defragment(struct packed_set *set, struct defragment_step *step) {
    return defragment_sized(step, set, capacity_of(set, 0));
}

size_t packed_set_memory(const struct packed_set *set) {
    return memory_usable_sized(set, capacity_of(set, 0));
}

/* --- reading ------------------------------------------------------------------------------- */

uint32_t packed_set_size(const struct packed_set *set) {
    return (uint32_t)(set->span - set->hole_count);
}

uint32_t packed_set_span(const struct packed_set *set) {
    return set->span;
}

uint32_t packed_set_noted_hole(const struct packed_set *set, uint32_t index) {
    return index < set->note_count ? load_u16(note_at(set, index)) : PACKED_SET_NONE;
}

uint32_t packed_set_bytes(const struct packed_set *set) {
    size_t bytes = text_size(set);
    for (uint32_t i = 0; i < set->note_count; i++) {
        uint32_t position = load_u16(note_at(set, i));
        if (is_hole(set, position)) bytes -= member_at(set, position).size;
    }
    return (uint32_t)bytes;
}

bool packed_set_at(const struct packed_set *set, uint32_t position, struct bytes *member) {
    CHECK(position < set->span);
    *member = member_at(set, position);
    return !is_hole(set, position);
}

/* Finds the member or its hole. */
static uint32_t search(const struct packed_set *set, struct bytes member, uint8_t tag) {
    const uint8_t *tags = tags_of(set), *end = tags + set->span;
    for (const uint8_t *at = tags; (at = memchr(at, tag, (size_t)(end - at))) != NULL; at++)
        if (bytes_equal(member_at(set, (uint32_t)(at - tags)), member))
            return (uint32_t)(at - tags);
    return PACKED_SET_NONE;
}

uint32_t packed_set_find(const struct packed_set *set, struct bytes member) {
    uint32_t position = search(set, member, tag_of(set, member));
    return position != PACKED_SET_NONE && is_hole(set, position) ? PACKED_SET_NONE : position;
}

/* --- changing ------------------------------------------------------------------------------ */

bool packed_set_has_room(const struct packed_set *set, struct bytes member) {
    return set->span < PACKED_SET_SPAN_MAX && member.size <= PACKED_SET_MEMBER_MAX &&
           text_size(set) + member.size <= PACKED_SET_BYTES_MAX;
}

void packed_set_add(struct packed_set **owner, struct bytes member) {
    struct packed_set *set = *owner;
    CHECK(packed_set_has_room(set, member));
    uint8_t tag = tag_of(set, member);
    uint32_t hole = set->hole_count == 0 ? PACKED_SET_NONE : search(set, member, tag);
    if (hole != PACKED_SET_NONE) {
        set->ends[hole] &= END_MASK | IS_NOTED;
        set->hole_count--;
        return;
    }
    *owner = set = grow(set, INDEX_SIZE + member.size);
    char *notes = note_at(set, 0);
    size_t size = text_size(set);
    memmove(notes + INDEX_SIZE + member.size, notes, (size_t)set->note_count * NOTE_SIZE);
    if (member.size > 0) memcpy(notes + INDEX_SIZE, member.data, member.size);
    memmove(text_of(set) + INDEX_SIZE, text_of(set), size);
    memmove(tags_of(set) + END_SIZE, tags_of(set), set->span);
    set->ends[set->span++] = (uint16_t)(size + member.size);
    tags_of(set)[set->span - 1] = tag;
}

/* Replaces the position with the last member. It loses the notes, and keeps the allocation. */
static void close_gap(struct packed_set *set, uint32_t position) {
    uint32_t last = set->span - 1U;
    char *text = text_of(set);
    uint8_t *tags = tags_of(set);
    if (position != last) {
        char moved[PACKED_SET_MEMBER_MAX];
        size_t size = member_at(set, last).size;
        uint32_t start = start_of(set, position), end = start_of(set, position + 1);
        memcpy(moved, text + start_of(set, last), size);
        if (start + size != end) {
            memmove(text + start + size, text + end, start_of(set, last) - end);
            for (uint32_t i = position + 1; i < last; i++)
                set->ends[i] = (uint16_t)(set->ends[i] + start + size - end);
        }
        memcpy(text + start, moved, size);
        set->ends[position] = (uint16_t)(start + size);
        tags[position] = tags[last];
    }
    set->span--;
    memmove(tags_of(set), tags, set->span);
    memmove(text_of(set), text, text_size(set));
}

void packed_set_remove(struct packed_set **owner, uint32_t position, bool leave_hole) {
    struct packed_set *set = *owner;
    CHECK(position < set->span && !is_hole(set, position));
    if (!leave_hole && set->note_count == 0) {
        size_t old_capacity = capacity_of(set, 0);
        close_gap(set, position);
        *owner = resize(set, old_capacity, capacity_of(set, 0));
        return;
    }
    if (!(set->ends[position] & IS_NOTED)) {
        *owner = set = grow(set, NOTE_SIZE);
        store_u16(note_at(set, set->note_count++), (uint16_t)position);
    }
    set->ends[position] |= IS_NOTED | IS_HOLE;
    set->hole_count++;
}

/* The order must be that of table_fill_holes(). */
void packed_set_fill_holes(struct packed_set **owner) {
    struct packed_set *set = *owner;
    size_t count = set->note_count, old_capacity = capacity_of(set, 0);
    uint16_t notes[PACKED_SET_SPAN_MAX];
    for (size_t i = 0; i < count; i++) {
        notes[i] = load_u16(note_at(set, i));
        set->ends[notes[i]] &= END_MASK | IS_HOLE;
    }
    set->note_count = set->hole_count = 0;
    for (size_t i = 0; i < count; i++) {
        while (set->span > 0 && is_hole(set, set->span - 1U))
            close_gap(set, set->span - 1U);
        if (notes[i] < set->span && is_hole(set, notes[i])) close_gap(set, notes[i]);
    }
    *owner = resize(set, old_capacity, capacity_of(set, 0));
}
