/* delivery_index.c: see delivery_index.h. */
#include "storages/stream/delivery_index.h"

#include "base/check.h"
#include "base/memory.h"

struct delivery_index {
    struct id_tree moments; /* of struct moment */
};

struct moment {
    struct stream_id key; /* key_of() its time */
    struct id_tree ids;   /* of struct stream_id; never empty */
};

/* Flipping the sign bit keeps the order of times, which may be negative. */
static const uint64_t sign_bit = 1ULL << 63;

static struct stream_id key_of(int64_t delivered_ms) {
    return (struct stream_id){.ms = (uint64_t)delivered_ms ^ sign_bit};
}

struct delivery_index *delivery_index_create(void) {
    struct delivery_index *index = memory_allocate(sizeof(*index));
    index->moments = id_tree_of(sizeof(struct moment));
    return index;
}

bool delivery_index_destroy_some(struct delivery_index **index, uint64_t *budget) {
    if (*index == NULL) return true;
    struct id_tree *moments = &(*index)->moments;
    while (moments->size > 0) {
        struct moment *last = id_cursor_record(id_tree_last(moments));
        if (!id_tree_clear_some(&last->ids, budget)) return false;
        (void)id_tree_remove(moments, last->key);
    }
    memory_release(*index);
    *index = NULL;
    return true;
}

void delivery_index_add(struct delivery_index *index, int64_t delivered_ms, struct stream_id id) {
    struct moment *moment = id_tree_find(&index->moments, key_of(delivered_ms));
    if (moment == NULL) {
        moment = id_tree_add(&index->moments, key_of(delivered_ms));
        moment->ids = id_tree_of(sizeof(id));
    }
    (void)id_tree_add(&moment->ids, id);
}

void delivery_index_remove(struct delivery_index *index, int64_t delivered_ms,
                           struct stream_id id) {
    struct moment *moment = id_tree_find(&index->moments, key_of(delivered_ms));
    CHECK(moment != NULL);
    bool was_there = id_tree_remove(&moment->ids, id);
    CHECK(was_there);
    if (moment->ids.size == 0) (void)id_tree_remove(&index->moments, moment->key);
}

struct delivery_walk delivery_walk(const struct delivery_index *index) {
    return (struct delivery_walk){.moment = id_tree_first(&index->moments)};
}

struct delivery_walk delivery_walk_from(const struct delivery_index *index, int64_t delivered_ms,
                                        struct stream_id id) {
    struct delivery_walk walk = {.moment = id_tree_seek(&index->moments, key_of(delivered_ms))};
    const struct moment *moment = id_cursor_record(walk.moment);
    if (moment == NULL || !stream_id_equal(moment->key, key_of(delivered_ms))) return walk;
    walk.delivered_ms = delivered_ms;
    walk.ids = id_tree_seek(&moment->ids, id);
    id_cursor_next(&walk.moment);
    return walk;
}

bool delivery_walk_next(struct delivery_walk *walk) {
    if (id_cursor_record(walk->ids) == NULL) {
        const struct moment *moment = id_cursor_record(walk->moment);
        if (moment == NULL) return false;
        walk->delivered_ms = (int64_t)(moment->key.ms ^ sign_bit);
        walk->ids = id_tree_first(&moment->ids);
        id_cursor_next(&walk->moment);
    }
    walk->id = *(const struct stream_id *)id_cursor_record(walk->ids);
    id_cursor_next(&walk->ids);
    return true;
}

size_t delivery_index_memory(const struct delivery_index *index) {
    if (index == NULL) return 0;
    size_t size = memory_usable_size(index) + id_tree_memory(&index->moments);
    for (struct id_cursor at = id_tree_first(&index->moments); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        size += id_tree_memory(&((const struct moment *)id_cursor_record(at))->ids);
    return size;
}
