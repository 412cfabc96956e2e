/* field_schedule.h: the hashes of one database whose fields expire, earliest field first.
 *
 * There is one heap for TTLs (log time) and one for absolute expiries (wall time), because their
 * relative order changes when the clock offset does. Arrays of two are indexed by `is_date`. */
#pragma once

#include "storages/core/keyspace/item.h"
#include "storages/core/structures/deadline_heap.h"

/* The latest deadline of a field, in ms. It is Redis's limit. */
static const int64_t FIELD_DEADLINE_MAX_MS = ((int64_t)1 << 46) - 1;

struct field_schedule; /* state.h */

/* A hash's membership in the schedule. It is stored in the hash and managed by the schedule. */
struct schedule_link {
    struct item *item;  /* NULL while the hash is not scheduled */
    uint32_t places[2]; /* SCHEDULE_NO_PLACE: not in that heap */
};
static const uint32_t SCHEDULE_NO_PLACE = UINT32_MAX;
static const struct schedule_link no_schedule_link = {NULL, {UINT32_MAX, UINT32_MAX}};

struct subkeys;

struct expired_fields {
    uint32_t count;
    bool is_empty; /* no field is left */
};

/* How the keyspace reaches the deadlines inside a hash: item_class.field_expiry. */
struct field_expiry_class {
    struct schedule_link *(*link)(const void *value); /* NULL if no field has a deadline */
    /* The earliest deadline of this kind, or -1. Requires a link. */
    int64_t (*earliest_ms)(const void *value, bool is_date);
    /* Deletes fields whose deadline has the kind of `until` and is not later. It deletes at least
     * one, and takes the effort off *budget, in units of the effort to expire one key. It adds
     * the fields to `names`. */
    struct expired_fields (*expire)(void *value, struct deadline until, uint64_t *budget,
                                    struct subkeys *names);
    /* The last deadline is gone and the hash has left the schedule: frees the link. */
    void (*release_link)(void *value);
};

/* Call after a hash was stored under a key, after its item has moved in memory, and after any
 * change that may have affected its deadlines. */
void field_schedule_update(struct storages *storages, uint8_t db, struct item *item);
/* Enough for an item of any type if it or its value has only moved in memory. */
void field_schedule_relocate(struct storages *storages, uint8_t db, struct item *item);
/* Call before a hash leaves its key. */
void field_schedule_remove(struct storages *storages, uint8_t db, struct item *item);

/* The earliest field deadline of the item in log time; INT64_MAX if it has none or is no hash. */
int64_t field_schedule_item_next_ms(const struct storages *storages, const struct item *item);
/* The same for all databases. */
int64_t field_schedule_next_ms(const struct storages *storages);
/* Deletes due fields, TTLs before absolute expiries, with about the effort of expiring `budget`
 * keys. Returns how many. Not inside an atomic unit. */
uint64_t field_schedule_expire(struct storages *storages, uint64_t budget);
/* The same for one hash, which must have a due field, and for one kind of deadline. The effort is
 * taken off *budget. The key may be deleted. */
void field_schedule_expire_item(struct storages *storages, uint8_t db, struct item *item,
                                uint64_t *budget);
/* Counts and announces fields that were deleted because they were due. Deletes the key if it is
 * empty, and updates the schedule otherwise. */
void field_schedule_note_expired(struct storages *storages, uint8_t db, struct item *item,
                                 struct expired_fields expired, struct subkeys *names);

void field_schedule_clear(struct field_schedule *schedule);
/* In pieces, as segments_clear_some(). */
bool field_schedule_clear_some(struct field_schedule *schedule, uint64_t *budget);
size_t field_schedule_memory(const struct field_schedule *schedule);
void field_schedule_check(const struct storages *storages, uint8_t db);
