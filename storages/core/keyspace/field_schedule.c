/* field_schedule.c: see field_schedule.h. */
#include "storages/core/keyspace/field_schedule.h"

#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/subkey_events.h"

/* NULL if the type has no fields that expire. */
static const struct field_expiry_class *class_of(const struct storages *storages,
                                                 const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) return NULL;
    return storages_class(storages, item_type_of(item))->field_expiry;
}

static struct schedule_link *link_of(const struct storages *storages, const struct item *item) {
    const struct field_expiry_class *class = class_of(storages, item);
    return class == NULL ? NULL : class->link(item_value(item));
}

static struct item *item_at(const uint32_t *place, bool is_date) {
    uintptr_t link = (uintptr_t)(place - is_date) - offsetof(struct schedule_link, places);
    return ((const struct schedule_link *)link)->item;
}

static struct bytes key_by_ttl(const uint32_t *place) {
    return item_key_span(item_at(place, false));
}

static struct bytes key_by_date(const uint32_t *place) {
    return item_key_span(item_at(place, true));
}

static deadline_name_function *const key_functions[2] = {key_by_ttl, key_by_date};

/* --- membership ------------------------------------------------------------------------------- */

/* An `at_ms` of -1 takes the hash out of that heap. */
static void schedule_at(struct field_schedule *schedule, struct schedule_link *link,
                        struct deadline earliest) {
    struct deadline_heap *heap = &schedule->heaps[earliest.is_date];
    deadline_name_function *key = key_functions[earliest.is_date];
    uint32_t *place = &link->places[earliest.is_date];
    bool is_member = *place != SCHEDULE_NO_PLACE;
    if (earliest.at_ms < 0) {
        if (is_member) deadline_heap_remove(heap, place, key);
        *place = SCHEDULE_NO_PLACE;
        return;
    }
    if (is_member && deadline_of_rank(deadline_heap_at(heap, *place).rank) == earliest.at_ms)
        return;
    struct deadline_entry entry = {deadline_rank(earliest.at_ms, item_key_span(link->item)), place};
    if (is_member)
        deadline_heap_change(heap, entry, key);
    else
        deadline_heap_add(heap, entry, key);
}

static void unlink_hash(struct field_schedule *schedule, struct schedule_link *link) {
    if (link->item == NULL) return;
    schedule_at(schedule, link, (struct deadline){-1, false});
    schedule_at(schedule, link, (struct deadline){-1, true});
    link->item = NULL;
    schedule->hashes--;
}

void field_schedule_update(struct storages *storages, uint8_t db, struct item *item) {
    struct schedule_link *link = link_of(storages, item);
    if (link == NULL) return;
    const struct field_expiry_class *class = class_of(storages, item);
    struct field_schedule *schedule = &storages->databases[db].fields;
    struct deadline ttl = {class->earliest_ms(item_value(item), false), false};
    struct deadline date = {class->earliest_ms(item_value(item), true), true};
    if (ttl.at_ms < 0 && date.at_ms < 0) {
        unlink_hash(schedule, link);
        class->release_link(item_value(item));
        return;
    }
    schedule->hashes += link->item == NULL;
    link->item = item;
    schedule_at(schedule, link, ttl);
    schedule_at(schedule, link, date);
    database_set_add(&storages->with_field_deadlines, db);
}

void field_schedule_relocate(struct storages *storages, uint8_t db, struct item *item) {
    struct schedule_link *link = link_of(storages, item);
    if (link == NULL || link->item == NULL) return;
    link->item = item;
    for (size_t kind = 0; kind < COUNT_OF(link->places); kind++)
        if (link->places[kind] != SCHEDULE_NO_PLACE)
            deadline_heap_moved(&storages->databases[db].fields.heaps[kind], &link->places[kind]);
}

void field_schedule_remove(struct storages *storages, uint8_t db, struct item *item) {
    struct schedule_link *link = link_of(storages, item);
    if (link != NULL) unlink_hash(&storages->databases[db].fields, link);
}

/* --- expiry ----------------------------------------------------------------------------------- */

static int64_t earlier(int64_t a, int64_t b) {
    return a < b ? a : b;
}

static int64_t log_time_of(const struct storages *storages, struct deadline deadline) {
    return deadline.at_ms < 0 ? INT64_MAX : storages_log_ms(storages, deadline);
}

int64_t field_schedule_item_next_ms(const struct storages *storages, const struct item *item) {
    if (link_of(storages, item) == NULL) return INT64_MAX;
    const struct field_expiry_class *class = class_of(storages, item);
    struct deadline ttl = {class->earliest_ms(item_value(item), false), false};
    struct deadline date = {class->earliest_ms(item_value(item), true), true};
    return earlier(log_time_of(storages, ttl), log_time_of(storages, date));
}

struct first_hash {
    const uint32_t *place;
    int64_t log_ms; /* INT64_MAX: there is none */
    uint8_t db;
};

/* Among equal deadlines, the lowest database comes first. */
static struct first_hash first_hash(const struct storages *storages, bool is_date) {
    struct first_hash first = {.log_ms = INT64_MAX};
    struct database_set databases = storages->with_field_deadlines;
    for (uint8_t db; database_set_pop(&databases, &db);) {
        const struct deadline_heap *heap = &storages->databases[db].fields.heaps[is_date];
        if (heap->count == 0) continue;
        struct deadline_entry entry = deadline_heap_at(heap, 0);
        struct deadline deadline = {deadline_of_rank(entry.rank), is_date};
        int64_t log_ms = storages_log_ms(storages, deadline);
        if (log_ms < first.log_ms) first = (struct first_hash){entry.place, log_ms, db};
    }
    return first;
}

