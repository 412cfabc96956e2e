/* set_costs.c: what operations on sets cost; see set.h. */
#include "storages/set/set.h"

uint64_t cost_of_set_lookup(const struct set *set) {
    if (set == NULL) return 1;
    return set_is_integers(set) ? 4 + cost_bits_of(set_size(set))
                                : cost_of_table_lookup(set_size(set));
}

uint64_t cost_of_set_change(const struct set *set) {
    uint64_t moved = set_is_integers(set) ? cost_of_bytes(set_size(set)) : 0;
    return COST_INSERT + cost_of_set_lookup(set) + moved;
}
