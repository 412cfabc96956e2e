/* map_deadlines.c: the deadlines of a map's fields. See map.h and map_internal.h.
 *
 * A packed map has an array with one deadline for each position, and searches it for the earliest.
 * A table has a deadline_tree, also by position, so its deadlines must follow the entries that
 * move. An open snapshot reads an entry's deadline when the entry is touched, so the table changes
 * or is touched before the tree changes. */
#include "base/table.h"
#include "storages/core/cluster/slot_clocks.h"
#include "storages/core/effects/feeds.h"
#include "storages/core/keyspace/subkey_events.h"
#include "storages/map/map_internal.h"

/* Logical sizes in bytes (item_class.logical_size). */
enum { TABLE_DEADLINE_SIZE = 7, EXTENSION_SIZE = 48 };

/* --- packed maps ------------------------------------------------------------------------------ */

uint64_t map_deadline_code(struct deadline deadline) {
    return deadline.at_ms < 0 ? 0 : (uint64_t)deadline.at_ms << 1 | deadline.is_date;
}

static struct deadline deadline_of_code(uint64_t code) {
    return code == 0 ? no_deadline : (struct deadline){(int64_t)(code >> 1), (code & 1) != 0};
}

static size_t codes_size(uint32_t count) {
    return count <= 1 ? 0 : memory_round_up(count * sizeof(uint64_t));
}

/* `count` is the number of codes, which differs from the map's size in the middle of a change. */
static uint64_t *codes_of(const struct map *map, uint32_t count) {
    return count <= 1 ? (uint64_t *)(uintptr_t)&map->only_code : map->deadline_codes;
}

/* Added codes are 0. */
static void resize_codes(struct map *map, uint32_t old_count, uint32_t count) {
    if (codes_size(count) != codes_size(old_count)) {
        uint64_t first = *codes_of(map, old_count);
        uint64_t *block = old_count <= 1 ? NULL : map->deadline_codes;
        if (count <= 1)
            memory_release(block);
        else
            map->deadline_codes = memory_resize(block, codes_size(count));
        *codes_of(map, count) = first;
    }
    for (uint32_t i = old_count; i < count; i++)
        codes_of(map, count)[i] = 0;
}

static void remove_code(struct map *map, uint32_t position) {
    uint32_t count = map_size(map);
    uint64_t *code = &codes_of(map, count)[position];
    memmove(code, code + 1, (count - position - 1) * sizeof(*code));
    resize_codes(map, count, count - 1);
}

static int64_t earliest_code_ms(const struct map *map, bool is_date) {
    uint64_t earliest = UINT64_MAX;
    for (uint32_t i = 0, count = map_size(map); i < count; i++) {
        uint64_t code = codes_of(map, count)[i];
        if (code != 0 && (code & 1) == is_date && code < earliest) earliest = code;
    }
    return earliest == UINT64_MAX ? -1 : deadline_of_code(earliest).at_ms;
}

/* --- tables ----------------------------------------------------------------------------------- */

static struct deadline_tree *create_tree(void) {
    return memory_allocate_zeroed(sizeof(struct deadline_tree));
}

/* The pairs have just become a table; its first `count` positions have codes. */
static void move_codes_to_tree(struct map *map, uint32_t count) {
    struct deadline_tree *tree = create_tree();
    for (uint32_t i = 0; i < count; i++)
        deadline_tree_set(tree, i, codes_of(map, count)[i]);
    resize_codes(map, count, 0);
    map->tree = tree;
}

static void move_code(struct deadline_tree *tree, uint32_t from, uint32_t to) {
    deadline_tree_set(tree, to, deadline_tree_get(tree, from));
    deadline_tree_set(tree, from, 0);
}

static void delete_entry(struct map *map, uint32_t position, bool leave_hole) {
    struct map *pairs = map_pairs(map);
    uint32_t last = table_span(pairs->table) - 1;
    (void)map_delete(pairs, entry_field(table_at(pairs->table, position)), leave_hole);
    if (table_span(pairs->table) == last)
        move_code(map->tree, last, position);
    else
        deadline_tree_set(map->tree, position, 0);
}

