/* vector_store.c: see vector_store.h.
 *
 * The last record takes the place of a released one, so memory follows the number of vectors
 * whichever are removed. Links and owners name slots, so they do not notice that. A new vector gets
 * the lowest free slot. */
#include "storages/search/vector/vector_store.h"

#include "base/memory.h"
#include "storages/search/vector/vector_store_internal.h"

/* --- arrays ----------------------------------------------------------------------------------- */

static uint32_t block_count(const struct block_array *array) {
    return (uint32_t)(array->blocks.size / sizeof(char *));
}

static char *array_item(const struct block_array *array, uint32_t at) {
    return array_blocks(array)[at / array->items_per_block] +
           (size_t)(at % array->items_per_block) * array->item_size;
}

static size_t array_memory(const struct block_array *array) {
    size_t blocks = block_count(array);
    size_t items = blocks == 0 ? 0 : (blocks - 1) * array->items_per_block + array->last_capacity;
    return items * array->item_size + array->blocks.capacity;
}

static void release_last_block(struct block_array *array) {
    memory_release(array_blocks(array)[block_count(array) - 1]);
    array->blocks.size -= sizeof(char *);
    array->last_capacity = array->items_per_block;
    buffer_trim(&array->blocks);
}

static bool array_clear_some(struct block_array *array, uint64_t *budget) {
    for (; block_count(array) > 0 && *budget > 0; (*budget)--)
        release_last_block(array);
    if (block_count(array) > 0) return false;
    buffer_clear(&array->blocks);
    return true;
}

/* Adds at most one item. Returns the number of items at the end that may have moved. */
static uint32_t array_set_count(struct block_array *array, uint32_t count) {
    uint32_t per_block = array->items_per_block;
    uint32_t blocks = count == 0 ? 0 : (count - 1) / per_block + 1;
    array->count = count;
    while (block_count(array) > blocks)
        release_last_block(array);
    if (count == 0) {
        buffer_clear(&array->blocks);
        return 0;
    }
    if (block_count(array) < blocks) {
        buffer_append(&array->blocks, &(char *){NULL}, sizeof(char *));
        array->last_capacity = 0;
    }
    uint32_t used = count - (blocks - 1) * per_block;
    if (used <= array->last_capacity && array->last_capacity - used <= count / 4) return 0;
    array->last_capacity = used + count / 8 < per_block ? used + count / 8 : per_block;
    char **last = &array_blocks(array)[blocks - 1];
    *last = memory_resize(*last, (size_t)array->last_capacity * array->item_size);
    return used;
}

/* --- slots ------------------------------------------------------------------------------------ */

char *store_find_slot(const struct vector_store *store, uint32_t slot) {
    return slot < store->addresses.count ? slot_address(store, slot) : NULL;
}

static char *used_slot(const struct vector_store *store, uint32_t slot) {
    char *found = store_find_slot(store, slot);
    CHECK(found != NULL && slot_owner(store, found) != 0);
    return found;
}

struct vector_store *store_create_with_nodes(struct vector_shape shape, uint32_t node_size) {
    CHECK(shape.dimension > 0 && shape.dimension <= VECTOR_SET_DIMENSION_MAX);
    struct vector_store *store = memory_allocate_zeroed(sizeof(*store));
    store->shape = shape;
    store->owner_offset = node_size;
    store->vector_offset = node_size + OWNER_SIZE + (shape.metric == VECTOR_COSINE ? NORM_SIZE : 0);
    uint32_t size =
        store->vector_offset + (uint32_t)(vector_size(shape) + sizeof(uint32_t) + 7) / 8 * 8;
    store->records = (struct block_array){
        .item_size = size,
        .items_per_block = size < RECORD_BLOCK_BYTES ? RECORD_BLOCK_BYTES / size : 1};
    store->addresses =
        (struct block_array){.item_size = sizeof(char *), .items_per_block = ADDRESSES_PER_BLOCK};
    return store;
}

struct vector_store *vector_store_create(struct vector_shape shape) {
    return store_create_with_nodes(shape, 0);
}

bool vector_store_destroy_some(struct vector_store *store, uint64_t *budget) {
    if (!array_clear_some(&store->records, budget) || !array_clear_some(&store->addresses, budget))
        return false;
    slot_set_clear(&store->free);
    memory_release(store);
    return true;
}

