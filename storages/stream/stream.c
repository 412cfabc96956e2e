/* stream.c: see stream.h. */
#include "storages/stream/stream.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/structures/value_view.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream_groups.h"

static struct block_record *record_of(struct id_cursor cursor) {
    return id_cursor_record(cursor);
}

enum { ID_BYTES = 16 };

/* How many leading bytes the ID shares with the record's; -1 without a record. */
static int common_bytes(struct stream_id id, const struct block_record *record) {
    if (record == NULL) return -1;
    uint64_t ms = id.ms ^ record->first.ms, sequence = id.sequence ^ record->first.sequence;
    if (ms != 0) return __builtin_clzll(ms) / 8;
    return sequence != 0 ? 8 + __builtin_clzll(sequence) / 8 : ID_BYTES;
}

/* The nodes that an absent ID adds to a radix tree of the blocks' first IDs. Such a tree has a node
 * for each key, for each branch, and for each run of bytes between two of those. */
static uint64_t radix_nodes_of(const struct id_tree *blocks, struct stream_id id) {
    if (blocks->size == 0) return 2;
    int before = common_bytes(id, record_of(id_tree_seek_back(blocks, id)));
    int after = common_bytes(id, record_of(id_tree_seek(blocks, id)));
    int branch = before > after ? before : after;
    /* The IDs from `first` to `last` share `branch` bytes with this one. */
    struct stream_id rest = {branch < 8 ? UINT64_MAX >> 8 * branch : 0,
                             branch < 8 ? UINT64_MAX : UINT64_MAX >> 8 * (branch - 8)};
    struct id_cursor first =
        id_tree_seek(blocks, (struct stream_id){id.ms & ~rest.ms, id.sequence & ~rest.sequence});
    struct id_cursor last =
        id_tree_seek_back(blocks, (struct stream_id){id.ms | rest.ms, id.sequence | rest.sequence});
    int child = common_bytes(record_of(first)->first, record_of(last));
    uint64_t nodes = 1 + (ID_BYTES > branch + 1);
    if (child == branch) return nodes;
    /* The branch is new, and splits the run between its parent and its other child. */
    id_cursor_previous(&first);
    id_cursor_next(&last);
    before = common_bytes(id, record_of(first));
    after = common_bytes(id, record_of(last));
    int parent = before > after ? before : after;
    return nodes + 1 + (branch > parent + 1) + (child > branch + 1) - (child > parent + 1);
}

static struct block_record *add_record(struct stream *stream, struct stream_id first) {
    stream->radix_nodes += radix_nodes_of(&stream->blocks, first);
    return id_tree_add(&stream->blocks, first);
}

/* Before its block changes. */
static void touch(const struct stream *stream, struct block_record *record) {
    block_touch(stream->view, record->block, &record->place);
    block_finish_copy(stream->view, record->block);
}

static void remove_block(struct stream *stream, struct block_record *record) {
    block_touch(stream->view, record->block, &record->place);
    block_release_viewed(stream->view, record->block);
    struct stream_id first = record->first;
    (void)id_tree_remove(&stream->blocks, first);
    stream->radix_nodes -= radix_nodes_of(&stream->blocks, first);
}

static uint64_t block_logical_size(const struct stream_block *block) {
    return 96 + stream_block_listpack_size(block);
}

struct stream *stream_create(void) {
    struct stream *stream = memory_allocate_zeroed(sizeof(*stream));
    stream->blocks = id_tree_of(sizeof(struct block_record));
    return stream;
}

/* The last block goes, and is released. */
static void drop_last_block(struct stream *stream) {
    const struct block_record *last = record_of(id_tree_last(&stream->blocks));
    stream_block_destroy(last->block);
    (void)id_tree_remove(&stream->blocks, last->first);
}

static bool destroy_some(struct stream *stream, uint64_t *budget) {
    while (stream->blocks.size > 0) {
        if (*budget == 0) return false;
        drop_last_block(stream);
        *budget -= 1;
    }
    if (!stream_groups_destroy_some(&stream->groups, budget)) return false;
    if (!idmp_destroy_some(&stream->idmp, budget)) return false;
    memory_release(stream);
    return true;
}

void stream_destroy(struct stream *stream) {
    uint64_t budget = UINT64_MAX;
    if (stream != NULL) (void)destroy_some(stream, &budget);
}

/* --- adding ----------------------------------------------------------------------------------- */

