/* slot_keys.c: see slot_keys.h. */
#include "storages/generic/slot_keys.h"

#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/slots/slot_index.h"

/* A command indexes up to this many keys itself, which takes a few milliseconds. */
enum { BACKLOG_MAX = 1 << 18 };

static const struct slot_index *complete_index(struct storages *storages) {
    CHECK(storages->slot_index != NULL);
    slot_index_build(storages->slot_index, UINT32_MAX);
    return storages->slot_index;
}

bool slot_keys_parse(struct command_call *call, struct slot_query *query) {
    int64_t slot;
    *query = (struct slot_query){.lists = call->count == 4};
    if (!command_integer(call, 2, &slot)) return false;
    if (query->lists && !command_integer(call, 3, &query->keys_max)) return false;
    if (slot < 0 || slot >= SLOT_COUNT || query->keys_max < 0) {
        reply_error(call->reply,
                    query->lists ? "ERR Invalid slot or number of keys" : "ERR Invalid slot");
        return false;
    }
    query->slot = (uint16_t)slot;
    return true;
}

static void reply_list(struct command_call *call, uint16_t slot, uint64_t keys_max) {
    enum { POSITIONS_PER_UNIT = 32 };
    struct storages *storages = call->storages;
    uint32_t count = slot_keys_count(storages, slot), cursor = 0;
    uint64_t listed = 0, units = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t visited = 0; visited < count && listed < keys_max; visited++) {
        const struct item *item = slot_keys_next(storages, slot, &cursor);
        units += COST_VISIT + cost_of_bytes(item_key(item).size);
        if (!keyspace_item_is_live(call, item)) continue;
        reply_bulk(call->reply, item_key(item));
        listed++;
    }
    reply_deferred_array(call->reply, mark, listed);
    /* The search is charged as if it had read every position, because the bitmaps are local. */
    if (call->in_script) work_add(storages, units + cursor / POSITIONS_PER_UNIT);
}

const struct slot_index *slot_keys_index(struct command_call *call) {
    if (call->in_script || slot_index_backlog(call->storages->slot_index) <= BACKLOG_MAX)
        return complete_index(call->storages);
    reply_error(call->reply, "TRYAGAIN The keys are still being indexed by slot");
    return NULL;
}

void slot_keys_reply(struct command_call *call, const struct slot_query *query) {
    if (slot_keys_index(call) == NULL) return;
    if (query->lists)
        reply_list(call, query->slot, (uint64_t)query->keys_max);
    else
        reply_integer(call->reply, slot_keys_count(call->storages, query->slot));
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
