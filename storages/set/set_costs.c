/* set_costs.c: see set_costs.h. */
#include "storages/set/set_costs.h"

uint64_t cost_of_set_lookup(const struct set *set) {
    if (set == NULL) return 1;
    return set_is_integers(set) ? 4 + cost_bits_of(set_size(set))
                                : cost_of_table_lookup(set_size(set));
}

uint64_t cost_of_set_change(const struct set *set) {
    uint64_t moved = set_is_integers(set) ? cost_of_bytes(set_size(set)) : 0;
    return COST_INSERT + cost_of_set_lookup(set) + moved;
}

struct extent set_extent(const void *value) {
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
