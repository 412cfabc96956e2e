/* map.c: two forms behind one face. A packed map searches its fields in order, which for the
 * hundred or so pairs that the limits allow costs less than the cache misses of a table.
 *
 * While fields come in an order that is known from other maps, a packed map has only values. The
 * first field beyond that, and all behind it, stand in its own list, each in front of its value. */
#include "storages/map/map.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/packed.h"
#include "base/table.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/structures/field_names.h"
#include "storages/core/structures/sized_entries.h"
#include "storages/map/map_internal.h"

static struct bytes entry_value(const struct map_entry *entry) {
    return bytes_of(entry->bytes + entry->field_size, entry->value_size);
}

static struct bytes entry_key(const void *entry) {
    return entry_field(entry);
}

static int64_t entry_logical_size(const struct map_entry *entry) {
    return 16 + (int64_t)entry->field_size + (int64_t)entry->value_size;
}

/* A small entry gets no spare room: it would waste much, and moving it is cheap. */
static size_t entry_block_size(size_t field_size, size_t value_size) {
    size_t size = sizeof(struct map_entry) + field_size + value_size;
    return size <= 256 ? (size + 3) & ~(size_t)3 : memory_round_up(size);
}

static size_t entry_size(const void *entry) {
    const struct map_entry *map_entry = entry;
    return entry_block_size(map_entry->field_size, map_entry->value_size);
}

static void entry_release(const struct table *table, struct map_entry *entry) {
    sized_entry_release(table, entry, entry_size(entry));
}

static void entry_set_value(struct map_entry *entry, struct bytes value) {
    entry->value_size = (uint32_t)value.size;
    if (value.size > 0) memcpy(entry->bytes + entry->field_size, value.data, value.size);
}

static struct map_entry *entry_create(struct bytes field, struct bytes value) {
    CHECK(field.size <= UINT32_MAX / 2 && value.size <= UINT32_MAX / 2);
    struct map_entry *entry = sized_entry_allocate(entry_block_size(field.size, value.size));
    entry->field_size = (uint32_t)field.size;
    if (field.size > 0) memcpy(entry->bytes, field.data, field.size);
    entry_set_value(entry, value);
    return entry;
}

static void add_entry(struct table *table, struct map_entry *entry, uint64_t hash) {
    table_add_hashed(table, entry, hash);
    table_add_logical_size(table, entry_logical_size(entry));
}

struct map *map_of_packed(struct packed *packed, struct field_names_pool *pool) {
    struct map *map = memory_allocate_sized(sizeof(*map));
    *map = (struct map){.packed = packed, .names = field_names_hold(field_names_pool_empty(pool))};
    return map;
}

struct map *map_create(struct field_names_pool *pool) {
    return map_of_packed(packed_create(), pool);
}

struct map *map_create_table(uint64_t hash_seed) {
    struct map *map = memory_allocate_sized(sizeof(*map));
    *map = (struct map){.table = table_create(entry_key, hash_seed)};
    return map;
}

static void destroy_packed(struct map *map) {
    field_names_release(map->names);
    packed_destroy(map->packed);
}

void map_destroy(struct map *map) {
    if (map == NULL) return;
    if (map_is_extended(map)) (void)extended_map_release_some(map, &(uint64_t){UINT64_MAX});
    if (map->packed != NULL) {
        destroy_packed(map);
    } else {
        sized_entries_destroy(map->table, entry_size);
    }
    memory_release_sized(map, sizeof(*map));
}

/* All pairs, in their order, in a new table. */
static struct table *copy_to_table(const struct map *map, uint64_t hash_seed) {
    struct table *table = table_create(entry_key, hash_seed);
    struct map_walk walk = map_walk(map);
    struct map_pair pair;
    while (map_walk_next(&walk, &pair))
        add_entry(table, entry_create(pair.field, pair.value), table_hash(table, pair.field));
    return table;
}

