/* rdb_stream.c: streams in RDB files: the blocks, each with its first ID and a listpack; what the
 * stream remembers of entries that are gone; the groups. Of a group first all that is pending, then
 * for each consumer the IDs of what it has of that.
 *
 * RDB_STREAM of Redis 5 and 6 does not tell the first ID, the highest deleted one, nor how many
 * entries were ever added or read. RDB_STREAM_3 of Redis 7.2 has one more time for each consumer.
 */
#include "base/hash.h"
#include "storages/keyspace/state.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/rdb/rdb_format.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

enum { ID_SIZE = 16, PENDING_AT_ONCE = 256 };

static enum rdb_type form_of(const void *stream) {
    (void)stream;
    return RDB_STREAM_2;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Where the writer is: walk->at. */
enum part {
    BEGINNING,
    BLOCKS,
    END_OF_BLOCKS,
    GROUP,
    PENDING,
    CONSUMERS,
    CONSUMER,
    CONSUMER_PENDING
};

static void mix_id(struct rdb_output *output, struct stream_id id) {
    rdb_mix(output, id.ms);
    rdb_mix(output, id.sequence);
}

static void put_id(struct rdb_output *output, struct stream_id id) {
    rdb_put_length(output, id.ms);
    rdb_put_length(output, id.sequence);
    mix_id(output, id);
}

static void encode_id(char at[static ID_SIZE], struct stream_id id) {
    store_u64(at, __builtin_bswap64(id.ms));
    store_u64(at + 8, __builtin_bswap64(id.sequence));
}

static void put_raw_id(struct rdb_output *output, struct stream_id id) {
    char text[ID_SIZE];
    encode_id(text, id);
    rdb_put_raw(output, text, sizeof(text));
    mix_id(output, id);
}

static void put_count(struct rdb_output *output, uint64_t count) {
    rdb_put_length(output, count);
    rdb_mix(output, count);
}

static uint64_t wall_ms_of(const struct rdb_output *output, int64_t log_ms) {
    return (uint64_t)log_ms + (uint64_t)output->offset_ms;
}

/* In wall time, for Redis; of the digest it is log time. */
static void put_moment(struct rdb_output *output, int64_t log_ms, uint64_t wall_ms) {
    rdb_put_raw(output, &wall_ms, sizeof(wall_ms));
    rdb_mix(output, (uint64_t)log_ms);
}

static void put_block(struct rdb_output *output, const void *value) {
    const struct stream_block *block = value;
    char first[ID_SIZE];
    encode_id(first, stream_block_first(block));
    rdb_put_blob(output, bytes_of(first, sizeof(first)));
    output->scratch.size = 0;
    stream_block_save(block, &output->scratch);
    rdb_put_blob(output, buffer_bytes(&output->scratch));
    rdb_mix(output, stream_block_digest(block));
}

static void put_end_of_blocks(struct rdb_output *output, const struct stream *stream) {
    put_count(output, stream->length);
    put_id(output, stream->last);
    put_id(output, stream_first_id(stream));
    put_id(output, stream->max_deleted);
    put_count(output, stream->entries_added);
    put_count(output, stream_groups_count(stream->groups));
}

static void put_group(struct rdb_output *output, const struct stream_group *group) {
    rdb_put_element(output, stream_group_name(group));
    put_id(output, group->last);
    put_count(output, (uint64_t)group->entries_read);
    put_count(output, group->pending.size);
}

static void put_consumer(struct rdb_output *output, const struct stream_consumer *consumer) {
    rdb_put_element(output, stream_consumer_name(consumer));
    put_moment(output, consumer->seen_ms, wall_ms_of(output, consumer->seen_ms));
    put_count(output, consumer->pending.size);
}

/* Many are recorded in one part: a group may have millions. Who puts it out later does not know
 * wall time. */
struct pending {
    struct stream_id id;
    int64_t delivered_ms;
    uint64_t delivered_wall_ms;
    uint64_t deliveries;
};

static bool group_pending_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    for (; bytes.size > 0; bytes = bytes_slice(bytes, sizeof(struct pending), SIZE_MAX)) {
        struct pending pending;
        memcpy(&pending, bytes.data, sizeof(pending));
        put_raw_id(output, pending.id);
        put_moment(output, pending.delivered_ms, pending.delivered_wall_ms);
        put_count(output, pending.deliveries);
    }
    return true;
}

