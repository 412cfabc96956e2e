/* stream_groups.c: see stream_groups.h. */
#include "storages/stream/stream_groups.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/stream/delivery_index.h"
#include "storages/stream/stream_view.h"

enum { NOBODY = UINT32_MAX }; /* the consumer of a pending entry that is yet to get one */

/* Keeps the room that a loader has reserved. */
static void *grow_array(void *array, size_t size) {
    return array != NULL && memory_usable_size(array) >= size
               ? array
               : memory_resize(array, memory_for_element(size));
}

/* The size may come from a corrupt file, so a refusal is no error. */
static void *reserve_array(void *array, size_t size) {
    void *reserved = memory_try_resize(array, size);
    if (reserved != NULL && size <= UINT32_MAX) (void)memory_for_element(size);
    return reserved == NULL ? array : reserved;
}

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

struct stream_group *stream_group_after(const struct stream_group *group) {
    uint32_t at = find_group(group->owner, stream_group_name(group), &(bool){false}) + 1;
    return at < group->owner->count ? group->owner->at[at] : NULL;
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
    *groups = grow_array(*groups, sizeof(**groups) + sizeof(group) * (count + 1));
    memmove(&(*groups)->at[at + 1], &(*groups)->at[at], sizeof(group) * (count - at));
    (*groups)->at[at] = group;
    (*groups)->count = count + 1;
    (*groups)->logical_size = size;
    if (count == 0) (*groups)->view = NULL;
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
                                   .nacked = id_tree_of(sizeof(struct stream_nacked)),
                                   .name_size = (uint32_t)name.size};
    if (name.size > 0) memcpy(group->name, name.data, name.size);
    insert_group(groups, at, group);
    return group;
}

void stream_groups_reserve(struct stream_groups **groups, size_t count) {
    CHECK((*groups)->count == 1 && count > 0);
    *groups = reserve_array(*groups, sizeof(**groups) + count * sizeof(void *));
    (*groups)->at[0]->owner = *groups;
}

void stream_consumers_reserve(struct stream_group *group, size_t count) {
    CHECK(group->number_count == 0);
    group->consumers = reserve_array(group->consumers, count * sizeof(void *));
    group->numbered = reserve_array(group->numbered, count * sizeof(void *));
}

