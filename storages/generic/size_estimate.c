/* size_estimate.c: see size_estimate.h. Keys have the same positions on every node, so evenly
 * spaced positions give the same sample everywhere. */
#include "storages/generic/size_estimate.h"

#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"

enum { SAMPLES_MAX = 1024 };

static uint64_t estimate_database(struct storages *storages, const struct table *table) {
    uint64_t span = table_span(table), keys = table_size(table);
    uint64_t samples = span < SAMPLES_MAX ? span : SAMPLES_MAX, found = 0, sum = 0;
    for (uint64_t i = 0; i < samples; i++) {
        const struct item *item = table_at(table, (uint32_t)(i * span / samples));
        if (item == NULL) continue; /* deleted by the running script or transaction */
        sum += keyspace_logical_size(storages, item);
        found++;
    }
    work_add(storages, samples * COST_KEY);
    uint64_t size = table_logical_size(table);
    return found == 0 ? size : size + sum / found * keys + sum % found * keys / found;
}

uint64_t size_estimate_of_keys(struct storages *storages) {
    uint64_t size = 0;
    work_add(storages, (uint64_t)storages->settings.databases);
    for (int64_t db = 0; db < storages->settings.databases; db++) {
        const struct table *table = storages->databases[db].table;
        if (table_size(table) > 0) size += estimate_database(storages, table);
    }
    return size;
}