int64_t field_schedule_next_ms(const struct storages *storages) {
    if (LIKELY(database_set_is_empty(&storages->with_field_deadlines))) return INT64_MAX;
    return earlier(first_hash(storages, false).log_ms, first_hash(storages, true).log_ms);
}

void field_schedule_note_expired(struct storages *storages, uint8_t db, struct item *item,
                                 struct expired_fields expired, struct subkeys *names) {
    storages->statistics.expired_fields += expired.count;
    storages->unit.has_expiry |= expired.count > 0;
    keyspace_announce(storages, &(struct key_change){.cause = CHANGE_FIELD_EXPIRY,
                                                     .db = db,
                                                     .key = item_key_span(item),
                                                     .event = "hexpired",
                                                     .detail = expired.count,
                                                     .fields = names});
    if (expired.is_empty)
        keyspace_delete_emptied(storages, db, item);
    else
        field_schedule_update(storages, db, item);
}

static struct deadline present_of(const struct storages *storages, bool is_date) {
    struct deadline now = {storages->now_ms, false};
    return is_date ? (struct deadline){storages_wall_ms(storages, now), true} : now;
}

/* Requires a due field of this kind. Returns how many were deleted. */
static uint32_t expire_fields(struct storages *storages, uint8_t db, struct item *item,
                              bool is_date, uint64_t *budget) {
    struct table *table = storages->databases[db].table;
    if (storages->view != NULL) table_touch(table, table_find(table, item_key_span(item)));
    struct subkeys names = subkeys_init(&storages->settings);
    names.is_enabled |= effects_are_on(storages);
    names.feeds = changes_feeds_of(storages, db, item_key_span(item));
    struct expired_fields expired =
        class_of(storages, item)
            ->expire(item_value(item), present_of(storages, is_date), budget, &names);
    field_schedule_note_expired(storages, db, item, expired, &names);
    return expired.count;
}

void field_schedule_expire_item(struct storages *storages, uint8_t db, struct item *item,
                                uint64_t *budget) {
    int64_t ttl_ms = class_of(storages, item)->earliest_ms(item_value(item), false);
    bool is_date = ttl_ms < 0 || ttl_ms > storages->now_ms;
    (void)expire_fields(storages, db, item, is_date, budget);
}

static uint64_t expire_kind(struct storages *storages, bool is_date, uint64_t *budget) {
    uint64_t count = 0, began = storages->work.done;
    while (*budget > 0) {
        struct first_hash first = first_hash(storages, is_date);
        if (first.place == NULL || first.log_ms > storages->now_ms) break;
        count += expire_fields(storages, first.db, item_at(first.place, is_date), is_date, budget);
        if (changes_are_tracked(storages) && !changes_commit_expiry(storages, began)) *budget = 0;
    }
    return count;
}

uint64_t field_schedule_expire(struct storages *storages, uint64_t budget) {
    if (LIKELY(database_set_is_empty(&storages->with_field_deadlines))) return 0;
    uint64_t count = expire_kind(storages, false, &budget);
    count += expire_kind(storages, true, &budget);
    storages->statistics.expired_fields_active += count;
    return count;
}

/* --- memory and invariants -------------------------------------------------------------------- */

void field_schedule_clear(struct field_schedule *schedule) {
    deadline_heap_clear(&schedule->heaps[false]);
    deadline_heap_clear(&schedule->heaps[true]);
    schedule->hashes = 0;
}

bool field_schedule_clear_some(struct field_schedule *schedule, uint64_t *budget) {
    return deadline_heap_clear_some(&schedule->heaps[false], budget) &&
           deadline_heap_clear_some(&schedule->heaps[true], budget);
}

size_t field_schedule_memory(const struct field_schedule *schedule) {
    return deadline_heap_memory(&schedule->heaps[false]) +
           deadline_heap_memory(&schedule->heaps[true]);
}

/* Returns whether the hash is in the heap of this kind. */
static bool check_place(const struct storages *storages, const struct field_schedule *schedule,
                        const struct schedule_link *link, bool is_date) {
    int64_t earliest_ms =
        class_of(storages, link->item)->earliest_ms(item_value(link->item), is_date);
    CHECK((earliest_ms < 0) == (link->places[is_date] == SCHEDULE_NO_PLACE));
    if (earliest_ms < 0) return false;
    struct deadline_entry entry =
        deadline_heap_at(&schedule->heaps[is_date], link->places[is_date]);
    CHECK(entry.place == &link->places[is_date]);
    CHECK(entry.rank == deadline_rank(earliest_ms, item_key_span(link->item)));
    return true;
}

void field_schedule_check(const struct storages *storages, uint8_t db) {
    const struct database *database = &storages->databases[db];
    const struct field_schedule *schedule = &database->fields;
    uint32_t hashes = 0, places = 0;
    for (uint32_t i = 0; i < table_size(database->table); i++) {
        const struct item *item = table_at(database->table, i);
        const struct schedule_link *link = link_of(storages, item);
        if (link == NULL) continue;
        CHECK(link->item == item);
        bool has_ttl = check_place(storages, schedule, link, false);
        bool has_date = check_place(storages, schedule, link, true);
        CHECK(has_ttl || has_date);
        hashes++;
        places += (uint32_t)has_ttl + has_date;
    }
    CHECK(hashes == schedule->hashes);
    CHECK(places == schedule->heaps[false].count + schedule->heaps[true].count);
    CHECK(hashes == 0 || database_set_has(&storages->with_field_deadlines, db));
    deadline_heap_check(&schedule->heaps[false], key_by_ttl);
    deadline_heap_check(&schedule->heaps[true], key_by_date);
}
