/* stream_claims.c: see stream_claims.h. */
#include "storages/stream/stream_claims.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/work.h"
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

/* XADD can still add an entry whose ID is above the stream's last one. */
static bool stays_deleted(const struct stream *stream, const struct claim_search *search,
                          size_t found_before, struct stream_id id) {
    return search->found.size == found_before && stream_id_compare(id, stream->last) <= 0;
}

/* Only a blocked client skips the deleted prefix: its work is charged to no budget, whereas a
 * command's must not depend on a node-local cache. False when the search has enough. */
static bool collect_nacked(struct command_call *call, const struct stream *stream,
                           struct stream_group *group, struct claim_search *search) {
    struct stream_id from = {.ms = call->serves != NULL ? group->deleted.nack_number : 0};
    bool is_prefix = true;
    for (struct id_cursor at = id_tree_seek(&group->nacked, from); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_nacked *nacked = id_cursor_record(at);
        if (!collect(call, stream, search, nacked->id)) return false;
        is_prefix = is_prefix && stays_deleted(stream, search, 0, nacked->id);
        if (is_prefix) group->deleted.nack_number = nacked->key.ms + 1;
    }
    return true;
}

/* The first entry that is not idle enough sets the retry time, even if it is deleted. */
static struct delivery_walk begin_walk(const struct command_call *call, struct stream_group *group,
                                       const struct claim_search *search) {
    const struct delivery_index *index = stream_group_deliveries(group);
    const struct deleted_prefix *deleted = &group->deleted;
    int64_t due_until_ms = INT64_MAX;
    if (call->serves == NULL || !deleted->has_deliveries ||
        (search->min_idle_ms != 0 &&
         __builtin_sub_overflow(call->now_ms, search->min_idle_ms, &due_until_ms)))
        return delivery_walk(index);
    if (due_until_ms < deleted->delivered_ms)
        return delivery_walk_from(index, due_until_ms + 1, stream_id_min);
    return delivery_walk_from(index, deleted->delivered_ms, deleted->id);
}

static void collect_delivered(struct command_call *call, const struct stream *stream,
                              struct stream_group *group, struct claim_search *search) {
    struct delivery_walk walk = begin_walk(call, group, search);
    size_t found_before = search->found.size;
    bool is_prefix = true;
    while (delivery_walk_next(&walk) && is_due(call, search, walk.delivered_ms)) {
        if (!collect(call, stream, search, walk.id)) return;
        is_prefix = is_prefix && stays_deleted(stream, search, found_before, walk.id);
        bool extends =
            !group->deleted.has_deliveries || walk.delivered_ms >= group->deleted.delivered_ms;
        if (!is_prefix || !extends) continue;
        group->deleted.has_deliveries = true;
        group->deleted.delivered_ms = walk.delivered_ms;
        group->deleted.id = walk.id;
    }
}

void claim_search_clear(struct claim_search *search) {
    buffer_clear(&search->found);
    id_tree_clear(&search->searched);
}

/* Only some nodes may have the index already, so all require room for it. */
bool stream_admit_claims(struct command_call *call, const struct stream_group *group) {
    enum { INDEX_BYTES_PER_ENTRY = 64 };
    uint64_t bytes = group->pending.size * INDEX_BYTES_PER_ENTRY;
    if (call->serves != NULL || !command_has_level(call, LEVEL_OF_MEMORY_GATE)) return true;
    return (group->deliveries == NULL ? allowance_require_scratch : allowance_permits_copy)(call,
                                                                                            bytes);
}

/* The buffer of the entries that were found doubles. */
static void limit_count(const struct command_call *call, struct claim_search *search) {
    uint64_t most = 1 + allowance_scratch_room(call) / (4 * sizeof(struct stream_entry));
    if (most < search->count_max && command_has_level(call, LEVEL_OF_MEMORY_GATE))
        search->count_max = most;
}

void stream_find_claims(struct command_call *call, const struct stream *stream,
                        struct stream_group *group, struct claim_search *search) {
    search->found.size = 0;
    limit_count(call, search);
    struct stream_id address = {.ms = (uintptr_t)group};
    if (id_tree_find(&search->searched, address) != NULL) return;
    (void)id_tree_add(&search->searched, address);

    if (group->nacked.size > 0 && !is_due(call, search, log_ms_of_1970(call))) return;
    if (collect_nacked(call, stream, group, search)) collect_delivered(call, stream, group, search);
}

int64_t stream_claim_idle_ms(const struct command_call *call,
                             const struct stream_pending *pending) {
    return stream_idle_ms(call, stream_pending_is_nacked(pending) ? log_ms_of_1970(call)
                                                                  : pending->delivered_ms);
}
