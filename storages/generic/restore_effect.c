/* restore_effect.c: see restore_effect.h. */
#include "storages/generic/restore_effect.h"

#include "storages/keyspace/changes.h"
#include "storages/keyspace/costs.h"
#include "storages/keyspace/work.h"
#include "storages/map/map_effects.h"
#include "storages/rdb/rdb_effect.h"

static const struct map *map_with_deadlines(const struct item *item) {
    bool has_some = item_type(item) == ITEM_MAP && map_has_deadlines(item_value(item));
    return has_some ? item_value(item) : NULL;
}

bool restore_effect_is_affordable(struct command_call *call, const struct item *item) {
    const struct map *map = map_with_deadlines(item);
    return map == NULL || effects_are_affordable(call, map_size(map), call->args[1].size);
}

static bool has_option(const struct command_call *call, const char *word) {
    for (uint32_t at = 4; at < call->count; at++)
        if (command_option(call, at, word)) return true;
    return false;
}

static void emit_restore(struct command_call *call, const struct item *item) {
    struct deadline deadline = item_deadline(item);
    bool adds_absttl = deadline.at_ms >= 0 && !has_option(call, "absttl");
    struct buffer payload = {0};
    work_add(call->storages, cost_of_dump(call->storages, item));
    rdb_effect_payload(call->storages, item, &payload);
    struct effects *effects = effect_open(call, (uint64_t)call->count + adds_absttl);
    effect_add(effects, BYTES("restore"));
    effect_add(effects, call->args[1]);
    effect_add_integer(effects,
                       deadline.at_ms < 0 ? 0 : effect_expiry_ms(call->storages, deadline));
    effect_add(effects, buffer_bytes(&payload));
    effect_add_all(effects, call->args + 4, call->count - 4);
    if (adds_absttl) effect_add(effects, BYTES("ABSTTL"));
    buffer_clear(&payload);
}

void restore_effect(struct command_call *call) {
    if (!effects_are_on(call->storages)) return;
    struct bytes key = call->args[1];
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    const struct map *map = map_with_deadlines(item);
    if (map == NULL) {
        emit_restore(call, item);
        return;
    }
    /* Redis and Valkey have different payloads for expiring fields, but the same commands. */
    map_effect_whole(call, map);
    if (item_deadline(item).at_ms >= 0)
        EFFECT(call, BYTES("PEXPIREAT"), key, EFFECT_EXPIRY(call, item_deadline(item)));
}
