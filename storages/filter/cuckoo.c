/* cuckoo.c: see cuckoo.h. */
#include "storages/filter/cuckoo.h"

#include "base/murmur.h"

#define NO_SLOT UINT64_MAX

struct buckets {
    struct cells cells;
    uint64_t mask; /* their number, less one */
    unsigned size;
};

/* --- sizes ------------------------------------------------------------------------------------ */

static uint64_t round_to_power_of_two(uint64_t number) {
    return number <= 1 ? number : UINT64_C(1) << (64 - __builtin_clzll(number - 1));
}

uint64_t cuckoo_first_size(const struct cuckoo_options *options) {
    return round_to_power_of_two(options->capacity / options->bucket_size) * options->bucket_size;
}

uint16_t cuckoo_expansion(const struct cuckoo_options *options) {
    return (uint16_t)round_to_power_of_two(options->expansion);
}

struct filter *cuckoo_create(const struct cuckoo_options *options) {
    struct filter *filter = filter_create(ITEM_CUCKOO, cuckoo_first_size(options));
    filter->expansion = cuckoo_expansion(options);
    filter->cuckoo.bucket_size = options->bucket_size;
    filter->cuckoo.iterations = options->iterations;
    return filter;
}

uint64_t cuckoo_buckets(const struct filter *filter) {
    return filter_cells(filter, 0).size / filter->cuckoo.bucket_size;
}

uint64_t cuckoo_next_layer_size(const struct filter *filter) {
    return filter_cells(filter, filter_layer_count(filter) - 1).size * filter->expansion;
}

/* --- one layer -------------------------------------------------------------------------------- */

static struct buckets buckets_of(const struct filter *filter, uint32_t layer) {
    struct cells cells = filter_cells(filter, layer);
    unsigned size = filter->cuckoo.bucket_size;
    /* The quotient is a power of two, so no division is needed. */
    int bits = __builtin_ctzll(cells.size) - __builtin_ctz(size);
    return (struct buckets){cells, (UINT64_C(1) << bits) - 1, size};
}

/* Applying it twice gives the first bucket again. */
static uint64_t other_bucket(struct cuckoo_item item) {
    return item.hash ^ item.fingerprint * UINT64_C(0x5bd1e995);
}

static uint64_t first_slot(const struct buckets *buckets, uint64_t bucket) {
    return (bucket & buckets->mask) * buckets->size;
}

static uint64_t find_in_bucket(const struct buckets *buckets, uint64_t bucket, uint8_t wanted) {
    uint64_t first = first_slot(buckets, bucket);
    for (uint64_t slot = first; slot < first + buckets->size; slot++)
        if (*cells_at(&buckets->cells, slot) == wanted) return slot;
    return NO_SLOT;
}

/* Finds the first slot of the item's two buckets that holds `wanted`. */
static uint64_t find(const struct buckets *buckets, struct cuckoo_item item, uint8_t wanted) {
    uint64_t slot = find_in_bucket(buckets, item.hash, wanted);
    return slot != NO_SLOT ? slot : find_in_bucket(buckets, other_bucket(item), wanted);
}

/* Returns the previous fingerprint. */
static uint8_t exchange(const struct buckets *buckets, uint64_t slot, uint8_t fingerprint) {
    uint8_t *byte = cells_change(&buckets->cells, slot), previous = *byte;
    *byte = fingerprint;
    return previous;
}

static uint64_t slot_of_eviction(const struct buckets *buckets, uint64_t bucket, unsigned step) {
    return first_slot(buckets, bucket) + step % buckets->size;
}

/* `item` is the one that was evicted last, with the bucket that it was sent to. */
static void undo_evictions(const struct buckets *buckets, struct cuckoo_item item, unsigned steps) {
    while (steps-- > 0) {
        item.hash = other_bucket(item);
        uint64_t slot = slot_of_eviction(buckets, item.hash, steps);
        item.fingerprint = exchange(buckets, slot, item.fingerprint);
    }
}

/* Requires that the item's first bucket is full. */
static bool add_by_evicting(const struct buckets *buckets, struct cuckoo_item item,
                            unsigned iterations, struct cuckoo_placement *placement) {
    while (placement->evictions < iterations) {
        uint64_t slot = slot_of_eviction(buckets, item.hash, placement->evictions++);
        item.fingerprint = exchange(buckets, slot, item.fingerprint);
        item.hash = other_bucket(item);
        placement->slot = find_in_bucket(buckets, item.hash, 0);
        if (placement->slot == NO_SLOT) continue;
        exchange(buckets, placement->slot, item.fingerprint);
        return true;
    }
    undo_evictions(buckets, item, iterations);
    return false;
}

/* --- items ------------------------------------------------------------------------------------ */

struct cuckoo_item cuckoo_item_of(struct bytes item) {
    uint64_t hash = murmur_64a(item, 0);
    return (struct cuckoo_item){hash, (uint8_t)(hash % 255 + 1)};
}

uint64_t cuckoo_count(const struct filter *filter, struct cuckoo_item item) {
    uint64_t count = 0;
    for (uint32_t layer = 0; layer < filter_layer_count(filter); layer++) {
        struct buckets buckets = buckets_of(filter, layer);
        uint64_t first = first_slot(&buckets, item.hash);
        uint64_t second = first_slot(&buckets, other_bucket(item));
        for (unsigned i = 0; i < buckets.size; i++) {
            count += *cells_at(&buckets.cells, first + i) == item.fingerprint;
            count += *cells_at(&buckets.cells, second + i) == item.fingerprint;
        }
    }
    return count;
}