static struct map *copy_pairs(const struct map *map) {
    struct map *copy = memory_allocate_sized(sizeof(*copy));
    if (map->packed != NULL)
        *copy =
            (struct map){.packed = packed_copy(map->packed), .names = field_names_hold(map->names)};
    else
        *copy = (struct map){.table = copy_to_table(map, table_seed(map->table))};
    return copy;
}

struct map *map_copy(const struct map *map) {
    struct map *copy = copy_pairs(map_pairs(map));
    if (map_is_extended(map)) extended_map_copy_deadlines(copy, map);
    return copy;
}

bool map_is_packed(const struct map *map) {
    return map_pairs(map)->packed != NULL;
}

const struct packed *map_packed(const struct map *map) {
    return map_pairs(map)->packed;
}

const struct field_names *map_names(const struct map *map) {
    map = map_pairs(map);
    return map->packed == NULL ? NULL : map->names;
}

/* --- packed ----------------------------------------------------------------------------------- */

/* Where the first of the map's own entries stands, or PACKED_END. */
static uint32_t first_own(const struct map *map) {
    return packed_seek(map->packed, map->names->count);
}

/* Where the field's value stands, or PACKED_END; and its name among the common ones. */
static uint32_t find_packed(const struct map *map, struct bytes field, uint32_t *shared) {
    *shared = field_names_find(map->names, field);
    if (*shared != FIELD_NAMES_NONE) return packed_seek(map->packed, *shared);
    if (own_entries(map) == 0) return PACKED_END;
    struct packed_value wanted = packed_value_of(field);
    uint32_t at = packed_find(map->packed, first_own(map), &wanted, 2);
    return at == PACKED_END ? PACKED_END : packed_next(map->packed, at);
}

/* Whoever holds one list holds the other instead. */
static void move_to_names(struct field_names **held, struct field_names *names) {
    field_names_hold(names);
    field_names_release(*held);
    *held = names;
}

/* The list of names that the field would bring the map to; or NULL. */
static struct field_names *names_with(const struct map *map, struct bytes field) {
    return own_entries(map) == 0 ? field_names_add(map->names, field) : NULL;
}

static void add_packed(struct map *map, struct bytes field, const struct packed_value *value) {
    struct field_names *longer = names_with(map, field);
    if (longer != NULL) {
        move_to_names(&map->names, longer);
    } else {
        struct packed_value own = packed_value_of(field);
        packed_append(&map->packed, &own);
    }
    packed_append(&map->packed, value);
}

void map_append(struct map *map, const struct packed_value *field,
                const struct packed_value *value) {
    char scratch[NUMBER_TEXT_MAX];
    add_packed(map, packed_value_bytes(field, scratch), value);
}

static bool set_packed(struct map *map, struct bytes field, struct bytes text) {
    struct packed_value value = packed_value_of(text);
    struct field_names *expected = field_names_expected(map->names, field);
    if (expected != NULL && own_entries(map) == 0) { /* as most new fields: nothing to search */
        move_to_names(&map->names, expected);
        packed_append(&map->packed, &value);
        return true;
    }
    uint32_t shared, at = find_packed(map, field, &shared);
    if (at == PACKED_END)
        add_packed(map, field, &value);
    else
        packed_replace(&map->packed, at, &value);
    return at == PACKED_END;
}

/* From now on the fields from this one on stand in the map's own list. */
static void take_names_back(struct map *map, uint32_t from) {
    uint32_t at = packed_seek(map->packed, from);
    struct field_names *names = map->names;
    for (uint32_t i = from; i < map->names->count; i++) {
        struct packed_value name = packed_value_of(field_names_at(map->names, i));
        at = packed_insert(&map->packed, at, &name);
        at = packed_next(map->packed, packed_next(map->packed, at));
        names = names->shorter;
    }
    move_to_names(&map->names, names);
}