/* Whether so many more bytes of names and values fit into the block. Redis's rule: it shows in what
 * XTRIM ~ removes. */
static bool has_room(const struct stream_block *block, const struct stream_limits *limits,
                     uint64_t bytes) {
    uint64_t bytes_max = limits->block_bytes == 0 || limits->block_bytes > STREAM_ENTRY_MAX
                             ? STREAM_ENTRY_MAX
                             : (uint64_t)limits->block_bytes;
    uint64_t entries = (uint64_t)stream_block_living(block) + stream_block_deleted(block);
    return stream_block_listpack_size(block) + bytes < bytes_max &&
           (limits->block_entries == 0 || entries < (uint64_t)limits->block_entries);
}

void stream_add_block(struct stream *stream, struct stream_id first, struct stream_block *block) {
    struct block_record *record = add_record(stream, first);
    record->block = block;
    stream->length += stream_block_living(block);
    stream->blocks_size += block_logical_size(block);
}

void stream_add(struct stream *stream, struct stream_id id, const struct bytes *pairs,
                uint32_t count, const struct stream_limits *limits) {
    CHECK(stream_id_compare(id, stream->last) > 0);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < 2 * count; i++)
        bytes += pairs[i].size;
    struct block_record *record = record_of(id_tree_last(&stream->blocks));
    if (record == NULL || !has_room(record->block, limits, bytes)) {
        record = add_record(stream, id);
        record->block = stream_block_create(id, pairs, count);
    } else {
        stream->blocks_size -= block_logical_size(record->block);
    }
    touch(stream, record);
    stream_block_append(&record->block, id, pairs, count);
    stream->blocks_size += block_logical_size(record->block);
    stream->last = id;
    stream->length += 1;
    stream->entries_added += 1;
}

/* --- removing --------------------------------------------------------------------------------- */

/* The entry with this ID, if it lives, and its block's record. */
static struct block_record *locate(const struct stream *stream, struct stream_id id,
                                   struct stream_entry *entry) {
    struct block_record *record = record_of(id_tree_seek_back(&stream->blocks, id));
    if (record == NULL) return NULL;
    *entry = (struct stream_entry){.block = record->block};
    while (stream_entry_next(entry)) {
        if (entry->is_deleted) continue;
        int order = stream_id_compare(entry->id, id);
        if (order >= 0) return order == 0 ? record : NULL;
    }
    return NULL;
}

bool stream_find(const struct stream *stream, struct stream_id id, struct stream_entry *entry) {
    return locate(stream, id, entry) != NULL;
}

/* A block without a living entry goes. */
static void delete_entry(struct stream *stream, struct block_record *record,
                         const struct stream_entry *entry) {
    stream->length -= 1;
    stream->blocks_size -= block_logical_size(record->block);
    if (stream_block_living(record->block) > 1) {
        touch(stream, record);
        stream_entry_delete(&record->block, entry);
        stream->blocks_size += block_logical_size(record->block);
        return;
    }
    remove_block(stream, record);
}

bool stream_delete(struct stream *stream, struct stream_id id) {
    struct stream_entry entry;
    struct block_record *record = locate(stream, id, &entry);
    if (record == NULL) return false;
    delete_entry(stream, record, &entry);
    if (stream_id_compare(id, stream->max_deleted) > 0) stream->max_deleted = id;
    return true;
}

/* Whether all of the block goes. */
static bool goes_whole(const struct stream *stream, const struct stream_trim *trim,
                       const struct stream_block *block) {
    if (trim->by_id) return stream_id_compare(stream_block_last(block), trim->from) < 0;
    return stream->length - stream_block_living(block) >= trim->length;
}

uint64_t stream_trim(struct stream *stream, const struct stream_trim *trim) {
    uint64_t trimmed = 0, surplus = UINT64_MAX;
    while (stream->blocks.size > 0 && (trim->by_id || stream->length > trim->length)) {
        struct block_record *first = record_of(id_tree_first(&stream->blocks));
        uint32_t removed = stream_block_living(first->block);
        if (trim->limit > 0 && trimmed + removed > (uint64_t)trim->limit) break;
        bool whole = goes_whole(stream, trim, first->block);
        if (!whole && trim->is_rough) break;
        if (!whole) touch(stream, first);
        stream->blocks_size -= block_logical_size(first->block);
        if (!trim->by_id) surplus = stream->length - trim->length;
        if (!whole)
            removed = stream_block_trim(&first->block, surplus,
                                        trim->by_id ? trim->from : stream_id_max, NULL);
        stream->length -= removed;
        trimmed += removed;
        if (whole || stream_block_living(first->block) == 0) {
            remove_block(stream, first);
        } else {
            stream->blocks_size += block_logical_size(first->block);
        }
        if (!whole) break;
    }
    return trimmed;
}

