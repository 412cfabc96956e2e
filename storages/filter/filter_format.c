/* filter_format.c: see filter_format.h. Every value that commands can build is valid here, or a
 * node could not load its own snapshot. */
#include "storages/filter/filter_format.h"

#include "storages/filter/bloom.h"
#include "storages/filter/count_min.h"
#include "storages/filter/cuckoo.h"

static double double_of(uint64_t bits) {
    double value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

static bool is_within(uint64_t value, uint64_t least, uint64_t most) {
    return value >= least && value <= most;
}

/* --- Bloom ------------------------------------------------------------------------------------ */

/* Other options select 32-bit hashes or sizes that are powers of two. */
enum { OPTIONS_SCALING = 5, OPTIONS_NONSCALING = 13 };

static struct filter_fields bloom_head_of(const struct filter *filter) {
    return (struct filter_fields){{
        [BLOOM_ITEMS] = bloom_items(filter),
        [BLOOM_LAYERS] = filter_layer_count(filter),
        [BLOOM_OPTIONS] = filter->is_nonscaling ? OPTIONS_NONSCALING : OPTIONS_SCALING,
        [BLOOM_EXPANSION] = filter->expansion,
    }};
}

static struct filter_fields bloom_fields_of(const struct filter *filter, uint32_t number) {
    const struct bloom_layer *layer = bloom_layer_of(filter, number);
    return (struct filter_fields){{
        [BLOOM_CAPACITY] = layer->capacity,
        [BLOOM_ERROR] = load_u64(&layer->error),
        [BLOOM_HASHES] = layer->hashes,
        [BLOOM_BITS_PER_ITEM] = load_u64(&layer->bits_per_item),
        [BLOOM_BITS] = filter_cells(filter, number).size * 8,
    }};
}

static uint32_t bloom_layer_count(const struct filter_fields *head) {
    uint64_t options = head->at[BLOOM_OPTIONS];
    bool is_valid = (options == OPTIONS_SCALING || options == OPTIONS_NONSCALING) &&
                    is_within(head->at[BLOOM_EXPANSION], options == OPTIONS_SCALING, UINT16_MAX) &&
                    head->at[BLOOM_LAYERS] <= FILTER_LAYERS_MAX;
    return is_valid ? (uint32_t)head->at[BLOOM_LAYERS] : 0;
}

static uint64_t bloom_layer_size(const struct filter_fields *head,
                                 const struct filter_fields *layer, uint32_t number) {
    (void)head;
    (void)number;
    double error = double_of(layer->at[BLOOM_ERROR]);
    uint64_t bits = layer->at[BLOOM_BITS];
    bool is_valid = error > 0 && error < 1 && double_of(layer->at[BLOOM_BITS_PER_ITEM]) > 0 &&
                    is_within(layer->at[BLOOM_CAPACITY], 1, UINT32_MAX) &&
                    is_within(layer->at[BLOOM_HASHES], 1, BLOOM_HASHES_MAX) && bits % 64 == 0 &&
                    bits / 8 <= FILTER_SIZE_MAX && layer->at[BLOOM_LOG_BITS] == 0;
    return is_valid ? bits / 8 : 0;
}

static void bloom_store(struct filter *filter, const struct filter_fields *head,
                        const struct filter_fields *layer) {
    filter->is_nonscaling = head->at[BLOOM_OPTIONS] == OPTIONS_NONSCALING;
    filter->expansion = (uint16_t)head->at[BLOOM_EXPANSION];
    *bloom_layer_of(filter, filter_layer_count(filter) - 1) =
        (struct bloom_layer){.error = double_of(layer->at[BLOOM_ERROR]),
                             .bits_per_item = double_of(layer->at[BLOOM_BITS_PER_ITEM]),
                             .capacity = (uint32_t)layer->at[BLOOM_CAPACITY],
                             .hashes = (uint16_t)layer->at[BLOOM_HASHES]};
}

static const struct filter_format bloom_format = {
    .type = ITEM_BLOOM,
    .head_fields = "iiii",
    .layer_fields = "ididii",
    .has_layer_items = true,
    .head_of = bloom_head_of,
    .layer_of = bloom_fields_of,
    .layer_count = bloom_layer_count,
    .layer_size = bloom_layer_size,
    .store = bloom_store,
};

/* --- Cuckoo ----------------------------------------------------------------------------------- */

static struct filter_fields cuckoo_head_of(const struct filter *filter) {
    return (struct filter_fields){{
        [CUCKOO_LAYERS] = filter_layer_count(filter),
        [CUCKOO_BUCKETS] = cuckoo_buckets(filter),
        [CUCKOO_ITEMS] = filter->cuckoo.items,
        [CUCKOO_DELETIONS] = filter->cuckoo.deletions,
        [CUCKOO_BUCKET_SIZE] = filter->cuckoo.bucket_size,
        [CUCKOO_ITERATIONS] = filter->cuckoo.iterations,
        [CUCKOO_EXPANSION] = filter->expansion,
    }};
}

static struct filter_fields cuckoo_fields_of(const struct filter *filter, uint32_t number) {
    return (struct filter_fields){{filter_cells(filter, number).size / filter->cuckoo.bucket_size}};
}

static uint32_t cuckoo_layer_count(const struct filter_fields *head) {
    uint64_t buckets = head->at[CUCKOO_BUCKETS], expansion = head->at[CUCKOO_EXPANSION];
    bool is_valid = __builtin_popcountll(buckets) == 1 && buckets <= FILTER_SIZE_MAX &&
                    __builtin_popcountll(expansion) <= 1 && expansion <= UINT16_MAX &&
                    is_within(head->at[CUCKOO_BUCKET_SIZE], 1, UINT8_MAX) &&
                    is_within(head->at[CUCKOO_ITERATIONS], 1, UINT16_MAX) &&
                    head->at[CUCKOO_LAYERS] <= (expansion == 0 ? 1 : FILTER_LAYERS_MAX);
    return is_valid ? (uint32_t)head->at[CUCKOO_LAYERS] : 0;
}

struct filter_fields cuckoo_expected_layer(const struct filter_fields *head, uint32_t number) {
    uint64_t buckets = head->at[CUCKOO_BUCKETS], expansion = head->at[CUCKOO_EXPANSION];
    for (; number > 0 && expansion > 1 && buckets <= FILTER_SIZE_MAX; number--)
        buckets *= expansion;
    return (struct filter_fields){{buckets}};
}

static uint64_t cuckoo_layer_size(const struct filter_fields *head,
                                  const struct filter_fields *layer, uint32_t number) {
    uint64_t buckets = cuckoo_expected_layer(head, number).at[CUCKOO_LAYER_BUCKETS];
    uint64_t size = buckets * head->at[CUCKOO_BUCKET_SIZE];
    return layer->at[CUCKOO_LAYER_BUCKETS] == buckets && size <= FILTER_SIZE_MAX ? size : 0;
}

static void cuckoo_store(struct filter *filter, const struct filter_fields *head,
                         const struct filter_fields *layer) {
    (void)layer;
    filter->expansion = (uint16_t)head->at[CUCKOO_EXPANSION];
    filter->cuckoo.items = head->at[CUCKOO_ITEMS];
    filter->cuckoo.deletions = head->at[CUCKOO_DELETIONS];
    filter->cuckoo.bucket_size = (uint16_t)head->at[CUCKOO_BUCKET_SIZE];
    filter->cuckoo.iterations = (uint16_t)head->at[CUCKOO_ITERATIONS];
}

static const struct filter_format cuckoo_format = {
    .type = ITEM_CUCKOO,
    .head_fields = "iiiiiii",
    .layer_fields = "i",
    .head_of = cuckoo_head_of,
    .layer_of = cuckoo_fields_of,
    .layer_count = cuckoo_layer_count,
    .layer_size = cuckoo_layer_size,
    .store = cuckoo_store,
};

/* --- count-min -------------------------------------------------------------------------------- */

static struct filter_fields sketch_head_of(const struct filter *filter) {
    return (struct filter_fields){{
        [SKETCH_WIDTH] = filter->sketch.width,
        [SKETCH_DEPTH] = filter->sketch.depth,
        [SKETCH_TOTAL] = filter->sketch.total,
    }};
}

static struct filter_fields sketch_fields_of(const struct filter *filter, uint32_t number) {
    (void)filter;
    (void)number;
    return (struct filter_fields){0};
}

static uint32_t sketch_layer_count(const struct filter_fields *head) {
    return count_min_size(head->at[SKETCH_WIDTH], head->at[SKETCH_DEPTH]) > 0;
}

static uint64_t sketch_layer_size(const struct filter_fields *head,
                                  const struct filter_fields *layer, uint32_t number) {
    (void)layer;
    (void)number;
    return count_min_size(head->at[SKETCH_WIDTH], head->at[SKETCH_DEPTH]);
}

static void sketch_store(struct filter *filter, const struct filter_fields *head,
                         const struct filter_fields *layer) {
    (void)layer;
    filter->sketch.width = head->at[SKETCH_WIDTH];
    filter->sketch.depth = head->at[SKETCH_DEPTH];
    filter->sketch.total = head->at[SKETCH_TOTAL];
}

static const struct filter_format sketch_format = {
    .type = ITEM_COUNT_MIN,
    .head_fields = "iii",
    .layer_fields = "",
    .head_of = sketch_head_of,
    .layer_of = sketch_fields_of,
    .layer_count = sketch_layer_count,
    .layer_size = sketch_layer_size,
    .store = sketch_store,
};

/* --- all three -------------------------------------------------------------------------------- */

const struct filter_format *filter_format_of(enum item_type type) {
    if (type == ITEM_BLOOM) return &bloom_format;
    if (type == ITEM_CUCKOO) return &cuckoo_format;
    CHECK(type == ITEM_COUNT_MIN);
    return &sketch_format;
}

struct filter *filter_format_add_layer(const struct filter_format *format, struct filter *filter,
                                       const struct filter_fields *head,
                                       const struct filter_fields *layer) {
    if (filter == NULL)
        filter = filter_create(format->type, format->layer_size(head, layer, 0));
    else
        filter_add_layer(filter, format->layer_size(head, layer, filter_layer_count(filter)));
    format->store(filter, head, layer);
    return filter;
}
