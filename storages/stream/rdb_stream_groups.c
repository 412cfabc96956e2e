/* rdb_stream_groups.c: see rdb_stream_groups.h and stream_view.h.
 *
 * This state is written in *parts* of about a kilobyte. They are visited twice: for the stream's
 * RDB type, and then for its extras. A view numbers them when it opens, and needs no list of them:
 * it only points to the first one that still has a place, and moves on when that one is touched. */
#include "storages/stream/rdb_stream_groups.h"

#include "base/memory.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/stream/idmp.h"
#include "storages/stream/rdb_stream_extras.h"
#include "storages/stream/stream_groups.h"
#include "storages/stream/stream_view.h"

/* --- parts ------------------------------------------------------------------------------------ */

/* In the order of the file. */
enum kind {
    METADATA = STREAM_END_OF_BLOCKS,
    GROUP,
    PENDING, /* a leaf */
    CONSUMER_COUNT,
    NACKED, /* a leaf */
    NACKED_END,
    CONSUMER,
    ASSIGNED, /* a leaf of the consumer's pending entries */
    GROUP_END,
    IDMP_CONFIG,
    PRODUCER,
    END,
};

struct part {
    enum kind kind;
    uint32_t group_index;
    struct stream_group *group;
    struct stream_consumer *consumer;
    const void *object; /* the leaf or the producer */
};

static const struct id_tree *tree_of(const struct part *part) {
    if (part->kind == ASSIGNED) return &part->consumer->pending;
    return part->kind == PENDING ? &part->group->pending : &part->group->nacked;
}

static struct id_cursor leaf_of(const struct part *part) {
    return (struct id_cursor){part->object, 0, tree_of(part)->record_size};
}

/* Goes to the first or next leaf of this kind; false if there is none. */
static bool go_to_leaf(struct part *part, enum kind kind) {
    bool is_first = part->kind != kind;
    part->kind = kind;
    part->object = (is_first ? id_tree_first(tree_of(part)) : id_leaf_next(leaf_of(part))).leaf;
    return part->object != NULL;
}

static void go_to_group(struct part *part, struct stream_group *group) {
    part->group = group;
    part->kind = group == NULL ? IDMP_CONFIG : GROUP;
}

static void go_to_consumer(struct part *part, struct stream_consumer *consumer) {
    part->consumer = consumer;
    part->kind = consumer == NULL ? GROUP_END : CONSUMER;
}

static void go_to_producer(struct part *part, const struct idmp_producer *producer) {
    part->object = producer;
    part->kind = producer == NULL ? END : PRODUCER;
}

static void advance(const struct stream *stream, struct part *part) {
    const struct stream_group *group = part->group;
    switch (part->kind) {
    case METADATA:
        go_to_group(part, stream->groups == NULL ? NULL : stream->groups->at[0]);
        break;
    case GROUP:
    case PENDING:
        if (!go_to_leaf(part, PENDING)) part->kind = CONSUMER_COUNT;
        break;
    case CONSUMER_COUNT:
    case NACKED:
        if (!go_to_leaf(part, NACKED)) part->kind = NACKED_END;
        break;
    case NACKED_END:
        CHECK(group != NULL);
        go_to_consumer(part, group->consumer_count == 0 ? NULL : group->consumers[0]);
        break;
    case CONSUMER:
    case ASSIGNED:
        if (!go_to_leaf(part, ASSIGNED))
            go_to_consumer(part, stream_consumer_after(group, part->consumer));
        break;
    case GROUP_END:
        part->group_index++;
        go_to_group(part, stream_group_after(group));
        break;
    case IDMP_CONFIG:
        go_to_producer(part, stream->idmp == NULL ? NULL : stream->idmp->first);
        break;
    case PRODUCER:
        CHECK(part->object != NULL);
        go_to_producer(part, ((const struct idmp_producer *)part->object)->next);
        break;
    case END:
        break;
    }
}

/* --- the stream's RDB type -------------------------------------------------------------------- */

static void mix_id(struct rdb_output *output, struct stream_id id) {
    rdb_mix(output, id.ms);
    rdb_mix(output, id.sequence);
}

static void put_id(struct rdb_output *output, struct stream_id id) {
    rdb_put_length(output, id.ms);
    rdb_put_length(output, id.sequence);
    mix_id(output, id);
}