static uint32_t trim_block(struct stream *stream, struct block_record *record,
                           const struct stream_trim *trim, struct stream_filter *filter) {
    touch(stream, record);
    stream->blocks_size -= block_logical_size(record->block);
    uint32_t removed = trim->by_id
                           ? stream_block_trim(&record->block, UINT64_MAX, trim->from, filter)
                           : stream_block_trim(&record->block, stream->length - trim->length,
                                               stream_id_max, filter);
    stream->length -= removed;
    if (stream_block_living(record->block) > 0) {
        stream->blocks_size += block_logical_size(record->block);
    } else {
        remove_block(stream, record);
    }
    return removed;
}

/* As in Redis, it ends with the first block that an unfiltered trim would not remove whole. */
uint64_t stream_trim_filtered(struct stream *stream, const struct stream_trim *trim,
                              struct stream_filter *filter) {
    uint64_t trimmed = 0;
    struct block_record *record = record_of(id_tree_first(&stream->blocks));
    while (record != NULL && (trim->by_id || stream->length > trim->length)) {
        struct stream_id first = record->first;
        uint32_t living = stream_block_living(record->block);
        if (trim->limit > 0 && trimmed + living > (uint64_t)trim->limit) break;
        if (stream_id_compare(first, filter->last) > 0) break;
        bool whole = goes_whole(stream, trim, record->block);
        trimmed += trim_block(stream, record, trim, filter);
        if (!whole) break;
        struct id_cursor next = id_tree_seek(&stream->blocks, first);
        if (record_of(next) != NULL && stream_id_equal(record_of(next)->first, first))
            id_cursor_next(&next);
        record = record_of(next);
    }
    return trimmed;
}

struct bytes stream_print_id(char scratch[static STREAM_ID_TEXT_MAX], struct stream_id id) {
    size_t size = number_print_u64(scratch, id.ms);
    scratch[size++] = '-';
    size += number_print_u64(scratch + size, id.sequence);
    return bytes_of(scratch, size);
}

struct stream_id stream_first_id(const struct stream *stream) {
    struct stream_entry entry;
    const struct block_record *first = record_of(id_tree_first(&stream->blocks));
    if (first == NULL) return stream_id_min;
    entry = (struct stream_entry){.block = first->block};
    while (stream_entry_next(&entry) && entry.is_deleted)
        continue;
    CHECK(!entry.is_deleted);
    return entry.id;
}

/* Known for the last ID and for the first entry, and for whatever is in front of it. */
int64_t stream_entries_until(const struct stream *stream, struct stream_id id) {
    int order = stream_id_compare(id, stream->last);
    if (stream->entries_added == 0) return 0;
    if (order == 0 || (order < 0 && stream->length == 0)) return (int64_t)stream->entries_added;
    if (order > 0) return STREAM_READ_UNKNOWN;
    struct stream_id first = stream_first_id(stream);
    order = stream_id_compare(id, first);
    if (order > 0 || stream_has_hole_from(stream, first)) return STREAM_READ_UNKNOWN;
    return (int64_t)(stream->entries_added - stream->length) + (order == 0);
}

/* What was deleted in front of the first entry leaves no hole. */
bool stream_has_hole_from(const struct stream *stream, struct stream_id id) {
    return stream->length > 0 && stream_id_compare(id, stream->max_deleted) <= 0 &&
           stream_id_compare(stream_first_id(stream), stream->max_deleted) <= 0;
}

/* --- walking ---------------------------------------------------------------------------------- */

struct stream_walk stream_walk(const struct stream *stream, struct stream_id first,
                               struct stream_id last, bool backwards) {
    struct stream_walk walk = {.first = first, .last = last, .backwards = backwards};
    walk.block = id_tree_seek_back(&stream->blocks, backwards ? last : first);
    if (!backwards && id_cursor_record(walk.block) == NULL)
        walk.block = id_tree_first(&stream->blocks);
    return walk;
}

