/* rdb_filter.c: filters and sketches in RDB files, as the RedisBloom module stores them. See
 * filter_format.h for the fields. */
#include <stddef.h>

#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/filter/bloom.h"
#include "storages/filter/filter_format.h"
#include "storages/filter/filter_types.h"

static rdb_step begin_reading;

#define FILTER_FORM(name, encoding)                                                                \
    {                                                                                              \
        RDB_MODULE_2, .module = {name, encoding}, .is_ours = true, .level = LEVEL_OF_MODULES,      \
                      .begin = begin_reading                                                       \
    }
static const struct rdb_form bloom_form = FILTER_FORM(BLOOM_TYPE_NAME, 4);
static const struct rdb_form cuckoo_form = FILTER_FORM(CUCKOO_TYPE_NAME, 4);
static const struct rdb_form count_min_form = FILTER_FORM(COUNT_MIN_TYPE_NAME, 0);

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_BLOCKS UINT64_MAX

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static void put_fields(struct rdb_output *output, const char *letters,
                       struct filter_fields fields) {
    for (size_t i = 0; letters[i] != '\0'; i++) {
        double number;
        memcpy(&number, &fields.at[i], sizeof(number));
        if (letters[i] == 'd')
            rdb_module_put_double(output, number);
        else
            rdb_module_put_integer(output, fields.at[i]);
    }
}

static void put_head(struct rdb_output *output, const struct filter *filter) {
    const struct filter_format *format = filter_format_of(filter->type);
    const struct rdb_form *form = filter->type == ITEM_BLOOM    ? &bloom_form
                                  : filter->type == ITEM_CUCKOO ? &cuckoo_form
                                                                : &count_min_form;
    rdb_module_put_id(output, &form->module);
    put_fields(output, format->head_fields, format->head_of(filter));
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
    struct cells cells = filter_cells(filter, number);
    if (index == 0) {
        const struct filter_format *format = filter_format_of(filter->type);
        if (number > 0) put_layer_items(output, filter, number - 1);
        put_fields(output, format->layer_fields, format->layer_of(filter, number));
        rdb_module_begin_string(output, cells.size);
    }
    rdb_put_text(output, cells_piece(&cells, index * FILTER_BLOCK_SIZE));
}

static void write_block(struct rdb_output *output, const void *viewed) {
    const struct filter_block *block = viewed;
    const char *blocks = (const char *)(block - block->index);
    const struct filter_layer *layer =
        (const void *)(blocks - offsetof(struct filter_layer, blocks));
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
    uint32_t field;  /* the next one */
    uint64_t offset; /* in the last layer */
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
    return rdb_malformed(loader->input, "a filter or sketch is corrupt, or beyond the limits");
}

static enum rdb_progress go_to(struct rdb_loader *loader, rdb_step *step) {
    loader->step = step;
    return RDB_GO_ON;
}

/* RDB_GO_ON when all of them have been read. */
static enum rdb_progress read_fields(struct rdb_loader *loader, const char *letters,
                                     struct filter_fields *fields) {
    struct reading *reading = reading_of(loader);
    for (; letters[reading->field] != '\0'; reading->field++) {
        uint64_t *field = &fields->at[reading->field];
        bool is_double = letters[reading->field] == 'd';
        double number = 0;
        enum rdb_progress progress = is_double ? rdb_module_read_double(loader->input, &number)
                                               : rdb_module_read_integer(loader->input, field);
        if (progress != RDB_GO_ON) return progress;
        if (is_double) *field = load_u64(&number);
    }
    reading->field = 0;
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

static enum rdb_progress read_pieces(struct rdb_loader *loader) {
    struct bytes piece;
    enum rdb_progress progress = rdb_read_piece(loader->input, &piece);
    if (progress != RDB_GO_ON)
        return progress == RDB_DONE ? go_to(loader, read_layer_items) : progress;
    struct cells cells = last_cells(loader);
    cells_write(&cells, reading_of(loader)->offset, piece);
    reading_of(loader)->offset += piece.size;
    return RDB_GO_ON;
}

/* For an integer, a corrupt string, and a compressed one that counts against RESTORE's room. */
static enum rdb_progress read_encoded_bytes(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    struct cells cells = last_cells(loader);
    if (bytes.size != cells.size) return refuse(loader);
    cells_write(&cells, 0, bytes);
    return go_to(loader, read_layer_items);
}

static enum rdb_progress read_string_head(struct rdb_loader *loader) {
    struct rdb_look look = rdb_look_ahead(loader->input);
    struct rdb_string_head head;
    bool has_pieces = rdb_module_look_string(&look, &head);
    if (look.short_of) return RDB_NEED_MORE;
    bool fits = has_pieces && rdb_string_size(&head) == last_cells(loader).size;
    if (!has_pieces || (head.is_compressed && (loader->input->is_limited || !fits)))
        return go_to(loader, read_encoded_bytes);
    if (!fits) return refuse(loader);
    rdb_take(loader->input, &look);
    rdb_begin_pieces(loader->input, &head);
    reading_of(loader)->offset = 0;
    return go_to(loader, read_pieces);
}

/* A payload is complete in memory, so one that is too short is refused before any allocation. */
static bool may_hold(const struct rdb_input *input, uint64_t size) {
    return !input->is_limited || size / LZF_RATIO_MAX <= (uint64_t)(input->end - input->at);
}

static enum rdb_progress read_layer_fields(struct rdb_loader *loader) {
    const struct filter_format *format = format_of(loader);
    struct reading *reading = reading_of(loader);
    enum rdb_progress progress = read_fields(loader, format->layer_fields, &reading->layer);
    if (progress != RDB_GO_ON) return progress;
    struct filter *filter = loader->value;
    uint32_t number = filter == NULL ? 0 : filter_layer_count(filter);
    uint64_t size = format->layer_size(&reading->head, &reading->layer, number);
    if (size == 0 || !may_hold(loader->input, size) ||
        !filter_fits(number + 1, size + (filter == NULL ? 0 : filter_size(filter))))
        return refuse(loader);
    loader->value = filter_format_add_layer(format, filter, &reading->head, &reading->layer);
    return go_to(loader, read_string_head);
}

static enum rdb_progress read_head(struct rdb_loader *loader) {
    const struct filter_format *format = format_of(loader);
    struct filter_fields *head = &reading_of(loader)->head;
    enum rdb_progress progress = read_fields(loader, format->head_fields, head);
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
