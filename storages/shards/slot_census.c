/* slot_census.c: see slot_census.h. */
#include "storages/shards/slot_census.h"

#include "base/memory.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"

void slot_census_begin(struct slot_census *census, const struct storages *storages) {
    slot_census_clear(census);
    census->bytes = memory_allocate_zeroed(SLOT_COUNT * sizeof(*census->bytes));
    census->left = (uint32_t)storages_db_size(storages, 0);
}

static void count_key(struct slot_census *census, const struct storages *storages,
                      const struct item *item) {
    census->visited++;
    uint16_t slot = storages_slot_of(storages, census->db, item_key_span(item));
    if (!shard_state_owns(storages->shards, slot)) return;
    uint64_t bytes = keyspace_logical_size(storages, item);
    census->bytes[slot] += bytes;
    census->total_bytes += bytes;
    if (census->db != 0) census->whole_bytes += bytes;
    if (census->bytes[slot] > census->bytes[census->largest_slot]) census->largest_slot = slot;
}

/* Like SCAN it walks towards position 0, because a key's position never rises. */
bool slot_census_continue(struct slot_census *census, const struct storages *storages,
                          uint32_t keys_max) {
    for (;;) {
        uint32_t size = (uint32_t)storages_db_size(storages, census->db);
        if (census->left > size) census->left = size;
        for (; census->left > 0 && keys_max > 0; keys_max--)
            count_key(census, storages,
                      table_at(storages->databases[census->db].table, --census->left));
        if (census->left > 0) return false;
        if (census->db + 1u >= storages_database_count(storages)) return true;
        census->db++;
        census->left = UINT32_MAX;
    }
}

void slot_census_clear(struct slot_census *census) {
    memory_release(census->bytes);
    *census = (struct slot_census){0};
}
