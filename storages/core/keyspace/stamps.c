/* stamps.c: see stamps.h. */
#include "storages/core/keyspace/stamps.h"

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

static bool are_on(const struct storages *storages) {
    return storages->level >= LEVEL_OF_TABLE_STAMPS;
}

/* --- keys ------------------------------------------------------------------------------------- */

bool stamps_apply_to(const struct storages *storages, const struct item *item) {
    return are_on(storages) && item_type_of(item) != ITEM_RECORD &&
           storages_class(storages, item_type_of(item))->has_pages != NULL;
}

uint16_t stamps_of_key(const struct storages *storages, uint8_t db, const struct item *item) {
    return (uint16_t)(storages->stamps.databases[db] + item_stamp(item));
}

bool stamps_adopt(const struct storages *storages, struct item *item, uint16_t stamp) {
    if (!stamps_apply_to(storages, item)) return false;
    item_set_stamp(item, (uint16_t)(stamp - storages->stamps.databases[0]));
    return true;
}

/* A value without pages passes its stamp on, because a scan of its predecessor may be paused. */
void stamps_note_removal(struct storages *storages, const struct item *item) {
    if (!stamps_apply_to(storages, item)) return;
    uint16_t stamp = item_stamp(item);
    if (stamp == 0 && !storages_class(storages, item_type_of(item))->has_pages(item_value(item)))
        return;
    storages->stamps.is_unit_open = true;
    if (storages->stamps.next <= stamp) storages->stamps.next = stamp + 1u;
}

void stamps_note_successor(struct storages *storages, struct item *item) {
    if (stamps_apply_to(storages, item)) item_set_stamp(item, (uint16_t)storages->stamps.next);
}

/* --- databases -------------------------------------------------------------------------------- */

/* The step is odd, so the stamp changes. It varies, so that it does not regularly cancel the
 * difference between the stamps of two keys, or of two shards. */
static void advance(struct storages *storages, uint8_t db) {
    const uint64_t spread = 40503; /* 2^16 divided by the golden ratio */
    uint16_t *stamp = &storages->stamps.databases[db];
    *stamp = (uint16_t)(*stamp + (2 * (uint64_t)storages->now_ms + 1) * spread);
}

void stamps_note_new_table(const struct command_call *call, uint8_t db) {
    struct storages *storages = call->storages;
    if (!are_on(storages)) return;
    if (table_span(storages->databases[db].table) > 0) advance(storages, db);
    if (call->command == NULL) return; /* Later entries load a file into it. */
    storages->stamps.is_unit_open = true;
    database_set_add(&storages->stamps.replaced, db);
}

void stamps_note_lost_holes(struct storages *storages, uint8_t db) {
    if (!are_on(storages)) return;
    storages->stamps.is_unit_open = true;
    database_set_add(&storages->stamps.lost_holes, db);
}

/* A deleted element that returns without its hole gets a higher position. */
void stamps_end_command(const struct command_call *call) {
    if ((call->command->flags & (COMMAND_WRITE | COMMAND_NEVER_GROWS)) != COMMAND_WRITE) return;
    for (uint8_t db; database_set_pop(&call->storages->stamps.lost_holes, &db);)
        advance(call->storages, db);
}

/* An empty database has no key that a scan could miss, so it returns to short cursors. */
void stamps_end_unit(struct storages *storages) {
    struct stamps *stamps = &storages->stamps;
    for (uint8_t db; database_set_pop(&stamps->replaced, &db);)
        if (storages_db_size(storages, db) == 0) stamps->databases[db] = 0;
    stamps->lost_holes = (struct database_set){0};
    stamps->next = 0;
    stamps->is_unit_open = false;
}