/* Only the entries behind the table's final size move. */
void extended_map_fill_holes(struct map *map) {
    struct table *table = map_pairs(map)->table;
    uint32_t size = table_size(table), count = table_span(table) - size;
    const struct map_entry **moved = memory_allocate(count * sizeof(const struct map_entry *));
    for (uint32_t i = 0; i < count; i++)
        moved[i] = table_at(table, size + i);
    table_fill_holes(table);
    for (uint32_t i = 0; i < count; i++)
        if (moved[i] != NULL)
            move_code(map->tree, size + i, table_find(table, entry_field(moved[i])));
    memory_release((void *)moved);
}

/* --- both encodings --------------------------------------------------------------------------- */

static void extend(struct map *map) {
    struct map_extension *extension = memory_allocate_sized(sizeof(*extension));
    *extension = (struct map_extension){.pairs = *map, .link = no_schedule_link};
    map->extension = (uintptr_t)extension | MAP_EXTENDED;
    if (map_is_packed(map))
        resize_codes(map, 0, map_size(map));
    else
        map->tree = create_tree();
}

bool map_has_deadlines(const struct map *map) {
    return map_is_extended(map);
}

struct deadline map_deadline_at(const struct map *map, uint32_t position) {
    if (!map_is_extended(map)) return no_deadline;
    return deadline_of_code(map_is_packed(map) ? codes_of(map, map_size(map))[position]
                                               : deadline_tree_get(map->tree, position));
}

void map_set_deadline_at(struct map *map, uint32_t position, struct deadline deadline) {
    CHECK(deadline.at_ms != 0 && deadline.at_ms <= FIELD_DEADLINE_MAX_MS);
    if (!map_is_extended(map)) {
        if (deadline.at_ms < 0) return;
        extend(map);
    }
    if (map_is_packed(map)) {
        codes_of(map, map_size(map))[position] = map_deadline_code(deadline);
    } else {
        table_touch(map_pairs(map)->table, position);
        deadline_tree_set(map->tree, position, map_deadline_code(deadline));
    }
}

int64_t map_earliest_ms(const struct map *map, bool is_date) {
    if (!map_is_extended(map)) return -1;
    if (map_is_packed(map)) return earliest_code_ms(map, is_date);
    return deadline_of_code(deadline_tree_earliest(map->tree, is_date)).at_ms;
}

bool map_set_with_deadline(struct map *map, struct bytes field, struct bytes value,
                           const struct map_limits *limits, const struct deadline *deadline) {
    struct map *pairs = map_pairs(map);
    uint32_t old_size = map_size(pairs);
    bool had_codes = map_is_extended(map) && pairs->packed != NULL;
    bool added = map_set(pairs, field, value, limits);
    uint32_t position = added && pairs->packed != NULL ? old_size : map_position(pairs, field);
    if (had_codes && pairs->packed == NULL)
        move_codes_to_tree(map, old_size);
    else if (had_codes && added)
        resize_codes(map, old_size, old_size + 1);
    if (deadline != NULL) map_set_deadline_at(map, position, *deadline);
    return added;
}

bool extended_map_delete(struct map *map, struct bytes field, bool leave_hole) {
    struct map *pairs = map_pairs(map);
    uint32_t position = map_position(pairs, field);
    if (position == MAP_NO_POSITION) return false;
    if (pairs->packed == NULL) {
        delete_entry(map, position, leave_hole);
        return true;
    }
    remove_code(map, position);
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
        resize_codes(map, map_size(map), 0);
    } else {
        if (!deadline_tree_clear_some(map->tree, budget)) return false;
        memory_release(map->tree);
    }
    struct map_extension *extension = map_extension(map);
    *map = extension->pairs;
    memory_release_sized(extension, sizeof(*extension));
    return true;
}

uint64_t extended_map_logical_size(const struct map *map) {
    if (map_is_packed(map)) return EXTENSION_SIZE + map_size(map) * sizeof(uint64_t);
    return EXTENSION_SIZE + (uint64_t)map->tree->count * TABLE_DEADLINE_SIZE;
}