/* Goes on with the list that has all names but this one, as far as there is one. */
static void delete_shared(struct map *map, uint32_t index, uint32_t at) {
    struct field_names *rest = map->names;
    while (rest->count > index)
        rest = rest->shorter;
    field_names_hold(rest);
    uint32_t next = index + 1;
    for (; next < map->names->count; next++) {
        struct field_names *longer = field_names_add(rest, field_names_at(map->names, next));
        if (longer == NULL) break;
        move_to_names(&rest, longer);
    }
    if (next < map->names->count) take_names_back(map, next);
    packed_delete(&map->packed, at, 1);
    field_names_release(map->names);
    map->names = rest;
}

static bool delete_packed(struct map *map, struct bytes field) {
    uint32_t shared, at = find_packed(map, field, &shared);
    if (at == PACKED_END) return false;
    if (shared != FIELD_NAMES_NONE)
        delete_shared(map, shared, at);
    else
        packed_delete(&map->packed, packed_previous(map->packed, at), 2);
    return true;
}

/* --- both forms ------------------------------------------------------------------------------- */

uint32_t map_size(const struct map *map) {
    map = map_pairs(map);
    return map->packed != NULL ? packed_size_of(map) : table_size(map->table);
}

uint32_t map_position(const struct map *map, struct bytes field) {
    map = map_pairs(map);
    if (map->packed == NULL) return table_find(map->table, field);
    uint32_t position = field_names_find(map->names, field);
    if (position != FIELD_NAMES_NONE) return position;
    struct packed_value wanted = packed_value_of(field);
    uint32_t at = first_own(map), found = packed_find(map->packed, at, &wanted, 2);
    if (found == PACKED_END) return MAP_NO_POSITION;
    for (position = map->names->count; at != found; position++)
        at = packed_next(map->packed, packed_next(map->packed, at));
    return position;
}
_Static_assert((uint32_t)MAP_NO_POSITION == (uint32_t)TABLE_NONE, "map_position()");

bool map_has(const struct map *map, struct bytes field) {
    map = map_pairs(map);
    if (map->packed != NULL) return find_packed(map, field, &(uint32_t){0}) != PACKED_END;
    return table_find(map->table, field) != TABLE_NONE;
}

bool map_get(const struct map *map, struct bytes field, struct bytes *value,
             char scratch[NUMBER_TEXT_MAX]) {
    map = map_pairs(map);
    if (map->packed == NULL) {
        const struct map_entry *entry = table_get(map->table, field);
        if (entry == NULL) return false;
        *value = entry_value(entry);
        return true;
    }
    uint32_t at = find_packed(map, field, &(uint32_t){0});
    if (at == PACKED_END) return false;
    struct packed_value found = packed_get(map->packed, at);
    *value = packed_value_bytes(&found, scratch);
    return true;
}

static void convert_to_table(struct map *map) {
    struct table *table = copy_to_table(map, field_names_pool_seed(map->names->pool));
    destroy_packed(map);
    *map = (struct map){.table = table};
}

/* As if all fields stood in the map's own list: other nodes may have them there. */
static bool fits_packed(const struct map *map, struct bytes field, struct bytes value,
                        const struct map_limits *limits) {
    size_t size_max = limits->packed_size_max < 0 ? 0 : (size_t)limits->packed_size_max;
    size_t names_size = packed_size(map->names->list) - PACKED_SIZE_EMPTY;
    return field.size <= size_max && value.size <= size_max &&
           packed_fits(map->packed, names_size + field.size + value.size + 64);
}

static bool set_table(struct map *map, struct bytes field, struct bytes value) {
    uint64_t hash = table_hash(map->table, field);
    uint32_t position = table_find_hashed(map->table, field, hash);
    if (position == TABLE_NONE) {
        add_entry(map->table, entry_create(field, value), hash);
        return true;
    }
    struct map_entry *entry = table_at(map->table, position);
    table_touch(map->table, position);
    table_add_logical_size(map->table, (int64_t)value.size - (int64_t)entry->value_size);
    if (table_view_of(map->table) == NULL && entry_block_size(field.size, entry->value_size) ==
                                                 entry_block_size(field.size, value.size)) {
        entry_set_value(entry, value);
    } else {
        entry_release(map->table, table_replace(map->table, position, entry_create(field, value)));
    }
    return false;
}

