/* rdb_queue.c: lists in RDB files: quicklists, with a node for each block of the queue. */
#include "base/hash.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/listpack.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_validate.h"
#include "storages/queue/queue.h"

/* --- writing ---------------------------------------------------------------------------------- */

/* Bytes of an item: from here on it is a node of its own, without listpack. Beyond every limit of a
 * block, so it is alone in its own. */
enum { PLAIN_MIN = 64 << 10 };

static enum rdb_type form_of(const void *queue) {
    (void)queue;
    return RDB_LIST_QUICKLIST_2;
}

static bool block_part(struct rdb_output *output, struct bytes items, uint64_t *at) {
    (void)at;
    struct buffer *scratch = &output->scratch;
    scratch->size = 0;
    buffer_reserve(scratch, LISTPACK_HEADER_SIZE);
    scratch->size = LISTPACK_HEADER_SIZE;
    uint32_t count = 0;
    for (; items.size > 0; count++) {
        char text[QUEUE_SCRATCH_SIZE];
        struct bytes item = queue_take_item(&items, text);
        rdb_mix(output, hash_bytes(item, 0));
        struct packed_value value = packed_value_of(item);
        listpack_append(scratch, &value);
    }
    listpack_write_header(scratch->data, scratch->size - LISTPACK_HEADER_SIZE, count);
    buffer_append_byte(scratch, (char)LISTPACK_END);
    rdb_put_length(output, RDB_NODE_PACKED);
    rdb_put_blob(output, buffer_bytes(scratch));
    return true;
}

static void write_block(struct rdb_output *output, const void *block) {
    char scratch[QUEUE_SCRATCH_SIZE];
    struct bytes items = queue_block_items(block), rest = items;
    struct bytes first = queue_take_item(&rest, scratch);
    if (first.size < PLAIN_MIN) {
        rdb_put_part(output, block_part, items, &(uint64_t){0});
        return;
    }
    CHECK(rest.size == 0);
    rdb_put_length(output, RDB_NODE_PLAIN);
    rdb_put_element(output, first);
}

static bool write(struct rdb_output *output, const void *queue, struct rdb_walk *walk) {
    if (walk->at == 0) {
        rdb_put_length(output, queue_blocks(queue));
        rdb_mix(output, queue_size(queue));
        walk->place = queue_next_block(queue, NULL);
    } else {
        write_block(output, walk->place);
        walk->place = queue_next_block(queue, walk->place);
    }
    return walk->at++ == queue_blocks(queue);
}

/* Where blocks end depends on what was pushed and popped, and changes when a snapshot is loaded. */
static void *recut(const void *queue, const struct storages_settings *settings) {
    return queue_recut(queue, settings->list_max_listpack_size);
}

/* --- item by item ----------------------------------------------------------------------------- */

static void *create(const struct rdb_loader *loader, uint64_t count) {
    (void)loader;
    (void)count;
    return queue_create();
}

/* Blocks are left without spare room, because those that were saved may have had none. */
static void push(struct rdb_loader *loader, struct bytes item, char *own_block) {
    struct queue *queue = loader->value;
    uint64_t blocks = queue_blocks(queue);
    if (own_block != NULL)
        queue_adopt(queue, own_block, item.size);
    else
        queue_push(queue, QUEUE_TAIL, item,
                   storages_settings(loader->storages)->list_max_listpack_size);
    if (queue_blocks(queue) > blocks) queue_shrink_last(queue, true);
}

static enum rdb_progress end_list(struct rdb_loader *loader) {
    queue_shrink_last(loader->value, false);
    return RDB_DONE;
}

static enum rdb_progress read_item(struct rdb_loader *loader) {
    struct bytes item;
    if (loader->left[0] == 0) return end_list(loader);
    enum rdb_progress progress = rdb_read_element_with(loader, QUEUE_BLOCK_OVERHEAD, &item);
    if (progress != RDB_GO_ON) return progress;
    push(loader, item, rdb_take_long(loader->input->owner));
    loader->left[0]--;
    return RDB_GO_ON;
}

/* --- from packed lists ------------------------------------------------------------------------ */

/* Appends a packed list's entries; NULL or what is wrong. */
static const char *append_packed(struct rdb_loader *loader, struct bytes bytes) {
    struct rdb_packed list;
    const char *complaint = rdb_packed_open(&list, loader->form->packed, bytes);
    if (complaint != NULL) return complaint;
    struct packed_value value;
    while (rdb_packed_next(&list, &value, &complaint)) {
        char scratch[NUMBER_TEXT_MAX];
        struct bytes item = packed_value_bytes(&value, scratch);
        if (item.size > QUEUE_ITEM_MAX) return "an element of more than 1 GiB";
        push(loader, item, NULL);
    }
    return complaint;
}

static enum rdb_progress read_ziplist(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    loader->value = queue_create();
    const char *complaint = append_packed(loader, bytes);
    return complaint == NULL ? RDB_DONE : rdb_malformed(loader->input, complaint);
}

static enum rdb_progress read_packed_node(struct rdb_loader *loader) {
    struct bytes bytes;
    if (loader->left[0] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    const char *complaint = append_packed(loader, bytes);
    if (complaint != NULL) return rdb_malformed(loader->input, complaint);
    loader->left[0]--;
    loader->step = loader->form->element;
    return RDB_GO_ON;
}

static enum rdb_progress read_plain_node(struct rdb_loader *loader) {
    enum rdb_progress progress = read_item(loader);
    if (progress == RDB_GO_ON) loader->step = loader->form->element;
    return progress;
}

static enum rdb_progress read_node(struct rdb_loader *loader) {
    uint64_t kind;
    if (loader->left[0] == 0) return end_list(loader);
    enum rdb_progress progress = rdb_read_length(loader->input, &kind);
    if (progress != RDB_GO_ON) return progress;
    if (kind != RDB_NODE_PLAIN && kind != RDB_NODE_PACKED)
        return rdb_malformed(loader->input, "a list's node is of no known kind");
    loader->step = kind == RDB_NODE_PLAIN ? read_plain_node : read_packed_node;
    return RDB_GO_ON;
}

/* --- the row ---------------------------------------------------------------------------------- */

static const struct rdb_form forms[] = {
    {RDB_LIST_QUICKLIST_2, .is_ours = true, .element = read_node, .packed = RDB_KIND_LISTPACK},
    {RDB_LIST_QUICKLIST, .element = read_packed_node, .packed = RDB_KIND_ZIPLIST},
    {RDB_LIST_ZIPLIST, .begin = read_ziplist, .packed = RDB_KIND_ZIPLIST},
    {RDB_LIST, .element = read_item},
};

static bool is_empty(const void *queue) {
    return queue_size(queue) == 0;
}

const struct rdb_codec queue_codec = {
    .type = ITEM_QUEUE,
    .form_of = form_of,
    .write = write,
    .write_block = write_block,
    .recut = recut,
    .limits_elements = true,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
    .is_empty = is_empty,
};