static bool consumer_pending_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    for (; bytes.size > 0; bytes = bytes_slice(bytes, sizeof(struct stream_id), SIZE_MAX)) {
        struct stream_id id;
        memcpy(&id, bytes.data, sizeof(id));
        put_raw_id(output, id);
    }
    return true;
}

/* The next entries that are pending, of a group or a consumer; true: those were the last. */
static bool put_pending(struct rdb_output *output, const struct id_tree *tree, bool of_group,
                        struct rdb_walk *walk) {
    struct id_cursor at = {walk->place, (uint32_t)walk->index, tree->record_size};
    if (walk->place == NULL) at = id_tree_first(tree);
    struct buffer *batch = &output->scratch;
    batch->size = 0;
    for (unsigned i = 0; i < PENDING_AT_ONCE && id_cursor_record(at) != NULL; i++) {
        const struct stream_pending *record = id_cursor_record(at);
        struct pending pending = {.id = record->id};
        if (of_group) {
            pending.delivered_ms = record->delivered_ms;
            pending.delivered_wall_ms = wall_ms_of(output, record->delivered_ms);
            pending.deliveries = record->deliveries;
        }
        buffer_append(batch, &pending, of_group ? sizeof(pending) : sizeof(pending.id));
        id_cursor_next(&at);
    }
    rdb_put_part(output, of_group ? group_pending_part : consumer_pending_part, buffer_bytes(batch),
                 &(uint64_t){0});
    walk->place = at.leaf;
    walk->index = at.index;
    return at.leaf == NULL;
}

/* What comes behind the groups and consumers that are done; true: nothing. */
static bool go_on_behind_consumer(const struct stream_groups *groups, struct rdb_walk *walk) {
    walk->at = CONSUMER;
    if (walk->consumer < groups->at[walk->group]->consumer_count) return false;
    walk->at = GROUP;
    walk->consumer = 0;
    return ++walk->group == groups->count;
}

static bool write_groups(struct rdb_output *output, const struct stream_groups *groups,
                         struct rdb_walk *walk) {
    const struct stream_group *group = groups->at[walk->group];
    switch ((enum part)walk->at) {
    case GROUP:
        put_group(output, group);
        walk->at = PENDING;
        return false;
    case PENDING:
        if (put_pending(output, &group->pending, true, walk)) walk->at = CONSUMERS;
        return false;
    case CONSUMERS:
        put_count(output, group->consumer_count);
        return go_on_behind_consumer(groups, walk);
    case CONSUMER:
        put_consumer(output, group->consumers[walk->consumer]);
        walk->at = CONSUMER_PENDING;
        return false;
    default:
        break;
    }
    const struct stream_consumer *consumer = group->consumers[walk->consumer];
    if (!put_pending(output, &consumer->pending, false, walk)) return false;
    walk->consumer += 1;
    return go_on_behind_consumer(groups, walk);
}

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct stream *stream = value;
    if (walk->at > END_OF_BLOCKS) return write_groups(output, stream->groups, walk);
    if (walk->at == BEGINNING) {
        put_count(output, stream->blocks.size);
        walk->at = stream->blocks.size > 0 ? BLOCKS : END_OF_BLOCKS;
        return false;
    }
    if (walk->at == END_OF_BLOCKS) {
        put_end_of_blocks(output, stream);
        walk->at = GROUP;
        return stream->groups == NULL;
    }
    struct id_cursor at = {walk->place, (uint32_t)walk->index, stream->blocks.record_size};
    if (walk->place == NULL) at = id_tree_first(&stream->blocks);
    put_block(output, ((const struct block_record *)id_cursor_record(at))->block);
    id_cursor_next(&at);
    walk->place = at.leaf;
    walk->index = at.index;
    if (at.leaf == NULL) walk->at = END_OF_BLOCKS;
    return false;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* loader->left: blocks, then groups; entries that are pending; consumers.
 * loader->parts: the group and the consumer that are being read. */

static rdb_step read_block, read_end_of_blocks, read_group, read_consumer;

static void *create(const struct rdb_loader *loader, uint64_t count) {
    (void)loader;
    (void)count;
    return stream_create();
}

