/* rdb_stream_extras.c: see rdb_stream_extras.h.
 *
 * An AUX field is a sequence of records. Each is a tag, four numbers of 8 bytes and a name, which
 * is its size in 8 bytes and its bytes. Groups are given by their position in the stream. */
#include "storages/stream/rdb_stream_extras.h"

#include "storages/core/keyspace/storages.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream_groups.h"

enum tag {
    TAG_ACTIVE = 'A',      /* group, wall time, whether it never was active; the consumer's name */
    TAG_NACKED = 'N',      /* group, ID; in the order of XNACK */
    TAG_PLACEHOLDER = 'E', /* group: the consumer with the empty name only held NACKed entries */
    TAG_CONFIG = 'C',      /* duration, maximum size, IDs added, duplicates */
    TAG_PRODUCER = 'P',    /* the name of the producer of the next records */
    TAG_RECORD = 'R',      /* ID, wall time; the iid */
};

enum { NUMBERS = 4, FIELD_BYTES = RDB_PIECE / 2, HEAD_SIZE = 1 + (NUMBERS + 1) * sizeof(uint64_t) };

struct record {
    enum tag tag;
    uint64_t numbers[NUMBERS];
    struct bytes name;
};

int64_t stream_loaded_ms(const struct rdb_loader *loader, uint64_t wall_ms) {
    return (int64_t)(wall_ms - (uint64_t)rdb_loader_offset_ms(loader));
}

/* --- writing AUX fields ----------------------------------------------------------------------- */

/* A snapshot records them out of order, so the fields are assembled where the file is written. */
static bool begin_part(struct rdb_output *output, struct bytes nothing, uint64_t *at) {
    (void)nothing;
    (void)at;
    output->extra.size = 0;
    return true;
}

static bool flush_part(struct rdb_output *output, struct bytes nothing, uint64_t *at) {
    if (output->extra.size > 0) rdb_put_extra(output, buffer_bytes(&output->extra));
    rdb_output_drain(output);
    return begin_part(output, nothing, at);
}

static bool record_part(struct rdb_output *output, struct bytes record, uint64_t *at) {
    buffer_append_bytes(&output->extra, record);
    return output->extra.size < FIELD_BYTES || flush_part(output, record, at);
}

static void put(struct rdb_output *output, struct record record) {
    char head[HEAD_SIZE] = {(char)record.tag};
    memcpy(head + 1, record.numbers, sizeof(record.numbers));
    store_u64(head + 1 + sizeof(record.numbers), record.name.size);
    rdb_put_two(output, record_part, bytes_of(head, sizeof(head)), record.name);
}

void stream_begin_extras(struct rdb_output *output) {
    rdb_put_part(output, begin_part, (struct bytes){0}, &(uint64_t){0});
}

void stream_put_nacked(struct rdb_output *output, uint32_t group, struct id_cursor leaf) {
    for (struct id_cursor at = leaf; at.leaf == leaf.leaf; id_cursor_next(&at)) {
        struct stream_id id = ((const struct stream_nacked *)id_cursor_record(at))->id;
        put(output, (struct record){TAG_NACKED, .numbers = {group, id.ms, id.sequence}});
    }
}

void stream_put_active_time(struct rdb_output *output, uint32_t group,
                            const struct stream_consumer *consumer) {
    if (consumer->active_ms == consumer->seen_ms) return;
    bool never = consumer->active_ms == stream_never_active;
    uint64_t wall_ms = never ? 0 : stream_file_ms(output, consumer->active_ms);
    put(output,
        (struct record){TAG_ACTIVE, {group, wall_ms, never}, stream_consumer_name(consumer)});
}

void stream_put_placeholder(struct rdb_output *output, uint32_t group) {
    put(output, (struct record){TAG_PLACEHOLDER, .numbers = {group}});
}

void stream_put_idmp_config(struct rdb_output *output, const struct idmp *idmp) {
    put(output, (struct record){TAG_CONFIG, .numbers = {(uint64_t)idmp->config.duration_s,
                                                        (uint64_t)idmp->config.max_size,
                                                        idmp->added, idmp->duplicates}});
}

void stream_put_producer(struct rdb_output *output, const struct idmp_producer *producer) {
    put(output, (struct record){TAG_PRODUCER, .name = idmp_producer_name(producer)});
    for (const struct idmp_record *at = producer->oldest; at != NULL; at = at->next) {
        uint64_t wall_ms = stream_file_ms(output, at->recorded_ms);
        put(output, (struct record){
                        TAG_RECORD, {at->id.ms, at->id.sequence, wall_ms}, idmp_record_iid(at)});
    }
}

void stream_end_extras(struct rdb_output *output, const struct stream *stream) {
    rdb_put_part(output, flush_part, (struct bytes){0}, &(uint64_t){0});
    rdb_mix(output, stream_extras_digest(stream));
}

