/* rdb_stream.c: streams in RDB files: the blocks, each with its first ID and a listpack; what the
 * stream remembers of entries that are gone; the groups. Of a group first all that is pending, then
 * for each consumer the IDs of what it has of that.
 *
 * RDB_STREAM of Redis 5 and 6 does not tell the first ID, the highest deleted one, nor how many
 * entries were ever added or read. RDB_STREAM_3 of Redis 7.2 has one more time for each consumer.
 * RDB_STREAM_4 ends with the IDMP records. In RDB_STREAM_5 each group ends with its NACKed IDs.
 *
 * Files are always written as RDB_STREAM_2, with the rest in AUX fields (rdb_stream_extras.h).
 */
#include "base/hash.h"
#include "storages/keyspace/state.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/rdb/rdb_format.h"
#include "storages/stream/rdb_stream_extras.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_groups.h"

enum { ID_SIZE = 16, PENDING_AT_ONCE = 256 };

static enum rdb_type form_of(const void *stream) {
    (void)stream;
    return RDB_STREAM_2;
}

/* The oldest type that holds the stream. Active times alone matter only to clients of Redis 8. */
static enum rdb_type payload_form_of(const struct storages *storages, const void *value) {
    const struct stream *stream = value;
    if (stream_groups_have_nacked(stream->groups)) return RDB_STREAM_5;
    if (stream->idmp != NULL) return RDB_STREAM_4;
    if (storages_replies_as_redis_8(storages) && stream_groups_have_active_times(stream->groups))
        return RDB_STREAM_3;
    return RDB_STREAM_2;
}

/* Other servers skip the AUX fields that hold IDMP records and NACKed IDs. */
static bool downgrade(struct rdb_downgrade *conversion, const void *stream) {
    enum rdb_type exact_type = payload_form_of(conversion->storages, stream);
    conversion->reduced_values += exact_type == RDB_STREAM_4 || exact_type == RDB_STREAM_5;
    return false;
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

/* The IDs alone: stream_put_extras() adds them to the digest. */
static void put_nacked_ids(struct rdb_output *output, const struct stream_group *group) {
    output->scratch.size = 0;
    for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_nacked *nacked = id_cursor_record(at);
        encode_id(buffer_reserve(&output->scratch, ID_SIZE), nacked->id);
        output->scratch.size += ID_SIZE;
    }
    if (output->scratch.size > 0) rdb_put_raw(output, output->scratch.data, output->scratch.size);
}

/* Their number. A consumer that only holds the NACKed entries follows, outside of the digest. */
static void begin_consumers(struct rdb_output *output, const struct stream_group *group,
                            uint8_t payload_type) {
    bool has_placeholder = payload_type != RDB_STREAM_5 && stream_group_needs_placeholder(group);
    rdb_put_length(output, (uint64_t)group->consumer_count + has_placeholder);
    rdb_mix(output, group->consumer_count);
    if (!has_placeholder) return;
    uint64_t seen_ms = 0;
    rdb_put_blob(output, BYTES(""));
    rdb_put_raw(output, &seen_ms, sizeof(seen_ms));
    rdb_put_length(output, group->nacked.size);
    put_nacked_ids(output, group);
}