struct stream_groups *stream_group_take(struct stream_groups **groups, struct bytes name) {
    bool is_there;
    struct stream_groups *taken = NULL;
    uint32_t at = find_group(*groups, name, &is_there);
    if (!is_there) return NULL;
    stream_group_touch_all((*groups)->at[at]);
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
    if (!id_tree_clear_some(&group->nacked, budget)) return false;
    if (!delivery_index_destroy_some(&group->deliveries, budget)) return false;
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

struct stream_consumer *stream_consumer_after(const struct stream_group *group,
                                              const struct stream_consumer *consumer) {
    uint32_t at = find_consumer(group, stream_consumer_name(consumer), &(bool){false}) + 1;
    return at < group->consumer_count ? group->consumers[at] : NULL;
}

/* The lowest number that is free; nothing shows it, so it may differ from what it was before a
 * restart. */
static uint32_t free_number(struct stream_group *group) {
    uint32_t number = 0;
    if (group->consumer_count == group->number_count) {
        group->number_count += 1;
        group->numbered =
            grow_array(group->numbered, sizeof(*group->numbered) * group->number_count);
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
    stream_group_touch(group);
    struct stream_consumer *consumer = memory_allocate(sizeof(*consumer) + name.size);
    *consumer = (struct stream_consumer){.number = free_number(group),
                                         .seen_ms = seen_ms,
                                         .active_ms = seen_ms,
                                         .pending = id_tree_of(sizeof(struct stream_id)),
                                         .name_size = (uint32_t)name.size};
    if (name.size > 0) memcpy(consumer->name, name.data, name.size);
    group->numbered[consumer->number] = consumer;
    group->consumers = grow_array(group->consumers, sizeof(consumer) * (count + 1));
    memmove(&group->consumers[at + 1], &group->consumers[at], sizeof(consumer) * (count - at));
    group->consumers[at] = consumer;
    group->consumer_count = count + 1;
    group->owner->logical_size += consumer_logical_size(consumer);
    return consumer;
}

uint64_t stream_consumer_delete(struct stream_group *group, struct stream_consumer *consumer) {
    bool is_there;
    uint64_t pending = consumer->pending.size;
    stream_consumer_touch_all(group, consumer);
    group->owner->logical_size -= consumer_logical_size(consumer) + pending * STREAM_PENDING_BYTES;
    for (struct id_cursor at = id_tree_first(&consumer->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        struct stream_id id = *(const struct stream_id *)id_cursor_record(at);
        if (group->deliveries != NULL)
            delivery_index_remove(group->deliveries, stream_pending_find(group, id)->delivered_ms,
                                  id);
        stream_pending_touch(group, id);
        (void)id_tree_remove(&group->pending, id);
    }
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
    struct stream_pending *pending = id_tree_add(&group->pending, id);
    pending->consumer = NOBODY;
    return pending;
}

static struct stream_pending *open_pending(struct stream_group *group, struct stream_id id) {
    stream_pending_touch(group, id);
    struct stream_pending *pending = stream_pending_find(group, id);
    return pending != NULL ? pending : add_pending(group, id);
}

/* Takes the entry out of all trees except group->pending. It stays in that of `keeper`, if this
 * is its consumer's number. */
static void detach(struct stream_group *group, const struct stream_pending *pending,
                   uint32_t keeper) {
    if (pending->consumer == NOBODY) return;
    if (stream_pending_is_nacked(pending)) {
        stream_nacked_touch(group, pending->nack_number);
        (void)id_tree_remove(&group->nacked, (struct stream_id){.ms = pending->nack_number});
        return;
    }
    if (group->deliveries != NULL)
        delivery_index_remove(group->deliveries, pending->delivered_ms, pending->id);
    if (pending->consumer == keeper) return;
    CHECK(group->numbered != NULL); /* The entry has a consumer. */
    stream_assignment_touch(group, group->numbered[pending->consumer], pending->id);
    (void)id_tree_remove(&group->numbered[pending->consumer]->pending, pending->id);
}

struct stream_pending *stream_pending_give(struct stream_group *group,
                                           struct stream_consumer *consumer, struct stream_id id,
                                           int64_t delivered_ms) {
    struct stream_pending *pending = open_pending(group, id);
    detach(group, pending, consumer->number);
    if (pending->consumer != consumer->number) {
        stream_assignment_touch(group, consumer, id);
        (void)id_tree_add(&consumer->pending, id);
    }
    pending->consumer = consumer->number;
    pending->delivered_ms = delivered_ms;
    if (group->deliveries != NULL) delivery_index_add(group->deliveries, delivered_ms, id);
    struct deleted_prefix *deleted = &group->deleted;
    if (delivered_ms < deleted->delivered_ms ||
        (delivered_ms == deleted->delivered_ms && stream_id_compare(id, deleted->id) < 0))
        deleted->has_deliveries = false;
    return pending;
}

struct stream_pending *stream_pending_nack(struct stream_group *group, struct stream_id id) {
    struct stream_pending *pending = open_pending(group, id);
    detach(group, pending, NOBODY);
    const struct stream_nacked *last = id_cursor_record(id_tree_last(&group->nacked));
    pending->consumer = STREAM_NACKED;
    pending->nack_number = last == NULL ? 0 : last->key.ms + 1;
    stream_nacked_touch(group, pending->nack_number);
    struct stream_nacked *nacked =
        id_tree_add(&group->nacked, (struct stream_id){.ms = pending->nack_number});
    nacked->id = id;
    if (pending->nack_number < group->deleted.nack_number)
        group->deleted.nack_number = pending->nack_number;
    return pending;
}

bool stream_pending_remove(struct stream_group *group, struct stream_id id) {
    const struct stream_pending *pending = stream_pending_find(group, id);
    if (pending == NULL) return false;
    stream_pending_touch(group, id);
    detach(group, pending, NOBODY);
    group->owner->logical_size -= STREAM_PENDING_BYTES;
    return id_tree_remove(&group->pending, id);
}

struct bytes stream_pending_owner(const struct stream_group *group,
                                  const struct stream_pending *pending) {
    if (stream_pending_is_nacked(pending)) return BYTES("");
    return stream_consumer_name(group->numbered[pending->consumer]);
}

const struct delivery_index *stream_group_deliveries(struct stream_group *group) {
    if (group->deliveries != NULL) return group->deliveries;
    group->deliveries = delivery_index_create();
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_pending *pending = id_cursor_record(at);
        if (!stream_pending_is_nacked(pending))
            delivery_index_add(group->deliveries, pending->delivered_ms, pending->id);
    }
    return group->deliveries;
}

/* --- for files ----------------------------------------------------------------------------------
 */

struct stream_pending *stream_pending_load(struct stream_group *group, struct stream_id id) {
    return stream_pending_find(group, id) != NULL ? NULL : add_pending(group, id);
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
    uint64_t assigned = group->nacked.size;
    for (uint32_t i = 0; i < group->consumer_count; i++)
        assigned += group->consumers[i]->pending.size;
    return assigned == group->pending.size;
}

bool stream_pending_assign_nacked(struct stream_group *group, struct stream_id id) {
    const struct stream_pending *pending = stream_pending_find(group, id);
    if (pending == NULL || pending->consumer != NOBODY) return false;
    (void)stream_pending_nack(group, id);
    return true;
}

bool stream_group_needs_placeholder(const struct stream_group *group) {
    return group->nacked.size > 0 && stream_consumer_find(group, BYTES("")) == NULL;
}

/* --- copies, digests and the like ---------------------------------------------------------------
 */

static void copy_group(const struct stream_group *group, struct stream_group *copy) {
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        stream_consumer_create(copy, stream_consumer_name(consumer), consumer->seen_ms)->active_ms =
            consumer->active_ms;
    }
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_pending *pending = id_cursor_record(at);
        struct stream_pending *given = add_pending(copy, pending->id);
        given->deliveries = pending->deliveries;
        if (stream_pending_is_nacked(pending)) continue;
        given->delivered_ms = pending->delivered_ms;
        struct bytes name = stream_pending_owner(group, pending);
        (void)stream_pending_assign(copy, stream_consumer_find(copy, name), pending->id);
    }
    for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        (void)stream_pending_nack(copy, ((const struct stream_nacked *)id_cursor_record(at))->id);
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

void stream_groups_forget_deleted(struct stream_groups *groups) {
    for (uint32_t i = 0; i < stream_groups_count(groups); i++)
        groups->at[i]->deleted = (struct deleted_prefix){0};
}

void stream_groups_move_deliveries(struct stream_groups *groups, int64_t by_ms) {
    stream_groups_forget_deleted(groups);
    for (uint32_t i = 0; i < stream_groups_count(groups); i++) {
        for (struct id_cursor at = id_tree_first(&groups->at[i]->pending);
             id_cursor_record(at) != NULL; id_cursor_next(&at)) {
            struct stream_pending *pending = id_cursor_record(at);
            if (stream_pending_is_nacked(pending)) continue;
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
        int64_t delivered_ms = stream_pending_is_nacked(pending) ? 0 : pending->delivered_ms;
        digest = hash_chain(chain_id(digest, pending->id), (uint64_t)delivered_ms);
        digest = hash_chain(digest, (uint64_t)pending->deliveries);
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

bool stream_groups_have_nacked(const struct stream_groups *groups) {
    for (uint32_t i = 0; i < stream_groups_count(groups); i++)
        if (groups->at[i]->nacked.size > 0) return true;
    return false;
}

bool stream_groups_have_active_times(const struct stream_groups *groups) {
    for (uint32_t i = 0; i < stream_groups_count(groups); i++) {
        const struct stream_group *group = groups->at[i];
        for (uint32_t k = 0; k < group->consumer_count; k++)
            if (group->consumers[k]->active_ms != group->consumers[k]->seen_ms) return true;
    }
    return false;
}

uint64_t stream_groups_extras_digest(const struct stream_groups *groups, uint64_t digest) {
    for (uint32_t i = 0; i < stream_groups_count(groups); i++) {
        const struct stream_group *group = groups->at[i];
        for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
             id_cursor_next(&at))
            digest = chain_id(digest, ((const struct stream_nacked *)id_cursor_record(at))->id);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            digest = hash_chain(digest, (uint64_t)group->consumers[k]->active_ms);
    }
    return digest;
}

size_t stream_groups_memory(const struct stream_groups *groups) {
    if (groups == NULL) return 0;
    size_t size = memory_usable_size(groups);
    for (uint32_t i = 0; i < groups->count; i++) {
        const struct stream_group *group = groups->at[i];
        size += memory_usable_size(group) + memory_usable_size(group->consumers) +
                memory_usable_size(group->numbered) + id_tree_memory(&group->pending) +
                id_tree_memory(&group->nacked) + delivery_index_memory(group->deliveries);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            size += memory_usable_size(group->consumers[k]) +
                    id_tree_memory(&group->consumers[k]->pending);
    }
    return size;
}

static void check_nacked(const struct stream_group *group) {
    id_tree_check(&group->nacked);
    for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_nacked *nacked = id_cursor_record(at);
        const struct stream_pending *found = stream_pending_find(group, nacked->id);
        CHECK(found != NULL && stream_pending_is_nacked(found));
        CHECK(found->nack_number == nacked->key.ms);
    }
}

static void check_deliveries(const struct stream_group *group) {
    uint64_t count = 0;
    for (struct delivery_walk walk = delivery_walk(group->deliveries); delivery_walk_next(&walk);) {
        const struct stream_pending *found = stream_pending_find(group, walk.id);
        CHECK(found != NULL && !stream_pending_is_nacked(found));
        CHECK(found->delivered_ms == walk.delivered_ms);
        count += 1;
    }
    CHECK(count == group->pending.size - group->nacked.size);
}

static void check_group(const struct stream_group *group) {
    uint64_t pending = group->nacked.size;
    id_tree_check(&group->pending);
    check_nacked(group);
    if (group->deliveries != NULL) check_deliveries(group);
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
