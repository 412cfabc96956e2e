/* rdb_top_k.c: top-k sketches in RDB files, as the RedisBloom module stores them.
 *
 * The fields are k, width, depth and decay, a string with the cells, a string with a record for
 * each entry of the heap, and the k names. Each name ends with a zero byte. */
#include "base/hash.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/filter/rdb_cells.h"
#include "storages/top_k/top_k.h"

enum { K, WIDTH, DEPTH, DECAY, HEAD_FIELDS };
static const char head_kinds[] = "iiid";

/* The other bytes of a record are a stale pointer and padding. We write zeros there. */
enum { RECORD_SIZE = 24, RECORD_FINGERPRINT = 0, RECORD_NAME_SIZE = 4, RECORD_COUNT = 16 };

static rdb_step begin_reading;
static const struct rdb_form form = {RDB_MODULE_2, .module = {TOP_K_TYPE_NAME, 0}, .is_ours = true,
                                     .begin = begin_reading};

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_BLOCKS UINT64_MAX

static void fill_head(const struct top_k *top, uint64_t head[static HEAD_FIELDS]) {
    head[K] = top->shape.k;
    head[WIDTH] = top->shape.width;
    head[DEPTH] = top->shape.depth;
    head[DECAY] = load_u64(&top->shape.decay);
}

/* The caller clears the buffer. */
static struct buffer records_of(const struct top_k *top) {
    struct buffer records = {0};
    for (const struct top_k_entry *entry = top->heap; entry < top->heap + top->shape.k; entry++) {
        char record[RECORD_SIZE] = {0};
        store_u32(record + RECORD_FINGERPRINT, entry->fingerprint);
        store_u32(record + RECORD_NAME_SIZE, (uint32_t)top_k_name_of(entry).size);
        store_u32(record + RECORD_COUNT, entry->count);
        buffer_append(&records, record, sizeof(record));
    }
    return records;
}

static struct bytes terminated_name(const struct top_k_entry *entry) {
    struct bytes name = top_k_name_of(entry);
    return bytes_of(name.data, name.size + 1);
}

uint64_t top_k_digest(const void *value) {
    const struct top_k *top = value;
    uint64_t head[HEAD_FIELDS], chain = 0;
    fill_head(top, head);
    for (size_t i = 0; i < HEAD_FIELDS; i++)
        chain = hash_chain(chain, head[i]);
    chain = hash_chain(chain, cells_hash(filter_cells(top->cells, 0)));
    struct buffer records = records_of(top);
    chain = hash_chain(chain, hash_bytes(buffer_bytes(&records), 0));
    buffer_clear(&records);
    for (uint32_t i = 0; i < top->shape.k; i++)
        chain = hash_chain(chain, hash_bytes(terminated_name(&top->heap[i]), 0));
    return chain;
}

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static void write_block(struct rdb_output *output, const void *viewed) {
    const struct filter_block *block = viewed;
    rdb_put_cells(output, filter_cells(filter_layer_of(block)->owner, 0), block->index);
}

/* In pieces that the output copies at once, because it would borrow a long string. */
static void put_records(struct rdb_output *output, const struct top_k *top) {
    struct buffer records = records_of(top);
    rdb_module_begin_string(output, records.size);
    for (size_t at = 0; at < records.size; at += RDB_PIECE)
        rdb_put_text(output, bytes_slice(buffer_bytes(&records), at, RDB_PIECE));
    buffer_clear(&records);
}

/* walk->index is 0 for the records, and n + 1 for the name at position n. */
static bool write_list(struct rdb_output *output, const struct top_k *top, struct rdb_walk *walk) {
    if (walk->index == 0)
        put_records(output, top);
    else
        rdb_module_put_string(output, terminated_name(&top->heap[walk->index - 1]));
    if (walk->index++ < top->shape.k) return false;
    rdb_module_put_end(output);
    return true;
}

