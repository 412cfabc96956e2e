/* defragment.c: see defragment.h. */
#include "storages/generic/defragment.h"

#include "storages/keyspace/field_schedule.h"
#include "storages/keyspace/state.h"

static void defragment_key(struct storages *storages, struct database *database,
                           uint32_t position) {
    struct item *old = table_at(database->table, position);
    if (old == NULL) return;
    struct item *item = item_defragment(old);
    if (item == old) return;
    table_relocate(database->table, position, item);
    if (item->flags & ITEM_DEADLINE) deadlines_moved(database_deadlines(database, item), item);
    field_schedule_relocate(storages, item);
}

bool defragment_keys(struct storages *storages, struct defragment_cursor *cursor, uint32_t count) {
    for (; cursor->db < storages_database_count(storages); cursor->db++, cursor->position = 0) {
        struct database *database = &storages->databases[cursor->db];
        for (; cursor->position < table_span(database->table); cursor->position++) {
            if (count-- == 0) return true;
            defragment_key(storages, database, cursor->position);
        }
    }
    *cursor = (struct defragment_cursor){0};
    return false;
}
