/* garbage.c: frees large values and flushed databases incrementally. See storages.h. */
#include "base/memory.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/slots/slot_index.h"
#include "storages/core/structures/field_names.h"
#include "storages/core/structures/label_index.h"

/* True when nothing is left of it. */
static bool free_database(struct storages *storages, struct garbage *garbage, uint64_t *budget) {
    struct database *database = &garbage->database;
    label_index_release(database->labels);
    database->labels = NULL;
    for (; garbage->remaining > 0 && *budget > 0; (*budget)--) {
        struct item *item = table_at(database->table, --garbage->remaining);
        if (item == NULL) continue;
        keyspace_release(storages, item);
        storages->statistics.freed_later++;
    }
    return garbage->remaining == 0 && deadlines_clear_some(&database->spans, budget) &&
           deadlines_clear_some(&database->dates, budget) &&
           field_schedule_clear_some(&database->fields, budget) &&
           table_destroy_some(database->table, budget);
}

/* The kernel takes 0.2 ms for each MB that is given back. */
enum { TEXT_AT_ONCE = 1 << 20, TEXT_CHUNK = 256 << 10, TEXT_CHUNK_COST = 256 };

void storages_release_text(struct storages *storages, char *text, size_t size) {
    if (size <= TEXT_AT_ONCE || !MEMORY_SHRINKS_IN_PLACE) {
        memory_release(text);
        return;
    }
    struct garbage garbage = {.value = text, .remaining = (uint32_t)(size / TEXT_CHUNK)};
    storages_add_garbage(storages, &garbage);
}

/* Makes it shorter, from its end; true when nothing is left of it. */
static bool free_text(struct garbage *garbage, uint64_t *budget) {
    while (garbage->remaining > 1 && *budget > 0) {
        garbage->remaining--;
        garbage->value = memory_resize(garbage->value, (size_t)garbage->remaining * TEXT_CHUNK);
        *budget -= *budget < TEXT_CHUNK_COST ? *budget : TEXT_CHUNK_COST;
    }
    if (garbage->remaining > 1) return false;
    memory_release(garbage->value);
    return true;
}

/* Works on the newest garbage, taking it off the list when done. */
static void free_newest(struct storages *storages, uint64_t *budget) {
    struct garbage garbage;
    size_t at = storages->garbage.size - sizeof(garbage);
    memcpy(&garbage, storages->garbage.data + at, sizeof(garbage));
    if (garbage.class != NULL) {
        if (garbage.class->destroy_some == NULL) /* An open snapshot kept the value. */
            garbage.class->destroy(garbage.value);
        else if (!garbage.class->destroy_some(garbage.value, budget))
            return;
        storages->garbage.size = at;
        storages->statistics.freed_later++;
        return;
    }
    /* Items may put their own values on the list: so the database leaves it for the time being. */
    storages->garbage.size = at;
    bool is_text = garbage.value != NULL;
    if (is_text ? free_text(&garbage, budget) : free_database(storages, &garbage, budget)) return;
    buffer_append(&storages->garbage, &garbage, sizeof(garbage));
}

void storages_add_garbage(struct storages *storages, const struct garbage *garbage) {
    buffer_append(&storages->garbage, garbage, sizeof(*garbage));
}

static bool free_slot_index(void *index, uint64_t *budget) {
    return slot_index_destroy_some(index, budget);
}

void storages_discard_slot_index(struct storages *storages, struct storages *from) {
    static const struct item_class index_class = {.destroy_some = free_slot_index};
    if (from->slot_index == NULL) return;
    struct garbage garbage = {.class = &index_class, .value = from->slot_index};
    storages_add_garbage(storages, &garbage);
    from->slot_index = NULL;
}

void storages_discard_indexes(struct storages *storages) {
    if (storages->indexes != NULL) storages->destroy_indexes(storages->indexes);
    storages->indexes = NULL;
}

/* Of states whose maps were taken over as garbage. */
static void free_other_names(struct storages *storages) {
    struct field_names_pool *pool;
    for (size_t at = 0; at < storages->other_names.size; at += sizeof(pool)) {
        memcpy(&pool, storages->other_names.data + at, sizeof(pool));
        field_names_pool_destroy(pool);
    }
    buffer_clear(&storages->other_names);
}

bool storages_free_some(struct storages *storages, uint64_t budget) {
    while (storages->garbage.size > 0 && budget > 0)
        free_newest(storages, &budget);
    if (storages->garbage.size > 0) return true;
    if (UNLIKELY(storages->other_names.size > 0)) free_other_names(storages);
    return false;
}

static void free_all(void *storages, uint64_t bytes) {
    (void)bytes;
    (void)storages_free_some(storages, UINT64_MAX);
}

void storages_free_garbage_on_growth(struct storages *storages) {
    storages->meter.watch = (struct growth_watch){.make_room = free_all, .driver = storages};
}

uint64_t storages_garbage(const struct storages *storages) {
    uint64_t count = 0;
    struct garbage garbage;
    for (size_t at = 0; at < storages->garbage.size; at += sizeof(garbage)) {
        memcpy(&garbage, storages->garbage.data + at, sizeof(garbage));
        count += garbage.class != NULL ? 1 : garbage.remaining;
    }
    return count;
}

/* The databases of `from` become garbage of `storages`, which may be the same. */
static void detach_databases(struct storages *storages, struct storages *from) {
    for (unsigned db = 0; db < from->databases_allocated; db++) {
        struct database *database = &from->databases[db];
        struct garbage garbage = {.database = *database, .remaining = table_span(database->table)};
        buffer_append(&storages->garbage, &garbage, sizeof(garbage));
        *database = (struct database){.table = storages_create_table(from)};
    }
}

/* No entry causes this, and a reload is checked against the rolling digest, so that stays. */
void storages_unload(struct storages *storages) {
    CHECK(!storages_has_view(storages));
    uint64_t rolling_digest = storages->rolling_digest;
    storages_drop_source_reader(storages);
    detach_databases(storages, storages);
    storages_reset_slot_index(storages);
    if (storages->catalog->drop_indexes != NULL) storages->catalog->drop_indexes(storages);
    storages_discard_indexes(storages);
    keyspace_announce_reload(storages);
    storages_set_engine(storages, NULL, NULL);
    scripts_clear(&storages->scripts);
    libraries_clear(&storages->libraries);
    storages->rolling_digest = rolling_digest;
}

void storages_take_garbage(struct storages *storages, struct storages *old) {
    storages_drop_source_reader(old);
    storages_discard_indexes(old);
    if (old->view != NULL) old->view_hooks->lose(old->view);
    buffer_append_bytes(&storages->garbage, buffer_bytes(&old->garbage));
    old->garbage.size = 0;
    detach_databases(storages, old);
    storages_discard_slot_index(storages, old);
    buffer_append_bytes(&storages->other_names, buffer_bytes(&old->other_names));
    buffer_append(&storages->other_names, &old->names, sizeof(old->names));
    old->other_names.size = 0;
    old->names = NULL;
    storages_destroy(old);
}