static bool write_top_k(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct top_k *top = value;
    if (walk->at == AFTER_BLOCKS) return write_list(output, top, walk);
    struct cells cells = filter_cells(top->cells, 0);
    if (walk->at == 0) {
        uint64_t head[HEAD_FIELDS];
        fill_head(top, head);
        rdb_module_put_id(output, &form.module);
        rdb_module_put_numbers(output, head_kinds, head);
        walk->at++;
        if (cells.layer != NULL) return false;
    }
    rdb_put_cells(output, cells, walk->at - 1);
    walk->at = walk->at == filter_blocks_of(cells.size) ? AFTER_BLOCKS : walk->at + 1;
    return false;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Kept in loader->name between the steps. */
struct reading {
    uint64_t head[HEAD_FIELDS];
    uint32_t next; /* field of the head, and later name */
    struct cells_reading cells;
};

static struct reading *reading_of(const struct rdb_loader *loader) {
    return (struct reading *)(void *)loader->name.data;
}

static enum rdb_progress refuse(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, "a top-k sketch is corrupt, or beyond the limits");
}

/* The size in the record is ignored: the module stores a name only up to its first zero byte. */
static enum rdb_progress read_name(struct rdb_loader *loader) {
    struct top_k *top = loader->value;
    if (reading_of(loader)->next == top->shape.k) return rdb_module_read_end(loader->input);
    struct bytes name;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &name);
    if (progress != RDB_GO_ON) return progress;
    if (name.size == 0 || name.size - 1 > TOP_K_NAMES_MAX - top->name_bytes) return refuse(loader);
    name.size--;
    struct top_k_entry *entry = &top->heap[reading_of(loader)->next++];
    if (name.size > 0 || entry->fingerprint != 0 || entry->count != 0)
        (void)top_k_set_name(top, entry, name);
    return RDB_GO_ON;
}

static enum rdb_progress read_records(struct rdb_loader *loader) {
    struct top_k *top = loader->value;
    struct bytes records;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &records);
    if (progress != RDB_GO_ON) return progress;
    if (records.size != (size_t)top->shape.k * RECORD_SIZE) return refuse(loader);
    for (size_t i = 0; i < top->shape.k; i++) {
        top->heap[i].fingerprint = load_u32(records.data + i * RECORD_SIZE + RECORD_FINGERPRINT);
        top->heap[i].count = load_u32(records.data + i * RECORD_SIZE + RECORD_COUNT);
    }
    loader->step = read_name;
    return RDB_GO_ON;
}

static enum rdb_progress read_cells(struct rdb_loader *loader) {
    const struct top_k *top = loader->value;
    enum rdb_progress progress =
        rdb_read_cells(loader->input, filter_cells(top->cells, 0), &reading_of(loader)->cells);
    if (progress != RDB_DONE) return progress;
    loader->step = read_records;
    return RDB_GO_ON;
}

static enum rdb_progress read_head(struct rdb_loader *loader) {
    uint64_t *head = reading_of(loader)->head;
    enum rdb_progress progress =
        rdb_module_read_numbers(loader->input, head_kinds, head, &reading_of(loader)->next);
    if (progress != RDB_GO_ON) return progress;
    if ((head[K] | head[WIDTH] | head[DEPTH]) > UINT32_MAX) return refuse(loader);
    struct top_k_shape shape = {(uint32_t)head[K], (uint32_t)head[WIDTH], (uint32_t)head[DEPTH], 0};
    memcpy(&shape.decay, &head[DECAY], sizeof(shape.decay));
    uint64_t size = top_k_cells_size(shape);
    if (size == 0 || !rdb_may_hold(loader->input, size + head[K] * RECORD_SIZE))
        return refuse(loader);
    loader->value = top_k_create(shape);
    loader->step = read_cells;
    return RDB_GO_ON;
}

static enum rdb_progress begin_reading(struct rdb_loader *loader) {
    loader->name.size = 0;
    buffer_append(&loader->name, &(struct reading){0}, sizeof(struct reading));
    loader->step = read_head;
    return RDB_GO_ON;
}

const struct rdb_codec top_k_codec = {
    .type = ITEM_TOP_K,
    .form_of = form_of,
    .write = write_top_k,
    .write_block = write_block,
    .behind_blocks = AFTER_BLOCKS,
    .forms = &form,
    .form_count = 1,
};
