/* filter_format.h: the numbers that describe a filter or sketch outside of memory. RDB files,
 * digests and the headers of SCANDUMP all consist of them.
 *
 * In an RDB file a value is its head, and for each layer its fields, its bytes as one string, and
 * in a Bloom filter its number of items. */
#pragma once

#include "storages/filter/filter.h"

/* The positions of the fields, in the order of RDB files. */
enum { BLOOM_ITEMS, BLOOM_LAYERS, BLOOM_OPTIONS, BLOOM_EXPANSION };
enum { BLOOM_CAPACITY, BLOOM_ERROR, BLOOM_HASHES, BLOOM_BITS_PER_ITEM, BLOOM_BITS, BLOOM_LOG_BITS };
enum {
    CUCKOO_LAYERS,
    CUCKOO_BUCKETS,
    CUCKOO_ITEMS,
    CUCKOO_DELETIONS,
    CUCKOO_BUCKET_SIZE,
    CUCKOO_ITERATIONS,
    CUCKOO_EXPANSION,
};
enum { CUCKOO_LAYER_BUCKETS };
enum { SKETCH_WIDTH, SKETCH_DEPTH, SKETCH_TOTAL };

/* A double is held as its bits. */
struct filter_fields {
    uint64_t at[CUCKOO_EXPANSION + 1];
};

struct filter_format {
    enum item_type type;
    /* One letter for each field: i for an integer, d for a double. */
    const char *head_fields, *layer_fields;
    bool has_layer_items;

    struct filter_fields (*head_of)(const struct filter *filter);
    struct filter_fields (*layer_of)(const struct filter *filter, uint32_t number);

    /* These two validate foreign input, and return 0 if it is invalid. The second requires a valid
     * head. */
    uint32_t (*layer_count)(const struct filter_fields *head);
    uint64_t (*layer_size)(const struct filter_fields *head, const struct filter_fields *layer,
                           uint32_t number);
    /* Stores valid fields in the filter and its last layer. */
    void (*store)(struct filter *filter, const struct filter_fields *head,
                  const struct filter_fields *layer);
};

const struct filter_format *filter_format_of(enum item_type type);

/* Adds an empty layer with valid fields to a filter, or creates the filter if that is NULL. */
struct filter *filter_format_add_layer(const struct filter_format *format, struct filter *filter,
                                       const struct filter_fields *head,
                                       const struct filter_fields *layer);

/* The fields that a layer of a Cuckoo filter with this valid head must have. */
struct filter_fields cuckoo_expected_layer(const struct filter_fields *head, uint32_t number);
