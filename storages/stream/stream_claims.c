/* stream_claims.c: see stream_claims.h. */
#include "storages/stream/stream_claims.h"

#include "storages/keyspace/work.h"
#include "storages/stream/delivery_index.h"
#include "storages/stream/stream_commands.h"

static int64_t log_ms_of_1970(const struct command_call *call) {
    return -storages_offset_ms(call->storages);
}

/* Whether an entry that was delivered at this time is idle enough. If not, notes when it will be.
 */
static bool is_due(const struct command_call *call, struct claim_search *search,
                   int64_t delivered_ms) {
    int64_t due_ms;
    if (search->min_idle_ms == 0) return true;
    if (__builtin_add_overflow(delivered_ms, search->min_idle_ms, &due_ms)) return false;
    if (due_ms <= call->now_ms) return true;
    if (due_ms < search->next_ms) search->next_ms = due_ms;
    return false;
}

/* False when the search has enough. */
static bool collect(struct command_call *call, const struct stream *stream,
                    struct claim_search *search, struct stream_id id) {
    struct stream_entry entry;
    work_add(call->storages, COST_PENDING + cost_of_stream_seek(stream, id));
    if (stream_find(stream, id, &entry)) buffer_append(&search->found, &entry, sizeof(entry));
    return search->found.size / sizeof(entry) < search->count_max;
}

void claim_search_clear(struct claim_search *search) {
    buffer_clear(&search->found);
    id_tree_clear(&search->searched);
}

void stream_find_claims(struct command_call *call, const struct stream *stream,
                        struct stream_group *group, struct claim_search *search) {
    search->found.size = 0;
    struct stream_id address = {.ms = (uintptr_t)group};
    if (id_tree_find(&search->searched, address) != NULL) return;
    (void)id_tree_add(&search->searched, address);

    if (group->nacked.size > 0 && !is_due(call, search, log_ms_of_1970(call))) return;
    for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_nacked *nacked = id_cursor_record(at);
        if (!collect(call, stream, search, nacked->id)) return;
    }
    struct delivery_walk walk = delivery_walk(stream_group_deliveries(group));
    while (delivery_walk_next(&walk) && is_due(call, search, walk.delivered_ms))
        if (!collect(call, stream, search, walk.id)) return;
}

int64_t stream_claim_idle_ms(const struct command_call *call,
                             const struct stream_pending *pending) {
    return stream_idle_ms(call, stream_pending_is_nacked(pending) ? log_ms_of_1970(call)
                                                                  : pending->delivered_ms);
}