/* --- reading IDMP records --------------------------------------------------------------------- */

/* A producer exists only with a record, so its name waits in loader->name for the first one. Then
 * loader->parts[0] is the producer. */
static void begin_producer(struct rdb_loader *loader, struct bytes name) {
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, name);
    loader->parts[0] = NULL;
}

static void add_record(struct rdb_loader *loader, struct bytes iid, struct stream_id id,
                       int64_t recorded_ms) {
    struct idmp *idmp = ((struct stream *)loader->value)->idmp;
    if (loader->parts[0] == NULL)
        loader->parts[0] = idmp_open_producer(idmp, buffer_bytes(&loader->name));
    idmp_add(idmp, loader->parts[0], iid, id, recorded_ms);
}

/* Replaces what the settings gave the stream. False if the numbers are out of range. */
static bool begin_idmp(struct rdb_loader *loader, const uint64_t numbers[static 2]) {
    struct stream *stream = loader->value;
    struct idmp_config config = {(int64_t)numbers[0], (int64_t)numbers[1]};
    uint64_t budget = UINT64_MAX;
    if (!idmp_config_is_valid(config)) return false;
    (void)idmp_destroy_some(&stream->idmp, &budget);
    stream->idmp = idmp_create(config, storages_hash_seed(loader->storages));
    return true;
}

/* --- reading AUX fields ----------------------------------------------------------------------- */

static bool take_record(struct bytes *extra, struct record *record) {
    if (extra->size < HEAD_SIZE) return false;
    record->tag = (enum tag)extra->data[0];
    memcpy(record->numbers, extra->data + 1, sizeof(record->numbers));
    uint64_t size = load_u64(extra->data + 1 + sizeof(record->numbers));
    if (size > extra->size - HEAD_SIZE || size > INT32_MAX) return false;
    record->name = bytes_slice(*extra, HEAD_SIZE, size);
    *extra = bytes_slice(*extra, HEAD_SIZE + size, SIZE_MAX);
    return true;
}

static bool apply_to_group(const struct rdb_loader *loader, const struct record *record) {
    const struct stream *stream = loader->value;
    const uint64_t *numbers = record->numbers;
    if (numbers[0] >= stream_groups_count(stream->groups)) return false;
    struct stream_group *group = stream->groups->at[numbers[0]];
    if (record->tag == TAG_NACKED) {
        struct stream_id id = {numbers[1], numbers[2]};
        if (stream_pending_find(group, id) == NULL) return false;
        (void)stream_pending_nack(group, id);
        return true;
    }
    struct stream_consumer *consumer = stream_consumer_find(group, record->name);
    if (consumer == NULL) return false;
    if (record->tag == TAG_PLACEHOLDER) return stream_consumer_delete(group, consumer) == 0;
    consumer->active_ms = numbers[2] ? stream_never_active : stream_loaded_ms(loader, numbers[1]);
    return true;
}

/* loader->parts[1] is the stream's struct idmp once a producer has been named. */
static bool apply(struct rdb_loader *loader, const struct record *record) {
    const struct stream *stream = loader->value;
    const uint64_t *numbers = record->numbers;
    switch (record->tag) {
    case TAG_ACTIVE:
    case TAG_NACKED:
    case TAG_PLACEHOLDER:
        return apply_to_group(loader, record);
    case TAG_CONFIG:
        loader->parts[1] = NULL;
        if (!begin_idmp(loader, numbers)) return false;
        stream->idmp->added = numbers[2];
        stream->idmp->duplicates = numbers[3];
        return true;
    case TAG_PRODUCER:
        begin_producer(loader, record->name);
        loader->parts[1] = stream->idmp;
        return true;
    case TAG_RECORD:
        if (loader->parts[1] == NULL) return false;
        add_record(loader, record->name, (struct stream_id){numbers[0], numbers[1]},
                   stream_loaded_ms(loader, numbers[2]));
        return true;
    }
    return false;
}

bool stream_read_extra(struct rdb_loader *loader, struct bytes extra) {
    struct record record;
    while (extra.size > 0)
        if (!take_record(&extra, &record) || !apply(loader, &record)) return false;
    return true;
}

/* --- Redis's IDMP section --------------------------------------------------------------------- */

/* Duration, maximum size and the number of producers. For each producer its name and the number of
 * its records, and for each record the iid and the ID. Then the two counters. */
