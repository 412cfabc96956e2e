/* cuckoo.h: a Cuckoo filter. Fingerprints, buckets and evictions are those of the RedisBloom
 * module, so that the same commands give the same bytes.
 *
 * A layer is a power of two of buckets. A bucket is a row of slots, and a slot holds a fingerprint
 * of one byte, or 0. An item may be in two buckets of each layer. */
#pragma once

#include "storages/filter/filter.h"

struct cuckoo_options {
    uint64_t capacity; /* at least twice the bucket size */
    uint16_t bucket_size, iterations;
    uint16_t expansion; /* 0: the filter cannot grow */
};

struct cuckoo_item {
    uint64_t hash;
    uint8_t fingerprint;
};

/* How an item was added: enough to undo that. */
struct cuckoo_placement {
    uint64_t slot; /* the one that was free */
    uint32_t layer;
    uint16_t evictions;
};

/* The size of the first layer, and the factor for each further one. */
uint64_t cuckoo_first_size(const struct cuckoo_options *options);
uint16_t cuckoo_expansion(const struct cuckoo_options *options);
struct filter *cuckoo_create(const struct cuckoo_options *options);

/* Of the first layer. */
uint64_t cuckoo_buckets(const struct filter *filter);
uint64_t cuckoo_next_layer_size(const struct filter *filter);

struct cuckoo_item cuckoo_item_of(struct bytes item);
/* The number of slots with the item's fingerprint. If its two buckets coincide, they count twice.
 */
uint64_t cuckoo_count(const struct filter *filter, struct cuckoo_item item);
bool cuckoo_contains(const struct filter *filter, struct cuckoo_item item);
/* False if there is no room; the filter is then unchanged. Sets placement->evictions either way. */
bool cuckoo_add(struct filter *filter, struct cuckoo_item item,
                struct cuckoo_placement *placement) MUST_USE;
/* Undoes the latest addition that has not been undone. */
void cuckoo_undo(struct filter *filter, const struct cuckoo_placement *placement);
/* Removes one copy; false if there is none. */
bool cuckoo_delete(struct filter *filter, struct cuckoo_item item);

/* Whether the next deletion has to be followed by a compaction. */
bool cuckoo_deletion_compacts(const struct filter *filter);
/* Moves fingerprints to older layers, newest layer first, and drops the last layer while that is
 * empty. Stops at a layer that stays, unless `is_thorough`. Returns the work done. */
uint64_t cuckoo_compact(struct filter *filter, bool is_thorough);

/* The most work of looking at one item in all layers, of one eviction, and of a compaction. */
uint64_t cuckoo_cost_of_search(const struct filter *filter);
uint64_t cuckoo_cost_of_eviction(const struct filter *filter);
uint64_t cuckoo_cost_of_compaction(const struct filter *filter);