/* Lists the block's entries within the range. False if there is no block, or none that counts. */
static bool list_entries(struct stream_walk *walk) {
    const struct block_record *record = record_of(walk->block);
    if (record == NULL || stream_id_compare(stream_block_last(record->block), walk->first) < 0)
        return false;
    struct stream_entry entry = {.block = record->block};
    while (stream_entry_next(&entry)) {
        if (entry.is_deleted || stream_id_compare(entry.id, walk->first) < 0) continue;
        if (stream_id_compare(entry.id, walk->last) > 0) break;
        if (entry.block == walk->entry.block && entry.at == walk->entry.at) break; /* visited */
        if (walk->count == walk->capacity) {
            walk->capacity = walk->capacity == 0 ? 16 : walk->capacity * 2;
            walk->entries = memory_resize(walk->entries, walk->capacity * sizeof(entry));
        }
        walk->entries[walk->count++] = entry;
    }
    id_cursor_previous(&walk->block);
    return true;
}

/* Most backward walks want only the newest entry, which needs no list. */
static bool begin_at_last_entry(struct stream_walk *walk) {
    const struct block_record *record = record_of(walk->block);
    if (record == NULL) return false;
    struct stream_entry entry = {.block = record->block};
    if (!stream_entry_last(&entry) || stream_id_compare(entry.id, walk->first) < 0 ||
        stream_id_compare(entry.id, walk->last) > 0)
        return false;
    walk->entry = entry;
    return true;
}

static bool walk_back(struct stream_walk *walk) {
    if (walk->entry.block == NULL && begin_at_last_entry(walk)) return true;
    while (walk->count == 0)
        if (!list_entries(walk)) return false;
    walk->entry = walk->entries[--walk->count];
    return true;
}

bool stream_walk_next(struct stream_walk *walk) {
    if (walk->backwards) return walk_back(walk);
    for (;;) {
        const struct block_record *record = record_of(walk->block);
        if (record == NULL) return false;
        if (walk->entry.block != record->block)
            walk->entry = (struct stream_entry){.block = record->block};
        while (stream_entry_next(&walk->entry)) {
            if (walk->entry.is_deleted || stream_id_compare(walk->entry.id, walk->first) < 0)
                continue;
            return stream_id_compare(walk->entry.id, walk->last) <= 0;
        }
        id_cursor_next(&walk->block);
    }
}

void stream_walk_end(struct stream_walk *walk) {
    memory_release(walk->entries);
    walk->entries = NULL;
}

/* --- what the keyspace asks ------------------------------------------------------------------- */

static void class_destroy(void *value) {
    stream_destroy(value);
}

static bool class_destroy_some(void *value, uint64_t *budget) {
    return destroy_some(value, budget);
}

static void *class_copy(const void *value) {
    const struct stream *stream = value;
    struct stream *copy = stream_create();
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct block_record *record = record_of(at);
        stream_add_block(copy, record->first, stream_block_copy(record->block));
    }
    copy->entries_added = stream->entries_added;
    copy->last = stream->last;
    copy->max_deleted = stream->max_deleted;
    copy->groups = stream_groups_copy(stream->groups);
    copy->idmp = idmp_copy(stream->idmp);
    return copy;
}

static uint64_t chain_id(uint64_t digest, struct stream_id id) {
    return hash_chain(hash_chain(digest, id.ms), id.sequence);
}

bool stream_has_extras(const struct stream *stream) {
    return stream->idmp != NULL || stream_groups_have_nacked(stream->groups) ||
           stream_groups_have_active_times(stream->groups);
}

uint64_t stream_extras_digest(const struct stream *stream) {
    return idmp_digest(stream->idmp, stream_groups_extras_digest(stream->groups, 0));
}

/* In the order in which files have all that: rdb_stream.c. */
static uint64_t class_digest(const void *value) {
    const struct stream *stream = value;
    uint64_t digest = hash_chain(0, stream->blocks.size);
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        digest = hash_chain(digest, stream_block_digest(record_of(at)->block));
    digest = chain_id(hash_chain(digest, stream->length), stream->last);
    digest = chain_id(chain_id(digest, stream_first_id(stream)), stream->max_deleted);
    digest = hash_chain(digest, stream->entries_added);
    digest = stream_groups_digest(stream->groups, digest);
    return stream_has_extras(stream) ? hash_chain(digest, stream_extras_digest(stream)) : digest;
}

