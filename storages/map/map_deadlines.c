/* map_deadlines.c: the deadlines of a map's fields. See map.h and map_internal.h.
 *
 * A packed map has an array with one deadline for each position, and searches it for the earliest.
 * In a table, the deadlines are in two heaps, and an entry with a deadline stores its heap index.
 * An open snapshot reads an entry's deadline when the entry is touched, so table_touch() comes
 * before any change to the heaps. */
#include "base/table.h"
#include "storages/keyspace/subkey_events.h"
#include "storages/map/map_internal.h"

/* --- packed maps ------------------------------------------------------------------------------ */

uint64_t map_deadline_code(struct deadline deadline) {
    return deadline.at_ms < 0 ? 0 : (uint64_t)deadline.at_ms << 1 | deadline.is_date;
}

static struct deadline deadline_of_code(uint64_t code) {
    return code == 0 ? no_deadline : (struct deadline){(int64_t)(code >> 1), (code & 1) != 0};
}

static size_t codes_size(uint32_t count) {
    return memory_round_up(count * sizeof(uint64_t));
}

static void resize_codes(struct map *map, uint32_t old_count, uint32_t count) {
    if (codes_size(count) != codes_size(old_count))
        map->deadline_codes = memory_resize(map->deadline_codes, codes_size(count));
}

static void append_code(struct map *map, uint32_t count) {
    resize_codes(map, count, count + 1);
    map->deadline_codes[count] = 0;
}

static void remove_code(struct map *map, uint32_t position) {
    uint32_t count = map_size(map);
    uint64_t *code = &map->deadline_codes[position];
    memmove(code, code + 1, (count - position - 1) * sizeof(*code));
    resize_codes(map, count, count - 1);
}

static int64_t earliest_code_ms(const struct map *map, bool is_date) {
    uint64_t earliest = UINT64_MAX;
    for (uint32_t i = 0, count = map_size(map); i < count; i++) {
        uint64_t code = map->deadline_codes[i];
        if (code != 0 && (code & 1) == is_date && code < earliest) earliest = code;
    }
    return earliest == UINT64_MAX ? -1 : deadline_of_code(earliest).at_ms;
}

/* --- tables ----------------------------------------------------------------------------------- */

static uint32_t *entry_place(const struct map_entry *entry) {
    return (uint32_t *)(uintptr_t)entry->bytes;
}

static struct bytes field_at(const uint32_t *place) {
    return entry_field((const struct map_entry *)((uintptr_t)place - sizeof(struct map_entry)));
}

static struct deadline entry_deadline(const struct map *map, const struct map_entry *entry) {
    if (entry == NULL || !entry->has_deadline) return no_deadline;
    int64_t rank = deadline_heap_at(&map->heaps[entry->is_date], *entry_place(entry)).rank;
    return (struct deadline){deadline_of_rank(rank), entry->is_date};
}

static void leave_heap(struct map *map, const struct map_entry *entry) {
    if (entry->has_deadline)
        deadline_heap_remove(&map->heaps[entry->is_date], entry_place(entry), field_at);
}

/* Adds or removes the entry's room for a place. The entry is in no heap. */
static struct map_entry *reshape_entry(struct table *table, uint32_t position, bool has_deadline) {
    struct map_entry *entry = table_at(table, position);
    if (entry->has_deadline == has_deadline) return entry;
    size_t from = entry_place_size(entry), to = has_deadline ? sizeof(uint32_t) : 0;
    size_t text_size = (size_t)entry->field_size + entry->value_size;
    size_t old_size = entry_block_size(from, entry->field_size, entry->value_size);
    size_t size = entry_block_size(to, entry->field_size, entry->value_size);
    if (size > old_size) entry = memory_resize(entry, size);
    memmove(entry->bytes + to, entry->bytes + from, text_size);
    if (size < old_size) entry = memory_resize(entry, size);
    entry->has_deadline = has_deadline;
    table_replace(table, position, entry);
    table_add_logical_size(table, has_deadline ? MAP_DEADLINE_SIZE : -MAP_DEADLINE_SIZE);
    return entry;
}

static void set_entry_deadline(struct map *map, uint32_t position, struct deadline deadline) {
    struct table *table = map_pairs(map)->table;
    table_touch(table, position);
    struct map_entry *entry = table_at(table, position);
    bool has_deadline = deadline.at_ms >= 0;
    bool stays_in_heap = has_deadline && entry->has_deadline && entry->is_date == deadline.is_date;
    if (!stays_in_heap) leave_heap(map, entry);
    entry = reshape_entry(table, position, has_deadline);
    if (!has_deadline) return;

    struct deadline_heap *heap = &map->heaps[deadline.is_date];
    struct deadline_entry ranked = {deadline_rank(deadline.at_ms, entry_field(entry)),
                                    entry_place(entry)};
    entry->is_date = deadline.is_date;
    if (stays_in_heap)
        deadline_heap_change(heap, ranked, field_at);
    else
        deadline_heap_add(heap, ranked, field_at);
}

