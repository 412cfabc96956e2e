/* vector_set.c: see vector_set.h. An open snapshot may borrow a name and attributes, so those are
 * never changed in place. */
#include "storages/vector_set/vector_set.h"

#include "base/hash.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/structures/value_view.h"

/* Logical sizes. They include the place in the tree, and the tree's first leaf. A store has spare
 * slots, at most as many as used ones. */
enum { ELEMENT_BYTES = 64, SET_BYTES = 2200, TABLE_BYTES_MAX = 512 };
enum { SLOT_BYTES = 48, LINK_BYTES = 9, COUNTED_LINKS_MAX = 128, SPARE_BYTES_MAX = 256 << 10 };

/* --- elements --------------------------------------------------------------------------------- */

static struct vector_store *store_of(const struct vector_set *set) {
    return vector_graph_store(set->graph.graph);
}

struct stored_vector element_vector(const struct vector_set *set,
                                    const struct vector_element *element) {
    return (struct stored_vector){vector_store_vector(store_of(set), element->slot),
                                  element->scales};
}

const struct vector_element *element_in_slot(const struct vector_set *set, uint32_t slot) {
    return (const struct vector_element *)(uintptr_t)vector_store_owner(store_of(set), slot);
}

static struct bytes element_key(const void *element) {
    return element_name(element);
}

static int64_t element_logical_size(const struct vector_element *element) {
    return ELEMENT_BYTES + (int64_t)element_name(element).size + element->attributes_size;
}

static uint64_t limit_of_class(size_t number) {
    return number + 1 < CENSUS_CLASSES ? 64ULL << 2 * number : UINT32_MAX;
}

static uint32_t *count_of_class(struct size_census *census, size_t size) {
    size_t number = 0;
    while (number + 1 < CENSUS_CLASSES && size >= limit_of_class(number))
        number++;
    return &census->counts[number];
}

uint64_t size_census_bound(const struct size_census *census) {
    size_t number = CENSUS_CLASSES - 1;
    while (number > 0 && census->counts[number] == 0)
        number--;
    return limit_of_class(number);
}

/* The change is 1 or -1. */
static void count_element(struct vector_set *set, const struct vector_element *element,
                          int change) {
    table_add_logical_size(set->table, change * element_logical_size(element));
    if (element->attributes_size > 0) set->with_attributes += (uint32_t)change;
    *count_of_class(&set->names, element_name(element).size) += (uint32_t)change;
    *count_of_class(&set->attributes, element->attributes_size) += (uint32_t)change;
}

/* The caller gives it a vector, and puts it into the table and the tree. */
static struct vector_element *create_element(struct vector_set *set, struct bytes name,
                                             struct bytes attributes, char *allocation) {
    struct bytes *adopted = allocation != NULL && name.data == allocation ? &name : &attributes;
    struct vector_element *element =
        memory_resize(allocation, VECTOR_ELEMENT_OVERHEAD + name.size + attributes.size);
    if (allocation != NULL) adopted->data = (const char *)element;
    struct score_member *member = element_member(element);
    if (attributes.size > 0) memmove(member->data + name.size, attributes.data, attributes.size);
    if (name.size > 0) memmove(member->data, name.data, name.size);
    *element = (struct vector_element){.attributes_size = (uint32_t)attributes.size};
    member->size = (uint32_t)name.size;
    member->score = score_of_first_bytes(element_name(element));
    count_element(set, element, 1);
    return element;
}

/* For an element that has left the table. */
static void release_element(struct vector_set *set, struct vector_element *element) {
    score_tree_remove(set->tree, element_member(element));
    count_element(set, element, -1);
    table_release_entry(set->table, element);
}

/* --- the set ---------------------------------------------------------------------------------- */

struct vector_set *vector_set_create(struct vector_format format, uint32_t links,
                                     uint64_t hash_seed) {
    struct vector_set *set = memory_allocate(sizeof(*set));
    *set = (struct vector_set){.format = format,
                               .links = links,
                               .table = table_create(element_key, hash_seed),
                               .tree = score_tree_create()};
    key_graph_init(&set->graph, &(struct graph_parameters){.shape = format_shape(format),
                                                           .links = links,
                                                           .seed = hash_seed});
    return set;
}

