/* restore_effect.c: see restore_effect.h. */
#include "storages/generic/restore_effect.h"

#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_effect.h"

uint64_t restore_effect_commands(const struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_RECORD) return 0;
    const struct item_class *class = storages_class(storages, item_type(item));
    return class->rebuild_commands == NULL ? 0 : class->rebuild_commands(item_value(item));
}

bool restore_effect_is_affordable(struct command_call *call, const struct item *item) {
    uint64_t commands = restore_effect_commands(call->storages, item);
    if (commands == 0) return rdb_effect_require_room(call, item, true);
    return effects_are_affordable(call, commands, call->args[1].size);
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
    uint32_t count = call->count - slot_rules_fills_vacancy(call->command, call->args, call->count);
    struct effects *effects = effect_open(call, (uint64_t)count + adds_absttl);
    effect_add(effects, BYTES("restore"));
    effect_add(effects, call->args[1]);
    effect_add_integer(effects,
                       deadline.at_ms < 0 ? 0 : effect_expiry_ms(call->storages, deadline));
    effect_add(effects, buffer_bytes(&payload));
    effect_add_all(effects, call->args + 4, count - 4);
    if (adds_absttl) effect_add(effects, BYTES("ABSTTL"));
    buffer_clear(&payload);
}

void restore_effect(struct command_call *call) {
    if (!effects_are_on(call->storages)) return;
    struct bytes key = call->args[1];
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    if (restore_effect_commands(call->storages, item) == 0) {
        emit_restore(call, item);
        return;
    }
    storages_class(call->storages, item_type(item))->emit_rebuild(call, item_value(item));
    if (item_deadline(item).at_ms >= 0)
        EFFECT(call, BYTES("PEXPIREAT"), key, EFFECT_EXPIRY(call, item_deadline(item)));
}