bool map_set(struct map *map, struct bytes field, struct bytes value,
             const struct map_limits *limits) {
    if (map_is_extended(map)) return map_set_with_deadline(map, field, value, limits, &no_deadline);
    if (map->packed != NULL && !fits_packed(map, field, value, limits)) convert_to_table(map);
    if (map->packed == NULL) return set_table(map, field, value);

    bool added = set_packed(map, field, value);
    if (added && map_size(map) > limits->packed_pairs_max) convert_to_table(map);
    return added;
}

bool map_adopt(struct map *map, struct bytes field, struct bytes value, char *allocation) {
    struct table *table = map_pairs(map)->table;
    uint64_t hash = table_hash(table, field);
    if (table_find_hashed(table, field, hash) != TABLE_NONE) {
        memory_release(allocation);
        return false;
    }
    bool has_field = field.data == allocation;
    struct map_entry *entry =
        sized_entry_adopt(allocation, entry_block_size(field.size, value.size));
    if (value.size > 0)
        memmove(entry->bytes + field.size, has_field ? value.data : (char *)entry, value.size);
    if (field.size > 0) memmove(entry->bytes, has_field ? (char *)entry : field.data, field.size);
    *entry = (struct map_entry){(uint32_t)field.size, (uint32_t)value.size};
    add_entry(table, entry, hash);
    return true;
}

bool map_delete(struct map *map, struct bytes field, bool leave_hole) {
    if (map_is_extended(map)) return extended_map_delete(map, field, leave_hole);
    if (map->packed != NULL) return delete_packed(map, field);
    uint32_t position = table_find(map->table, field);
    if (position == TABLE_NONE) return false;
    table_add_logical_size(map->table, -entry_logical_size(table_at(map->table, position)));
    entry_release(map->table, leave_hole ? table_remove_leaving_hole(map->table, position)
                                         : table_remove(map->table, position));
    return true;
}

bool map_has_holes(const struct map *map) {
    map = map_pairs(map);
    return map->packed == NULL && table_span(map->table) != table_size(map->table);
}

static void lend_entry(const struct map_entry *entry, struct map_pair *pair) {
    pair->field = entry_field(entry);
    pair->value = entry_value(entry);
}

/* Lends the pair at this position, whose entry or entries begin at `at`; returns where the next
 * ones do. */
static uint32_t lend_packed(const struct map *map, uint32_t position, uint32_t at,
                            struct map_pair *pair) {
    const struct packed *packed = map->packed;
    if (position < map->names->count) {
        pair->field = field_names_at(map->names, position);
    } else {
        struct packed_value field = packed_get(packed, at);
        at = packed_next(packed, at);
        pair->field = packed_value_bytes(&field, pair->field_scratch);
    }
    struct packed_value value = packed_get(packed, at);
    pair->value = packed_value_bytes(&value, pair->value_scratch);
    return packed_next(packed, at);
}

uint32_t map_span(const struct map *map) {
    map = map_pairs(map);
    return map->packed != NULL ? packed_size_of(map) : table_span(map->table);
}

bool map_at(const struct map *map, uint32_t position, struct map_pair *pair) {
    map = map_pairs(map);
    if (map->packed != NULL) {
        uint32_t shared = map->names->count;
        uint32_t entry = position < shared ? position : shared + 2 * (position - shared);
        uint32_t at = packed_seek(map->packed, entry);
        CHECK(at != PACKED_END);
        lend_packed(map, position, at, pair);
        return true;
    }
    const struct map_entry *entry = table_at(map->table, position);
    if (entry == NULL) return false;
    lend_entry(entry, pair);
    return true;
}

