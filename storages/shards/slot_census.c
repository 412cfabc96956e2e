/* slot_census.c: see slot_census.h. */
#include "storages/shards/slot_census.h"

#include "base/memory.h"
#include "storages/keyspace/keyspace.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"

void slot_census_begin(struct slot_census *census, const struct storages *storages) {
    slot_census_clear(census);
    census->bytes = memory_allocate_zeroed(SLOT_COUNT * sizeof(*census->bytes));
    census->left = (uint32_t)storages_db_size(storages, 0);
}

/* Like SCAN it walks towards position 0, because a key's position never rises. */
bool slot_census_continue(struct slot_census *census, const struct storages *storages,
                          uint32_t keys_max) {
    uint32_t size = (uint32_t)storages_db_size(storages, 0);
    if (census->left > size) census->left = size;
    for (; census->left > 0 && keys_max > 0; keys_max--) {
        const struct item *item = table_at(storages->databases[0].table, --census->left);
        census->visited++;
        uint16_t slot = key_slot(item_key_span(item));
        if (!shard_state_owns(storages->shards, slot)) continue;
        uint64_t bytes = keyspace_logical_size(storages, item);
        census->bytes[slot] += bytes;
        census->total_bytes += bytes;
        if (census->bytes[slot] > census->bytes[census->largest_slot]) census->largest_slot = slot;
    }
    return census->left == 0;
}

void slot_census_clear(struct slot_census *census) {
    memory_release(census->bytes);
    *census = (struct slot_census){0};
}