static struct deadline_heap *create_heaps(void) {
    return memory_allocate_zeroed(2 * sizeof(struct deadline_heap));
}

/* The pairs have just become a table; its first `count` positions have codes. */
static void move_codes_to_heaps(struct map *map, uint32_t count) {
    uint64_t *codes = map->deadline_codes;
    map->heaps = create_heaps();
    for (uint32_t i = 0; i < count; i++)
        if (codes[i] != 0) set_entry_deadline(map, i, deadline_of_code(codes[i]));
    memory_release(codes);
}

/* --- both encodings --------------------------------------------------------------------------- */

static void extend(struct map *map) {
    struct map_extension *extension = memory_allocate(sizeof(*extension));
    *extension = (struct map_extension){.pairs = *map, .link = no_schedule_link};
    map->extension = (uintptr_t)extension | MAP_EXTENDED;
    if (map_is_packed(map))
        map->deadline_codes = memory_allocate_zeroed(codes_size(map_size(map)));
    else
        map->heaps = create_heaps();
}

bool map_has_deadlines(const struct map *map) {
    return map_is_extended(map);
}

struct deadline map_deadline_at(const struct map *map, uint32_t position) {
    if (!map_is_extended(map)) return no_deadline;
    const struct map *pairs = map_pairs(map);
    if (pairs->packed != NULL) return deadline_of_code(map->deadline_codes[position]);
    return entry_deadline(map, table_at(pairs->table, position));
}

void map_set_deadline_at(struct map *map, uint32_t position, struct deadline deadline) {
    CHECK(deadline.at_ms != 0 && deadline.at_ms <= FIELD_DEADLINE_MAX_MS);
    if (!map_is_extended(map)) {
        if (deadline.at_ms < 0) return;
        extend(map);
    }
    if (map_is_packed(map))
        map->deadline_codes[position] = map_deadline_code(deadline);
    else
        set_entry_deadline(map, position, deadline);
}

int64_t map_earliest_ms(const struct map *map, bool is_date) {
    if (!map_is_extended(map)) return -1;
    if (map_is_packed(map)) return earliest_code_ms(map, is_date);
    const struct deadline_heap *heap = &map->heaps[is_date];
    return heap->count == 0 ? -1 : deadline_of_rank(deadline_heap_at(heap, 0).rank);
}

bool map_set_with_deadline(struct map *map, struct bytes field, struct bytes value,
                           const struct map_limits *limits, const struct deadline *deadline) {
    struct map *pairs = map_pairs(map);
    uint32_t old_size = map_size(pairs);
    bool had_codes = map_is_extended(map) && pairs->packed != NULL;
    bool added = map_set(pairs, field, value, limits);
    uint32_t position = added && pairs->packed != NULL ? old_size : map_position(pairs, field);
    if (had_codes && pairs->packed == NULL) {
        move_codes_to_heaps(map, old_size);
    } else if (had_codes) {
        if (added) append_code(map, old_size);
    } else if (map_is_extended(map)) { /* A value of another size moves the entry. */
        const struct map_entry *entry = table_at(pairs->table, position);
        if (entry->has_deadline)
            deadline_heap_moved(&map->heaps[entry->is_date], entry_place(entry));
    }
    if (deadline != NULL) map_set_deadline_at(map, position, *deadline);
    return added;
}

bool extended_map_delete(struct map *map, struct bytes field, bool leave_hole) {
    struct map *pairs = map_pairs(map);
    uint32_t position = map_position(pairs, field);
    if (position == MAP_NO_POSITION) return false;
    if (pairs->packed != NULL) {
        remove_code(map, position);
    } else {
        table_touch(pairs->table, position);
        leave_heap(map, table_at(pairs->table, position));
    }
    return map_delete(pairs, field, leave_hole);
}

void extended_map_copy_deadlines(struct map *copy, const struct map *map) {
    bool is_packed = map_is_packed(map);
    uint32_t copied = 0;
    for (uint32_t i = 0, span = map_span(map); i < span; i++)
        if (is_packed || table_at(map_pairs(map)->table, i) != NULL)
            map_set_deadline_at(copy, copied++, map_deadline_at(map, i));
}