bool vector_set_put(struct vector_set *set, struct bytes name, struct stored_vector vector,
                    const struct bytes *attributes) {
    uint32_t position = table_find(set->table, name);
    if (position == TABLE_NONE) {
        vector_set_add(set, name, vector, attributes == NULL ? BYTES("") : *attributes, NULL);
        return true;
    }
    table_touch(set->table, position);
    struct vector_element *element = table_at(set->table, position);
    element->scales = vector.scales;
    if (!vector_store_equals(store_of(set), element->slot, vector.bytes)) {
        vector_graph_remove(set->graph.graph, element->slot);
        key_graph_add(&set->graph, vector.bytes, &element->slot);
    }
    if (attributes != NULL) (void)vector_set_put_attributes(set, name, *attributes);
    return false;
}

void vector_set_add(struct vector_set *set, struct bytes name, struct stored_vector vector,
                    struct bytes attributes, char *allocation) {
    struct vector_element *element = create_element(set, name, attributes, allocation);
    element->scales = vector.scales;
    key_graph_add(&set->graph, vector.bytes, &element->slot);
    table_add(set->table, element);
    score_tree_add_densely(set->tree, element_member(element));
}

bool vector_set_put_attributes(struct vector_set *set, struct bytes name, struct bytes attributes) {
    uint32_t position = table_find(set->table, name);
    if (position == TABLE_NONE) return false;
    struct vector_element *element = create_element(set, name, attributes, NULL);
    struct vector_element *old = table_replace(set->table, position, element);
    element->slot = old->slot;
    element->scales = old->scales;
    vector_store_set_owner(store_of(set), element->slot, (uintptr_t)element);
    release_element(set, old);
    score_tree_add_densely(set->tree, element_member(element));
    return true;
}

/* No command scans the table with a cursor, so a removal need not leave a hole. */
bool vector_set_remove(struct vector_set *set, struct bytes name) {
    uint32_t position = table_find(set->table, name);
    if (position == TABLE_NONE) return false;
    struct vector_element *element = table_remove(set->table, position);
    vector_graph_remove(set->graph.graph, element->slot);
    release_element(set, element);
    return true;
}

uint64_t vector_set_slot_size(struct vector_format format, uint32_t links) {
    return SLOT_BYTES + vector_size(format_shape(format)) +
           (uint64_t)LINK_BYTES * (links < COUNTED_LINKS_MAX ? links : COUNTED_LINKS_MAX);
}

uint64_t vector_set_most_overhead(struct vector_format format, uint32_t links) {
    return SET_BYTES + TABLE_BYTES_MAX + ELEMENT_BYTES + 2 * vector_set_slot_size(format, links);
}

uint64_t cost_of_vector_set_seek(const struct vector_set *set, size_t name_size) {
    uint32_t count = table_size(set->table);
    return cost_bits_of(count) * (3 + cost_of_bytes(name_size)) + cost_of_table_lookup(count);
}

uint64_t cost_of_vector_set_change(const struct vector_set *set, size_t name_size) {
    return 3 * (uint64_t)COST_INSERT + 2 * cost_of_vector_set_seek(set, name_size) +
           vector_set_slot_size(set->format, set->links) / 8;
}

/* --- the class -------------------------------------------------------------------------------- */

static bool destroy_some(void *value, uint64_t *budget) {
    struct vector_set *set = value;
    if (!key_graph_clear_some(&set->graph, budget)) return false;
    if (set->tree != NULL && !score_tree_destroy_some(set->tree, budget)) return false;
    set->tree = NULL;
    if (!table_release_some(set->table, budget)) return false;
    table_destroy(set->table);
    memory_release(set);
    return true;
}

static void destroy(void *value) {
    (void)destroy_some(value, &(uint64_t){UINT64_MAX});
}

static const struct table *elements(const void *value) {
    return ((const struct vector_set *)value)->table;
}

static void *copy(const void *value) {
    const struct vector_set *set = value;
    struct vector_set *copied = vector_set_create(set->format, set->links, table_seed(set->table));
    for (uint32_t i = 0; i < table_size(set->table); i++) {
        const struct vector_element *element = table_at(set->table, i);
        vector_set_add(copied, element_name(element), element_vector(set, element),
                       element_attributes(element), NULL);
    }
    return copied;
}

static struct score_member *move_member(void *value, struct score_member *member,
                                        struct defragment_step *step) {
    struct vector_set *set = value;
    struct vector_element *old = (struct vector_element *)(void *)member - 1;
    struct vector_element *element = defragment_block(step, old);
    if (element == old) return member;
    uint64_t hash = table_hash(set->table, element_name(element));
    table_relocate(set->table, table_position(set->table, old, hash), element);
    vector_store_set_owner(store_of(set), element->slot, (uintptr_t)element);
    return element_member(element);
}

