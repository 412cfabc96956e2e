/* bloom.h: a scalable Bloom filter. Sizes and bit positions are those of the RedisBloom module,
 * because a dump holds bits and no items. Only the last layer takes new items. */
#pragma once

#include "storages/filter/filter.h"

/* The smallest error rate that a double can hold needs 1,075. */
enum { BLOOM_HASHES_MAX = 1100 };
/* The work of sizing a layer, which is mostly its logarithm. */
enum { COST_BLOOM_LAYER = 400 };

struct bloom_options {
    double error;
    uint32_t capacity;
    uint16_t expansion; /* not 0 unless is_nonscaling */
    bool is_nonscaling;
};

/* What a filter will be after some more items. */
struct bloom_plan {
    struct bloom_layer last;
    uint64_t size, hashes; /* of all layers */
    uint32_t layer_count;
    uint16_t expansion; /* 0: it cannot grow */
};

struct bloom_hash {
    uint64_t first, step;
};

static inline struct bloom_layer *bloom_layer_of(const struct filter *filter, uint32_t number) {
    return number == 0 ? (struct bloom_layer *)(uintptr_t)&filter->bloom
                       : &filter->layers->at[number]->bloom;
}

/* False if such a filter would exceed a limit. */
bool bloom_plan_new(const struct bloom_options *options, struct bloom_plan *plan) MUST_USE;
struct bloom_plan bloom_plan_of(const struct filter *filter);
static inline bool bloom_plan_has_room(const struct bloom_plan *plan, uint64_t items) {
    return plan->expansion == 0 || items <= plan->last.capacity - plan->last.items;
}
/* Adds the layers that so many new items need. False if that exceeds a limit, or `layers_max`. */
bool bloom_plan_items(struct bloom_plan *plan, uint64_t items, uint32_t layers_max) MUST_USE;

/* `plan` is from bloom_plan_new(). */
struct filter *bloom_create(const struct bloom_options *options, const struct bloom_plan *plan);

struct bloom_hash bloom_hash_of(struct bytes item);
bool bloom_contains(const struct filter *filter, struct bloom_hash hash);

enum bloom_outcome { BLOOM_PRESENT, BLOOM_ADDED, BLOOM_FULL };
/* Requires that bloom_plan_items() has allowed the item. Only a nonscaling filter gets full. */
enum bloom_outcome bloom_add(struct filter *filter, struct bloom_hash hash);

uint64_t bloom_items(const struct filter *filter);
uint64_t bloom_capacity(const struct filter *filter);
