/* slot_keys.c: see slot_keys.h. */
#include "storages/generic/slot_keys.h"

#include "storages/keyspace/state.h"
#include "storages/slots/slot_index.h"

/* A command indexes up to this many keys itself, which takes a few milliseconds. */
enum { BACKLOG_MAX = 1 << 18 };

static const struct slot_index *complete_index(struct storages *storages) {
    CHECK(storages->slot_index != NULL);
    slot_index_build(storages->slot_index, UINT32_MAX);
    return storages->slot_index;
}

/* True after an error reply. */
static bool refuse_while_building(struct command_call *call) {
    if (slot_index_backlog(call->storages->slot_index) <= BACKLOG_MAX) return false;
    reply_error(call->reply, "TRYAGAIN The keys are still being indexed by slot");
    return true;
}

void slot_keys_reply_count(struct command_call *call, uint16_t slot) {
    if (!refuse_while_building(call))
        reply_integer(call->reply, slot_keys_count(call->storages, slot));
}

void slot_keys_reply_list(struct command_call *call, uint16_t slot, uint64_t keys_max) {
    struct storages *storages = call->storages;
    if (refuse_while_building(call)) return;
    uint32_t count = slot_keys_count(storages, slot), cursor = 0;
    uint64_t listed = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t visited = 0; visited < count && listed < keys_max; visited++) {
        const struct item *item = slot_keys_next(storages, slot, &cursor);
        if (!keyspace_item_is_live(call, item)) continue;
        reply_bulk(call->reply, item_key(item));
        listed++;
    }
    reply_deferred_array(call->reply, mark, listed);
}

uint32_t slot_keys_count(struct storages *storages, uint16_t slot) {
    return slot_index_count(complete_index(storages), slot);
}

struct item *slot_keys_next(struct storages *storages, uint16_t slot, uint32_t *cursor) {
    uint32_t position = slot_index_next(complete_index(storages), slot, *cursor);
    if (position == TABLE_NONE) return NULL;
    *cursor = position + 1;
    return table_at(storages->databases[0].table, position);
}
