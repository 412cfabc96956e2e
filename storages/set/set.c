/* set.c: three forms behind one face. A text is looked up among integers only if it is the
 * canonical form of one, so "07" is no member of {7}. */
#include "storages/set/set.h"

#include "base/allocation/memory_sized.h"
#include "base/hash.h"
#include "base/integers.h"
#include "base/memory.h"
#include "base/table.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/core/structures/sized_entries.h"
#include "storages/set/packed_set.h"

enum { MEMBER_LOGICAL_BYTES = 12 };

/* The defaults of set-max-listpack-*. A change of those settings must not change a surplus. */
enum { PACKED_MEMBERS_MAX = 128, PACKED_SIZE_MAX = 64 };

enum set_form { SET_INTEGERS, SET_PACKED, SET_TABLE, SET_FORM_MASK };

struct set {
    uintptr_t word; /* the address of the contents, plus their enum set_form */
};

/* Of a table. */
struct set_entry {
    uint32_t size;
    char bytes[];
};

static struct bytes entry_bytes(const void *entry) {
    const struct set_entry *set_entry = entry;
    return bytes_of(set_entry->bytes, set_entry->size);
}

static size_t entry_size(const void *entry) {
    return sizeof(struct set_entry) + entry_bytes(entry).size;
}

static struct set_entry *entry_create(struct bytes member) {
    CHECK(member.size <= UINT32_MAX / 2);
    struct set_entry *entry = sized_entry_allocate(sizeof(*entry) + member.size);
    entry->size = (uint32_t)member.size;
    if (member.size > 0) memcpy(entry->bytes, member.data, member.size);
    return entry;
}

static int64_t member_logical_size(struct bytes member) {
    return MEMBER_LOGICAL_BYTES + (int64_t)member.size;
}

static void add_member(struct table *table, struct bytes member, uint64_t hash) {
    table_add_hashed(table, entry_create(member), hash);
    table_add_logical_size(table, member_logical_size(member));
}

/* --- the forms ----------------------------------------------------------------------------- */

/* NULL if the set has another form. */
static void *contents_as(const struct set *set, enum set_form form) {
    return (set->word & SET_FORM_MASK) == form ? (void *)(set->word - form) : NULL;
}

static struct integers *as_integers(const struct set *set) {
    return contents_as(set, SET_INTEGERS);
}

static struct packed_set *as_packed(const struct set *set) {
    return contents_as(set, SET_PACKED);
}

static struct table *as_table(const struct set *set) {
    return contents_as(set, SET_TABLE);
}

static struct set in_form(enum set_form form, void *contents) {
    return (struct set){(uintptr_t)contents + form};
}

static struct set *allocate_set(struct set contents) {
    struct set *set = memory_allocate_sized(sizeof(*set));
    *set = contents;
    return set;
}

static void destroy_contents(struct set set) {
    if (as_table(&set) != NULL)
        sized_entries_destroy(as_table(&set), entry_size);
    else if (as_packed(&set) != NULL)
        packed_set_destroy(as_packed(&set));
    else
        integers_destroy(as_integers(&set));
}

struct set_limits set_limits_of(struct storages *storages) {
    const struct storages_settings *settings = storages_settings(storages);
    return (struct set_limits){.integers_max = settings->set_max_intset_entries,
                               .packed_members_max = PACKED_MEMBERS_MAX,
                               .packed_size_max = PACKED_SIZE_MAX,
                               .hash_seed = storages_hash_seed(storages)};
}

struct set *set_create(void) {
    return set_of_integers(integers_create());
}

struct set *set_of_integers(struct integers *integers) {
    return allocate_set(in_form(SET_INTEGERS, integers));
}

static struct set no_strings(uint64_t expected, const struct set_limits *limits) {
    if (expected <= PACKED_SET_SPAN_MAX && (int64_t)expected <= limits->packed_members_max)
        return in_form(SET_PACKED, packed_set_create(limits->hash_seed));
    return in_form(SET_TABLE, table_create(entry_bytes, limits->hash_seed));
}

struct set *set_create_for_strings(uint64_t expected, const struct set_limits *limits) {
    return allocate_set(no_strings(expected, limits));
}

void set_destroy(struct set *set) {
    if (set == NULL) return;
    destroy_contents(*set);
    memory_release_sized(set, sizeof(*set));
}