size_t vector_store_memory(const struct vector_store *store) {
    return sizeof(*store) + array_memory(&store->records) + array_memory(&store->addresses) +
           store->free.words.capacity;
}

uint32_t vector_store_count(const struct vector_store *store) {
    return store->count;
}

static char *number_in(const struct vector_store *store, char *record) {
    return record + store->records.item_size - sizeof(uint32_t);
}

static void note_address(struct vector_store *store, char *record) {
    *address_of_slot(store, load_u32(number_in(store, record))) = record;
}

/* The caller fills a new record, and notes its address. */
static void set_record_count(struct vector_store *store, uint32_t count) {
    uint32_t kept = count < store->records.count ? count : store->records.count;
    for (uint32_t at = count - array_set_count(&store->records, count); at < kept; at++)
        note_address(store, array_item(&store->records, at));
}

static uint32_t take_slot(struct vector_store *store) {
    uint32_t slot = slot_set_next(&store->free, store->free_from);
    if (slot == NO_SLOT) {
        slot = store->addresses.count;
        CHECK(slot < NO_SLOT - 1);
        (void)array_set_count(&store->addresses, slot + 1);
    }
    slot_set_remove(&store->free, slot);
    store->free_from = slot + 1;
    return slot;
}

static void free_slot(struct vector_store *store, uint32_t slot) {
    *address_of_slot(store, slot) = NULL;
    slot_set_add(&store->free, slot);
    if (slot < store->free_from) store->free_from = slot;
    uint32_t span = store->addresses.count;
    while (span > 0 && slot_address(store, span - 1) == NULL)
        slot_set_remove(&store->free, --span);
    (void)array_set_count(&store->addresses, span);
    if (span == 0) slot_set_clear(&store->free);
}

uint32_t vector_store_add(struct vector_store *store, struct bytes vector, uint64_t owner) {
    CHECK(vector.size == vector_size(store->shape));
    CHECK(owner != 0);
    uint32_t slot = take_slot(store);
    set_record_count(store, store->records.count + 1);
    char *at = array_item(&store->records, store->records.count - 1);
    store_u32(number_in(store, at), slot);
    note_address(store, at);
    store->count++;
    memset(at, 0, store->owner_offset);
    store_u64(at + store->owner_offset, owner);
    if (store->shape.metric == VECTOR_COSINE)
        memcpy(at + store->owner_offset + OWNER_SIZE,
               &(double){vector_squared_norm(store->shape, vector.data)}, NORM_SIZE);
    memcpy(at + store->vector_offset, vector.data, vector.size);
    return slot;
}

void store_retire(struct vector_store *store, uint32_t slot) {
    store_u64(used_slot(store, slot) + store->owner_offset, 0);
    store->count--;
}

void store_release(struct vector_store *store, uint32_t slot) {
    char *at = store_find_slot(store, slot);
    CHECK(at != NULL && slot_owner(store, at) == 0);
    const char *last = array_item(&store->records, store->records.count - 1);
    if (at != last) note_address(store, memcpy(at, last, store->records.item_size));
    set_record_count(store, store->records.count - 1);
    free_slot(store, slot);
}

void vector_store_remove(struct vector_store *store, uint32_t slot) {
    store_retire(store, slot);
    store_release(store, slot);
}

uint32_t store_next_slot(const struct vector_store *store, uint32_t from) {
    for (uint32_t slot = from; slot < store->addresses.count; slot++)
        if (slot_address(store, slot) != NULL) return slot;
    return NO_SLOT;
}

struct bytes vector_store_vector(const struct vector_store *store, uint32_t slot) {
    return slot_vector(store, used_slot(store, slot));
}

bool vector_store_equals(const struct vector_store *store, uint32_t slot, struct bytes vector) {
    return bytes_equal(vector_store_vector(store, slot), vector);
}

void vector_store_set_owner(struct vector_store *store, uint32_t slot, uint64_t owner) {
    CHECK(owner != 0);
    store_u64(used_slot(store, slot) + store->owner_offset, owner);
}

uint32_t vector_store_span(const struct vector_store *store) {
    return store->addresses.count;
}

uint64_t vector_store_owner(const struct vector_store *store, uint32_t slot) {
    const char *at = store_find_slot(store, slot);
    return at == NULL ? 0 : slot_owner(store, at);
}

double vector_store_distance(const struct vector_store *store, uint32_t slot,
                             const struct vector_probe *probe) {
    return slot_distance(store, used_slot(store, slot), probe);
}
