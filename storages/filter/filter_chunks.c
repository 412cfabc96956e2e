/* filter_chunks.c: see filter_chunks.h. */
#include "storages/filter/filter_chunks.h"

#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/filter/bloom.h"
#include "storages/filter/filter_access.h"
#include "storages/filter/filter_format.h"

enum { HEADER_CURSOR = 1, CHUNK_SIZE_MAX = 1 << 20 };
enum { COST_HEADER_LAYER = 100 };

/* --- headers ---------------------------------------------------------------------------------- */

/* A header is the packed fields of the head. That of a Bloom filter has a record for each layer
 * too, which begins with the layer's size. A list of these ends with the width 0. */
struct packed_field {
    uint8_t position, width;
};

/* A record has the items of its layer too. */
enum { LAYER_ITEMS = BLOOM_LOG_BITS + 1, LAYER_SIZE_WIDTH = 8 };
_Static_assert(LAYER_ITEMS < sizeof(struct filter_fields) / sizeof(uint64_t), "it has room");

static const struct packed_field bloom_head[] = {
    {BLOOM_ITEMS, 8}, {BLOOM_LAYERS, 4}, {BLOOM_OPTIONS, 4}, {BLOOM_EXPANSION, 4}, {0}};
static const struct packed_field bloom_record[] = {
    {BLOOM_BITS, 8},   {LAYER_ITEMS, 8},    {BLOOM_ERROR, 8},    {BLOOM_BITS_PER_ITEM, 8},
    {BLOOM_HASHES, 4}, {BLOOM_CAPACITY, 8}, {BLOOM_LOG_BITS, 1}, {0}};
static const struct packed_field cuckoo_head[] = {
    {CUCKOO_ITEMS, 8},       {CUCKOO_BUCKETS, 8},    {CUCKOO_DELETIONS, 8}, {CUCKOO_LAYERS, 8},
    {CUCKOO_BUCKET_SIZE, 2}, {CUCKOO_ITERATIONS, 2}, {CUCKOO_EXPANSION, 2}, {0}};

static const struct packed_field *head_layout(enum item_type type) {
    return type == ITEM_BLOOM ? bloom_head : cuckoo_head;
}

static void pack(struct buffer *out, const struct packed_field *layout,
                 struct filter_fields fields) {
    for (; layout->width > 0; layout++) {
        char bytes[sizeof(uint64_t)];
        store_u64(bytes, fields.at[layout->position]);
        buffer_append(out, bytes, layout->width);
    }
}

/* Takes a number from the front of `rest`. False if that is too short. */
static bool take_number(struct bytes *rest, size_t width, uint64_t *number) {
    char bytes[sizeof(uint64_t)] = {0};
    if (rest->size < width) return false;
    memcpy(bytes, rest->data, width);
    *number = load_u64(bytes);
    *rest = bytes_slice(*rest, width, rest->size);
    return true;
}

static bool unpack(struct bytes *rest, const struct packed_field *layout,
                   struct filter_fields *fields) {
    for (; layout->width > 0; layout++)
        if (!take_number(rest, layout->width, &fields->at[layout->position])) return false;
    return true;
}

static void write_header(const struct filter *filter, struct buffer *out) {
    const struct filter_format *format = filter_format_of(filter->type);
    pack(out, head_layout(filter->type), format->head_of(filter));
    for (uint32_t i = 0; i < filter_layer_count(filter) && filter->type == ITEM_BLOOM; i++) {
        struct filter_fields layer = format->layer_of(filter, i);
        layer.at[LAYER_ITEMS] = bloom_layer_of(filter, i)->items;
        buffer_append_u64(out, filter_cells(filter, i).size);
        pack(out, bloom_record, layer);
    }
}

struct header {
    const struct filter_format *format;
    struct filter_fields head;
    uint32_t layer_count;
    struct bytes records;
};

/* Returns the size of the next layer, or 0 if it is invalid. */
static uint64_t take_layer(struct header *header, uint32_t number, struct filter_fields *layer) {
    if (header->format->type == ITEM_CUCKOO) {
        *layer = cuckoo_expected_layer(&header->head, number);
        return header->format->layer_size(&header->head, layer, number);
    }
    uint64_t size;
    bool is_valid = take_number(&header->records, LAYER_SIZE_WIDTH, &size) &&
                    unpack(&header->records, bloom_record, layer) &&
                    size == header->format->layer_size(&header->head, layer, number) &&
                    layer->at[LAYER_ITEMS] <= layer->at[BLOOM_CAPACITY];
    return is_valid ? size : 0;
}

/* Returns the size of all layers, or 0 if one is invalid. */
static uint64_t measure_layers(struct header header) {
    uint64_t total = 0, items = 0;
    for (uint32_t i = 0; i < header.layer_count; i++) {
        struct filter_fields layer = {0};
        uint64_t size = take_layer(&header, i, &layer);
        total += size;
        items += layer.at[LAYER_ITEMS];
        if (size == 0 || !filter_fits(i + 1, total)) return 0;
    }
    if (header.format->has_layer_items && items != header.head.at[BLOOM_ITEMS]) return 0;
    return header.records.size == 0 ? total : 0;
}

