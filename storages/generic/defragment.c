/* defragment.c: see defragment.h. It goes from the newest key to the oldest. The allocator fills
 * its oldest slabs first, so the newest ones are freed early in the pass. */
#include "storages/generic/defragment.h"

#include "base/prefetch.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/state.h"

enum { PREFETCH_DISTANCE = 8 };

static void defragment_key(struct storages *storages, uint8_t db, uint32_t position,
                           struct defragment_step *step) {
    struct database *database = &storages->databases[db];
    struct item *old = table_at(database->table, position);
    struct item *item = item_defragment(old, step);
    if (item != old) {
        table_relocate(database->table, position, item);
        if (item->flags & ITEM_DEADLINE) deadlines_moved(database_deadlines(database, item), item);
    }
    enum item_type type = item_type_of(item);
    if (type == ITEM_RECORD || storages_class(storages, type)->defragment == NULL) {
        step->left = 0;
    } else {
        void *value = storages_class(storages, type)->defragment(item_value(item), step);
        item_set_aggregate(item, value, item_stamp(item));
    }
    field_schedule_relocate(storages, db, item);
}

static void begin_key(struct defragment_pass *pass, uint32_t keys_left) {
    pass->keys_left = keys_left;
    pass->key_has_moved = false;
    pass->step.left = 0;
}

/* True when the database is finished. */
static bool defragment_database(struct storages *storages, struct defragment_pass *pass) {
    const struct table *table = storages->databases[pass->db].table;
    struct defragment_step *step = &pass->step;
    if (pass->keys_left == 0 || pass->keys_left > table_span(table))
        begin_key(pass, table_span(table));
    for (; pass->keys_left > 0 && step->budget > 0; defragment_spend(step, 1)) {
        uint32_t position = pass->keys_left - 1;
        if (position >= PREFETCH_DISTANCE)
            prefetch_line(table_at(table, position - PREFETCH_DISTANCE));
        if (table_at(table, position) != NULL) {
            uint64_t hits = step->blocks.hits;
            defragment_key(storages, (uint8_t)pass->db, position, step);
            pass->key_has_moved |= step->blocks.hits != hits;
            if (step->left > 0) return false;
            *(pass->key_has_moved ? &pass->keys.hits : &pass->keys.misses) += 1;
        }
        begin_key(pass, position);
    }
    return pass->keys_left == 0;
}

bool defragment_keys(struct storages *storages, struct defragment_pass *pass, uint32_t budget) {
    pass->step.budget = budget;
    pass->step.has_view = storages->view != NULL;
    for (; pass->db < storages_database_count(storages); pass->db++)
        if (!defragment_database(storages, pass)) return true;
    pass->db = pass->keys_left = 0;
    return false;
}