bool extended_map_release_some(struct map *map, uint64_t *budget) {
    if (map_is_packed(map)) {
        memory_release(map->deadline_codes);
    } else {
        if (!deadline_heap_clear_some(&map->heaps[false], budget)) return false;
        if (!deadline_heap_clear_some(&map->heaps[true], budget)) return false;
        memory_release(map->heaps);
    }
    struct map_extension *extension = map_extension(map);
    *map = extension->pairs;
    memory_release(extension);
    return true;
}

uint64_t extended_map_logical_size(const struct map *map) {
    return MAP_EXTENSION_SIZE + (map_is_packed(map) ? map_size(map) * sizeof(uint64_t) : 0);
}

size_t extended_map_memory(const struct map *map) {
    size_t size = memory_usable_size(map_extension(map));
    if (map_is_packed(map)) return size + memory_usable_size(map->deadline_codes);
    return size + memory_usable_size(map->heaps) + deadline_heap_memory(&map->heaps[false]) +
           deadline_heap_memory(&map->heaps[true]);
}

void extended_map_check(const struct map *map) {
    const struct map *pairs = map_pairs(map);
    CHECK(!map_is_extended(pairs));
    if (pairs->packed != NULL) return;
    uint32_t with_deadline = 0;
    for (uint32_t i = 0; i < table_span(pairs->table); i++) {
        const struct map_entry *entry = table_at(pairs->table, i);
        if (entry == NULL || !entry->has_deadline) continue;
        const uint32_t *place = entry_place(entry);
        CHECK(deadline_heap_at(&map->heaps[entry->is_date], *place).place == place);
        with_deadline++;
    }
    CHECK(with_deadline == map->heaps[false].count + map->heaps[true].count);
    deadline_heap_check(&map->heaps[false], field_at);
    deadline_heap_check(&map->heaps[true], field_at);
}

/* --- for the keyspace ------------------------------------------------------------------------- */

/* Efforts in units of the expiry budget, chosen so that a tick takes about 2 ms of CPU time. A
 * field of a packed map takes more as the map grows. The map's share covers rescheduling it, or
 * deleting its key. */
enum { MAP_EFFORT = 10, TABLE_FIELD_EFFORT = 8, PACKED_FIELD_EFFORT = 3 };
enum { PACKED_FIELDS_PER_EFFORT = 8 };

static void spend(uint64_t *budget, uint64_t effort) {
    *budget -= effort < *budget ? effort : *budget;
}

static bool is_due(struct deadline deadline, struct deadline until) {
    return deadline.at_ms >= 0 && deadline.is_date == until.is_date &&
           deadline.at_ms <= until.at_ms;
}

/* From the end, where a deletion moves the least. */
static uint32_t expire_packed(struct map *map, struct deadline until, uint64_t *budget,
                              struct subkeys *names) {
    uint32_t count = 0;
    for (uint32_t position = map_size(map); position-- > 0 && *budget > 0;) {
        struct map_pair pair;
        if (!is_due(map_deadline_at(map, position), until) || !map_at(map, position, &pair))
            continue;
        spend(budget, PACKED_FIELD_EFFORT + map_size(map) / PACKED_FIELDS_PER_EFFORT);
        subkeys_add(names, pair.field);
        remove_code(map, position);
        count += map_delete(map_pairs(map), pair.field, false);
    }
    return count;
}

static uint32_t expire_table(struct map *map, struct deadline until, uint64_t *budget,
                             struct subkeys *names) {
    const struct deadline_heap *heap = &map->heaps[until.is_date];
    uint32_t count = 0;
    while (*budget > 0 && heap->count > 0) {
        struct deadline_entry first = deadline_heap_at(heap, 0);
        if (deadline_of_rank(first.rank) > until.at_ms) break;
        spend(budget, TABLE_FIELD_EFFORT);
        subkeys_add(names, field_at(first.place));
        count += extended_map_delete(map, field_at(first.place), false);
    }
    return count;
}

static struct expired_fields class_expire(void *value, struct deadline until, uint64_t *budget,
                                          struct subkeys *names) {
    struct map *map = value;
    uint32_t count = map_is_packed(map) ? expire_packed(map, until, budget, names)
                                        : expire_table(map, until, budget, names);
    CHECK(count > 0);
    spend(budget, MAP_EFFORT);
    return (struct expired_fields){count, map_size(map) == 0};
}

static struct schedule_link *class_link(const void *value) {
    return map_is_extended(value) ? &map_extension(value)->link : NULL;
}

static int64_t class_earliest_ms(const void *value, bool is_date) {
    return map_earliest_ms(value, is_date);
}

static void class_release_link(void *value) {
    (void)extended_map_release_some(value, &(uint64_t){UINT64_MAX});
}

const struct field_expiry_class map_field_expiry = {
    .link = class_link,
    .earliest_ms = class_earliest_ms,
    .expire = class_expire,
    .release_link = class_release_link,
};
