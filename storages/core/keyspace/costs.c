/* costs.c: see costs.h. */
#include "storages/core/keyspace/costs.h"

#include <math.h>

#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

uint64_t cost_of_printing(double value) {
    return fabs(value) < 1e17 && (double)(int64_t)value == value ? 0 : COST_PRINT_FLOAT;
}

uint64_t cost_of_sorting(uint64_t count, uint64_t wanted) {
    enum { COMPARISON = 4 };
    uint64_t sorted = wanted < count / 4 ? 2 * wanted : count;
    return COMPARISON * (count + sorted * cost_bits_of(sorted));
}

/* --- single elements ------------------------------------------------------------------------- */

/* Where the row does not say how many keys there are, the command has a larger cost of its own. */
uint64_t cost_of_keys(const struct command_call *call) {
    const struct command_keys *keys = &call->command->keys;
    uint64_t count = keys->first > 0 || keys->numkeys_at > 0;
    if (keys->last < 0 && keys->step > 0) count = (call->count - 1) / (uint32_t)keys->step;
    if (count > 4) count = 2 + count / 2; /* The CPU overlaps their cache misses. */
    return count * cost_of_table_lookup(storages_db_size(call->storages, call->db));
}

/* --- whole values ---------------------------------------------------------------------------- */

static struct extent extent_of(const struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_RECORD)
        return (struct extent){.bytes = item->flags & ITEM_INTEGER ? 0 : item_text(item).size};
    return storages_class(storages, item_type(item))->extent(item_value(item));
}

uint64_t cost_of_copy(const struct storages *storages, const struct item *item) {
    struct extent extent = extent_of(storages, item);
    return COST_INSERT + cost_of_new_bytes(extent.bytes) + extent.inserts;
}

uint64_t cost_of_dump(const struct storages *storages, const struct item *item) {
    enum { BASE = 450, BYTES_PER_UNIT = 4, PACKED_ELEMENT = 16 };
    struct extent extent = extent_of(storages, item);
    return BASE + extent.bytes / BYTES_PER_UNIT + extent.packed * PACKED_ELEMENT +
           extent.inserts / 4;
}

uint64_t cost_of_restore(const struct storages *storages, const struct item *item,
                         size_t dump_size) {
    enum { BASE = 100, PACKED_ELEMENT = 20 };
    struct extent extent = extent_of(storages, item);
    return BASE + dump_size / 4 + cost_of_new_bytes(extent.bytes) + extent.packed * PACKED_ELEMENT +
           3 * extent.inserts / 2;
}
