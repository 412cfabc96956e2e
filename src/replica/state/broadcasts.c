/* broadcasts.c: see broadcasts.h. Few prefixes and many keys: both in order, so that the keys of a
 * prefix stand together. */
#include "src/replica/state/broadcasts.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/table.h"

bool bytes_begin_with(struct bytes bytes, struct bytes prefix) {
    return bytes.size >= prefix.size && bytes_equal(bytes_slice(bytes, 0, prefix.size), prefix);
}

struct bytes changed_key_name(const void *key) {
    const struct changed_key *changed = key;
    return bytes_of(changed->name, changed->size);
}

/* --- who listens --------------------------------------------------------------------------------
 */

bool audience_has(const struct audience *audience, uint64_t client) {
    for (uint32_t i = 0; i < audience->count; i++)
        if (audience->clients[i] == client) return true;
    return false;
}

static struct audience *open_audience(struct broadcasts *broadcasts, struct bytes prefix) {
    uint32_t at = 0;
    int order = 1;
    for (; at < broadcasts->count; at++) {
        order = bytes_compare(buffer_bytes(&broadcasts->audiences[at].prefix), prefix);
        if (order >= 0) break;
    }
    if (at < broadcasts->count && order == 0) return &broadcasts->audiences[at];
    if (broadcasts->count == broadcasts->capacity) {
        broadcasts->capacity = broadcasts->capacity * 2 + 4;
        broadcasts->audiences =
            memory_resize(broadcasts->audiences, broadcasts->capacity * sizeof(struct audience));
    }
    struct audience *audience = &broadcasts->audiences[at];
    memmove(audience + 1, audience, (broadcasts->count - at) * sizeof(*audience));
    broadcasts->count++;
    *audience = (struct audience){0};
    buffer_append_bytes(&audience->prefix, prefix);
    return audience;
}

void broadcasts_join(struct broadcasts *broadcasts, struct bytes prefix, uint64_t client) {
    struct audience *audience = open_audience(broadcasts, prefix);
    if (audience_has(audience, client)) return;
    if (audience->count == audience->capacity) {
        audience->capacity = audience->capacity * 2 + 1;
        audience->clients =
            memory_resize(audience->clients, audience->capacity * sizeof(audience->clients[0]));
    }
    audience->clients[audience->count++] = client;
}

static void take_out(struct audience *audience, uint64_t client) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < audience->count; i++)
        if (audience->clients[i] != client) audience->clients[kept++] = audience->clients[i];
    audience->count = kept;
}

void broadcasts_leave(struct broadcasts *broadcasts, uint64_t client) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < broadcasts->count; i++) {
        struct audience *audience = &broadcasts->audiences[i];
        take_out(audience, client);
        if (audience->count > 0) {
            broadcasts->audiences[kept++] = *audience;
            continue;
        }
        buffer_clear(&audience->prefix);
        memory_release(audience->clients);
    }
    broadcasts->count = kept;
}

/* --- what changed -------------------------------------------------------------------------------
 */

static bool is_heard(const struct broadcasts *broadcasts, struct bytes key) {
    for (uint32_t i = 0; i < broadcasts->count; i++)
        if (bytes_begin_with(key, buffer_bytes(&broadcasts->audiences[i].prefix))) return true;
    return false;
}

void broadcasts_note(struct broadcasts *broadcasts, const struct letter *change, uint64_t client,
                     bool is_foreign) {
    struct bytes key = change->channel;
    if (!is_heard(broadcasts, key)) return;
    if (broadcasts->changed == NULL)
        broadcasts->changed = table_create(changed_key_name, broadcasts->hash_seed);
    struct changed_key *changed = table_get(broadcasts->changed, key);
    if (changed == NULL) {
        changed = memory_allocate(sizeof(*changed) + key.size);
        *changed =
            (struct changed_key){.client = client, .is_foreign = is_foreign, .size = key.size};
        if (key.size > 0) memcpy(changed->name, key.data, key.size);
        (void)table_add(broadcasts->changed, changed);
    }
    if (changed->client != client) changed->client = 0;
    changed->is_foreign &= is_foreign;
    if (change->text.size > 0)
        database_set_add(&changed->databases, (uint8_t)change->text.data[0]);
    else /* A missed invalidation would leave a stale value in a cache. */
        memset(&changed->databases, 0xff, sizeof(changed->databases));
}

static int by_name(const void *a, const void *b) {
    struct changed_key *const *first = a, *const *second = b;
    return bytes_compare(changed_key_name(*first), changed_key_name(*second));
}

struct changed_key **broadcasts_take(struct broadcasts *broadcasts, uint32_t *count) {
    *count = broadcasts->changed == NULL ? 0 : table_size(broadcasts->changed);
    if (*count == 0) return NULL;
    struct changed_key **keys = memory_allocate(*count * sizeof(struct changed_key *));
    for (uint32_t i = 0; i < *count; i++)
        keys[i] = table_at(broadcasts->changed, i);
    table_destroy(broadcasts->changed);
    broadcasts->changed = NULL;
    qsort(keys, *count, sizeof(struct changed_key *), by_name);
    return keys;
}

void broadcasts_clear(struct broadcasts *broadcasts) {
    CHECK(broadcasts->count == 0);
    uint32_t count;
    struct changed_key **keys = broadcasts_take(broadcasts, &count);
    for (uint32_t i = 0; i < count; i++)
        memory_release(keys[i]);
    memory_release(keys);
    memory_release(broadcasts->audiences);
    *broadcasts = (struct broadcasts){.hash_seed = broadcasts->hash_seed};
}
