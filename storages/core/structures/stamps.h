/* stamps.h: the numbers by which a scan notices that its table was replaced, from
 * LEVEL_OF_TABLE_STAMPS on. See docs/internals/determinism.md#replaced-tables.
 *
 * A database has a stamp, and so has a set, hash or sorted set, in spare bits of its item. Both are
 * replicated state. They are 0 unless an atomic unit has replaced a table that may be under a scan.
 */
#pragma once

#include "storages/core/structures/database_set.h"

struct command_call;
struct item;
struct storages;

struct stamps { /* zeroed: nothing was ever replaced */
    /* Of the current unit. If `is_unit_open` is false, the others are zero. */
    bool is_unit_open;
    uint32_t next;                  /* above the stamps of the values that it has removed; or 0 */
    struct database_set replaced;   /* the databases that it has flushed or swapped */
    struct database_set lost_holes; /* those whose holes it has filled early */

    uint16_t databases[STORAGES_DATABASES_MAX];
};

/* --- in keyspace/scan.c ----------------------------------------------------------------------- */

/* The stamp that a scan of this key sees. It also changes with that of the database. */
uint16_t stamps_of_key(const struct storages *storages, uint8_t db, const struct item *item);
/* For a key from another shard. False if its type has no stamp. */
bool stamps_adopt(const struct storages *storages, struct item *item, uint16_t stamp) MUST_USE;
bool stamps_apply_to(const struct storages *storages, const struct item *item);

/* The value of an aggregate is deleted or overwritten. */
void stamps_note_removal(struct storages *storages, const struct item *item);
/* The item takes a name that another value had in this unit. */
void stamps_note_successor(struct storages *storages, struct item *item);
/* Call before the database gets another table. */
void stamps_note_new_table(const struct command_call *call, uint8_t db);
/* Call before holes in the database, or in one of its values, are filled within a unit. */
void stamps_note_lost_holes(struct storages *storages, uint8_t db);

/* These two require `is_unit_open`. The first follows each command of a transaction or script. */
void stamps_end_command(const struct command_call *call);
void stamps_end_unit(struct storages *storages);
