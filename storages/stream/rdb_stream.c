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
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/stream/rdb_stream_extras.h"
#include "storages/stream/rdb_stream_groups.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_groups.h"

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
enum { BEGINNING, BLOCKS };

static bool long_block_step(struct rdb_output *output, struct bytes block, void *saver) {
    output->scratch.size = 0;
    bool is_last = stream_block_save((const void *)block.data, saver, &output->scratch, RDB_PIECE);
    rdb_put_text(output, buffer_bytes(&output->scratch));
    return is_last;
}

static void put_block(struct rdb_output *output, const void *value) {
    const struct stream_block *block = value;
    char first[STREAM_RAW_ID_SIZE];
    stream_encode_id(first, stream_block_first(block));
    rdb_put_blob(output, bytes_of(first, sizeof(first)));
    rdb_mix(output, stream_block_digest(block));
    if (stream_block_listpack_size(block) > RDB_LONG) {
        rdb_begin_blob(output, stream_block_listpack_size(block));
        rdb_lend(output, long_block_step, stream_block_bytes(block),
                 sizeof(struct stream_block_saver));
        return;
    }
    output->scratch.size = 0;
    (void)stream_block_save(block, &(struct stream_block_saver){0}, &output->scratch, SIZE_MAX);
    rdb_put_blob(output, buffer_bytes(&output->scratch));
}

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct stream *stream = value;
    if (walk->at >= STREAM_END_OF_BLOCKS) return stream_write_rest(output, stream, walk);
    if (walk->at == BEGINNING) {
        rdb_put_length(output, stream->blocks.size);
        rdb_mix(output, stream->blocks.size);
        walk->at = stream->blocks.size > 0 ? BLOCKS : STREAM_END_OF_BLOCKS;
        return false;
    }
    struct id_cursor at = {walk->place, (uint32_t)walk->index, stream->blocks.record_size};
    if (walk->place == NULL) at = id_tree_first(&stream->blocks);
    put_block(output, ((const struct block_record *)id_cursor_record(at))->block);
    id_cursor_next(&at);
    walk->place = at.leaf;
    walk->index = at.index;
    if (at.leaf == NULL) walk->at = STREAM_END_OF_BLOCKS;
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
    enum rdb_progress progress = rdb_read_string_with(loader->input, STREAM_BLOCK_SPARE, &listpack);
    if (progress != RDB_GO_ON) return progress;
    struct stream_id first = decode_id(loader->name.data);
    const struct block_record *last = id_cursor_record(id_tree_last(&stream->blocks));
    if (last != NULL && stream_id_compare(stream_block_top(last->block), first) >= 0)
        return rdb_malformed(loader->input, "the blocks of a stream are not in order");
    const char *complaint;
    char *own = rdb_take_long(loader->input->owner);
    struct stream_block *block = own == NULL
                                     ? stream_block_load(first, listpack, &complaint)
                                     : stream_block_adopt(first, own, listpack.size, &complaint);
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
    if (first.size != STREAM_RAW_ID_SIZE)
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

/* Whether the file is known to be large enough for so many groups or consumers. */
static bool may_reserve(const struct rdb_loader *loader, uint64_t count) {
    enum { RECORD_BYTES_MIN = 5 };
    return count > 0 && count <= loader->input->file_size / RECORD_BYTES_MIN;
}

static enum rdb_progress read_group_pending(struct rdb_loader *loader) {
    if (loader->left[1] == 0) {
        enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[2]);
        if (progress != RDB_GO_ON) return progress;
        if (may_reserve(loader, loader->left[2]))
            stream_consumers_reserve(loader->parts[0], loader->left[2]);
        loader->step = read_consumer;
        return RDB_GO_ON;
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

/* Servers write names in order. One that is out of order moves up to `count` others. */
static enum rdb_progress charge_insertion(struct rdb_loader *loader, bool is_last, uint32_t count) {
    if (is_last || rdb_loader_try_work(loader, cost_of_bytes(count * sizeof(uint64_t))))
        return RDB_GO_ON;
    return rdb_malformed(loader->input, "too many names are out of order");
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
    if (stream->groups->count == 1 && may_reserve(loader, loader->left[0]))
        stream_groups_reserve(&stream->groups, 1 + loader->left[0]);
    loader->step = read_group_pending;
    uint32_t count = stream->groups->count;
    return charge_insertion(loader, stream->groups->at[count - 1] == loader->parts[0], count);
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
    if (input->end - input->at < STREAM_RAW_ID_SIZE) return false;
    *id = decode_id(input->at);
    input->at += STREAM_RAW_ID_SIZE;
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
    const struct stream_group *group = loader->parts[0];
    uint32_t count = group->consumer_count;
    return charge_insertion(loader, group->consumers[count - 1] == consumer, count);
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
    .view_sections = stream_view_rest,
    .downgrade = downgrade,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
};