void stream_encode_id(char at[static STREAM_RAW_ID_SIZE], struct stream_id id) {
    store_u64(at, __builtin_bswap64(id.ms));
    store_u64(at + 8, __builtin_bswap64(id.sequence));
}

static void put_raw_id(struct rdb_output *output, struct stream_id id) {
    char text[STREAM_RAW_ID_SIZE];
    stream_encode_id(text, id);
    rdb_put_raw(output, text, sizeof(text));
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

static void put_metadata(struct rdb_output *output, const struct stream *stream) {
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

/* The entries of a leaf are recorded together. Who puts them out later does not know wall time. */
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
        mix_id(output, pending.id);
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
        mix_id(output, id);
    }
    return true;
}

static void put_pending(struct rdb_output *output, struct id_cursor leaf, bool of_group) {
    struct buffer *batch = &output->scratch;
    batch->size = 0;
    for (struct id_cursor at = leaf; at.leaf == leaf.leaf; id_cursor_next(&at)) {
        const struct stream_pending *record = id_cursor_record(at);
        struct pending pending = {.id = record->id};
        if (of_group) pending.deliveries = (uint64_t)record->deliveries;
        if (of_group && !stream_pending_is_nacked(record)) {
            pending.delivered_ms = record->delivered_ms;
            pending.delivered_wall_ms = stream_file_ms(output, record->delivered_ms);
        }
        buffer_append(batch, &pending, of_group ? sizeof(pending) : sizeof(pending.id));
    }
    rdb_put_part(output, of_group ? group_pending_part : consumer_pending_part, buffer_bytes(batch),
                 &(uint64_t){0});
}

/* The IDs alone: they enter the digest with the extras. */
static void put_nacked_ids(struct rdb_output *output, struct id_cursor leaf) {
    for (struct id_cursor at = leaf; at.leaf == leaf.leaf; id_cursor_next(&at))
        put_raw_id(output, ((const struct stream_nacked *)id_cursor_record(at))->id);
}

static void put_consumer(struct rdb_output *output, const struct stream_consumer *consumer,
                         uint64_t nacked, uint8_t payload_type) {
    rdb_put_element(output, stream_consumer_name(consumer));
    put_moment(output, consumer->seen_ms, stream_file_ms(output, consumer->seen_ms));
    if (payload_type >= RDB_STREAM_3) {
        bool never = consumer->active_ms == stream_never_active;
        uint64_t active_ms = never ? UINT64_MAX : stream_file_ms(output, consumer->active_ms);
        rdb_put_raw(output, &active_ms, sizeof(active_ms));
    }
    rdb_put_length(output, consumer->pending.size + nacked);
    rdb_mix(output, consumer->pending.size);
}

/* The NACKed IDs follow, so this includes the head of the consumer that holds them: the one with
 * the empty name, or a placeholder outside of the digest. RDB_STREAM_5 has them at the end. */
static void put_consumer_count(struct rdb_output *output, const struct stream_group *group,
                               uint8_t payload_type) {
    bool has_placeholder = payload_type != RDB_STREAM_5 && stream_group_needs_placeholder(group);
    rdb_put_length(output, (uint64_t)group->consumer_count + has_placeholder);
    rdb_mix(output, group->consumer_count);
    if (has_placeholder) {
        uint64_t seen_ms = 0;
        rdb_put_blob(output, BYTES(""));
        rdb_put_raw(output, &seen_ms, sizeof(seen_ms));
        rdb_put_length(output, group->nacked.size);
    } else if (group->consumer_count > 0 && group->consumers[0]->name_size == 0) {
        put_consumer(output, group->consumers[0],
                     payload_type == RDB_STREAM_5 ? 0 : group->nacked.size, payload_type);
    }
}

static void put_all_nacked_ids(struct rdb_output *output, const struct stream_group *group) {
    rdb_put_length(output, group->nacked.size);
    for (struct id_cursor at = id_tree_first(&group->nacked); at.leaf != NULL;
         at = id_leaf_next(at))
        put_nacked_ids(output, at);
}

