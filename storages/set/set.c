/* set.c: two forms behind one face. A text is looked up among integers only if it is the canonical
 * form of one, so "07" is no member of {7}. */
#include "storages/set/set.h"

#include "base/hash.h"
#include "base/integers.h"
#include "base/memory.h"
#include "base/memory_sized.h"
#include "base/prefetch.h"
#include "base/table.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/core/structures/value_view.h"

struct set {
    struct integers *integers; /* NULL once it is a table */
    struct table *table;       /* of struct set_entry; NULL while integers */
    uint64_t hash_seed;
};

struct set_entry {
    uint32_t size;
    char bytes[];
};

static struct bytes entry_bytes(const void *entry) {
    const struct set_entry *set_entry = entry;
    return bytes_of(set_entry->bytes, set_entry->size);
}

/* A short member is a sized block (memory_sized.h). A long one is an ordinary block, because it may
 * come from the loader, and a snapshot's view may take it over. */
static bool is_short(size_t member_size) {
    return member_size <= 1024;
}

static size_t entry_size(const struct set_entry *entry) {
    return sizeof(*entry) + entry->size;
}

static struct set_entry *entry_create(struct bytes member) {
    CHECK(member.size <= UINT32_MAX / 2);
    size_t size = sizeof(struct set_entry) + member.size;
    struct set_entry *entry = is_short(member.size) ? memory_allocate_sized(size)
                                                    : memory_allocate(memory_for_element(size));
    entry->size = (uint32_t)member.size;
    if (member.size > 0) memcpy(entry->bytes, member.data, member.size);
    return entry;
}

static void entry_release(const struct table *table, struct set_entry *entry) {
    if (is_short(entry->size))
        memory_release_sized(entry, entry_size(entry));
    else
        table_release_entry(table, entry);
}

static int64_t member_logical_size(struct bytes member) {
    return 12 + (int64_t)member.size;
}

static void add_member(struct table *table, struct bytes member, uint64_t hash) {
    table_add_hashed(table, entry_create(member), hash);
    table_add_logical_size(table, member_logical_size(member));
}

struct set *set_create(uint64_t hash_seed) {
    struct set *set = memory_allocate(sizeof(*set));
    *set = (struct set){.integers = integers_create(), .hash_seed = hash_seed};
    return set;
}

struct set *set_of_integers(struct integers *integers, uint64_t hash_seed) {
    struct set *set = memory_allocate(sizeof(*set));
    *set = (struct set){.integers = integers, .hash_seed = hash_seed};
    return set;
}

struct set *set_create_table(uint64_t hash_seed) {
    struct set *set = memory_allocate(sizeof(*set));
    *set = (struct set){.table = table_create(entry_bytes, hash_seed), .hash_seed = hash_seed};
    return set;
}

void set_destroy(struct set *set) {
    if (set == NULL) return;
    if (set->table != NULL) {
        for (uint32_t i = 0; i < table_span(set->table); i++) {
            struct set_entry *entry = table_at(set->table, i);
            if (entry != NULL) entry_release(set->table, entry);
        }
        table_destroy(set->table);
    }
    integers_destroy(set->integers);
    memory_release(set);
}

/* All members, in their order, in a new table. */
static struct table *copy_to_table(const struct set *set) {
    struct table *table = table_create(entry_bytes, set->hash_seed);
    for (uint32_t i = 0; i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (set_at(set, i, &member, scratch)) add_member(table, member, table_hash(table, member));
    }
    return table;
}

struct set *set_copy(const struct set *set) {
    struct set *copy = memory_allocate(sizeof(*copy));
    *copy = (struct set){.hash_seed = set->hash_seed};
    if (set->integers != NULL) {
        copy->integers = integers_copy(set->integers);
    } else {
        copy->table = copy_to_table(set);
    }
    return copy;
}

uint32_t set_size(const struct set *set) {
    return set->integers != NULL ? integers_count(set->integers) : table_size(set->table);
}

bool set_is_integers(const struct set *set) {
    return set->integers != NULL;
}

