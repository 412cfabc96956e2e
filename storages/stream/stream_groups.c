/* stream_groups.c: see stream_groups.h. */
#include "storages/stream/stream_groups.h"

#include "base/hash.h"
#include "base/memory.h"

/* --- groups -------------------------------------------------------------------------------------
 */

/* Where the name stands or would stand. */
static uint32_t find_group(const struct stream_groups *groups, struct bytes name, bool *is_there) {
    uint32_t low = 0, high = groups == NULL ? 0 : groups->count;
    *is_there = false;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int order = bytes_compare(stream_group_name(groups->at[middle]), name);
        if (order == 0) *is_there = true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct stream_group *stream_group_find(const struct stream_groups *groups, struct bytes name) {
    bool is_there;
    uint32_t at = find_group(groups, name, &is_there);
    return is_there ? groups->at[at] : NULL;
}

static uint64_t consumer_logical_size(const struct stream_consumer *consumer) {
    return STREAM_CONSUMER_BYTES + (uint64_t)consumer->name_size;
}

static uint64_t group_logical_size(const struct stream_group *group) {
    uint64_t size = STREAM_GROUP_BYTES + (uint64_t)group->name_size;
    for (uint32_t i = 0; i < group->consumer_count; i++)
        size += consumer_logical_size(group->consumers[i]);
    return size + group->pending.size * STREAM_PENDING_BYTES;
}

static void insert_group(struct stream_groups **groups, uint32_t at, struct stream_group *group) {
    uint32_t count = *groups == NULL ? 0 : (*groups)->count;
    uint64_t size = stream_groups_logical_size(*groups) + group_logical_size(group);
    uintptr_t old_address = (uintptr_t)*groups;
    *groups = memory_resize(*groups, sizeof(**groups) + sizeof(group) * (count + 1));
    memmove(&(*groups)->at[at + 1], &(*groups)->at[at], sizeof(group) * (count - at));
    (*groups)->at[at] = group;
    (*groups)->count = count + 1;
    (*groups)->logical_size = size;
    group->owner = *groups;
    for (uint32_t i = 0; i <= count && (uintptr_t)*groups != old_address; i++)
        (*groups)->at[i]->owner = *groups;
}

struct stream_group *stream_group_create(struct stream_groups **groups, struct bytes name,
                                         struct stream_id last, int64_t entries_read) {
    bool is_there;
    uint32_t at = find_group(*groups, name, &is_there);
    CHECK(!is_there);
    struct stream_group *group = memory_allocate(sizeof(*group) + name.size);
    *group = (struct stream_group){.last = last,
                                   .entries_read = entries_read,
                                   .pending = id_tree_of(sizeof(struct stream_pending)),
                                   .name_size = (uint32_t)name.size};
    if (name.size > 0) memcpy(group->name, name.data, name.size);
    insert_group(groups, at, group);
    return group;
}

struct stream_groups *stream_group_take(struct stream_groups **groups, struct bytes name) {
    bool is_there;
    struct stream_groups *taken = NULL;
    uint32_t at = find_group(*groups, name, &is_there);
    if (!is_there) return NULL;
    insert_group(&taken, 0, (*groups)->at[at]);
    (*groups)->logical_size -= taken->logical_size;
    uint32_t behind = --(*groups)->count - at;
    memmove(&(*groups)->at[at], &(*groups)->at[at + 1], sizeof(taken->at[0]) * behind);
    if ((*groups)->count == 0) {
        memory_release(*groups);
        *groups = NULL;
    }
    return taken;
}

/* True when nothing of the group is left. */
static bool destroy_group_some(struct stream_group *group, uint64_t *budget) {
    while (group->number_count > 0) {
        struct stream_consumer *consumer = group->numbered[group->number_count - 1];
        if (consumer != NULL && !id_tree_clear_some(&consumer->pending, budget)) return false;
        memory_release(consumer);
        group->number_count -= 1;
    }
    if (!id_tree_clear_some(&group->pending, budget)) return false;
    memory_release(group->consumers);
    memory_release(group->numbered);
    memory_release(group);
    return true;
}

bool stream_groups_destroy_some(struct stream_groups **groups, uint64_t *budget) {
    if (*groups == NULL) return true;
    for (; (*groups)->count > 0; (*groups)->count -= 1)
        if (!destroy_group_some((*groups)->at[(*groups)->count - 1], budget)) return false;
    memory_release(*groups);
    *groups = NULL;
    return true;
}

/* --- consumers ----------------------------------------------------------------------------------
 */

static uint32_t find_consumer(const struct stream_group *group, struct bytes name, bool *is_there) {
    uint32_t low = 0, high = group->consumer_count;
    *is_there = false;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int order = bytes_compare(stream_consumer_name(group->consumers[middle]), name);
        if (order == 0) *is_there = true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct stream_consumer *stream_consumer_find(const struct stream_group *group, struct bytes name) {
    bool is_there;
    uint32_t at = find_consumer(group, name, &is_there);
    return is_there ? group->consumers[at] : NULL;
}

/* The lowest number that is free; nothing shows it, so it may differ from what it was before a
 * restart. */
static uint32_t free_number(struct stream_group *group) {
    uint32_t number = 0;
    if (group->consumer_count == group->number_count) {
        group->number_count += 1;
        group->numbered =
            memory_resize(group->numbered, sizeof(*group->numbered) * group->number_count);
        return group->number_count - 1;
    }
    while (group->numbered[number] != NULL)
        number += 1;
    return number;
}

struct stream_consumer *stream_consumer_create(struct stream_group *group, struct bytes name,
                                               int64_t seen_ms) {
    bool is_there;
    uint32_t at = find_consumer(group, name, &is_there), count = group->consumer_count;
    CHECK(!is_there);
    struct stream_consumer *consumer = memory_allocate(sizeof(*consumer) + name.size);
    *consumer = (struct stream_consumer){.number = free_number(group),
                                         .seen_ms = seen_ms,
                                         .pending = id_tree_of(sizeof(struct stream_id)),
                                         .name_size = (uint32_t)name.size};
    if (name.size > 0) memcpy(consumer->name, name.data, name.size);
    group->numbered[consumer->number] = consumer;
    group->consumers = memory_resize(group->consumers, sizeof(consumer) * (count + 1));
    memmove(&group->consumers[at + 1], &group->consumers[at], sizeof(consumer) * (count - at));
    group->consumers[at] = consumer;
    group->consumer_count = count + 1;
    group->owner->logical_size += consumer_logical_size(consumer);
    return consumer;
}

uint64_t stream_consumer_delete(struct stream_group *group, struct stream_consumer *consumer) {
    bool is_there;
    uint64_t pending = consumer->pending.size;
    group->owner->logical_size -= consumer_logical_size(consumer) + pending * STREAM_PENDING_BYTES;
    for (struct id_cursor at = id_tree_first(&consumer->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        (void)id_tree_remove(&group->pending, *(const struct stream_id *)id_cursor_record(at));
    id_tree_clear(&consumer->pending);
    group->numbered[consumer->number] = NULL;
    uint32_t at = find_consumer(group, stream_consumer_name(consumer), &is_there);
    CHECK(is_there);
    uint32_t behind = --group->consumer_count - at;
    memmove(&group->consumers[at], &group->consumers[at + 1], sizeof(consumer) * behind);
    memory_release(consumer);
    return pending;
}

/* --- entries that are pending -------------------------------------------------------------------
 */

struct stream_pending *stream_pending_find(const struct stream_group *group, struct stream_id id) {
    return id_tree_find(&group->pending, id);
}

static struct stream_pending *add_pending(struct stream_group *group, struct stream_id id) {
    group->owner->logical_size += STREAM_PENDING_BYTES;
    return id_tree_add(&group->pending, id);
}

struct stream_pending *stream_pending_give(struct stream_group *group,
                                           struct stream_consumer *consumer, struct stream_id id) {
    struct stream_pending *pending = stream_pending_find(group, id);
    if (pending == NULL)
        pending = add_pending(group, id);
    else if (pending->consumer == consumer->number)
        return pending;
    else
        (void)id_tree_remove(&group->numbered[pending->consumer]->pending, id);
    pending->consumer = consumer->number;
    (void)id_tree_add(&consumer->pending, id);
    return pending;
}

bool stream_pending_remove(struct stream_group *group, struct stream_id id) {
    const struct stream_pending *pending = stream_pending_find(group, id);
    if (pending == NULL) return false;
    (void)id_tree_remove(&group->numbered[pending->consumer]->pending, id);
    group->owner->logical_size -= STREAM_PENDING_BYTES;
    return id_tree_remove(&group->pending, id);
}

/* --- for files ----------------------------------------------------------------------------------
 */

enum { NOBODY = UINT32_MAX };

struct stream_pending *stream_pending_load(struct stream_group *group, struct stream_id id) {
    if (stream_pending_find(group, id) != NULL) return NULL;
    struct stream_pending *pending = add_pending(group, id);
    pending->consumer = NOBODY;
    return pending;
}

bool stream_pending_assign(struct stream_group *group, struct stream_consumer *consumer,
                           struct stream_id id) {
    struct stream_pending *pending = stream_pending_find(group, id);
    if (pending == NULL || pending->consumer != NOBODY) return false;
    pending->consumer = consumer->number;
    (void)id_tree_add(&consumer->pending, id);
    return true;
}

bool stream_group_is_assigned(const struct stream_group *group) {
    uint64_t assigned = 0;
    for (uint32_t i = 0; i < group->consumer_count; i++)
        assigned += group->consumers[i]->pending.size;
    return assigned == group->pending.size;
}

/* --- copies, digests and the like ---------------------------------------------------------------
 */

static void copy_group(const struct stream_group *group, struct stream_group *copy) {
    for (uint32_t i = 0; i < group->consumer_count; i++)
        (void)stream_consumer_create(copy, stream_consumer_name(group->consumers[i]),
                                     group->consumers[i]->seen_ms);
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_pending *pending = id_cursor_record(at);
        struct bytes name = stream_consumer_name(group->numbered[pending->consumer]);
        struct stream_pending *given =
            stream_pending_give(copy, stream_consumer_find(copy, name), pending->id);
        given->delivered_ms = pending->delivered_ms;
        given->deliveries = pending->deliveries;
    }
}

struct stream_groups *stream_groups_copy(const struct stream_groups *groups) {
    struct stream_groups *copy = NULL;
    for (uint32_t i = 0; groups != NULL && i < groups->count; i++) {
        const struct stream_group *group = groups->at[i];
        copy_group(group, stream_group_create(&copy, stream_group_name(group), group->last,
                                              group->entries_read));
    }
    return copy;
}

uint64_t stream_groups_effort(const struct stream_groups *groups) {
    uint64_t effort = 0;
    for (uint32_t i = 0; groups != NULL && i < groups->count; i++)
        effort += groups->at[i]->pending.size + groups->at[i]->number_count;
    return effort;
}

void stream_groups_move_deliveries(struct stream_groups *groups, int64_t by_ms) {
    for (uint32_t i = 0; i < stream_groups_count(groups); i++) {
        for (struct id_cursor at = id_tree_first(&groups->at[i]->pending);
             id_cursor_record(at) != NULL; id_cursor_next(&at)) {
            struct stream_pending *pending = id_cursor_record(at);
            pending->delivered_ms = (int64_t)((uint64_t)pending->delivered_ms + (uint64_t)by_ms);
        }
    }
}

static uint64_t chain_id(uint64_t digest, struct stream_id id) {
    return hash_chain(hash_chain(digest, id.ms), id.sequence);
}

static uint64_t group_digest(const struct stream_group *group, uint64_t digest) {
    digest = chain_id(hash_chain(digest, hash_bytes(stream_group_name(group), 0)), group->last);
    digest = hash_chain(digest, (uint64_t)group->entries_read);
    digest = hash_chain(digest, group->pending.size);
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_pending *pending = id_cursor_record(at);
        digest = hash_chain(chain_id(digest, pending->id), (uint64_t)pending->delivered_ms);
        digest = hash_chain(digest, pending->deliveries);
    }
    digest = hash_chain(digest, group->consumer_count);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        digest = hash_chain(digest, hash_bytes(stream_consumer_name(consumer), 0));
        digest = hash_chain(digest, (uint64_t)consumer->seen_ms);
        digest = hash_chain(digest, consumer->pending.size);
        for (struct id_cursor at = id_tree_first(&consumer->pending); id_cursor_record(at) != NULL;
             id_cursor_next(&at))
            digest = chain_id(digest, *(const struct stream_id *)id_cursor_record(at));
    }
    return digest;
}

uint64_t stream_groups_digest(const struct stream_groups *groups, uint64_t digest) {
    digest = hash_chain(digest, stream_groups_count(groups));
    for (uint32_t i = 0; i < stream_groups_count(groups); i++)
        digest = group_digest(groups->at[i], digest);
    return digest;
}

size_t stream_groups_memory(const struct stream_groups *groups) {
    if (groups == NULL) return 0;
    size_t size = memory_usable_size(groups);
    for (uint32_t i = 0; i < groups->count; i++) {
        const struct stream_group *group = groups->at[i];
        size += memory_usable_size(group) + memory_usable_size(group->consumers) +
                memory_usable_size(group->numbered) + id_tree_memory(&group->pending);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            size += memory_usable_size(group->consumers[k]) +
                    id_tree_memory(&group->consumers[k]->pending);
    }
    return size;
}

static void check_group(const struct stream_group *group) {
    uint64_t pending = 0;
    id_tree_check(&group->pending);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        CHECK(group->numbered[consumer->number] == consumer);
        CHECK(stream_consumer_find(group, stream_consumer_name(consumer)) == consumer);
        id_tree_check(&consumer->pending);
        pending += consumer->pending.size;
        for (struct id_cursor at = id_tree_first(&consumer->pending); id_cursor_record(at) != NULL;
             id_cursor_next(&at)) {
            const struct stream_id *id = id_cursor_record(at);
            const struct stream_pending *found = stream_pending_find(group, *id);
            CHECK(found != NULL && found->consumer == consumer->number);
        }
    }
    CHECK(pending == group->pending.size);
}

void stream_groups_check(const struct stream_groups *groups) {
    CHECK(groups == NULL || groups->count > 0);
    uint64_t size = 0;
    for (uint32_t i = 0; groups != NULL && i < groups->count; i++) {
        CHECK(stream_group_find(groups, stream_group_name(groups->at[i])) == groups->at[i]);
        CHECK(groups->at[i]->owner == groups);
        check_group(groups->at[i]);
        size += group_logical_size(groups->at[i]);
    }
    CHECK(size == stream_groups_logical_size(groups));
}