struct set *set_copy(const struct set *set) {
    if (set_is_integers(set)) return set_of_integers(integers_copy(as_integers(set)));
    if (as_packed(set) != NULL)
        return allocate_set(in_form(SET_PACKED, packed_set_copy(as_packed(set))));
    struct table *table = as_table(set), *copy = table_create(entry_bytes, table_seed(table));
    for (uint32_t i = 0; i < table_span(table); i++) {
        const struct set_entry *entry = table_at(table, i);
        if (entry != NULL)
            add_member(copy, entry_bytes(entry), table_hash(copy, entry_bytes(entry)));
    }
    return allocate_set(in_form(SET_TABLE, copy));
}

uint32_t set_size(const struct set *set) {
    if (as_table(set) != NULL) return table_size(as_table(set));
    if (as_packed(set) != NULL) return packed_set_size(as_packed(set));
    return integers_count(as_integers(set));
}

bool set_is_integers(const struct set *set) {
    return as_integers(set) != NULL;
}

const struct integers *set_integers(const struct set *set) {
    return as_integers(set);
}

static bool find_position(const struct set *set, struct bytes member, uint32_t *position) {
    if (as_table(set) != NULL) {
        *position = table_find(as_table(set), member);
        return *position != TABLE_NONE;
    }
    if (as_packed(set) != NULL) {
        *position = packed_set_find(as_packed(set), member);
        return *position != PACKED_SET_NONE;
    }
    int64_t integer;
    return number_parse_i64(member, &integer) && integers_find(as_integers(set), integer, position);
}

bool set_has(const struct set *set, struct bytes member) {
    return find_position(set, member, &(uint32_t){0});
}

static void remove_from_table(struct table *table, uint32_t position, bool leave_hole) {
    struct set_entry *entry =
        leave_hole ? table_remove_leaving_hole(table, position) : table_remove(table, position);
    table_add_logical_size(table, -member_logical_size(entry_bytes(entry)));
    sized_entry_release(table, entry, entry_size(entry));
}

/* Repeats the removals of the current unit, so that the table fills its holes in the same order. */
static void unpack_to_table(struct set *set, uint64_t hash_seed) {
    struct packed_set *packed = as_packed(set);
    struct table *table = table_create(entry_bytes, hash_seed);
    struct bytes member;
    for (uint32_t i = 0; i < packed_set_span(packed); i++) {
        (void)packed_set_at(packed, i, &member);
        add_member(table, member, table_hash(table, member));
    }
    for (uint32_t i = 0, hole; (hole = packed_set_noted_hole(packed, i)) != PACKED_SET_NONE; i++) {
        remove_from_table(table, hole, true);
        if (packed_set_at(packed, hole, &member))
            add_member(table, member, table_hash(table, member));
    }
    packed_set_destroy(packed);
    *set = in_form(SET_TABLE, table);
}

/* For a set of strings. The result does not depend on its form. */
static bool is_packable(const struct set *set) {
    if (set_span(set) > PACKED_SET_SPAN_MAX || set_size(set) > PACKED_MEMBERS_MAX) return false;
    const struct table *table = as_table(set);
    for (uint32_t i = 0; table != NULL && i < table_span(table); i++) {
        const struct set_entry *entry = table_at(table, i);
        if (entry != NULL && entry->size > PACKED_SIZE_MAX) return false;
    }
    return true;
}

static bool add_string(struct set *set, struct bytes member, const struct set_limits *limits) {
    struct packed_set *packed = as_packed(set);
    if (packed != NULL) {
        if (packed_set_find(packed, member) != PACKED_SET_NONE) return false;
        bool fits = packed_set_size(packed) < limits->packed_members_max &&
                    (int64_t)member.size <= limits->packed_size_max;
        if (fits && packed_set_has_room(packed, member)) {
            packed_set_add(&packed, member);
            *set = in_form(SET_PACKED, packed);
            return true;
        }
        unpack_to_table(set, limits->hash_seed);
    }
    struct table *table = as_table(set);
    uint64_t hash = table_hash(table, member);
    if (table_find_hashed(table, member, hash) != TABLE_NONE) return false;
    add_member(table, member, hash);
    return true;
}

static void convert_to_strings(struct set *set, const struct set_limits *limits) {
    struct set strings = no_strings(set_size(set), limits);
    for (uint32_t i = 0; i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (set_at(set, i, &member, scratch)) (void)add_string(&strings, member, limits);
    }
    destroy_contents(*set);
    *set = strings;
}

static bool add_integer(struct set *set, int64_t integer, const struct set_limits *limits) {
    struct integers *integers = as_integers(set);
    if (!integers_add(&integers, integer)) return false;
    *set = in_form(SET_INTEGERS, integers);
    if (integers_count(integers) > limits->integers_max) convert_to_strings(set, limits);
    return true;
}

