/* rdb_filter.c: filters and sketches in RDB files, as the RedisBloom module stores them. See
 * filter_format.h for the fields. */
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/filter/bloom.h"
#include "storages/filter/filter_format.h"
#include "storages/filter/filter_types.h"
#include "storages/filter/rdb_cells.h"

static rdb_step begin_reading;

#define FILTER_FORM(name, encoding)                                                                \
    { RDB_MODULE_2, .module = {name, encoding}, .is_ours = true, .begin = begin_reading }
static const struct rdb_form bloom_form = FILTER_FORM(BLOOM_TYPE_NAME, 4);
static const struct rdb_form cuckoo_form = FILTER_FORM(CUCKOO_TYPE_NAME, 4);
static const struct rdb_form count_min_form = FILTER_FORM(COUNT_MIN_TYPE_NAME, 0);

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_BLOCKS UINT64_MAX

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static void put_head(struct rdb_output *output, const struct filter *filter) {
    const struct filter_format *format = filter_format_of(filter->type);
    const struct rdb_form *form = filter->type == ITEM_BLOOM    ? &bloom_form
                                  : filter->type == ITEM_CUCKOO ? &cuckoo_form
                                                                : &count_min_form;
    rdb_module_put_id(output, &form->module);
    rdb_module_put_numbers(output, format->head_fields, format->head_of(filter).at);
}

static void put_layer_items(struct rdb_output *output, const struct filter *filter,
                            uint32_t number) {
    if (filter_format_of(filter->type)->has_layer_items)
        rdb_module_put_integer(output, bloom_layer_of(filter, number)->items);
}

/* A snapshot writes a block long after it has written the head. So the first block of a layer
 * brings only what never changes: the layer's fields, and the items of the full layer before it. */
static void put_block(struct rdb_output *output, const struct filter *filter, uint32_t number,
                      uint64_t index) {
    if (index == 0) {
        const struct filter_format *format = filter_format_of(filter->type);
        if (number > 0) put_layer_items(output, filter, number - 1);
        rdb_module_put_numbers(output, format->layer_fields, format->layer_of(filter, number).at);
    }
    rdb_put_cells(output, filter_cells(filter, number), index);
}

static void write_block(struct rdb_output *output, const void *viewed) {
    const struct filter_block *block = viewed;
    const struct filter_layer *layer = filter_layer_of(block);
    put_block(output, layer->owner, layer->number, block->index);
}

/* walk->group is the layer, and walk->index the block in it. */
static bool write_filter(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct filter *filter = value;
    uint32_t count = filter_layer_count(filter);
    if (walk->at == AFTER_BLOCKS) {
        put_layer_items(output, filter, count - 1);
        rdb_module_put_end(output);
        return true;
    }
    if (walk->at++ == 0) {
        put_head(output, filter);
        return false;
    }
    put_block(output, filter, walk->group, walk->index);
    if (++walk->index < filter_blocks_of(filter_cells(filter, walk->group).size)) return false;
    walk->index = 0;
    if (++walk->group == count) walk->at = AFTER_BLOCKS;
    return false;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Kept in loader->name between the steps. */
struct reading {
    struct filter_fields head, layer;
    uint32_t field; /* the next one */
    struct cells_reading cells;
};

static rdb_step read_layer_fields;

static struct reading *reading_of(const struct rdb_loader *loader) {
    return (struct reading *)(void *)loader->name.data;
}

static const struct filter_format *format_of(const struct rdb_loader *loader) {
    return filter_format_of(loader->codec->type);
}

static struct cells last_cells(const struct rdb_loader *loader) {
    return filter_cells(loader->value, filter_layer_count(loader->value) - 1);
}

static enum rdb_progress refuse(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, RDB_CORRUPT_FILTER);
}

static enum rdb_progress go_to(struct rdb_loader *loader, rdb_step *step) {
    loader->step = step;
    return RDB_GO_ON;
}

static enum rdb_progress read_end(struct rdb_loader *loader) {
    if (format_of(loader)->has_layer_items &&
        bloom_items(loader->value) != reading_of(loader)->head.at[BLOOM_ITEMS])
        return refuse(loader);
    return rdb_module_read_end(loader->input);
}

static enum rdb_progress read_layer_items(struct rdb_loader *loader) {
    const struct filter_format *format = format_of(loader);
    uint32_t count = filter_layer_count(loader->value);
    if (format->has_layer_items) {
        uint64_t items;
        enum rdb_progress progress = rdb_module_read_integer(loader->input, &items);
        if (progress != RDB_GO_ON) return progress;
        struct bloom_layer *layer = bloom_layer_of(loader->value, count - 1);
        if (items > layer->capacity) return refuse(loader);
        layer->items = (uint32_t)items;
    }
    bool is_last = count == format->layer_count(&reading_of(loader)->head);
    return go_to(loader, is_last ? read_end : read_layer_fields);
}

static enum rdb_progress read_layer_bytes(struct rdb_loader *loader) {
    enum rdb_progress progress =
        rdb_read_cells(loader->input, last_cells(loader), &reading_of(loader)->cells);
    return progress == RDB_DONE ? go_to(loader, read_layer_items) : progress;
}

static enum rdb_progress read_layer_fields(struct rdb_loader *loader) {
    const struct filter_format *format = format_of(loader);
    struct reading *reading = reading_of(loader);
    enum rdb_progress progress = rdb_module_read_numbers(loader->input, format->layer_fields,
                                                         reading->layer.at, &reading->field);
    if (progress != RDB_GO_ON) return progress;
    struct filter *filter = loader->value;
    uint32_t number = filter == NULL ? 0 : filter_layer_count(filter);
    uint64_t size = format->layer_size(&reading->head, &reading->layer, number);
    if (size == 0 || !rdb_may_hold(loader->input, size) ||
        !filter_fits(number + 1, size + (filter == NULL ? 0 : filter_size(filter))))
        return refuse(loader);
    loader->value = filter_format_add_layer(format, filter, &reading->head, &reading->layer);
    return go_to(loader, read_layer_bytes);
}

static enum rdb_progress read_head(struct rdb_loader *loader) {
    const struct filter_format *format = format_of(loader);
    struct filter_fields *head = &reading_of(loader)->head;
    enum rdb_progress progress = rdb_module_read_numbers(loader->input, format->head_fields,
                                                         head->at, &reading_of(loader)->field);
    if (progress != RDB_GO_ON) return progress;
    return format->layer_count(head) == 0 ? refuse(loader) : go_to(loader, read_layer_fields);
}

static enum rdb_progress begin_reading(struct rdb_loader *loader) {
    loader->name.size = 0;
    buffer_append(&loader->name, &(struct reading){0}, sizeof(struct reading));
    return go_to(loader, read_head);
}

/* --- the rows --------------------------------------------------------------------------------- */

#define FILTER_CODEC(item_type, form)                                                              \
    {                                                                                              \
        .type = (item_type), .form_of = form_of, .write = write_filter,                            \
        .write_block = write_block, .behind_blocks = AFTER_BLOCKS, .forms = (form),                \
        .form_count = 1,                                                                           \
    }

const struct rdb_codec bloom_codec = FILTER_CODEC(ITEM_BLOOM, &bloom_form);
const struct rdb_codec cuckoo_codec = FILTER_CODEC(ITEM_CUCKOO, &cuckoo_form);
const struct rdb_codec count_min_codec = FILTER_CODEC(ITEM_COUNT_MIN, &count_min_form);
