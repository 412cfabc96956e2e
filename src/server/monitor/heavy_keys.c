/* heavy_keys.c: see heavy_keys.h. */
#include "src/server/monitor/heavy_keys.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/sort.h"
#include "base/table.h"

static struct bytes id_of(const void *entry) {
    const struct heavy_key *key = entry;
    return bytes_of(&key->hash, sizeof(key->hash));
}

static uint32_t count_keys(const struct heavy_keys *keys) {
    return keys->table == NULL ? 0 : table_size(keys->table);
}

void heavy_keys_clear(struct heavy_keys *keys) {
    for (uint32_t i = 0; i < count_keys(keys); i++)
        memory_release(table_at(keys->table, i));
    table_destroy(keys->table);
    *keys = (struct heavy_keys){0};
}

static uint64_t upper_bound(const struct heavy_key *key) {
    return key->weight + key->missed;
}

static int compare_numbers(const void *one, const void *other) {
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

static void evict_lighter_half(struct heavy_keys *keys) {
    enum { HALF = HEAVY_KEYS_MAX / 2 };
    uint64_t bounds[HEAVY_KEYS_MAX];
    for (uint32_t i = 0; i < HEAVY_KEYS_MAX; i++)
        bounds[i] = upper_bound(table_at(keys->table, i));
    sort_least(bounds, HEAVY_KEYS_MAX, sizeof(*bounds), HALF, compare_numbers);
    keys->evicted = bounds[HALF - 1];
    for (uint32_t i = HEAVY_KEYS_MAX; i-- > 0;)
        if (upper_bound(table_at(keys->table, i)) <= keys->evicted)
            memory_release(table_remove(keys->table, i));
}

void heavy_keys_add(struct heavy_keys *keys, struct bytes name, uint64_t weight) {
    if (keys->table == NULL) keys->table = table_create(id_of, keys->seed);
    uint64_t hash = hash_bytes(name, keys->seed);
    struct heavy_key *key = table_get(keys->table, bytes_of(&hash, sizeof(hash)));
    if (key == NULL) {
        if (count_keys(keys) == HEAVY_KEYS_MAX) evict_lighter_half(keys);
        name = bytes_slice(name, 0, HEAVY_KEY_NAME_MAX);
        key = memory_allocate(sizeof(*key) + name.size);
        *key =
            (struct heavy_key){.hash = hash, .missed = keys->evicted, .size = (uint32_t)name.size};
        if (name.size > 0) memcpy(key->name, name.data, name.size);
        (void)table_add(keys->table, key);
    }
    key->weight += weight;
}

static int compare_heavier_first(const void *one, const void *other) {
    const struct heavy_key *a = *(struct heavy_key *const *)one;
    const struct heavy_key *b = *(struct heavy_key *const *)other;
    int order = compare_numbers(&b->weight, &a->weight);
    return order != 0 ? order : compare_numbers(&a->hash, &b->hash);
}

uint32_t heavy_keys_list(const struct heavy_keys *keys, uint32_t wanted,
                         struct heavy_key *list[static HEAVY_KEYS_MAX]) {
    uint32_t count = count_keys(keys);
    for (uint32_t i = 0; i < count; i++)
        list[i] = table_at(keys->table, i);
    if (wanted > count) wanted = count;
    sort_least(list, count, sizeof(struct heavy_key *), wanted, compare_heavier_first);
    return wanted;
}
