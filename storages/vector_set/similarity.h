/* similarity.h: finds the elements of a set that are nearest to a vector. */
#pragma once

#include "storages/vector_set/attribute_filter.h"
#include "storages/vector_set/vector_set.h"

/* Compares one vector with those of a set. */
struct yardstick {
    const struct vector_set *set;
    struct vector_probe *probe;
    float range;
};

/* Copies the vector, which has the set's format. The kernels may be NULL. */
struct yardstick yardstick_create(const struct vector_set *set, struct stored_vector vector,
                                  const struct vector_kernels *kernels);
void yardstick_clear(struct yardstick *yardstick);
/* From 0 for the same direction to 2 for the opposite one, as in Redis. */
float yardstick_distance(const struct yardstick *yardstick, const struct vector_element *element);

struct similarity_query {
    struct stored_vector vector;
    uint64_t count, width;           /* COUNT and EF */
    double distance_max;             /* twice EPSILON */
    struct attribute_filter *filter; /* or NULL */
    uint64_t filter_effort;          /* FILTER-EF, or 0 */
    bool is_exact;
};

struct similar {
    const struct vector_element *element;
    float distance;
};

/* Fills `found` with a struct similar for each result, ordered by distance and then by name. Only a
 * local query uses the graph. Otherwise the results and the counted work are equal on all nodes.
 * Returns false if the command is refused, for its work, its time or its memory. */
bool similarity_find(struct key_query *running, const struct vector_set *set,
                     const struct similarity_query *query, struct buffer *found) MUST_USE;