bool set_add(struct set *set, struct bytes member, const struct set_limits *limits) {
    if (set_is_integers(set)) {
        int64_t integer;
        bool has_room = set_size(set) < INTEGERS_COUNT_MAX || set_has(set, member);
        if (has_room && number_parse_i64(member, &integer))
            return add_integer(set, integer, limits);
        convert_to_strings(set, limits);
    }
    return add_string(set, member, limits);
}

bool set_adopt(struct set *set, char *allocation, size_t size, const struct set_limits *limits) {
    if (set_is_integers(set)) convert_to_strings(set, limits);
    if (as_packed(set) != NULL) unpack_to_table(set, limits->hash_seed);
    struct set_entry *entry = sized_entry_adopt(allocation, sizeof(*entry) + size);
    memmove(entry->bytes, entry, size);
    entry->size = (uint32_t)size;
    if (set_has(set, entry_bytes(entry))) {
        memory_release(entry);
        return false;
    }
    (void)table_add(as_table(set), entry);
    table_add_logical_size(as_table(set), member_logical_size(entry_bytes(entry)));
    return true;
}

/* The logical size of a set of strings, without the bytes of its members. */
static uint64_t logical_overhead(uint64_t members) {
    return table_logical_overhead(members) + members * MEMBER_LOGICAL_BYTES;
}

bool set_remove(struct set *set, struct bytes member, bool leave_hole) {
    uint32_t position;
    if (!find_position(set, member, &position)) return false;
    set_remove_at(set, position, leave_hole);
    return true;
}

bool set_has_holes(const struct set *set) {
    return set_span(set) != set_size(set);
}

uint32_t set_span(const struct set *set) {
    if (as_table(set) != NULL) return table_span(as_table(set));
    if (as_packed(set) != NULL) return packed_set_span(as_packed(set));
    return integers_count(as_integers(set));
}

bool set_at(const struct set *set, uint32_t position, struct bytes *member,
            char scratch[NUMBER_TEXT_MAX]) {
    if (as_packed(set) != NULL) return packed_set_at(as_packed(set), position, member);
    if (set_is_integers(set)) {
        size_t size = number_print_i64(scratch, integers_at(as_integers(set), position));
        *member = bytes_of(scratch, size);
        return true;
    }
    const struct set_entry *entry = table_at(as_table(set), position);
    if (entry == NULL) return false;
    *member = entry_bytes(entry);
    return true;
}

void set_remove_at(struct set *set, uint32_t position, bool leave_hole) {
    struct integers *integers = as_integers(set);
    struct packed_set *packed = as_packed(set);
    if (integers != NULL) {
        bool removed = integers_remove(&integers, integers_at(integers, position));
        CHECK(removed);
        *set = in_form(SET_INTEGERS, integers);
    } else if (packed != NULL) {
        packed_set_remove(&packed, position, leave_hole);
        *set = in_form(SET_PACKED, packed);
    } else {
        remove_from_table(as_table(set), position, leave_hole);
    }
}

/* --- what the keyspace asks ---------------------------------------------------------------- */

static void class_destroy(void *value) {
    set_destroy(value);
}

static bool class_destroy_some(void *value, uint64_t *budget) {
    struct table *table = as_table(value);
    if (table != NULL && !sized_entries_release_some(table, entry_size, budget)) return false;
    set_destroy(value);
    return true;
}

static void class_fill_holes(void *value) {
    struct set *set = value;
    struct packed_set *packed = as_packed(set);
    if (as_table(set) != NULL) table_fill_holes(as_table(set));
    if (packed == NULL) return;
    packed_set_fill_holes(&packed);
    *set = in_form(SET_PACKED, packed);
}

static void *class_copy(const void *value) {
    return set_copy(value);
}

static uint64_t class_digest(const void *value) {
    const struct set *set = value;
    if (set_is_integers(set)) return integers_digest(as_integers(set));
    uint64_t digest = hash_chain(0, set_size(set));
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    for (uint32_t i = 0; i < set_span(set); i++)
        if (set_at(set, i, &member, scratch)) digest = hash_chain(digest, hash_bytes(member, 0));
    return digest;
}

static const char *class_encoding(const void *value) {
    return set_is_integers(value) ? "intset" : "hashtable";
}

/* A packed set has the logical size of its table, because another node may have that form. */
static uint64_t class_logical_size(const void *value) {
    const struct set *set = value;
    if (as_table(set) != NULL) return table_logical_size(as_table(set));
    uint64_t size = set_size(set);
    if (set_is_integers(set)) return 48 + 4 * size;
    return logical_overhead(size) + packed_set_bytes(as_packed(set));
}

