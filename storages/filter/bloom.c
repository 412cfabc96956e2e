/* bloom.c: see bloom.h. */
#include "storages/filter/bloom.h"

#include "base/murmur.h"
#include "storages/filter/logarithm.h"

/* --- sizes ------------------------------------------------------------------------------------ */

/* Appends an empty layer to the plan. The constants are the module's (ln 2)^2 and ln 2. */
static bool plan_layer(struct bloom_plan *plan, uint64_t capacity, double error) {
    if (error == 0 || capacity > UINT32_MAX) return false;
    double bits_per_item = negative_logarithm(error) / 0.480453013918201;
    double hashes = 0.693147180559945 * bits_per_item;
    uint64_t bits = (uint64_t)((double)capacity * bits_per_item);
    plan->last = (struct bloom_layer){.error = error,
                                      .bits_per_item = bits_per_item,
                                      .capacity = (uint32_t)capacity,
                                      .hashes = (uint16_t)hashes};
    if (plan->last.hashes < hashes) plan->last.hashes++;
    plan->size += (bits + 63) / 64 * 8;
    plan->hashes += plan->last.hashes;
    plan->layer_count++;
    return filter_fits(plan->layer_count, plan->size);
}

/* Each layer has half the error rate of the previous one, so their sum stays below the filter's. */
static bool plan_next_layer(struct bloom_plan *plan) {
    return plan_layer(plan, (uint64_t)plan->last.capacity * plan->expansion, plan->last.error / 2);
}

bool bloom_plan_new(const struct bloom_options *options, struct bloom_plan *plan) {
    *plan = (struct bloom_plan){.expansion = options->is_nonscaling ? 0 : options->expansion};
    return plan_layer(plan, options->capacity,
                      options->is_nonscaling ? options->error : options->error / 2);
}

struct bloom_plan bloom_plan_of(const struct filter *filter) {
    uint32_t count = filter_layer_count(filter);
    struct bloom_plan plan = {.last = *bloom_layer_of(filter, count - 1),
                              .size = filter_size(filter),
                              .layer_count = count,
                              .expansion = filter->is_nonscaling ? 0 : filter->expansion};
    for (uint32_t i = 0; i < count; i++)
        plan.hashes += bloom_layer_of(filter, i)->hashes;
    return plan;
}

bool bloom_plan_items(struct bloom_plan *plan, uint64_t items, uint32_t layers_max) {
    while (!bloom_plan_has_room(plan, items)) {
        items -= plan->last.capacity - plan->last.items;
        if (plan->layer_count >= layers_max || !plan_next_layer(plan)) return false;
    }
    return true;
}

struct filter *bloom_create(const struct bloom_options *options, const struct bloom_plan *plan) {
    struct filter *filter = filter_create(ITEM_BLOOM, plan->size);
    filter->expansion = options->expansion;
    filter->is_nonscaling = options->is_nonscaling;
    filter->bloom = plan->last;
    return filter;
}

static void grow(struct filter *filter) {
    struct bloom_plan plan = bloom_plan_of(filter);
    bool fits = plan_next_layer(&plan);
    CHECK(fits);
    filter_add_layer(filter, plan.size - filter_size(filter));
    *bloom_layer_of(filter, plan.layer_count - 1) = plan.last;
}

/* --- items ------------------------------------------------------------------------------------ */

struct bloom_hash bloom_hash_of(struct bytes item) {
    uint64_t first = murmur_64a(item, 0xc6a4a7935bd1e995u);
    return (struct bloom_hash){first, murmur_64a(item, first)};
}

static bool layer_contains(const struct filter *filter, uint32_t number, struct bloom_hash hash) {
    struct cells cells = filter_cells(filter, number);
    for (unsigned left = bloom_layer_of(filter, number)->hashes; left > 0; left--) {
        uint64_t bit = hash.first % (cells.size * 8);
        if (!(*cells_at(&cells, bit / 8) >> bit % 8 & 1)) return false;
        hash.first += hash.step;
    }
    return true;
}

static bool first_layers_contain(const struct filter *filter, uint32_t count,
                                 struct bloom_hash hash) {
    while (count-- > 0)
        if (layer_contains(filter, count, hash)) return true;
    return false;
}

bool bloom_contains(const struct filter *filter, struct bloom_hash hash) {
    return first_layers_contain(filter, filter_layer_count(filter), hash);
}

/* False if all bits were set already. No branch depends on a bit, so the cache misses overlap. */
static bool layer_add(struct filter *filter, uint32_t number, struct bloom_hash hash) {
    struct cells cells = filter_cells(filter, number);
    struct bloom_layer *layer = bloom_layer_of(filter, number);
    unsigned missing = 0;
    for (unsigned left = layer->hashes; left > 0; left--) {
        uint64_t bit = hash.first % (cells.size * 8);
        uint8_t *byte = cells_change(&cells, bit / 8), mask = (uint8_t)(1 << bit % 8);
        missing |= mask & ~(unsigned)*byte;
        *byte |= mask;
        hash.first += hash.step;
    }
    layer->items += missing != 0;
    return missing != 0;
}

enum bloom_outcome bloom_add(struct filter *filter, struct bloom_hash hash) {
    uint32_t last = filter_layer_count(filter) - 1;
    if (first_layers_contain(filter, last, hash)) return BLOOM_PRESENT;
    const struct bloom_layer *layer = bloom_layer_of(filter, last);
    if (UNLIKELY(layer->items == layer->capacity)) {
        if (layer_contains(filter, last, hash)) return BLOOM_PRESENT;
        if (filter->is_nonscaling) return BLOOM_FULL;
        grow(filter);
        last++;
    }
    return layer_add(filter, last, hash) ? BLOOM_ADDED : BLOOM_PRESENT;
}

uint64_t bloom_items(const struct filter *filter) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < filter_layer_count(filter); i++)
        sum += bloom_layer_of(filter, i)->items;
    return sum;
}

uint64_t bloom_capacity(const struct filter *filter) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < filter_layer_count(filter); i++)
        sum += bloom_layer_of(filter, i)->capacity;
    return sum;
}