void stream_put_idmp_section(struct rdb_output *output, const struct idmp *idmp) {
    const struct idmp none = {.config = idmp_config_of(NULL)};
    uint64_t producers = 0;
    if (idmp == NULL) idmp = &none;
    for (const struct idmp_producer *at = idmp->first; at != NULL; at = at->next)
        producers += 1;
    rdb_put_length(output, (uint64_t)idmp->config.duration_s);
    rdb_put_length(output, (uint64_t)idmp->config.max_size);
    rdb_put_length(output, producers);
    for (const struct idmp_producer *at = idmp->first; at != NULL; at = at->next) {
        rdb_put_blob(output, idmp_producer_name(at));
        rdb_put_length(output, at->count);
        for (const struct idmp_record *record = at->oldest; record != NULL; record = record->next) {
            rdb_put_blob(output, idmp_record_iid(record));
            rdb_put_length(output, record->id.ms);
            rdb_put_length(output, record->id.sequence);
        }
    }
    rdb_put_length(output, idmp->added);
    rdb_put_length(output, idmp->duplicates);
}

/* loader->left: producers, then the records of the current one. loader->slots: the iid. */
static rdb_step read_producer, read_iid;

/* Takes all of them or none. */
static enum rdb_progress read_lengths(struct rdb_loader *loader, uint64_t *lengths, size_t count) {
    struct rdb_look look = rdb_look_ahead(loader->input);
    bool good = true;
    for (size_t i = 0; i < count; i++)
        good = rdb_look_length(&look, &lengths[i]) && good;
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return rdb_malformed(loader->input, "unknown length encoding");
    rdb_take(loader->input, &look);
    return RDB_GO_ON;
}

/* Redis stores no time: a record is as old as its entry's ID. RESTORE does not let that lie in the
 * future. During an import there is no log time yet. */
static int64_t time_of_record(const struct rdb_loader *loader, struct stream_id id) {
    int64_t now_ms = storages_now_ms(loader->storages);
    int64_t recorded_ms = stream_loaded_ms(loader, id.ms > INT64_MAX / 2 ? INT64_MAX / 2 : id.ms);
    return now_ms > 0 && recorded_ms > now_ms ? now_ms : recorded_ms;
}

static enum rdb_progress read_record_id(struct rdb_loader *loader) {
    uint64_t parts[2];
    enum rdb_progress progress = read_lengths(loader, parts, COUNT_OF(parts));
    if (progress != RDB_GO_ON) return progress;
    struct stream_id id = {parts[0], parts[1]};
    const struct idmp_producer *producer = loader->parts[0];
    uint32_t before = producer == NULL ? 0 : producer->count;
    add_record(loader, buffer_bytes(&loader->slots), id, time_of_record(loader, id));
    producer = loader->parts[0];
    if (producer->count != before + 1)
        return rdb_malformed(loader->input, "a producer has duplicate or too many IDMP records");
    loader->left[1]--;
    loader->step = read_iid;
    return RDB_GO_ON;
}

static enum rdb_progress read_iid(struct rdb_loader *loader) {
    struct bytes iid;
    if (loader->left[1] == 0) {
        loader->step = read_producer;
        return RDB_GO_ON;
    }
    enum rdb_progress progress = rdb_read_element(loader, &iid);
    if (progress != RDB_GO_ON) return progress;
    loader->slots.size = 0;
    buffer_append_bytes(&loader->slots, iid);
    loader->step = read_record_id;
    return RDB_GO_ON;
}

static enum rdb_progress read_record_count(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[1]);
    if (progress == RDB_GO_ON) loader->step = read_iid;
    return progress;
}

/* Redis writes this section for every stream. One that never used IDMP keeps nothing of it. */
static enum rdb_progress read_counters(struct rdb_loader *loader) {
    struct stream *stream = loader->value;
    uint64_t counters[2], budget = UINT64_MAX;
    enum rdb_progress progress = read_lengths(loader, counters, COUNT_OF(counters));
    if (progress != RDB_GO_ON) return progress;
    stream->idmp->added = counters[0];
    stream->idmp->duplicates = counters[1];
    if (counters[0] == 0 && counters[1] == 0 && stream->idmp->first == NULL &&
        idmp_config_equal(stream->idmp->config, idmp_config_of(NULL)))
        (void)idmp_destroy_some(&stream->idmp, &budget);
    return RDB_DONE;
}

static enum rdb_progress read_producer(struct rdb_loader *loader) {
    struct bytes name;
    if (loader->left[0] == 0) return read_counters(loader);
    enum rdb_progress progress = rdb_read_element(loader, &name);
    if (progress != RDB_GO_ON) return progress;
    begin_producer(loader, name);
    loader->left[0]--;
    loader->step = read_record_count;
    return RDB_GO_ON;
}

enum rdb_progress stream_read_idmp_section(struct rdb_loader *loader) {
    uint64_t numbers[3];
    enum rdb_progress progress = read_lengths(loader, numbers, COUNT_OF(numbers));
    if (progress != RDB_GO_ON) return progress;
    if (!begin_idmp(loader, numbers))
        return rdb_malformed(loader->input, "a stream's IDMP configuration is out of range");
    loader->left[0] = numbers[2];
    loader->step = read_producer;
    return RDB_GO_ON;
}