/* A small set has the logical size of a table in either form, because the form is node-local. The
 * *surplus* is the part of that size which the packed form does not take. A set that outgrows that
 * form loses its surplus and allocates it, which allowance.c counts as growth. */
static uint64_t class_surplus(const void *value) {
    if (set_is_integers(value) || !is_packable(value)) return 0;
    uint64_t size = set_size(value);
    return logical_overhead(size) - size * PACKED_SET_INDEX_SIZE;
}

static size_t class_memory(const void *value) {
    const struct set *set = value;
    size_t own = memory_usable_sized(set, sizeof(*set));
    if (set_is_integers(set)) return own + integers_memory(as_integers(set));
    if (as_packed(set) != NULL) return own + packed_set_memory(as_packed(set));
    return own + table_memory(as_table(set)) + sized_entries_memory(as_table(set), entry_size);
}

static const struct table *class_elements(const void *value) {
    return as_table(value);
}

static bool class_has_pages(const void *value) {
    return !set_is_integers(value);
}

static uint64_t class_effort(const void *value) {
    return as_table(value) == NULL ? 1 : set_size(value);
}

void set_check(const struct set *set) {
    const struct table *table = as_table(set);
    if (table != NULL) table_check(table);
    if (set_is_integers(set)) integers_check(as_integers(set));
    uint32_t members = 0;
    int64_t size = 0;
    for (uint32_t i = 0; i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, i, &member, scratch)) continue;
        uint32_t position;
        CHECK(find_position(set, member, &position) && position == i);
        members++;
        size += member_logical_size(member);
    }
    CHECK(members == set_size(set));
    CHECK(set_is_integers(set) ||
          table_logical_overhead(members) + (uint64_t)size == class_logical_size(set));
}

static void class_check(const void *value) {
    set_check(value);
}

static struct extent set_extent(const void *value) {
    const struct set *set = value;
    uint64_t size = set_size(set);
    if (set_is_integers(set)) return (struct extent){.bytes = 4 * size, .packed = size};
    struct extent extent = {.inserts = size * cost_of_set_change(set) + set_span(set)};
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    for (uint32_t i = 0; i < set_span(set); i++)
        if (set_at(set, i, &member, scratch)) extent.bytes += member.size;
    return extent;
}

static void class_digest_contents(struct content_digest *digest, const void *set) {
    char scratch[NUMBER_TEXT_MAX];
    struct bytes member;
    for (uint32_t at = 0; at < set_span(set); at++)
        if (set_at(set, at, &member, scratch)) content_digest_combine(digest, member);
}

static bool class_fits_listpack(struct storages *storages, const void *set) {
    const struct storages_settings *settings = storages_settings(storages);
    if (set_is_integers(set) || set_size(set) > settings->set_max_listpack_entries) return false;
    work_add(storages, (uint64_t)set_size(set) * COST_VISIT);
    bool are_integers = true;
    for (uint32_t position = 0; position < set_span(set); position++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, position, &member, scratch)) continue;
        if (member.size > (uint64_t)settings->set_max_listpack_value) return false;
        int64_t integer;
        are_integers = are_integers && number_parse_i64(member, &integer);
    }
    /* An intset that outgrows its limit becomes a hashtable. */
    return !are_integers || set_size(set) <= settings->set_max_intset_entries;
}

static void *class_defragment(void *value, struct defragment_step *step) {
    struct set *set = value;
    if (as_table(set) != NULL) {
        struct table *table = table_defragment(as_table(set), step);
        *set = in_form(SET_TABLE, table);
        sized_entries_defragment(table, entry_size, step);
        if (table_view_of(table) != NULL) return set;
    } else {
        *set = set_is_integers(set)
                   ? in_form(SET_INTEGERS, defragment_block(step, as_integers(set)))
                   : in_form(SET_PACKED, packed_set_defragment(as_packed(set), step));
        step->left = 0;
    }
    return defragment_sized(step, set, sizeof(*set));
}

const struct item_class set_class = {
    .type = ITEM_SET,
    .name = "set",
    .destroy = class_destroy,
    .destroy_some = class_destroy_some,
    .fill_holes = class_fill_holes,
    .copy = class_copy,
    .defragment = class_defragment,
    .digest = class_digest,
    .content_type = CONTENT_SET,
    .digest_contents = class_digest_contents,
    .encoding = class_encoding,
    .memory = class_memory,
    .logical_size = class_logical_size,
    .surplus = class_surplus,
    .effort = class_effort,
    .extent = set_extent,
    .elements = class_elements,
    .check = class_check,
    .fits_listpack = class_fits_listpack,
    .has_pages = class_has_pages,
    .copy_expansion = 2, /* as a large sorted set */
};