size_t extended_map_memory(const struct map *map) {
    size_t size = memory_usable_sized(map_extension(map), sizeof(struct map_extension));
    if (map_is_packed(map)) return size + codes_size(map_size(map));
    return size + memory_usable_size(map->tree) + map->tree->memory;
}

void extended_map_check(const struct map *map) {
    const struct map *pairs = map_pairs(map);
    CHECK(!map_is_extended(pairs));
    if (pairs->packed != NULL) return;
    uint32_t with_deadline = 0;
    for (uint32_t i = 0; i < table_span(pairs->table); i++)
        with_deadline += table_at(pairs->table, i) != NULL && deadline_tree_get(map->tree, i) != 0;
    CHECK(with_deadline == map->tree->count);
    deadline_tree_check(map->tree);
}

void extended_map_defragment(struct map *map, uint64_t end, struct defragment_step *step) {
    void *extension = defragment_sized(step, map_extension(map), sizeof(struct map_extension));
    map->extension = (uintptr_t)extension | MAP_EXTENDED;
    if (!map_is_packed(map)) {
        map->tree = defragment_block(step, map->tree);
        deadline_tree_defragment(map->tree, step->left, end, step);
    } else if (codes_size(map_size(map)) > 0) {
        map->deadline_codes = defragment_block(step, map->deadline_codes);
    }
}

/* --- for the keyspace ------------------------------------------------------------------------- */

/* Efforts in units of the expiry budget, chosen so that a tick takes about 1 ms of CPU time. A
 * field of a packed map takes more as the map grows. The map's share covers rescheduling it, or
 * deleting its key. */
enum { MAP_EFFORT = 24, TABLE_FIELD_EFFORT = 8, PACKED_FIELD_EFFORT = 4 };
enum { PACKED_FIELDS_PER_EFFORT = 8 };

static void spend(uint64_t *budget, uint64_t effort) {
    *budget -= effort < *budget ? effort : *budget;
}

static bool is_due(struct deadline deadline, struct deadline until) {
    return deadline.at_ms >= 0 && deadline.is_date == until.is_date &&
           deadline.at_ms <= until.at_ms;
}

static void note_expired(struct subkeys *names, const struct map_pair *pair) {
    subkeys_add(names, pair->field);
    if (names->feeds == NULL) return;
    feeds_add_element(names->feeds, (struct feed_element){.field = feed_value(pair->field),
                                                          .old = feed_value(pair->value)});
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
        note_expired(names, &pair);
        remove_code(map, position);
        count += map_delete(map_pairs(map), pair.field, false);
    }
    return count;
}

/* Among equal deadlines also from the end, so that no entry moves if all fields are due. */
static uint32_t expire_table(struct map *map, struct deadline until, uint64_t *budget,
                             struct subkeys *names) {
    uint32_t count = 0;
    for (; *budget > 0; count++) {
        uint64_t earliest = deadline_tree_earliest(map->tree, until.is_date);
        if (!is_due(deadline_of_code(earliest), until)) break;
        uint32_t position = deadline_tree_earliest_position(map->tree, until.is_date);
        spend(budget, TABLE_FIELD_EFFORT);
        struct map_pair pair;
        bool exists = map_at(map, position, &pair);
        CHECK(exists);
        note_expired(names, &pair);
        delete_entry(map, position, false);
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

/* --- slot migration --------------------------------------------------------------------------- */

/* From the end, because a deletion moves the fields behind it. */
bool map_convert_times(void *map, const struct slot_clocks *clocks) {
    if (!map_has_deadlines(map)) return true;
    for (uint32_t position = map_size(map); position-- > 0;) {
        struct deadline deadline = map_deadline_at(map, position);
        struct map_pair pair;
        if (deadline.at_ms < 0) continue;
        if (slot_clocks_convert_expiry(clocks, &deadline.at_ms, deadline.is_date,
                                       FIELD_DEADLINE_MAX_MS))
            map_set_deadline_at(map, position, deadline);
        else if (map_at(map, position, &pair))
            (void)map_delete(map, pair.field, false);
    }
    return map_size(map) > 0;
}
