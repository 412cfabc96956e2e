/* tracked_keys.c: see tracked_keys.h. One allocation a key, so that a table of a million can be
 * freed in pieces. */
#include "src/replica/state/tracked_keys.h"

#include "base/memory.h"
#include "base/table.h"
#include "storages/core/slots/slot_index.h"

struct bytes tracked_key_name(const void *key) {
    const struct tracked_key *tracked = key;
    return bytes_of(tracked->clients + tracked->capacity, tracked->size);
}

static size_t size_of(const struct tracked_key *key) {
    return sizeof(*key) + key->capacity * sizeof(key->clients[0]) + key->size;
}

static struct tracked_key *create(struct bytes name, uint32_t capacity) {
    struct tracked_key *key =
        memory_allocate(sizeof(*key) + capacity * sizeof(key->clients[0]) + name.size);
    *key = (struct tracked_key){.size = (uint32_t)name.size, .capacity = capacity};
    if (name.size > 0) memcpy(key->clients + capacity, name.data, name.size);
    return key;
}

uint32_t tracked_keys_count(const struct tracked_keys *keys) {
    return keys->table == NULL ? 0 : table_size(keys->table);
}

/* Where the id stands, or would. */
static uint32_t place_of(const struct tracked_key *key, uint64_t client) {
    uint32_t first = 0, behind = key->count;
    while (first < behind) {
        uint32_t middle = first + (behind - first) / 2;
        if (key->clients[middle] < client)
            first = middle + 1;
        else
            behind = middle;
    }
    return first;
}

static struct tracked_key *grow(struct tracked_keys *keys, struct tracked_key *old,
                                uint32_t position) {
    struct tracked_key *key = create(tracked_key_name(old), old->capacity * 2);
    memcpy(key->clients, old->clients, old->count * sizeof(old->clients[0]));
    key->count = old->count;
    (void)table_replace(keys->table, position, key);
    keys->bytes += size_of(key) - size_of(old);
    memory_release(old);
    return key;
}

void tracked_keys_add(struct tracked_keys *keys, struct bytes name, uint64_t client) {
    if (keys->table == NULL) keys->table = table_create(tracked_key_name, keys->hash_seed);
    uint64_t hash = table_hash(keys->table, name);
    uint32_t position = table_find_hashed(keys->table, name, hash);
    if (position == TABLE_NONE) {
        position = table_add_hashed(keys->table, create(name, 1), hash);
        keys->bytes += size_of(table_at(keys->table, position));
        if (keys->by_slot != NULL) slot_index_add(keys->by_slot, position, name);
    }
    struct tracked_key *key = table_at(keys->table, position);
    uint32_t place = place_of(key, client);
    if (place < key->count && key->clients[place] == client) return;
    if (key->count == key->capacity) key = grow(keys, key, position);
    memmove(key->clients + place + 1, key->clients + place,
            (key->count - place) * sizeof(key->clients[0]));
    key->clients[place] = client;
    key->count++;
    keys->items++;
}

static struct tracked_key *remove_indexed(struct tracked_keys *keys, uint32_t position) {
    struct tracked_key *key = table_remove_leaving_hole(keys->table, position);
    slot_index_remove(keys->by_slot, position);
    slot_index_fill_holes(keys->by_slot);
    return key;
}

static struct tracked_key *take(struct tracked_keys *keys, uint32_t position) {
    struct tracked_key *key = keys->by_slot == NULL ? table_remove(keys->table, position)
                                                    : remove_indexed(keys, position);
    keys->items -= key->count;
    keys->bytes -= size_of(key);
    return key;
}

struct tracked_key *tracked_keys_take(struct tracked_keys *keys, struct bytes name) {
    if (tracked_keys_count(keys) == 0) return NULL;
    uint32_t position = table_find(keys->table, name);
    return position == TABLE_NONE ? NULL : take(keys, position);
}

struct tracked_key *tracked_keys_take_any(struct tracked_keys *keys, struct random *random) {
    return take(keys, (uint32_t)random_below(random, tracked_keys_count(keys)));
}

bool tracked_keys_index(struct tracked_keys *keys, uint32_t budget) {
    if (keys->table == NULL) return false;
    if (keys->by_slot == NULL) keys->by_slot = slot_index_create(keys->table, tracked_key_name);
    slot_index_build(keys->by_slot, budget);
    return slot_index_backlog(keys->by_slot) > 0;
}

uint32_t tracked_keys_count_slots(struct tracked_keys *keys, struct slot_range range) {
    (void)tracked_keys_index(keys, UINT32_MAX);
    return keys->table == NULL ? 0 : slot_index_count_range(keys->by_slot, range);
}

/* The cursor stays at the position, because the table's last key moves there. */
struct tracked_key *tracked_keys_take_in_slots(struct tracked_keys *keys, struct slot_range range,
                                               uint32_t *cursor) {
    *cursor = slot_index_next_in_range(keys->by_slot, range, *cursor);
    CHECK(*cursor != TABLE_NONE);
    return take(keys, *cursor);
}

void tracked_keys_drop(struct tracked_keys *keys) {
    if (keys->table == NULL) return;
    slot_index_destroy(keys->by_slot);
    keys->by_slot = NULL;
    buffer_append(&keys->dropped, &keys->table, sizeof(keys->table));
    keys->table = NULL;
    keys->items = keys->bytes = 0;
}

bool tracked_keys_free_some(struct tracked_keys *keys, uint64_t budget) {
    if (LIKELY(keys->dropped.size == 0)) return false;
    while (keys->dropped.size > 0 && budget > 0) {
        struct table *table;
        char *last = keys->dropped.data + keys->dropped.size - sizeof(table);
        memcpy(&table, last, sizeof(table));
        if (!table_release_some(table, &budget)) break;
        table_destroy(table);
        keys->dropped.size -= sizeof(table);
    }
    if (keys->dropped.size == 0) buffer_clear(&keys->dropped);
    return keys->dropped.size > 0;
}

void tracked_keys_clear(struct tracked_keys *keys) {
    tracked_keys_drop(keys);
    (void)tracked_keys_free_some(keys, UINT64_MAX);
}