static void put_consumer(struct rdb_output *output, const struct stream_group *group,
                         const struct stream_consumer *consumer, uint8_t payload_type) {
    rdb_put_element(output, stream_consumer_name(consumer));
    put_moment(output, consumer->seen_ms, stream_file_ms(output, consumer->seen_ms));
    if (payload_type >= RDB_STREAM_3) {
        bool never = consumer->active_ms == stream_never_active;
        uint64_t active_ms = never ? UINT64_MAX : stream_file_ms(output, consumer->active_ms);
        rdb_put_raw(output, &active_ms, sizeof(active_ms));
    }
    bool holds_nacked = consumer->name_size == 0 && payload_type != RDB_STREAM_5;
    rdb_put_length(output, consumer->pending.size + (holds_nacked ? group->nacked.size : 0));
    rdb_mix(output, consumer->pending.size);
    if (holds_nacked) put_nacked_ids(output, group);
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
        if (of_group) pending.deliveries = (uint64_t)record->deliveries;
        if (of_group && !stream_pending_is_nacked(record)) {
            pending.delivered_ms = record->delivered_ms;
            pending.delivered_wall_ms = stream_file_ms(output, record->delivered_ms);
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
static bool go_on_behind_consumer(struct rdb_output *output, const struct stream_groups *groups,
                                  struct rdb_walk *walk) {
    const struct stream_group *group = groups->at[walk->group];
    walk->at = CONSUMER;
    if (walk->consumer < group->consumer_count) return false;
    if (walk->payload_type == RDB_STREAM_5) {
        rdb_put_length(output, group->nacked.size);
        put_nacked_ids(output, group);
    }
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
        begin_consumers(output, group, walk->payload_type);
        return go_on_behind_consumer(output, groups, walk);
    case CONSUMER:
        put_consumer(output, group, group->consumers[walk->consumer], walk->payload_type);
        walk->at = CONSUMER_PENDING;
        return false;
    default:
        break;
    }
    const struct stream_consumer *consumer = group->consumers[walk->consumer];
    if (!put_pending(output, &consumer->pending, false, walk)) return false;
    walk->consumer += 1;
    return go_on_behind_consumer(output, groups, walk);
}

static bool put_end(struct rdb_output *output, const struct stream *stream, uint8_t payload_type) {
    if (payload_type >= RDB_STREAM_4) stream_put_idmp_section(output, stream->idmp);
    if (!output->is_payload) stream_put_extras(output, stream);
    return true;
}

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct stream *stream = value;
    if (walk->at > END_OF_BLOCKS)
        return write_groups(output, stream->groups, walk) &&
               put_end(output, stream, walk->payload_type);
    if (walk->at == BEGINNING) {
        put_count(output, stream->blocks.size);
        walk->at = stream->blocks.size > 0 ? BLOCKS : END_OF_BLOCKS;
        return false;
    }
    if (walk->at == END_OF_BLOCKS) {
        put_end_of_blocks(output, stream);
        walk->at = GROUP;
        return stream->groups == NULL && put_end(output, stream, walk->payload_type);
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
    (void)count;
    struct stream *stream = stream_create();
    if (!loader->literal) idmp_apply_settings(loader->storages, stream);
    return stream;
}

/* Whether to keep active times and large delivery counts, which only the replies of Redis 8 show.
 * Under redis-compatibility 7.0, RESTORE drops them as it did at level 8. An import of the newest
 * formats keeps them, because it selects the setting only afterwards. */
static bool keeps_redis_8_state(const struct rdb_loader *loader) {
    bool is_file = !loader->input->is_limited;
    return loader->literal || storages_replies_as_redis_8(loader->storages) ||
           (is_file && loader->source.version > RDB_VERSION_FIELD_EXPIRY);
}

static struct stream_id decode_id(const char *at) {
    return (struct stream_id){__builtin_bswap64(load_u64(at)), __builtin_bswap64(load_u64(at + 8))};
}

static bool look_id(struct rdb_look *look, struct stream_id *id) {
    bool good = rdb_look_length(look, &id->ms);
    return rdb_look_length(look, &id->sequence) && good;
}

static enum rdb_progress no_length(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, "unknown length encoding");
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
        return rdb_malformed(loader->input, "a stream's entries do not match its metadata");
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
    pending->delivered_ms = stream_loaded_ms(loader, wall_ms);
    /* XNACK FATAL sets INT64_MAX under either setting. */
    bool is_fatal = deliveries == INT64_MAX && loader->source.level >= LEVEL_OF_REDIS_8;
    uint64_t most = is_fatal || keeps_redis_8_state(loader) ? INT64_MAX : UINT32_MAX;
    pending->deliveries = (int64_t)(deliveries > most ? most : deliveries);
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
        return rdb_malformed(loader->input, "duplicate consumer group");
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
    if (loader->left[0] == 0) {
        loader->parts[0] = loader->parts[1] = NULL;
        loader->step = stream_read_idmp_section;
        return loader->form->type >= RDB_STREAM_4 ? RDB_GO_ON : RDB_DONE;
    }
    loader->left[0]--;
    enum rdb_progress progress = read_name(loader, read_group_numbers);
    if (progress != RDB_GO_ON) loader->left[0]++;
    return progress;
}