static const char *class_encoding(const void *value) {
    (void)value;
    return "stream";
}

static uint64_t class_logical_size(const void *value) {
    const struct stream *stream = value;
    return 256 + stream->blocks_size + stream_groups_logical_size(stream->groups) +
           idmp_logical_size(stream->idmp);
}

static size_t class_memory(const void *value) {
    const struct stream *stream = value;
    size_t size = memory_usable_size(stream) + id_tree_memory(&stream->blocks) +
                  stream_groups_memory(stream->groups) + idmp_memory(stream->idmp);
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        size += stream_block_memory(record_of(at)->block);
    return size;
}

static uint64_t class_effort(const void *value) {
    const struct stream *stream = value;
    return 1 + stream->blocks.size + stream_groups_effort(stream->groups) +
           idmp_stored_records(stream->idmp);
}

void stream_check(const struct stream *stream) {
    uint64_t length = 0, size = 0;
    struct stream_id last = stream_id_min;
    id_tree_check(&stream->blocks);
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct block_record *record = record_of(at);
        stream_block_check(record->block);
        CHECK(length == 0 || stream_id_compare(last, record->first) < 0);
        last = stream_block_top(record->block);
        length += stream_block_living(record->block);
        size += block_logical_size(record->block);
    }
    CHECK(size == stream->blocks_size);
    CHECK(length == stream->length && stream_id_compare(last, stream->last) <= 0);
    stream_groups_check(stream->groups);
    idmp_check(stream->idmp);
}

static void class_check(const void *value) {
    stream_check(value);
}

static void class_view_blocks(void *value, struct block_view *view) {
    struct stream *stream = value;
    struct block_view *old = stream->view;
    CHECK((view == NULL) != (old == NULL));
    stream->view = view;
    if (view != NULL) block_view_open(view, stream->blocks.size);
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        struct block_record *record = record_of(at);
        record->place = 0;
        if (view != NULL) block_view_add(view, record->block, &record->place);
    }
    if (view == NULL) block_view_close(old);
}

static struct block_view *class_viewed_blocks(const void *value) {
    return ((const struct stream *)value)->view;
}

static struct extent stream_extent(const void *value) {
    const struct stream *stream = value;
    struct extent extent = {.inserts = stream->blocks.size * 2 * COST_INSERT};
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct block_record *record = id_cursor_record(at);
        extent.bytes += stream_block_listpack_size(record->block);
        extent.packed += stream_block_values(record->block);
    }
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++) {
        const struct stream_group *group = stream->groups->at[i];
        extent.bytes += group->name_size;
        extent.inserts += 2 * COST_PENDING * (1 + group->pending.size + group->consumer_count);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            extent.bytes += group->consumers[k]->name_size;
    }
    extent.bytes += idmp_logical_size(stream->idmp);
    extent.inserts += idmp_stored_records(stream->idmp) * 2 * COST_INSERT;
    return extent;
}

static void class_digest_contents(struct content_digest *digest, const void *stream) {
    struct stream_walk walk = stream_walk(stream, (struct stream_id){0}, stream_id_max, false);
    while (stream_walk_next(&walk)) {
        char scratch[2 * NUMBER_TEXT_MAX];
        int size =
            snprintf(scratch, sizeof(scratch), "%llu.%llu", (unsigned long long)walk.entry.id.ms,
                     (unsigned long long)walk.entry.id.sequence);
        content_digest_chain(digest, bytes_of(scratch, (size_t)size));
        struct stream_values values = stream_entry_values(&walk.entry);
        for (struct packed_value value; stream_values_next(&values, &value);)
            content_digest_chain(digest, packed_value_bytes(&value, scratch));
    }
    stream_walk_end(&walk);
}

const struct item_class stream_class = {
    .type = ITEM_STREAM,
    .name = "stream",
    .destroy = class_destroy,
    .destroy_some = class_destroy_some,
    .copy = class_copy,
    .defragment = stream_defragment,
    .digest = class_digest,
    .content_type = CONTENT_STREAM,
    .digest_contents = class_digest_contents,
    .encoding = class_encoding,
    .memory = class_memory,
    .logical_size = class_logical_size,
    .effort = class_effort,
    .extent = stream_extent,
    .view_blocks = class_view_blocks,
    .viewed_blocks = class_viewed_blocks,
    .check = class_check,
    .wakes_on_removal = true,
    .convert_times = stream_convert_times,
};
