/* rdb_validate.c: see rdb_validate.h. */
#include "storages/core/rdb/rdb_validate.h"

#include "base/hash.h"
#include "storages/core/keyspace/storages.h"

const char *const rdb_comes_twice = "duplicate field or member";

static size_t text_size(const struct packed_value *value) {
    char scratch[NUMBER_TEXT_MAX];
    return packed_value_bytes(value, scratch).size;
}

const char *rdb_validate_list(struct rdb_list_info *survey, enum rdb_packed_kind kind,
                              struct bytes bytes) {
    *survey = (struct rdb_list_info){0};
    const char *complaint = rdb_packed_open(&survey->list, kind, bytes);
    if (complaint != NULL) return complaint;
    struct rdb_packed walk = survey->list;
    struct packed_value value;
    for (; rdb_packed_next(&walk, &value, &complaint); survey->count++) {
        size_t size = text_size(&value), *longest = &survey->longest[survey->count % 2];
        if (size > RDB_ELEMENT_MAX) return "an element of more than 1 GiB";
        if (size > *longest) *longest = size;
        survey->packed_size += packed_value_size(&value);
    }
    return complaint;
}

bool rdb_list_fits_packed(const struct rdb_list_info *survey) {
    enum { HEADER = 64 }; /* more than a packed list's own */
    return survey->packed_size <= PACKED_SIZE_MAX - HEADER;
}

/* --- what comes twice ------------------------------------------------------------------------- */

struct rdb_seen rdb_seen_begin(struct rdb_loader *loader, uint32_t entries) {
    uint32_t capacity = 16;
    while (capacity / 2 < entries)
        capacity *= 2;
    loader->slots.size = 0;
    size_t size = capacity * sizeof(uint32_t);
    uint32_t *slots = (uint32_t *)(void *)buffer_reserve(&loader->slots, size);
    memset(slots, 0, size);
    return (struct rdb_seen){slots, capacity - 1, storages_hash_seed(loader->storages)};
}

bool rdb_seen_add(struct rdb_seen *seen, const struct rdb_packed *list,
                  const struct packed_value *value) {
    char scratch[NUMBER_TEXT_MAX];
    uint64_t hash = hash_bytes(packed_value_bytes(value, scratch), seen->hash_seed);
    uint32_t slot = (uint32_t)hash & seen->mask;
    for (; seen->slots[slot] != 0; slot = (slot + 1) & seen->mask) {
        struct packed_value other = rdb_packed_at(list, seen->slots[slot]);
        if (packed_value_equal(&other, value)) return false;
    }
    seen->slots[slot] = list->entry;
    return true;
}