/* False if it is not all there yet. */
static bool take_raw_id(struct rdb_loader *loader, struct stream_id *id) {
    struct rdb_input *input = loader->input;
    if (input->end - input->at < ID_SIZE) return false;
    *id = decode_id(input->at);
    input->at += ID_SIZE;
    return true;
}

static enum rdb_progress read_consumer_pending(struct rdb_loader *loader) {
    if (loader->left[1] == 0) {
        loader->step = read_consumer;
        return RDB_GO_ON;
    }
    struct stream_id id;
    if (!take_raw_id(loader, &id)) return RDB_NEED_MORE;
    if (!stream_pending_assign(loader->parts[0], loader->parts[1], id))
        return rdb_malformed(loader->input,
                             "a consumer's entry is not pending, or belongs to another consumer");
    loader->left[1]--;
    return RDB_GO_ON;
}

static enum rdb_progress read_consumer_numbers(struct rdb_loader *loader) {
    struct rdb_look look = rdb_look_ahead(loader->input);
    bool has_active = loader->form->type >= RDB_STREAM_3;
    uint64_t seen_ms = rdb_look_fixed(&look, 8);
    uint64_t active_ms = has_active ? rdb_look_fixed(&look, 8) : 0;
    bool good = rdb_look_length(&look, &loader->left[1]);
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return no_length(loader);
    rdb_take(loader->input, &look);
    struct bytes name = buffer_bytes(&loader->name);
    if (stream_consumer_find(loader->parts[0], name) != NULL)
        return rdb_malformed(loader->input, "duplicate consumer");
    struct stream_consumer *consumer =
        stream_consumer_create(loader->parts[0], name, stream_loaded_ms(loader, seen_ms));
    if (has_active && keeps_redis_8_state(loader))
        consumer->active_ms =
            active_ms == UINT64_MAX ? stream_never_active : stream_loaded_ms(loader, active_ms);
    loader->parts[1] = consumer;
    loader->step = read_consumer_pending;
    return RDB_GO_ON;
}

static enum rdb_progress end_group(struct rdb_loader *loader) {
    if (!stream_group_is_assigned(loader->parts[0]))
        return rdb_malformed(loader->input, "an entry is pending for no consumer");
    loader->step = read_group;
    return RDB_GO_ON;
}

static enum rdb_progress read_nacked(struct rdb_loader *loader) {
    struct stream_id id;
    if (loader->left[1] == 0) return end_group(loader);
    if (!take_raw_id(loader, &id)) return RDB_NEED_MORE;
    if (!stream_pending_assign_nacked(loader->parts[0], id))
        return rdb_malformed(loader->input, "a NACKed entry is not pending, or has a consumer");
    loader->left[1]--;
    return RDB_GO_ON;
}

static enum rdb_progress end_consumers(struct rdb_loader *loader) {
    if (loader->form->type != RDB_STREAM_5) return end_group(loader);
    enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[1]);
    if (progress == RDB_GO_ON) loader->step = read_nacked;
    return progress;
}

static enum rdb_progress read_consumer(struct rdb_loader *loader) {
    if (loader->left[2] == 0) return end_consumers(loader);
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
    {RDB_STREAM_4, .element = read_block, .level = LEVEL_OF_REDIS_8},
    {RDB_STREAM_5, .element = read_block, .level = LEVEL_OF_REDIS_8},
};

const struct rdb_codec stream_codec = {
    .type = ITEM_STREAM,
    .form_of = form_of,
    .payload_form_of = payload_form_of,
    .read_extra = stream_read_extra,
    .write = write,
    .write_block = put_block,
    .behind_blocks = END_OF_BLOCKS,
    .downgrade = downgrade,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
};
