/* map_effects.c: see map_effects.h. */
#include "storages/map/map_effects.h"

#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/map/map_internal.h"

/* "NAME key option FIELDS count", to which the caller adds `words` arguments. */
static struct effects *open_with_fields(struct command_call *call, struct bytes name,
                                        struct bytes option, uint32_t count, uint64_t words) {
    struct effects *effects = effect_open(call, 5 + words);
    effects_note_need(effects, EFFECTS_NEED_FIELD_EXPIRY);
    effect_add(effects, name);
    effect_add(effects, call->args[1]);
    effect_add(effects, option);
    effect_add(effects, BYTES("FIELDS"));
    effect_add_integer(effects, count);
    return effects;
}

static struct effects *open_plain(struct command_call *call, struct bytes name, uint64_t words) {
    struct effects *effects = effect_open(call, 2 + words);
    effect_add(effects, name);
    effect_add(effects, call->args[1]);
    return effects;
}

static struct effects *open_expiry(struct command_call *call, struct deadline deadline,
                                   uint32_t count) {
    int64_t wall_ms = effect_expiry_ms(call->storages, deadline);
    if (wall_ms > FIELD_DEADLINE_MAX_MS) wall_ms = FIELD_DEADLINE_MAX_MS;
    return open_with_fields(call, BYTES("HPEXPIREAT"), EFFECT_INTEGER(wall_ms), count, count);
}

static bool any_has_deadline(const struct map *map, struct field_list fields) {
    for (uint32_t i = 0; map_has_deadlines(map) && i < fields.count; i++)
        if (map_deadline_at(map, map_position(map, field_list_at(fields, i))).at_ms >= 0)
            return true;
    return false;
}

void map_effect_set(const struct map_write *write, struct field_list fields, bool keeps_deadlines) {
    struct command_call *call = write->call;
    if (!effects_are_on(call->storages)) return;
    uint64_t words = 2 * (uint64_t)fields.count;
    struct effects *effects =
        keeps_deadlines && any_has_deadline(write->map, fields)
            ? open_with_fields(call, BYTES("HSETEX"), BYTES("KEEPTTL"), fields.count, words)
            : open_plain(call, BYTES("HSET"), words);
    for (uint32_t i = 0; i < fields.count; i++)
        effect_add_all(effects, fields.first + (size_t)i * fields.step, 2);
}

void map_effect_delete(const struct map_write *write, uint32_t count) {
    if (!effects_are_on(write->call->storages)) return;
    effect_add_subkeys(open_plain(write->call, BYTES("HDEL"), count),
                       buffer_bytes(&write->changed.fields));
}

void map_effect_deadline(const struct map_write *write, uint32_t count, struct deadline deadline) {
    struct command_call *call = write->call;
    if (!effects_are_on(call->storages)) return;
    effect_add_subkeys(open_expiry(call, deadline, count), buffer_bytes(&write->changed.fields));
}

/* HSET removes the expiry too. A Redis 8 replica that lags ignores HPERSIST for a field whose
 * expiry has passed by its own clock, and would lose that field. */
void map_effect_persist(const struct map_write *write, uint32_t count) {
    if (!effects_are_on(write->call->storages)) return;
    struct effects *effects = open_plain(write->call, BYTES("HSET"), 2 * (uint64_t)count);
    struct bytes rest = buffer_bytes(&write->changed.fields);
    for (struct bytes field, value; subkeys_take(&rest, &field);) {
        char scratch[NUMBER_TEXT_MAX];
        bool exists = map_get(write->map, field, &value, scratch);
        CHECK(exists);
        effect_add(effects, field);
        effect_add(effects, value);
    }
}

void map_effect_whole(struct command_call *call, const void *map) {
    struct map_pair pair;
    (void)open_plain(call, BYTES("DEL"), 0);
    struct effects *effects = open_plain(call, BYTES("HSET"), 2 * (uint64_t)map_size(map));
    for (struct map_walk walk = map_walk(map); map_walk_next(&walk, &pair);) {
        effect_add(effects, pair.field);
        effect_add(effects, pair.value);
    }
    for (struct map_walk walk = map_walk(map); map_walk_next(&walk, &pair);) {
        struct deadline deadline = map_walk_deadline(&walk);
        if (deadline.at_ms >= 0) effect_add(open_expiry(call, deadline, 1), pair.field);
    }
}
