/* map_access.c: see map_access.h. */
#include "storages/map/map_access.h"

#include "base/hash.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"

/* --- reading ---------------------------------------------------------------------------------- */

static bool is_live(struct command_call *call, struct deadline deadline) {
    return deadline.at_ms < 0 ||
           keyspace_meet_deadline(call, storages_log_ms(call->storages, deadline));
}

bool map_is_live_at(struct command_call *call, const struct map *map, uint32_t position) {
    return is_live(call, map_deadline_at(map, position));
}

uint32_t map_live_position(struct command_call *call, const struct map *map, struct bytes field) {
    if (map == NULL) return MAP_NO_POSITION;
    uint32_t position = map_position(map, field);
    bool is_visible = position != MAP_NO_POSITION && map_is_live_at(call, map, position);
    return is_visible ? position : MAP_NO_POSITION;
}

/* Out of line, so that a read of a hash without deadlines saves no registers for it. */
static __attribute__((noinline)) bool get_extended(struct command_call *call, const struct map *map,
                                                   struct bytes field, struct bytes *value,
                                                   char scratch[NUMBER_TEXT_MAX]) {
    return map_live_position(call, map, field) != MAP_NO_POSITION &&
           map_get(map, field, value, scratch);
}

static inline bool get_live(struct command_call *call, const struct map *map, struct bytes field,
                            struct bytes *value, char scratch[NUMBER_TEXT_MAX]) {
    if (map == NULL) return false;
    if (map_is_extended(map)) return get_extended(call, map, field, value, scratch);
    return map_get(map, field, value, scratch);
}

bool map_get_live(struct command_call *call, const struct map *map, struct bytes field,
                  struct bytes *value, char scratch[NUMBER_TEXT_MAX]) {
    return get_live(call, map, field, value, scratch);
}

bool map_has_due_fields(struct command_call *call, const struct map *map) {
    if (!map_is_extended(map)) return false;
    bool ttls_are_live = is_live(call, (struct deadline){map_earliest_ms(map, false), false});
    bool dates_are_live = is_live(call, (struct deadline){map_earliest_ms(map, true), true});
    return !ttls_are_live || !dates_are_live;
}

void map_reply_value(struct command_call *call, const struct map *map, struct bytes field) {
    struct bytes value;
    char scratch[NUMBER_TEXT_MAX];
    if (get_live(call, map, field, &value, scratch))
        reply_bulk(call->reply, value);
    else
        reply_null(call->reply);
}

/* --- writing ---------------------------------------------------------------------------------- */

bool map_write_open(struct map_write *write, struct command_call *call) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_MAP, &wrong_type);
    *write = (struct map_write){call, item, item == NULL ? NULL : item_value(item),
                                subkeys_init(storages_settings(call->storages))};
    write->changed.feeds = changes_feeds_of(call->storages, call->db, call->args[1]);
    return !wrong_type;
}

static void note_holes(const struct map_write *write) {
    if (map_has_holes(write->map)) keyspace_note_holes(write->call, write->item);
}

static void expire_fields(struct map_write *write, struct field_list fields) {
    struct command_call *call = write->call;
    struct expired_fields expired = {0};
    write->changed.is_enabled |= effects_are_on(call->storages);
    work_add(call->storages, fields.count * cost_of_map_lookup(write->map));
    for (uint32_t i = 0; i < fields.count; i++) {
        struct bytes field = field_list_at(fields, i);
        uint32_t position = map_position(write->map, field);
        if (position != MAP_NO_POSITION && !map_is_live_at(call, write->map, position))
            expired.count += map_write_delete(write, field);
    }
    if (expired.count == 0) return;
    expired.is_empty = map_size(write->map) == 0;
    if (!expired.is_empty) note_holes(write);
    field_schedule_note_expired(call->storages, call->db, write->item, expired, &write->changed);
    if (expired.is_empty) *write = (struct map_write){.call = call, .changed = write->changed};
}

