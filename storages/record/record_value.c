/* record_value.c: see record_value.h. */
#include "storages/record/record_value.h"

#include "base/hash.h"
#include "base/number.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/state.h"

struct bytes record_bytes(const struct item *item, char scratch[RECORD_SCRATCH_SIZE]) {
    if (!(item->flags & ITEM_INTEGER)) return item_text(item);
    return bytes_of(scratch, number_print_i64(scratch, item_integer(item)));
}

/* What the rolling digest notes of new bytes that came with the command: the hash of the whole
 * entry's body is in the chain already, so size and both ends are enough (SAFETY 23). */
uint64_t record_value_detail(struct bytes value) {
    if (value.size < 8) return hash_bytes(value, 0);
    return hash_chain(load_u64(value.data) ^ value.size, load_u64(value.data + value.size - 8));
}

bool record_integer(struct command_call *call, const struct item *item, int64_t *value) {
    *value = 0;
    if (item == NULL) return true;
    if (item->flags & ITEM_INTEGER) {
        *value = item_integer(item);
        return true;
    }
    if (number_parse_i64(item_text(item), value)) return true;
    reply_error(call->reply, REPLY_NOT_INTEGER);
    return false;
}

struct item *record_store_integer(struct command_call *call, struct item *item, int64_t value) {
    struct bytes key = call->args[1];
    if (item != NULL) {
        item = keyspace_set_integer(call, item, value);
    } else {
        char text[NUMBER_TEXT_MAX];
        item = keyspace_put_record(call, key, bytes_of(text, number_print_i64(text, value)), false);
    }
    keyspace_changed(call, key, "incrby", (uint64_t)value);
    return item;
}

struct item *record_store_float(struct command_call *call, struct item *item,
                                struct bytes printed) {
    struct bytes key = call->args[1];
    if (item == NULL) item = keyspace_put_record(call, key, printed, false);
    item = keyspace_set_text(call, item, printed, ITEM_TEXT_PLAIN);
    keyspace_changed(call, key, "incrbyfloat", hash_bytes(printed, 0));
    return item;
}

void record_set_deadline(struct command_call *call, struct bytes key, struct item *item,
                         struct deadline deadline) {
    keyspace_set_deadline(call, item, deadline);
    keyspace_changed(call, key, "expire", (uint64_t)deadline.at_ms);
}

void record_persist(struct command_call *call, struct item *item) {
    if (item_deadline(item).at_ms < 0) return;
    keyspace_set_deadline(call, item, no_deadline);
    keyspace_changed(call, call->args[1], "persist", 0);
}

void record_effect(struct command_call *call, struct bytes key) {
    if (!effects_are_on(call->storages)) return;
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    char scratch[RECORD_SCRATCH_SIZE];
    if (item == NULL)
        EFFECT(call, BYTES("DEL"), key);
    else if (item_deadline(item).at_ms < 0)
        EFFECT(call, BYTES("set"), key, record_bytes(item, scratch));
    else
        EFFECT(call, BYTES("set"), key, record_bytes(item, scratch), BYTES("PXAT"),
               EFFECT_EXPIRY(call, item_deadline(item)));
}