static void put_part(struct rdb_output *output, const struct stream *stream,
                     const struct part *part, uint8_t payload_type) {
    enum kind kind = part->kind;
    if (kind == METADATA)
        put_metadata(output, stream);
    else if (kind == GROUP)
        put_group(output, part->group);
    else if (kind == PENDING || kind == ASSIGNED)
        put_pending(output, leaf_of(part), kind == PENDING);
    else if (kind == CONSUMER_COUNT)
        put_consumer_count(output, part->group, payload_type);
    else if (kind == NACKED && payload_type != RDB_STREAM_5)
        put_nacked_ids(output, leaf_of(part));
    else if (kind == CONSUMER && part->consumer->name_size > 0)
        put_consumer(output, part->consumer, 0, payload_type);
    else if (kind == GROUP_END && payload_type == RDB_STREAM_5)
        put_all_nacked_ids(output, part->group);
    else if (kind == IDMP_CONFIG && payload_type >= RDB_STREAM_4)
        stream_put_idmp_section(output, stream->idmp);
}

static void put_extras(struct rdb_output *output, const struct stream *stream,
                       const struct part *part) {
    enum kind kind = part->kind;
    if (kind == METADATA)
        stream_begin_extras(output);
    else if (kind == NACKED)
        stream_put_nacked(output, part->group_index, leaf_of(part));
    else if (kind == CONSUMER)
        stream_put_active_time(output, part->group_index, part->consumer);
    else if (kind == NACKED_END && stream_group_needs_placeholder(part->group))
        stream_put_placeholder(output, part->group_index);
    else if (kind == IDMP_CONFIG && stream->idmp != NULL)
        stream_put_idmp_config(output, stream->idmp);
    else if (kind == PRODUCER)
        stream_put_producer(output, part->object);
    else if (kind == END)
        stream_end_extras(output, stream);
}

/* walk->index is 1 in the pass for the extras. */
bool stream_write_rest(struct rdb_output *output, const struct stream *stream,
                       struct rdb_walk *walk) {
    struct part part = {(enum kind)walk->at, walk->group, (void *)(uintptr_t)walk->owners[0],
                        (void *)(uintptr_t)walk->owners[1], walk->place};
    if (walk->index == 1) {
        put_extras(output, stream, &part);
        if (part.kind == END) return true;
    } else {
        put_part(output, stream, &part, walk->payload_type);
    }
    if (walk->index == 0 && part.kind == IDMP_CONFIG) {
        if (output->is_payload || !stream_has_extras(stream)) return true;
        *walk = (struct rdb_walk){.at = METADATA, .index = 1};
        return false;
    }
    advance(stream, &part);
    walk->at = part.kind;
    walk->group = part.group_index;
    walk->owners[0] = part.group;
    walk->owners[1] = part.consumer;
    walk->place = part.object;
    return false;
}

/* --- the view --------------------------------------------------------------------------------- */

/* A part's section is its place, and that of its extras is `count` more. */
struct stream_view {
    struct rdb_section_view view; /* first */
    struct rdb_sections *sections;
    struct stream *stream;
    uint32_t count;
    bool has_extras;
    struct part next; /* the first that has a place, or END */
};

/* NULL for the parts that a view puts out when it opens, or that are empty in a file. */
static uint32_t *place_of(const struct part *part) {
    switch (part->kind) {
    case GROUP:
        return &part->group->places[0];
    case CONSUMER_COUNT:
        return &part->group->places[1];
    case NACKED_END:
        return &part->group->places[2];
    case PENDING:
    case NACKED:
    case ASSIGNED:
        return id_leaf_place(leaf_of(part));
    case CONSUMER:
        return &part->consumer->place;
    case PRODUCER:
        return &((struct idmp_producer *)(uintptr_t)part->object)->place;
    default:
        return NULL;
    }
}

static void put_sections(const struct stream_view *view, const struct part *part, uint32_t place) {
    struct rdb_sections *sections = view->sections;
    sections->begin(sections, place);
    put_part(sections->output, view->stream, part, 0);
    sections->end(sections);
    if (!view->has_extras) return;
    sections->begin(sections, view->count + place);
    put_extras(sections->output, view->stream, part);
    sections->end(sections);
}

static void find_next(struct stream_view *view) {
    while (view->next.kind != END && (place_of(&view->next) == NULL || *place_of(&view->next) == 0))
        advance(view->stream, &view->next);
}

static void touch(struct stream_view *view, struct part part) {
    uint32_t *place = place_of(&part);
    CHECK(place != NULL);
    if (*place == 0) return;
    if (part.group != NULL) part.group_index = part.group->viewed_index;
    put_sections(view, &part, *place);
    *place = 0;
    find_next(view);
}

static bool view_next(struct rdb_section_view *sections, uint32_t *done) {
    struct stream_view *view = (struct stream_view *)(void *)sections;
    if (view->next.kind != END) touch(view, view->next);
    if (view->next.kind == END) return false;
    *done = *place_of(&view->next);
    return true;
}