const struct integers *set_integers(const struct set *set) {
    return set->integers;
}

bool set_has(const struct set *set, struct bytes member) {
    if (set->table != NULL) return table_find(set->table, member) != TABLE_NONE;
    int64_t integer;
    uint32_t index;
    return number_parse_i64(member, &integer) && integers_find(set->integers, integer, &index);
}

static void convert_to_table(struct set *set) {
    set->table = copy_to_table(set);
    integers_destroy(set->integers);
    set->integers = NULL;
}

static bool add_integer(struct set *set, int64_t integer, int64_t integers_max) {
    if (!integers_add(&set->integers, integer)) return false;
    if (integers_count(set->integers) > integers_max) convert_to_table(set);
    return true;
}

bool set_add(struct set *set, struct bytes member, int64_t integers_max) {
    if (set->integers != NULL) {
        int64_t integer;
        bool has_room = integers_count(set->integers) < INTEGERS_COUNT_MAX || set_has(set, member);
        if (has_room && number_parse_i64(member, &integer))
            return add_integer(set, integer, integers_max);
        convert_to_table(set);
    }
    uint64_t hash = table_hash(set->table, member);
    if (table_find_hashed(set->table, member, hash) != TABLE_NONE) return false;
    add_member(set->table, member, hash);
    return true;
}

bool set_adopt(struct set *set, char *allocation, size_t size) {
    CHECK(!is_short(size));
    if (set->integers != NULL) convert_to_table(set);
    struct set_entry *entry = memory_resize(allocation, memory_for_element(sizeof(*entry) + size));
    memmove(entry->bytes, entry, size);
    entry->size = (uint32_t)size;
    if (set_has(set, entry_bytes(entry))) {
        memory_release(entry);
        return false;
    }
    (void)table_add(set->table, entry);
    table_add_logical_size(set->table, member_logical_size(entry_bytes(entry)));
    return true;
}

static void remove_from_table(struct set *set, uint32_t position, bool leave_hole) {
    struct bytes member = entry_bytes(table_at(set->table, position));
    table_add_logical_size(set->table, -member_logical_size(member));
    entry_release(set->table, leave_hole ? table_remove_leaving_hole(set->table, position)
                                         : table_remove(set->table, position));
}

bool set_remove(struct set *set, struct bytes member, bool leave_hole) {
    if (set->integers != NULL) {
        int64_t integer;
        return number_parse_i64(member, &integer) && integers_remove(&set->integers, integer);
    }
    uint32_t position = table_find(set->table, member);
    if (position == TABLE_NONE) return false;
    remove_from_table(set, position, leave_hole);
    return true;
}

bool set_has_holes(const struct set *set) {
    return set->table != NULL && table_span(set->table) != table_size(set->table);
}

uint32_t set_span(const struct set *set) {
    return set->integers != NULL ? integers_count(set->integers) : table_span(set->table);
}

bool set_at(const struct set *set, uint32_t position, struct bytes *member,
            char scratch[NUMBER_TEXT_MAX]) {
    if (set->integers != NULL) {
        size_t size = number_print_i64(scratch, integers_at(set->integers, position));
        *member = bytes_of(scratch, size);
        return true;
    }
    const struct set_entry *entry = table_at(set->table, position);
    if (entry == NULL) return false;
    *member = entry_bytes(entry);
    return true;
}

void set_remove_at(struct set *set, uint32_t position, bool leave_hole) {
    if (set->integers != NULL) {
        bool removed = integers_remove(&set->integers, integers_at(set->integers, position));
        CHECK(removed);
    } else {
        remove_from_table(set, position, leave_hole);
    }
}

/* --- what the keyspace asks ---------------------------------------------------------------- */

static void class_destroy(void *value) {
    set_destroy(value);
}

static bool class_destroy_some(void *value, uint64_t *budget) {
    struct set *set = value;
    if (set->table != NULL) {
        table_fill_holes(set->table);
        for (; *budget > 0 && table_size(set->table) > 0; *budget -= 1)
            entry_release(set->table, table_remove(set->table, table_size(set->table) - 1));
        if (table_size(set->table) > 0) return false;
    }
    set_destroy(set);
    return true;
}

