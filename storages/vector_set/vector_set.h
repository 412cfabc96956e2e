/* vector_set.h: named vectors with attributes, for VADD and VSIM.
 *
 * A hash table finds an element by its name, and has the order in which it is saved. A tree orders
 * the names for VRANGE. The vectors are in a graph, whose slots and links are node-local.
 *
 * Ownership: bytes that are passed in are copied. Returned ones are valid until the next change. */
#pragma once

#include "storages/core/keyspace/keyspace.h"
#include "storages/search/index/key_graphs.h"
#include "storages/sorted_set/score_tree.h"
#include "storages/vector_set/quantization.h"

/* The limits and defaults of M and EF are Redis's. */
enum { VECTOR_SET_LINKS_MIN = 4, VECTOR_SET_LINKS_MAX = 4096, VECTOR_SET_LINKS_DEFAULT = 16 };
enum { VECTOR_SET_WIDTH_MAX = 1000000, VECTOR_SET_BUILD_WIDTH_DEFAULT = 200 };

/* The head of one allocation. A struct score_member with the name follows, then the attributes. */
struct vector_element {
    uint32_t slot; /* first: key_graphs.h */
    uint32_t attributes_size;
    struct vector_scales scales;
};
enum { VECTOR_ELEMENT_OVERHEAD = sizeof(struct vector_element) + sizeof(struct score_member) };

enum { CENSUS_CLASSES = 8 };
/* Counts texts of less than 64 bytes, of less than 256, and so on. The last class has no limit. */
struct size_census {
    uint32_t counts[CENSUS_CLASSES];
};
/* More than the size of each text, or UINT32_MAX. */
uint64_t size_census_bound(const struct size_census *census);

/* Only the functions here change it, apart from the work on its graph. */
struct vector_set {
    struct vector_format format;
    uint32_t links; /* M */
    uint32_t with_attributes;
    struct size_census names, attributes;
    struct table *table;
    struct score_tree *tree; /* NULL while it is being freed */
    struct key_graph graph;
};

static inline struct score_member *element_member(const struct vector_element *element) {
    return (struct score_member *)(uintptr_t)(element + 1);
}

static inline struct bytes element_name(const struct vector_element *element) {
    return score_member_bytes(element_member(element));
}

/* Empty if it has none. */
static inline struct bytes element_attributes(const struct vector_element *element) {
    struct bytes name = element_name(element);
    return bytes_of(name.data + name.size, element->attributes_size);
}

struct stored_vector element_vector(const struct vector_set *set,
                                    const struct vector_element *element);
const struct vector_element *element_in_slot(const struct vector_set *set, uint32_t slot);

struct vector_set *vector_set_create(struct vector_format format, uint32_t links,
                                     uint64_t hash_seed);

/* Adds an element, or replaces its vector. NULL attributes keep those that it has. Returns true if
 * it is new. */
bool vector_set_put(struct vector_set *set, struct bytes name, struct stored_vector vector,
                    const struct bytes *attributes);
/* Adds an element that is absent. Unless `allocation` is NULL, the name or the attributes are at
 * its start, and it becomes the element. */
void vector_set_add(struct vector_set *set, struct bytes name, struct stored_vector vector,
                    struct bytes attributes, char *allocation);
/* Both return false if the element is absent. */
bool vector_set_put_attributes(struct vector_set *set, struct bytes name, struct bytes attributes);
bool vector_set_remove(struct vector_set *set, struct bytes name);

/* The logical size of a vector with its links. */
uint64_t vector_set_slot_size(struct vector_format format, uint32_t links);
/* The most logical size that adding an element adds beyond its name and attributes. */
uint64_t vector_set_most_overhead(struct vector_format format, uint32_t links);

/* Costs (storages/core/keyspace/costs.h): of finding a name in the tree, and of adding or removing
 * an element. */
uint64_t cost_of_vector_set_seek(const struct vector_set *set, size_t name_size);
uint64_t cost_of_vector_set_change(const struct vector_set *set, size_t name_size);

extern const struct item_class vector_set_class;
extern const struct rdb_codec vector_set_codec;
extern const struct command_family vector_set_family;
