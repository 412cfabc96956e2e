/* map_access.h: what the hash commands share: opening a hash, and handling its due fields.
 *
 * A field is due when its deadline is not after the log time. The log removes due fields in
 * portions, so a command can meet one. A read skips it and changes nothing. A write first removes
 * the due fields that it names, and then works as if none were due. */
#pragma once

#include "storages/core/keyspace/subkey_events.h"
#include "storages/map/map_internal.h"

/* --- reading ---------------------------------------------------------------------------------- */

/* Whether the field at this position is visible. Notes its deadline in the call. */
bool map_is_live_at(struct command_call *call, const struct map *map, uint32_t position);
/* MAP_NO_POSITION if the field is absent or due, or the map is NULL. */
uint32_t map_live_position(struct command_call *call, const struct map *map, struct bytes field);
/* map_get() for a field that is not due. The map may be NULL. */
bool map_get_live(struct command_call *call, const struct map *map, struct bytes field,
                  struct bytes *value, char scratch[NUMBER_TEXT_MAX]);
/* For commands on all fields. Notes the earliest deadline in the call. After true, the caller must
 * check each field with map_is_live_at(). */
bool map_has_due_fields(struct command_call *call, const struct map *map);
/* Replies with the value, or with null. */
void map_reply_value(struct command_call *call, const struct map *map, struct bytes field);

/* --- writing ---------------------------------------------------------------------------------- */

/* Field names among the arguments of a call: every `step`-th one, `count` in all. */
struct field_list {
    const struct bytes *first;
    uint32_t count, step;
};

static inline struct bytes field_list_at(struct field_list fields, uint32_t index) {
    return fields.first[(size_t)index * fields.step];
}

/* The hash under the call's first argument. Both pointers are NULL while the key does not exist. */
struct map_write {
    struct command_call *call;
    struct item *item;
    struct map *map;
    /* The fields of the next map_write_changed(). Setting or deleting a field adds it. */
    struct subkeys changed;
};

/* Looks the key up and changes nothing. False after a WRONGTYPE reply. */
bool map_write_open(struct map_write *write, struct command_call *call) MUST_USE;
/* Removes those of the fields that are due, and the key with its last field. */
void map_write_expire_extended(struct map_write *write, struct field_list fields);
static inline void map_write_expire(struct map_write *write, struct field_list fields) {
    if (write->map != NULL && map_is_extended(write->map)) map_write_expire_extended(write, fields);
}
/* Creates the key if it does not exist. The caller must add a field. */
void map_write_create(struct map_write *write);

/* See map_set_with_deadline(). */
bool map_write_set(struct map_write *write, struct bytes field, struct bytes value,
                   const struct deadline *deadline);
void map_write_set_deadline(struct map_write *write, uint32_t position, struct deadline deadline);
/* False if the field or the key is absent. */
bool map_write_delete(struct map_write *write, struct bytes field);

/* keyspace_changed() for this hash. */
void map_write_changed(struct map_write *write, const char *event, uint64_t detail);
/* One of these must follow any change: the first if no field was deleted, the second otherwise. It
 * deletes the key if that is empty. */
static inline void map_write_reschedule(struct map_write *write) {
    if (map_is_extended(write->map))
        field_schedule_update(write->call->storages, write->call->db, write->item);
}
void map_write_close(struct map_write *write);