void map_write_expire_extended(struct map_write *write, struct field_list fields) {
    if (map_has_due_fields(write->call, write->map)) expire_fields(write, fields);
}

void map_write_create(struct map_write *write) {
    if (write->map != NULL) return;
    write->map = map_create(storages_names(write->call->storages));
    write->item = keyspace_add(write->call, write->call->args[1], ITEM_MAP, write->map);
}

/* Counts the work of a new deadline, and adds it to the rolling digest. */
static void note_deadline(const struct map_write *write, struct deadline deadline) {
    work_add(write->call->storages, cost_of_map_deadline(write->map));
    storages_mix_digest(write->call->storages, map_deadline_code(deadline));
}

/* Before the field is set to `value`, or deleted if that is absent. */
static __attribute__((noinline)) void report_to_feeds(const struct map_write *write,
                                                      struct bytes field, struct feed_value value) {
    struct feed_element element = {.field = feed_value(field), .new = value};
    char scratch[NUMBER_TEXT_MAX];
    struct bytes old;
    work_add(write->call->storages, cost_of_map_lookup(write->map));
    bool exists = map_get(write->map, field, &old, scratch);
    if (exists) element.old = feed_value(old);
    if (exists || value.form != FEED_ABSENT) feeds_add_element(write->changed.feeds, element);
}

bool map_write_set(struct map_write *write, struct bytes field, struct bytes value,
                   const struct deadline *deadline) {
    struct storages *storages = write->call->storages;
    struct map *map = write->map;
    const struct storages_settings *settings = storages_settings(storages);
    struct map_limits limits = {.packed_pairs_max = settings->hash_max_listpack_entries,
                                .packed_size_max = settings->hash_max_listpack_value};
    bool was_packed = map_pairs(map)->packed != NULL;
    bool has_deadlines = map_is_extended(map) || (deadline != NULL && deadline->at_ms >= 0);
    work_add(storages, COST_INSERT + cost_of_map_lookup(map));
    if (has_deadlines && deadline != NULL) note_deadline(write, *deadline);
    if (UNLIKELY(write->changed.feeds != NULL)) report_to_feeds(write, field, feed_value(value));
    bool added = has_deadlines ? map_set_with_deadline(map, field, value, &limits, deadline)
                               : map_set(map, field, value, &limits);
    if (was_packed && map_pairs(map)->packed == NULL)
        work_add(storages, (uint64_t)map_size(map) * COST_INSERT);
    subkeys_add(&write->changed, field);
    return added;
}

void map_write_set_deadline(struct map_write *write, uint32_t position, struct deadline deadline) {
    note_deadline(write, deadline);
    map_set_deadline_at(write->map, position, deadline);
}

bool map_write_delete(struct map_write *write, struct bytes field) {
    struct map *map = write->map;
    if (map == NULL || map_size(map) == 0) return false;
    struct storages *storages = write->call->storages;
    work_add(storages, cost_of_map_lookup(map));
    if (UNLIKELY(write->changed.feeds != NULL))
        report_to_feeds(write, field, (struct feed_value){0});
    if (!map_delete(map, field, write->call->in_group)) return false;
    work_add(storages, COST_INSERT + (map_is_extended(map) ? cost_of_map_deadline(map) : 0));
    subkeys_add(&write->changed, field);
    return true;
}

void map_write_changed(struct map_write *write, const char *event, uint64_t detail) {
    struct command_call *call = write->call;
    keyspace_changed(call, call->args[1], event, hash_chain(map_size(write->map), detail));
    subkeys_publish(call->storages, call->db, call->args[1], event, &write->changed);
}

void map_write_close(struct map_write *write) {
    struct command_call *call = write->call;
    if (map_size(write->map) == 0) {
        keyspace_delete_item(call, write->item);
        keyspace_changed(call, call->args[1], "del", 0);
        return;
    }
    note_holes(write);
    map_write_reschedule(write);
}