static struct filter *create_layers(struct header header) {
    struct filter *filter = NULL;
    for (uint32_t i = 0; i < header.layer_count; i++) {
        struct filter_fields layer = {0};
        (void)take_layer(&header, i, &layer);
        filter = filter_format_add_layer(header.format, filter, &header.head, &layer);
        if (header.format->has_layer_items)
            bloom_layer_of(filter, i)->items = (uint32_t)layer.at[LAYER_ITEMS];
    }
    return filter;
}

static bool load_header(struct command_call *call, enum item_type type) {
    struct header header = {.format = filter_format_of(type), .records = call->args[3]};
    if (unpack(&header.records, head_layout(type), &header.head))
        header.layer_count = header.format->layer_count(&header.head);
    if (!filter_try_work(call, header.layer_count, COST_HEADER_LAYER)) return false;
    uint64_t size = measure_layers(header);
    if (size == 0)
        return filter_refuse(call, type == ITEM_BLOOM ? "ERR received bad data" : "Invalid header");
    if (!filter_afford(call, filter_logical_size_of(header.layer_count, size))) return false;
    keyspace_add(call, call->args[1], type, create_layers(header));
    return true;
}

/* --- chunks ----------------------------------------------------------------------------------- */

/* Finds the layer with this offset, and makes the offset relative to it. False if there is none. */
static bool locate(const struct filter *filter, uint64_t *offset, struct cells *cells) {
    for (uint32_t i = 0; i < filter_layer_count(filter); i++) {
        *cells = filter_cells(filter, i);
        if (*offset < cells->size) return true;
        *offset -= cells->size;
    }
    return false;
}

static bool parse_cursor(struct command_call *call, uint64_t *cursor) {
    int64_t number;
    if (!command_at_least(call, 2, 0, "ERR invalid cursor", &number)) return false;
    *cursor = (uint64_t)number;
    return true;
}

/* Returns the chunk's cursor, or 0 if none is left or the command is refused. */
static uint64_t read_chunk(struct command_call *call, const struct filter *filter, uint64_t cursor,
                           struct buffer *out) {
    uint64_t offset = cursor - 1;
    struct cells cells;
    if (!locate(filter, &offset, &cells)) return 0;
    uint64_t size = cells.size - offset < CHUNK_SIZE_MAX ? cells.size - offset : CHUNK_SIZE_MAX;
    if (!work_try(call, cost_of_new_bytes(size))) return 0;
    buffer_reserve(out, size);
    while (out->size < size) {
        struct bytes piece = cells_piece(&cells, offset + out->size);
        buffer_append_bytes(out, bytes_slice(piece, 0, size - out->size));
    }
    return cursor + size;
}

void filter_run_scandump(struct command_call *call, enum item_type type) {
    const struct filter *filter = filter_open(call, call->args[1], type, REPLY_FILTER_NOT_FOUND);
    uint64_t cursor;
    if (filter == NULL || !parse_cursor(call, &cursor)) return;
    uint64_t layer_cost = cursor == 0 ? COST_HEADER_LAYER : COST_VISIT;
    if (!filter_try_work(call, filter_layer_count(filter), layer_cost)) return;
    struct buffer chunk = {0};
    if (cursor == 0) write_header(filter, &chunk);
    uint64_t next = cursor == 0 ? HEADER_CURSOR : read_chunk(call, filter, cursor, &chunk);
    reply_array(call->reply, 2);
    reply_integer(call->reply, (int64_t)next);
    if (next == 0 && type == ITEM_CUCKOO)
        reply_null(call->reply);
    else
        reply_bulk(call->reply, buffer_bytes(&chunk));
    buffer_clear(&chunk);
}

static bool load_chunk(struct command_call *call, struct filter *filter, uint64_t cursor) {
    struct bytes chunk = call->args[3];
    uint64_t layers = filter_layer_count(filter);
    if (!work_try(call, layers * COST_VISIT + cost_of_bytes(chunk.size))) return false;
    uint64_t offset = cursor - 1 - chunk.size;
    struct cells cells;
    if (chunk.size == 0 || cursor <= chunk.size || !locate(filter, &offset, &cells) ||
        chunk.size > cells.size - offset)
        return filter_refuse(call, "ERR the chunk does not fit the filter at this cursor");
    cells_write(&cells, offset, chunk);
    return true;
}

static bool load(struct command_call *call, enum item_type type, uint64_t cursor) {
    if (cursor == HEADER_CURSOR) return filter_key_is_free(call, type) && load_header(call, type);
    struct filter *filter = filter_open(call, call->args[1], type, REPLY_FILTER_NOT_FOUND);
    return filter != NULL && load_chunk(call, filter, cursor);
}

void filter_run_loadchunk(struct command_call *call, enum item_type type) {
    uint64_t cursor;
    if (!parse_cursor(call, &cursor) || !load(call, type, cursor)) return;
    keyspace_changed(call, call->args[1], EVENT_NONE, cursor);
    reply_ok(call->reply);
}

uint64_t filter_chunk_growth(const struct storages *storages, const struct item *item,
                             const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)storages;
    (void)item;
    (void)count;
    (void)all_arguments;
    int64_t cursor;
    return number_parse_i64(args[2], &cursor) && cursor == HEADER_CURSOR ? UINT64_MAX : 0;
}