struct map_walk map_walk(const struct map *map) {
    const struct packed *packed = map_packed(map);
    uint32_t place = packed != NULL ? packed_first(packed) : PACKED_END;
    return (struct map_walk){.map = map, .place = place};
}

bool map_walk_next(struct map_walk *walk, struct map_pair *pair) {
    const struct map *map = map_pairs(walk->map);
    if (map->packed != NULL) {
        if (walk->place == PACKED_END) return false;
        walk->place = lend_packed(map, walk->next++, walk->place, pair);
        return true;
    }
    while (walk->next < table_span(map->table)) {
        if (map_at(map, walk->next++, pair)) return true;
    }
    return false;
}

/* --- what the keyspace asks ---------------------------------------------------------------- */

static void class_destroy(void *value) {
    map_destroy(value);
}

static bool class_destroy_some(void *value, uint64_t *budget) {
    struct map *map = value;
    if (map_is_extended(map) && !extended_map_release_some(map, budget)) return false;
    if (map->packed == NULL && !sized_entries_release_some(map->table, entry_size, budget))
        return false;
    map_destroy(map);
    return true;
}

static void class_fill_holes(void *value) {
    struct map *map = value;
    if (map_is_packed(map)) return;
    if (map_is_extended(map))
        extended_map_fill_holes(map);
    else
        table_fill_holes(map->table);
}

static void *class_copy(const void *value) {
    return map_copy(value);
}

/* As if all fields stood in the map's own list. */
static uint64_t packed_digest_of(const struct map *map) {
    const struct packed *names = map->names->list, *values = map->packed;
    return packed_count(names) == 0 ? packed_digest(values) : packed_zip_digest(names, values);
}

static uint64_t class_digest(const void *value) {
    const struct map *map = value;
    bool is_packed = map_is_packed(map);
    if (is_packed && !map_is_extended(map)) return packed_digest_of(map);
    uint64_t digest = hash_chain(0, map_size(map));
    if (is_packed) digest = hash_chain(digest, MAP_DIGEST_PACKED);
    struct map_walk walk = map_walk(map);
    struct map_pair pair;
    while (map_walk_next(&walk, &pair)) {
        uint64_t code = map_deadline_code(map_walk_deadline(&walk));
        if (code != 0) digest = hash_chain(digest, code);
        digest = hash_chain(digest, hash_bytes(pair.field, 0));
        digest = hash_chain(digest, hash_bytes(pair.value, 0));
    }
    return digest;
}

static const char *class_encoding(const void *value) {
    if (!map_is_packed(value)) return "hashtable";
    return map_is_extended(value) ? "listpackex" : "listpack";
}

static uint64_t class_logical_size(const void *value) {
    const struct map *map = map_pairs(value);
    uint64_t size = map_is_extended(value) ? extended_map_logical_size(value) : 0;
    if (map->packed == NULL) return size + table_logical_size(map->table);
    /* Nodes differ in which names they share, but the sum of both lists is the same. */
    return size + 16 + packed_size(map->packed) + packed_size(map->names->list);
}

static size_t class_memory(const void *value) {
    const struct map *map = map_pairs(value);
    size_t own = memory_usable_sized(value, sizeof(*map));
    if (map_is_extended(value)) own += extended_map_memory(value);
    if (map->packed != NULL) return own + packed_memory(map->packed);
    return own + table_memory(map->table) + sized_entries_memory(map->table, entry_size);
}

static bool class_has_pages(const void *value) {
    return !map_is_packed(value);
}

static const struct table *class_elements(const void *value) {
    const struct map *map = map_pairs(value);
    return map->packed == NULL ? map->table : NULL;
}

static uint64_t class_effort(const void *value) {
    const struct map *map = map_pairs(value);
    return map->packed != NULL ? 1 : table_size(map->table);
}