static struct stream_id decode_id(const char *at) {
    return (struct stream_id){__builtin_bswap64(load_u64(at)), __builtin_bswap64(load_u64(at + 8))};
}

static int64_t log_ms_of(const struct rdb_loader *loader, uint64_t wall_ms) {
    return (int64_t)(wall_ms - (uint64_t)loader->storages->offset_ms);
}

static bool look_id(struct rdb_look *look, struct stream_id *id) {
    bool good = rdb_look_length(look, &id->ms);
    return rdb_look_length(look, &id->sequence) && good;
}

static enum rdb_progress no_length(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, "a length has no known form");
}

static enum rdb_progress read_listpack(struct rdb_loader *loader) {
    struct stream *stream = loader->value;
    struct bytes listpack;
    enum rdb_progress progress = rdb_read_string(loader->input, &listpack);
    if (progress != RDB_GO_ON) return progress;
    struct stream_id first = decode_id(loader->name.data);
    const struct block_record *last = id_cursor_record(id_tree_last(&stream->blocks));
    if (last != NULL && stream_id_compare(stream_block_top(last->block), first) >= 0)
        return rdb_malformed(loader->input, "the blocks of a stream are not in order");
    const char *complaint;
    struct stream_block *block = stream_block_load(first, listpack, &complaint);
    if (complaint != NULL) return rdb_malformed(loader->input, complaint);
    if (block != NULL) stream_add_block(stream, first, block);
    loader->left[0]--;
    loader->step = read_block;
    return RDB_GO_ON;
}

static enum rdb_progress read_block(struct rdb_loader *loader) {
    struct bytes first;
    if (loader->left[0] == 0) {
        loader->step = read_end_of_blocks;
        return RDB_GO_ON;
    }
    enum rdb_progress progress = rdb_read_string(loader->input, &first);
    if (progress != RDB_GO_ON) return progress;
    if (first.size != ID_SIZE)
        return rdb_malformed(loader->input, "a stream's block does not begin with an ID");
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, first);
    loader->step = read_listpack;
    return RDB_GO_ON;
}

static enum rdb_progress read_end_of_blocks(struct rdb_loader *loader) {
    struct stream *stream = loader->value;
    struct stream_id first;
    struct rdb_look look = rdb_look_ahead(loader->input);
    uint64_t length;
    bool good = rdb_look_length(&look, &length);
    good = look_id(&look, &stream->last) && good;
    stream->entries_added = stream->length;
    if (loader->form->type != RDB_STREAM) {
        good = look_id(&look, &first) && good;
        good = look_id(&look, &stream->max_deleted) && good;
        good = rdb_look_length(&look, &stream->entries_added) && good;
    }
    good = rdb_look_length(&look, &loader->left[0]) && good;
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return no_length(loader);
    rdb_take(loader->input, &look);
    const struct block_record *last = id_cursor_record(id_tree_last(&stream->blocks));
    if (length != stream->length ||
        (last != NULL && stream_id_compare(stream_block_top(last->block), stream->last) > 0))
        return rdb_malformed(loader->input, "a stream has other entries than it says");
    loader->step = read_group;
    return RDB_GO_ON;
}

static enum rdb_progress read_group_pending(struct rdb_loader *loader) {
    if (loader->left[1] == 0) {
        enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[2]);
        if (progress == RDB_GO_ON) loader->step = read_consumer;
        return progress;
    }
    struct rdb_look look = rdb_look_ahead(loader->input);
    struct stream_id id = {__builtin_bswap64(rdb_look_fixed(&look, 8)), 0};
    id.sequence = __builtin_bswap64(rdb_look_fixed(&look, 8));
    uint64_t wall_ms = rdb_look_fixed(&look, 8), deliveries;
    bool good = rdb_look_length(&look, &deliveries);
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return no_length(loader);
    rdb_take(loader->input, &look);
    struct stream_pending *pending = stream_pending_load(loader->parts[0], id);
    if (pending == NULL) return rdb_malformed(loader->input, "an entry is pending twice");
    pending->delivered_ms = log_ms_of(loader, wall_ms);
    pending->deliveries = deliveries > UINT32_MAX ? UINT32_MAX : (uint32_t)deliveries;
    loader->left[1]--;
    return RDB_GO_ON;
}