static void class_fill_holes(void *value) {
    struct set *set = value;
    if (set->table != NULL) table_fill_holes(set->table);
}

static void *class_copy(const void *value) {
    return set_copy(value);
}

static uint64_t class_digest(const void *value) {
    const struct set *set = value;
    if (set->integers != NULL) return integers_digest(set->integers);
    uint64_t digest = hash_chain(0, table_size(set->table));
    for (uint32_t i = 0; i < table_span(set->table); i++) {
        const struct set_entry *entry = table_at(set->table, i);
        if (entry != NULL) digest = hash_chain(digest, hash_bytes(entry_bytes(entry), 0));
    }
    return digest;
}

static const char *class_encoding(const void *value) {
    return set_is_integers(value) ? "intset" : "hashtable";
}

static uint64_t class_logical_size(const void *value) {
    const struct set *set = value;
    if (set->table != NULL) return table_logical_size(set->table);
    return 48 + (uint64_t)4 * integers_count(set->integers);
}

/* Scales up from the first entries, as Redis does. */
static size_t entries_memory(const struct table *table) {
    enum { SAMPLES = 32 };
    size_t sampled = 0, bytes = 0;
    for (uint32_t i = 0; i < table_span(table) && sampled < SAMPLES; i++) {
        const struct set_entry *entry = table_at(table, i);
        if (entry == NULL) continue;
        bytes += is_short(entry->size) ? memory_usable_sized(entry, entry_size(entry))
                                       : memory_usable_size(entry);
        sampled++;
    }
    return sampled == 0 ? 0 : bytes * table_size(table) / sampled;
}

static size_t class_memory(const void *value) {
    const struct set *set = value;
    size_t own = memory_usable_size(set);
    if (set->integers != NULL) return own + integers_memory(set->integers);
    return own + table_memory(set->table) + entries_memory(set->table);
}

static const struct table *class_elements(const void *value) {
    const struct set *set = value;
    return set->table;
}

static uint64_t class_effort(const void *value) {
    const struct set *set = value;
    return set->integers != NULL ? 1 : table_size(set->table);
}

void set_check(const struct set *set) {
    CHECK((set->integers == NULL) != (set->table == NULL));
    if (set->integers != NULL) {
        integers_check(set->integers);
    } else {
        table_check(set->table);
    }
    uint32_t members = 0;
    int64_t size = 0;
    for (uint32_t i = 0; i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, i, &member, scratch)) continue;
        CHECK(set_has(set, member));
        members++;
        size += member_logical_size(member);
    }
    CHECK(members == set_size(set));
    CHECK(set->table == NULL || (uint64_t)size == table_entries_logical_size(set->table));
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

static void defragment_entries(struct table *table, struct defragment_step *step) {
    enum { PREFETCH_DISTANCE = 8 };
    for (defragment_resume(step, table_span(table)); defragment_next(step);) {
        uint32_t position = (uint32_t)step->left;
        if (position >= PREFETCH_DISTANCE)
            prefetch_line(table_at(table, position - PREFETCH_DISTANCE));
        struct set_entry *entry = table_at(table, position);
        if (entry == NULL) continue;
        table_relocate(table, position,
                       is_short(entry->size) ? defragment_sized(step, entry, entry_size(entry))
                                             : defragment_block(step, entry));
    }
}

static void *class_defragment(void *value, struct defragment_step *step) {
    struct set *set = value;
    if (set->table == NULL) {
        set->integers = defragment_block(step, set->integers);
        step->left = 0;
    } else {
        set->table = table_defragment(set->table, step);
        defragment_entries(set->table, step);
        if (table_view_of(set->table) != NULL) return set;
    }
    return defragment_block(step, set);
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
    .effort = class_effort,
    .extent = set_extent,
    .elements = class_elements,
    .check = class_check,
    .fits_listpack = class_fits_listpack,
    .copy_expansion = 2, /* as a large sorted set */
};