static void attach(struct stream *stream, struct stream_view *view) {
    if (stream->groups != NULL) stream->groups->view = view;
    if (stream->idmp != NULL) stream->idmp->view = view;
}

static void view_close(struct rdb_section_view *sections) {
    attach(((struct stream_view *)(void *)sections)->stream, NULL);
    memory_release(sections);
}

struct rdb_section_view *stream_view_rest(void *stream, struct rdb_sections *sections) {
    struct stream_view *view = memory_allocate(sizeof(*view));
    *view = (struct stream_view){{view_next, view_close},
                                 sections,
                                 stream,
                                 .has_extras = stream_has_extras(stream),
                                 .next.kind = METADATA};
    uint32_t config_place = 0;
    for (struct part part = view->next; part.kind != END; advance(stream, &part), view->count++) {
        if (place_of(&part) != NULL) *place_of(&part) = view->count;
        if (part.group != NULL) part.group->viewed_index = part.group_index;
        if (part.kind == IDMP_CONFIG) config_place = view->count;
    }
    put_sections(view, &(struct part){METADATA}, 0);
    put_sections(view, &(struct part){IDMP_CONFIG}, config_place);
    put_sections(view, &(struct part){END}, view->count);
    find_next(view);
    attach(stream, view);
    return &view->view;
}

/* --- changes ---------------------------------------------------------------------------------- */

void stream_group_touch(struct stream_group *group) {
    struct stream_view *view = group->owner->view;
    if (LIKELY(view == NULL)) return;
    touch(view, (struct part){GROUP, .group = group});
    touch(view, (struct part){CONSUMER_COUNT, .group = group});
    touch(view, (struct part){NACKED_END, .group = group});
}

void stream_consumer_touch(struct stream_group *group, struct stream_consumer *consumer) {
    struct stream_view *view = group->owner->view;
    if (LIKELY(view == NULL)) return;
    stream_group_touch(group);
    touch(view, (struct part){CONSUMER, .group = group, .consumer = consumer});
}

static void touch_record(struct part part, struct stream_id id) {
    struct stream_view *view = part.group->owner->view;
    struct id_cursor leaves[3];
    stream_group_touch(part.group);
    for (uint32_t i = id_tree_affected_leaves(tree_of(&part), id, leaves); i-- > 0;) {
        part.object = leaves[i].leaf;
        touch(view, part);
    }
}

void stream_pending_touch(struct stream_group *group, struct stream_id id) {
    if (UNLIKELY(group->owner->view != NULL))
        touch_record((struct part){PENDING, .group = group}, id);
}

void stream_nacked_touch(struct stream_group *group, uint64_t nack_number) {
    if (UNLIKELY(group->owner->view != NULL))
        touch_record((struct part){NACKED, .group = group}, (struct stream_id){.ms = nack_number});
}

void stream_assignment_touch(struct stream_group *group, struct stream_consumer *consumer,
                             struct stream_id id) {
    if (LIKELY(group->owner->view == NULL)) return;
    stream_consumer_touch(group, consumer);
    touch_record((struct part){ASSIGNED, .group = group, .consumer = consumer}, id);
}

void idmp_touch(const struct idmp *idmp, struct idmp_producer *producer) {
    if (UNLIKELY(idmp->view != NULL))
        touch(idmp->view, (struct part){PRODUCER, .object = producer});
}

void stream_group_touch_all(struct stream_group *group) {
    struct stream_view *view = group->owner->view;
    if (LIKELY(view == NULL)) return;
    stream_group_touch(group);
    for (struct part part = {GROUP, .group = group}; part.kind != GROUP_END;
         advance(view->stream, &part))
        touch(view, part);
}

void stream_consumer_touch_all(struct stream_group *group, struct stream_consumer *consumer) {
    if (LIKELY(group->owner->view == NULL)) return;
    stream_consumer_touch(group, consumer);
    for (struct part part = {CONSUMER, .group = group, .consumer = consumer};
         go_to_leaf(&part, ASSIGNED);)
        touch(group->owner->view, part);
}

void idmp_touch_all(struct idmp *idmp) {
    if (LIKELY(idmp->view == NULL)) return;
    for (struct idmp_producer *at = idmp->first; at != NULL; at = at->next)
        idmp_touch(idmp, at);
    idmp->view = NULL;
}