static enum rdb_progress read_group_numbers(struct rdb_loader *loader) {
    struct stream *stream = loader->value;
    struct stream_id last;
    struct rdb_look look = rdb_look_ahead(loader->input);
    uint64_t entries_read = 0;
    bool has_read = loader->form->type != RDB_STREAM, good = look_id(&look, &last);
    if (has_read) good = rdb_look_length(&look, &entries_read) && good;
    good = rdb_look_length(&look, &loader->left[1]) && good;
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return no_length(loader);
    rdb_take(loader->input, &look);
    struct bytes name = buffer_bytes(&loader->name);
    if (stream_group_find(stream->groups, name) != NULL)
        return rdb_malformed(loader->input, "a group of a stream comes twice");
    if (!has_read) entries_read = (uint64_t)stream_entries_until(stream, last);
    loader->parts[0] = stream_group_create(&stream->groups, name, last, (int64_t)entries_read);
    loader->step = read_group_pending;
    return RDB_GO_ON;
}

static enum rdb_progress read_name(struct rdb_loader *loader, rdb_step *next) {
    struct bytes name;
    enum rdb_progress progress = rdb_read_element(loader, &name);
    if (progress != RDB_GO_ON) return progress;
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, name);
    loader->step = next;
    return RDB_GO_ON;
}

static enum rdb_progress read_group(struct rdb_loader *loader) {
    if (loader->left[0] == 0) return RDB_DONE;
    loader->left[0]--;
    enum rdb_progress progress = read_name(loader, read_group_numbers);
    if (progress != RDB_GO_ON) loader->left[0]++;
    return progress;
}

static enum rdb_progress read_consumer_pending(struct rdb_loader *loader) {
    if (loader->left[1] == 0) {
        loader->step = read_consumer;
        return RDB_GO_ON;
    }
    struct rdb_look look = rdb_look_ahead(loader->input);
    struct stream_id id = {__builtin_bswap64(rdb_look_fixed(&look, 8)), 0};
    id.sequence = __builtin_bswap64(rdb_look_fixed(&look, 8));
    if (look.short_of) return RDB_NEED_MORE;
    rdb_take(loader->input, &look);
    if (!stream_pending_assign(loader->parts[0], loader->parts[1], id))
        return rdb_malformed(loader->input, "a consumer has what is not pending, or another's");
    loader->left[1]--;
    return RDB_GO_ON;
}

static enum rdb_progress read_consumer_numbers(struct rdb_loader *loader) {
    struct rdb_look look = rdb_look_ahead(loader->input);
    uint64_t seen_ms = rdb_look_fixed(&look, 8);
    if (loader->form->type == RDB_STREAM_3)
        (void)rdb_look_fixed(&look, 8); /* when it last got something */
    bool good = rdb_look_length(&look, &loader->left[1]);
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return no_length(loader);
    rdb_take(loader->input, &look);
    struct bytes name = buffer_bytes(&loader->name);
    if (stream_consumer_find(loader->parts[0], name) != NULL)
        return rdb_malformed(loader->input, "a consumer comes twice");
    loader->parts[1] = stream_consumer_create(loader->parts[0], name, log_ms_of(loader, seen_ms));
    loader->step = read_consumer_pending;
    return RDB_GO_ON;
}

static enum rdb_progress read_consumer(struct rdb_loader *loader) {
    if (loader->left[2] == 0) {
        if (!stream_group_is_assigned(loader->parts[0]))
            return rdb_malformed(loader->input, "an entry is pending for no consumer");
        loader->step = read_group;
        return RDB_GO_ON;
    }
    loader->left[2]--;
    enum rdb_progress progress = read_name(loader, read_consumer_numbers);
    if (progress != RDB_GO_ON) loader->left[2]++;
    return progress;
}

/* --- the row ---------------------------------------------------------------------------------- */

static const struct rdb_form forms[] = {
    {RDB_STREAM_2, .is_ours = true, .element = read_block},
    {RDB_STREAM, .element = read_block},
    {RDB_STREAM_3, .element = read_block},
};

const struct rdb_codec stream_codec = {
    .type = ITEM_STREAM,
    .form_of = form_of,
    .write = write,
    .write_block = put_block,
    .behind_blocks = END_OF_BLOCKS,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
};