/* The set itself is in a ring, so it stays. */
static void *defragment(void *value, struct defragment_step *step) {
    struct vector_set *set = value;
    set->table = table_defragment(set->table, step);
    set->tree = score_tree_defragment(set->tree, move_member, set, step);
    return set;
}

static uint64_t chain_format(const struct vector_set *set) {
    uint64_t chain = hash_chain(hash_chain(0, set->format.dimension), table_size(set->table));
    chain = hash_chain(chain, set->format.quantization | set->links << 8);
    return hash_chain(chain, set->format.input_dimension);
}

static uint64_t chain_element(uint64_t chain, const struct vector_set *set, uint32_t position) {
    const struct vector_element *element = table_at(set->table, position);
    chain = hash_chain(chain, hash_bytes(element_name(element), 0));
    chain = hash_chain(chain, hash_bytes(element_attributes(element), 0));
    chain = hash_chain(chain, hash_bytes(element_vector(set, element).bytes, 0));
    return hash_chain(chain, load_u64(&element->scales));
}

static uint64_t digest(const void *value) {
    uint64_t chain = chain_format(value);
    for (uint32_t i = 0; i < table_size(elements(value)); i++)
        chain = chain_element(chain, value, i);
    return chain;
}

static void digest_contents(struct content_digest *contents, const void *value) {
    for (uint32_t i = 0; i < table_size(elements(value)); i++) {
        uint64_t chain = chain_element(chain_format(value), value, i);
        content_digest_combine(contents, bytes_of(&chain, sizeof(chain)));
    }
}

static const char *encoding(const void *value) {
    (void)value;
    return "raw";
}

static size_t memory(const void *value) {
    const struct vector_set *set = value;
    return memory_usable_size(set) + table_memory(set->table) + table_entries_memory(set->table) +
           score_tree_memory(set->tree) + vector_graph_report(set->graph.graph).memory;
}

static uint64_t logical_size(const void *value) {
    const struct vector_set *set = value;
    uint64_t slots = table_size(set->table) * vector_set_slot_size(set->format, set->links);
    return SET_BYTES + table_logical_size(set->table) + slots +
           (slots < SPARE_BYTES_MAX ? slots : SPARE_BYTES_MAX);
}

static uint64_t effort(const void *value) {
    return 1 + (uint64_t)table_size(elements(value));
}

static struct extent extent(const void *value) {
    const struct vector_set *set = value;
    struct extent extent = {0};
    for (uint32_t i = 0; i < table_size(set->table); i++) {
        const struct vector_element *element = table_at(set->table, i);
        size_t name_size = element_name(element).size;
        extent.bytes +=
            name_size + element->attributes_size + vector_size(format_shape(set->format));
        extent.inserts += cost_of_vector_set_change(set, name_size);
    }
    return extent;
}

static void check(const void *value) {
    const struct vector_set *set = value;
    uint32_t size = table_size(set->table), with_attributes = 0;
    table_check(set->table);
    score_tree_check(set->tree);
    vector_graph_check(set->graph.graph);
    CHECK(size > 0);
    CHECK(score_tree_size(set->tree) == size);
    CHECK(vector_store_count(store_of(set)) == size);
    int64_t bytes = 0;
    for (uint32_t i = 0; i < size; i++) {
        const struct vector_element *element = table_at(set->table, i);
        CHECK(element->slot < set->graph.slots_used);
        CHECK(element_in_slot(set, element->slot) == element);
        bytes += element_logical_size(element);
        with_attributes += element->attributes_size > 0;
    }
    CHECK((uint64_t)bytes == table_entries_logical_size(set->table));
    CHECK(with_attributes == set->with_attributes);
}

static void note_database(struct storages *storages, uint8_t db, struct item *item, bool enters) {
    struct vector_set *set = item_value(item);
    if (enters) {
        key_graph_enter(&set->graph, db, item_key(item));
        key_graph_schedule(storages, &set->graph, VECTOR_SET_BUILD_WIDTH_DEFAULT);
    } else {
        key_graph_leave(&set->graph);
    }
}

const struct item_class vector_set_class = {
    .type = ITEM_VECTOR_SET,
    .name = "vectorset",
    .module = MODULE_VECTOR_SETS,
    .copies_as_restore = true,
    .destroy = destroy,
    .destroy_some = destroy_some,
    .copy = copy,
    .defragment = defragment,
    .digest = digest,
    .content_type = CONTENT_MODULE,
    .digest_contents = digest_contents,
    .encoding = encoding,
    .memory = memory,
    .logical_size = logical_size,
    .effort = effort,
    .extent = extent,
    .elements = elements,
    .check = check,
    .note_database = note_database,
};
