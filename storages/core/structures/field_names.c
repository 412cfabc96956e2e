/* field_names.c: see field_names.h. A list is found by a hash of its names, one behind the other.
 */
#include "storages/core/structures/field_names.h"

#include "base/hash.h"
#include "base/memory.h"

enum {
    SLOTS = 1024,
    POOL_SIZE_MAX = 1 << 20, /* bytes of all lists */
    SWEEP = 64,              /* slots that are searched for unused lists when there is no room */
};

struct field_names_pool {
    uint64_t hash_seed;
    size_t size;
    uint32_t sweep; /* the slot to search next */
    struct field_names empty;
    struct field_names *slots[SLOTS];
    uint32_t seen[SLOTS]; /* of lists that were asked for and do not exist */
};

struct field_names_pool *field_names_pool_create(uint64_t hash_seed) {
    struct field_names_pool *pool = memory_allocate_zeroed(sizeof(*pool));
    pool->hash_seed = hash_seed;
    pool->empty = (struct field_names){.pool = pool, .list = packed_create()};
    return pool;
}

uint64_t field_names_pool_seed(const struct field_names_pool *pool) {
    return pool->hash_seed;
}

struct field_names *field_names_pool_empty(struct field_names_pool *pool) {
    return &pool->empty;
}

/* --- one list --------------------------------------------------------------------------------- */

static uint8_t mark_of(struct bytes name) {
    if (name.size == 0) return 0;
    unsigned first = (uint8_t)name.data[0], middle = (uint8_t)name.data[name.size / 2],
             last = (uint8_t)name.data[name.size - 1];
    return (uint8_t)(name.size * 37 + first * 11 + middle * 5 + last);
}

uint32_t field_names_find(const struct field_names *names, struct bytes name) {
    uint8_t mark = mark_of(name);
    for (uint32_t from = 0; from < names->count; from++) {
        const uint8_t *found = memchr(names->marks + from, mark, names->count - from);
        if (found == NULL) break;
        from = (uint32_t)(found - names->marks);
        if (bytes_equal(field_names_at(names, from), name)) return from;
    }
    return FIELD_NAMES_NONE;
}

/* Bytes of the block with the list itself, its ends, marks and texts. */
static size_t block_size(uint32_t count, size_t texts_size) {
    return sizeof(struct field_names) + count * (sizeof(uint32_t) + sizeof(uint8_t)) + texts_size;
}

static uint32_t texts_size(const struct field_names *names) {
    return names->count == 0 ? 0 : names->ends[names->count - 1];
}

static size_t size_of(const struct field_names *names) {
    return block_size(names->count, texts_size(names)) + packed_size(names->list);
}

static struct field_names *create(struct field_names *shorter, struct bytes name, uint64_t hash) {
    uint32_t before = shorter->count, count = before + 1;
    uint32_t old_size = texts_size(shorter), size = old_size + (uint32_t)name.size;
    struct field_names *names = memory_allocate(block_size(count, size));
    uint32_t *ends = (uint32_t *)(void *)(names + 1);
    uint8_t *marks = (uint8_t *)(ends + count);
    char *texts = (char *)(marks + count);
    if (before > 0) {
        memcpy(ends, shorter->ends, before * sizeof(*ends));
        memcpy(marks, shorter->marks, before);
        memcpy(texts, shorter->texts, old_size);
    }
    ends[before] = size;
    marks[before] = mark_of(name);
    if (name.size > 0) memcpy(texts + old_size, name.data, name.size);

    struct packed *list = packed_copy(shorter->list);
    struct packed_value value = packed_value_of(name);
    packed_append(&list, &value);
    *names = (struct field_names){.pool = shorter->pool,
                                  .shorter = field_names_hold(shorter),
                                  .list = list,
                                  .texts = texts,
                                  .ends = ends,
                                  .marks = marks,
                                  .hash = hash,
                                  .count = count};
    return names;
}

/* --- the pool --------------------------------------------------------------------------------- */

static void destroy(struct field_names *names) {
    struct field_names *shorter = names->shorter;
    names->pool->size -= size_of(names);
    if (shorter->longer == names) shorter->longer = NULL;
    field_names_release(shorter);
    packed_destroy((struct packed *)(uintptr_t)names->list);
    memory_release(names);
}

static void destroy_unused(struct field_names **link) {
    while (*link != NULL) {
        struct field_names *names = *link;
        if (names->users > 0) {
            link = &names->next;
        } else {
            *link = names->next;
            destroy(names);
        }
    }
}

void field_names_pool_destroy(struct field_names_pool *pool) {
    if (pool == NULL) return;
    /* The longest go first: with each round all that nobody is longer than. */
    while (pool->size > 0) {
        size_t before = pool->size;
        for (uint32_t i = 0; i < SLOTS; i++)
            destroy_unused(&pool->slots[i]);
        CHECK(pool->size < before);
    }
    CHECK(pool->empty.users == 0);
    packed_destroy((struct packed *)(uintptr_t)pool->empty.list);
    memory_release(pool);
}

static bool has_room(struct field_names_pool *pool) {
    for (uint32_t i = 0; i < SWEEP && pool->size > POOL_SIZE_MAX; i++)
        destroy_unused(&pool->slots[pool->sweep++ % SLOTS]);
    return pool->size <= POOL_SIZE_MAX;
}

/* Whether it is asked for again, as far as that is remembered. */
static bool was_seen(struct field_names_pool *pool, uint64_t hash) {
    uint32_t *seen = &pool->seen[hash % SLOTS], mark = (uint32_t)(hash >> 32);
    if (*seen == mark) return true;
    *seen = mark;
    return false;
}

struct field_names *field_names_add(struct field_names *names, struct bytes name) {
    if (names->count == FIELD_NAMES_COUNT_MAX || name.size > FIELD_NAMES_SIZE_MAX) return NULL;
    struct field_names_pool *pool = names->pool;
    uint64_t hash = hash_chain(names->hash, hash_bytes(name, pool->hash_seed));
    struct field_names **slot = &pool->slots[hash % SLOTS], *longer = *slot;
    while (longer != NULL &&
           (longer->shorter != names || !bytes_equal(field_names_at(longer, names->count), name)))
        longer = longer->next;
    if (longer == NULL) {
        /* Making room may take lists away, but not this one, which somebody holds. */
        if (!was_seen(pool, hash) || !has_room(pool)) return NULL;
        longer = create(names, name, hash);
        pool->size += size_of(longer);
        longer->next = *slot;
        *slot = longer;
    }
    names->longer = longer;
    return longer;
}
