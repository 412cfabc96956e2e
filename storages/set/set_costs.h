/* set_costs.h: what operations on sets cost (storages/keyspace/costs.h). */
#pragma once

#include "storages/keyspace/costs.h"
#include "storages/set/set.h"

/* Finding one element by its name. The value may be NULL. */
uint64_t cost_of_set_lookup(const struct set *set);
/* Adding, moving or removing one member. */
uint64_t cost_of_set_change(const struct set *set);

/* For struct item_class. */
struct extent set_extent(const void *value);
