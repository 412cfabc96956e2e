/* rdb_effect.c: see rdb_effect.h. */
#include "storages/core/rdb/rdb_effect.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"

bool rdb_effect_require_room(struct command_call *call, const struct item *item, bool is_new) {
    enum { PAYLOAD_COPIES = 2 }; /* Its buffer doubles as it grows. */
    if (!effects_are_on(call->storages) || !command_has_level(call, LEVEL_OF_LIMITED_COPIES))
        return true;
    uint64_t size = keyspace_logical_size(call->storages, item);
    return allowance_require_scratch(call, size * (PAYLOAD_COPIES + is_new));
}

void rdb_effect_payload(struct storages *storages, const struct item *item, struct buffer *out) {
    int64_t compatibility = storages->settings.redis_compatibility;
    storages->settings.redis_compatibility = COMPATIBILITY_REDIS_7_0;
    rdb_write_value(storages, item, out);
    storages->settings.redis_compatibility = compatibility;
    if (rdb_version_of_type((uint8_t)out->data[0]) > RDB_VERSION)
        effects_note_need(&storages->effects, EFFECTS_NEED_REDIS_8_STREAMS);
    effects_note_modules(&storages->effects, storages_module_of(storages, item));
    if (rdb_codec_of(storages, item_type(item))->reply_local_dump != NULL)
        effects_note_need(&storages->effects, EFFECTS_NEED_OWN_FORM);
    dump_seal(out);
}

void rdb_effect_of_key(struct command_call *call) {
    if (!effects_are_on(call->storages)) return;
    struct bytes key = call->args[1];
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    struct buffer payload = {0};
    work_add(call->storages, cost_of_dump(call->storages, item));
    rdb_effect_payload(call->storages, item, &payload);
    EFFECT(call, BYTES("RESTORE"), key, BYTES("0"), buffer_bytes(&payload), BYTES("REPLACE"));
    buffer_clear(&payload);
    if (item_deadline(item).at_ms >= 0)
        EFFECT(call, BYTES("PEXPIREAT"), key, EFFECT_EXPIRY(call, item_deadline(item)));
}
