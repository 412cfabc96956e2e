/* sorted_set_costs.h: what operations on sorted sets cost (storages/keyspace/costs.h). */
#pragma once

#include "storages/keyspace/costs.h"
#include "storages/sorted_set/sorted_set.h"

/* Finding one element by its name. The value may be NULL. */
uint64_t cost_of_sorted_set_lookup(const struct sorted_set *set);
/* Finding a rank, or the place of a score. */
uint64_t cost_of_sorted_set_seek(const struct sorted_set *set);
/* Adding, moving or removing one member. */
uint64_t cost_of_sorted_set_change(const struct sorted_set *set);

/* For struct item_class. */
struct extent sorted_set_extent(const void *value);