void map_check(const struct map *map) {
    if (map_is_extended(map)) extended_map_check(map);
    map = map_pairs(map);
    if (map->packed != NULL) {
        packed_check(map->packed);
        CHECK(own_entries(map) % 2 == 0 && map->names->users > 0);
    } else {
        table_check(map->table);
        int64_t size = 0;
        for (uint32_t i = 0; i < table_span(map->table); i++) {
            const struct map_entry *entry = table_at(map->table, i);
            if (entry != NULL) size += entry_logical_size(entry);
        }
        CHECK((uint64_t)size == table_entries_logical_size(map->table));
    }
    uint32_t pairs = 0;
    struct map_walk walk = map_walk(map);
    struct map_pair pair;
    char scratch[NUMBER_TEXT_MAX];
    for (; map_walk_next(&walk, &pair); pairs++) {
        struct bytes value;
        CHECK(map_get(map, pair.field, &value, scratch));
        CHECK(bytes_equal(value, pair.value)); /* each field once */
    }
    CHECK(pairs == map_size(map));
}

static void class_check(const void *value) {
    map_check(value);
}

/* The size of a packed map depends on the field names that its node shares, so it is not used. */
static struct extent map_extent(const void *value) {
    const struct map *map = value;
    uint64_t size = map_size(map);
    struct extent extent = {.packed = 2 * size, .inserts = 2 * size * COST_VISIT};
    if (!map_is_packed(map))
        extent = (struct extent){.inserts = size * (COST_INSERT + cost_of_table_lookup(size)) +
                                            map_span(map)};
    if (map_is_extended(map)) extent.inserts += size * cost_of_map_deadline(map);
    if (map_is_packed(map)) {
        extent.bytes = packed_text_size(map_names(map)->list) + packed_text_size(map_packed(map));
        return extent;
    }
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);)
        extent.bytes += pair.field.size + pair.value.size;
    return extent;
}

static void class_digest_contents(struct content_digest *digest, const void *map) {
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);)
        content_digest_combine_pair(digest, pair.field, pair.value,
                                    map_walk_deadline(&walk).at_ms >= 0);
}

/* Redis and Valkey have different payloads for expiring fields, but the same commands. */
static uint64_t class_rebuild_commands(const void *map) {
    return map_has_deadlines(map) ? map_size(map) : 0;
}

static void *class_defragment(void *value, struct defragment_step *step) {
    struct map *map = value, *pairs = map_pairs(map);
    defragment_resume(step, pairs->packed != NULL ? 0 : table_span(pairs->table));
    uint64_t end = step->left;
    if (pairs->packed != NULL) {
        pairs->packed = packed_defragment(pairs->packed, step);
    } else {
        pairs->table = table_defragment(pairs->table, step);
        sized_entries_defragment(pairs->table, entry_size, step);
    }
    bool has_view = pairs->packed == NULL && table_view_of(pairs->table) != NULL;
    if (map_is_extended(map)) extended_map_defragment(map, end, step);
    return has_view ? map : defragment_sized(step, map, sizeof(*map));
}

const struct item_class map_class = {
    .type = ITEM_MAP,
    .name = "hash",
    .destroy = class_destroy,
    .destroy_some = class_destroy_some,
    .fill_holes = class_fill_holes,
    .copy = class_copy,
    .defragment = class_defragment,
    .digest = class_digest,
    .content_type = CONTENT_HASH,
    .digest_contents = class_digest_contents,
    .encoding = class_encoding,
    .memory = class_memory,
    .logical_size = class_logical_size,
    .effort = class_effort,
    .extent = map_extent,
    .elements = class_elements,
    .has_pages = class_has_pages,
    .check = class_check,
    .field_expiry = &map_field_expiry,
    .is_read_by_patterns = true,
    .convert_times = map_convert_times,
    .rebuild_commands = class_rebuild_commands,
    .emit_rebuild = map_effect_whole,
};