/* Searches the newest layer first. */
static bool find_in_layers(const struct filter *filter, struct cuckoo_item item, uint8_t wanted,
                           struct cuckoo_placement *found) {
    for (uint32_t layer = filter_layer_count(filter); layer-- > 0;) {
        struct buckets buckets = buckets_of(filter, layer);
        *found = (struct cuckoo_placement){.slot = find(&buckets, item, wanted), .layer = layer};
        if (found->slot != NO_SLOT) return true;
    }
    return false;
}

bool cuckoo_contains(const struct filter *filter, struct cuckoo_item item) {
    return find_in_layers(filter, item, item.fingerprint, &(struct cuckoo_placement){0});
}

bool cuckoo_add(struct filter *filter, struct cuckoo_item item,
                struct cuckoo_placement *placement) {
    bool is_free = find_in_layers(filter, item, 0, placement);
    if (!is_free) *placement = (struct cuckoo_placement){.layer = filter_layer_count(filter) - 1};
    struct buckets buckets = buckets_of(filter, placement->layer);
    if (is_free)
        exchange(&buckets, placement->slot, item.fingerprint);
    else if (!add_by_evicting(&buckets, item, filter->cuckoo.iterations, placement))
        return false;
    filter->cuckoo.items++;
    return true;
}

void cuckoo_undo(struct filter *filter, const struct cuckoo_placement *placement) {
    struct buckets buckets = buckets_of(filter, placement->layer);
    struct cuckoo_item item = {placement->slot / buckets.size,
                               exchange(&buckets, placement->slot, 0)};
    undo_evictions(&buckets, item, placement->evictions);
    filter->cuckoo.items--;
}

/* A loaded filter may have more fingerprints than its header says. */
static uint64_t items_after_deletion(const struct filter *filter) {
    return filter->cuckoo.items == 0 ? 0 : filter->cuckoo.items - 1;
}

bool cuckoo_delete(struct filter *filter, struct cuckoo_item item) {
    struct cuckoo_placement found;
    if (!find_in_layers(filter, item, item.fingerprint, &found)) return false;
    struct buckets buckets = buckets_of(filter, found.layer);
    exchange(&buckets, found.slot, 0);
    filter->cuckoo.items = items_after_deletion(filter);
    filter->cuckoo.deletions++;
    return true;
}

/* --- compaction ------------------------------------------------------------------------------- */

static uint64_t cost_of_bucket(const struct filter *filter) {
    return filter_cost_of_probe(filter_size(filter)) + filter->cuckoo.bucket_size / 2;
}

/* A compaction goes through the buckets in order, so they are mostly cached. */
static uint64_t cost_of_move(const struct filter *filter) {
    return 2 * filter_cost_of_probe(0) + filter->cuckoo.bucket_size;
}

bool cuckoo_deletion_compacts(const struct filter *filter) {
    return filter_layer_count(filter) > 1 &&
           filter->cuckoo.deletions + 1 > items_after_deletion(filter) / 10;
}

/* An older layer has at most as many buckets, so the bucket's number can stand for the hash. */
static bool move_to_older(struct filter *filter, uint32_t layer, struct cuckoo_item item,
                          uint64_t *work) {
    for (uint32_t older = 0; older < layer; older++) {
        struct buckets buckets = buckets_of(filter, older);
        uint64_t slot = find(&buckets, item, 0);
        *work += cost_of_move(filter);
        if (slot == NO_SLOT) continue;
        exchange(&buckets, slot, item.fingerprint);
        return true;
    }
    return false;
}

/* True if the layer is empty afterwards. */
static bool compact_layer(struct filter *filter, uint32_t layer, uint64_t *work) {
    struct buckets buckets = buckets_of(filter, layer);
    bool is_empty = true;
    *work += buckets.cells.size;
    for (uint64_t slot = 0; slot < buckets.cells.size; slot++) {
        uint8_t fingerprint = *cells_at(&buckets.cells, slot);
        if (fingerprint == 0) continue;
        struct cuckoo_item item = {slot / buckets.size, fingerprint};
        if (move_to_older(filter, layer, item, work))
            exchange(&buckets, slot, 0);
        else
            is_empty = false;
    }
    return is_empty;
}

uint64_t cuckoo_compact(struct filter *filter, bool is_thorough) {
    uint64_t work = 0;
    for (uint32_t layer = filter_layer_count(filter) - 1; layer > 0; layer--) {
        bool is_empty = compact_layer(filter, layer, &work);
        if (is_empty && layer == filter_layer_count(filter) - 1) filter_drop_layer(filter);
        if (!is_empty && !is_thorough) break;
    }
    filter->cuckoo.deletions = 0;
    return work;
}

/* --- costs ------------------------------------------------------------------------------------ */

uint64_t cuckoo_cost_of_search(const struct filter *filter) {
    return 2 * cost_of_bucket(filter) * filter_layer_count(filter);
}

uint64_t cuckoo_cost_of_eviction(const struct filter *filter) {
    return 2 * cost_of_bucket(filter); /* It may have to be undone. */
}

uint64_t cuckoo_cost_of_compaction(const struct filter *filter) {
    uint64_t work = 0;
    for (uint32_t layer = 1; layer < filter_layer_count(filter); layer++)
        work += filter_cells(filter, layer).size * (1 + layer * cost_of_move(filter));
    return work;
}
