/* json_names.c: see json_names.h. It is a hash table with linear probing, of any capacity. */
#include "storages/json/json_names.h"

#include "base/hash.h"
#include "base/memory.h"

union page_entry {
    struct json_page *page;
    uint32_t next_free; /* an id, or 0 */
};

struct json_names {
    struct json_name *slots; /* a free one has the page_id 0 */
    union page_entry *pages; /* by id - 1 */
    uint32_t count, capacity;
    uint32_t page_count, page_capacity, first_free;
};

struct json_names *json_names_create(uint32_t count) {
    struct json_names *names = memory_allocate_zeroed(sizeof(*names));
    names->capacity = count + count / 5 + 2;
    names->slots = memory_allocate_zeroed(names->capacity * sizeof(*names->slots));
    return names;
}

void json_names_destroy(struct json_names *names) {
    if (names == NULL) return;
    memory_release(names->slots);
    memory_release(names->pages);
    memory_release(names);
}

size_t json_names_memory(const struct json_names *names) {
    return sizeof(*names) + names->capacity * sizeof(*names->slots) +
           names->page_capacity * sizeof(*names->pages);
}

/* --- pages ------------------------------------------------------------------------------------ */

uint32_t json_names_add_page(struct json_names *names, struct json_page *page) {
    if (names->first_free == 0 && names->page_count == names->page_capacity) {
        names->page_capacity += names->page_capacity / 2 + 2;
        names->pages = memory_resize(names->pages, names->page_capacity * sizeof(*names->pages));
    }
    uint32_t id = names->first_free;
    if (id == 0)
        id = ++names->page_count;
    else
        names->first_free = names->pages[id - 1].next_free;
    names->pages[id - 1].page = page;
    return id;
}

void json_names_move_page(struct json_names *names, uint32_t id, struct json_page *page) {
    names->pages[id - 1].page = page;
}

void json_names_remove_page(struct json_names *names, uint32_t id) {
    names->pages[id - 1].next_free = names->first_free;
    names->first_free = id;
}

/* --- names ------------------------------------------------------------------------------------ */

struct json_name json_name_of(struct bytes name, uint64_t hash_seed, uint32_t page_id) {
    return (struct json_name){(uint32_t)hash_bytes(name, hash_seed), page_id};
}

static uint32_t home_of(const struct json_names *names, uint32_t hash) {
    return (uint32_t)((uint64_t)hash * names->capacity >> 32);
}

/* Requires position < 2 * capacity. */
static uint32_t wrap(const struct json_names *names, uint32_t position) {
    return position < names->capacity ? position : position - names->capacity;
}

static void place(struct json_names *names, struct json_name name) {
    uint32_t at = home_of(names, name.hash);
    while (names->slots[at].page_id != 0)
        at = wrap(names, at + 1);
    names->slots[at] = name;
}

static uint32_t capacity_for(uint32_t count) {
    return count + count / 4 * 3 + 8;
}

static void grow(struct json_names *names) {
    struct json_name *old = names->slots;
    uint32_t old_capacity = names->capacity;
    names->capacity = capacity_for(names->count);
    names->slots = memory_allocate_zeroed(names->capacity * sizeof(*names->slots));
    for (uint32_t i = 0; i < old_capacity; i++)
        if (old[i].page_id != 0) place(names, old[i]);
    memory_release(old);
}

/* In place, because a full node must be able to delete. The names wait at the end of the table. */
static void shrink(struct json_names *names) {
    struct json_name *slots = names->slots;
    uint32_t old_capacity = names->capacity, first = old_capacity;
    for (uint32_t i = old_capacity; i-- > 0;)
        if (slots[i].page_id != 0) slots[--first] = slots[i];
    names->capacity = capacity_for(names->count);
    CHECK(names->capacity <= first);
    memset(slots, 0, names->capacity * sizeof(*slots));
    for (uint32_t i = first; i < old_capacity; i++)
        place(names, slots[i]);
    names->slots = memory_resize(slots, names->capacity * sizeof(*slots));
}

void json_names_add(struct json_names *names, struct json_name name) {
    if (++names->count >= names->capacity - names->capacity / 8) grow(names);
    place(names, name);
}

void json_names_remove(struct json_names *names, struct json_name name) {
    struct json_name *slots = names->slots;
    uint32_t hole = home_of(names, name.hash);
    for (; slots[hole].hash != name.hash || slots[hole].page_id != name.page_id;
         hole = wrap(names, hole + 1))
        CHECK(slots[hole].page_id != 0);
    /* Each later entry of the run moves into the hole, unless that lies before its home. */
    for (uint32_t at = wrap(names, hole + 1); slots[at].page_id != 0; at = wrap(names, at + 1)) {
        uint32_t from_home = wrap(names, at + names->capacity - home_of(names, slots[at].hash));
        if (from_home < wrap(names, at + names->capacity - hole)) continue;
        slots[hole] = slots[at];
        hole = at;
    }
    slots[hole].page_id = 0;
    if (--names->count + 8 < names->capacity / 8) shrink(names);
}

const struct json_page *json_names_next(const struct json_names *names, uint32_t hash,
                                        uint32_t *probes) {
    for (;;) {
        struct json_name name = names->slots[wrap(names, home_of(names, hash) + (*probes)++)];
        if (name.page_id == 0) return NULL;
        if (name.hash == hash) return names->pages[name.page_id - 1].page;
    }
}

struct json_names *json_names_defragment(struct json_names *names, struct defragment_step *step) {
    names->slots = defragment_block(step, names->slots);
    names->pages = defragment_block(step, names->pages);
    return defragment_block(step, names);
}
