/* slot_format.c: see slot_format.h. */
#include "storages/shards/slot_format.h"

#include "storages/core/cluster/wire.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_format.h"

enum { FORMAT_VERSION = 1, END_MARK = 0xff, USAGE_SIZE = 3 };
_Static_assert(SLOT_KEY_LOCAL_BYTES == 1 + USAGE_SIZE, "flags and usage");

enum key_flag {
    KEY_EXPIRES = 1 << 0,
    KEY_HAS_DATE = 1 << 1,  /* its expiry is in wall time */
    KEY_IS_TEXT = 1 << 2,   /* a string that is not stored as an integer, even if it is one */
    KEY_IS_RAW = 1 << 3,    /* such a text whose encoding is "raw" */
    KEY_FREQUENCY = 1 << 4, /* its usage is an LFU counter */
    KEY_HAS_STAMP = 1 << 5, /* from LEVEL_OF_TABLE_STAMPS on */
    KEY_FLAGS = (1 << 6) - 1,
};

/* --- writing ---------------------------------------------------------------------------------- */

void slot_format_put_start(struct buffer *out) {
    wire_put_u8(out, FORMAT_VERSION);
}

void slot_format_put_end(struct buffer *out) {
    wire_put_u8(out, END_MARK);
}

struct slot_writer slot_writer_begin(const struct storages *storages, bool has_stamps) {
    return (struct slot_writer){
        .storages = storages, .output = rdb_output_create(false), .has_stamps = has_stamps};
}

static uint8_t flags_of(const struct storages *storages, const struct item *item) {
    unsigned flags = storages->access.by_frequency ? KEY_FREQUENCY : 0;
    if (item->flags & ITEM_DEADLINE) flags |= KEY_EXPIRES | (item->has_date ? KEY_HAS_DATE : 0);
    if (item_type_of(item) == ITEM_RECORD && !(item->flags & ITEM_INTEGER))
        flags |= KEY_IS_TEXT | (item->flags & ITEM_RAW ? KEY_IS_RAW : 0);
    return (uint8_t)flags;
}

static uint32_t usage_of(const struct key_usage *usage, const struct item *item) {
    return usage->by_frequency ? key_usage_frequency(usage, item) : key_usage_idle_s(usage, item);
}

static void put_head(const struct slot_writer *writer, const struct item *item,
                     struct buffer *out) {
    const struct storages *storages = writer->storages;
    uint32_t usage = usage_of(&storages->access, item);
    bool has_stamp = writer->has_stamps && stamps_apply_to(storages, item);
    uint16_t stamp = has_stamp ? stamps_of_key(storages, 0, item) : 0;
    wire_put_u8(out, flags_of(storages, item) | (stamp != 0 ? KEY_HAS_STAMP : 0));
    buffer_append(out, &usage, USAGE_SIZE);
    if (stamp != 0) buffer_append(out, &stamp, sizeof(stamp));
    if (item->flags & ITEM_DEADLINE) buffer_append_u64(out, (uint64_t)item_deadline(item).at_ms);
    wire_put_sized(out, item_key_span(item));
}

bool slot_writer_put_part(struct slot_writer *writer, const struct item *item, struct buffer *out) {
    const struct rdb_codec *codec = rdb_codec_of(writer->storages, item_type_of(item));
    const void *value = rdb_value_of(item);
    size_t end = out->size + RDB_PIECE;
    writer->output->out = out;
    if (!writer->is_in_key) {
        put_head(writer, item, out);
        wire_put_u8(out, (uint8_t)codec->form_of(value));
        writer->walk = (struct rdb_walk){0};
        writer->is_in_key = true;
        writer->has_last_element = false;
    }
    while (writer->is_in_key && out->size < end) {
        if (rdb_output_rest(writer->output)) continue;
        if (writer->has_last_element)
            writer->is_in_key = false;
        else
            writer->has_last_element = codec->write(writer->output, value, &writer->walk);
    }
    return !writer->is_in_key;
}

void slot_writer_end(struct slot_writer *writer) {
    rdb_output_destroy(writer->output);
    writer->output = NULL;
}

/* --- reading ---------------------------------------------------------------------------------- */

struct key_head {
    uint8_t flags, type;
    uint16_t stamp;
    uint32_t usage;
    struct deadline deadline;
    struct bytes name;
};

static struct bytes unread(const struct rdb_input *input) {
    return bytes_of(input->at, (size_t)(input->end - input->at));
}

void slot_reader_begin(struct slot_reader *reader, struct storages *storages, struct bytes keys,
                       uint64_t offset) {
    if (keys.size == 0) keys = BYTES("");
    /* With no room to unpack, a compressed string is an error. */
    reader->input = (struct rdb_input){
        .at = keys.data + offset, .end = keys.data + keys.size, .is_limited = true};
    reader->loader = (struct rdb_loader){
        .input = &reader->input,
        .storages = storages,
        .literal = true,
        .has_log_times = true,
        .source = {.version = RDB_VERSION_FIELD_EXPIRY,
                   .level = storages->level > LEVEL_OF_SHARDS ? storages->level : LEVEL_OF_SHARDS},
    };
    reader->is_malformed =
        offset == 0 && !rdb_skip_prefix(&reader->input, bytes_of(&(uint8_t){FORMAT_VERSION}, 1));
}

uint64_t slot_reader_offset(const struct slot_reader *reader, struct bytes keys) {
    return keys.size - unread(&reader->input).size;
}

static bool read_head(struct rdb_input *input, struct key_head *head) {
    struct wire wire = {.rest = unread(input)};
    uint8_t flags = head->flags = wire_u8(&wire);
    head->usage = (uint32_t)wire_number(&wire, USAGE_SIZE);
    head->stamp = flags & KEY_HAS_STAMP ? (uint16_t)wire_number(&wire, sizeof(head->stamp)) : 0;
    head->deadline = no_deadline;
    if (flags & KEY_EXPIRES) {
        head->deadline = (struct deadline){(int64_t)wire_u64(&wire), (flags & KEY_HAS_DATE) != 0};
        wire_require(&wire, head->deadline.at_ms >= 0);
    }
    head->name = wire_sized(&wire);
    head->type = wire_u8(&wire);
    wire_require(&wire, flags <= KEY_FLAGS);
    wire_require(&wire, flags & KEY_EXPIRES || !(flags & KEY_HAS_DATE));
    wire_require(&wire, flags & KEY_IS_TEXT || !(flags & KEY_IS_RAW));
    wire_require(&wire, head->type == RDB_RECORD || !(flags & KEY_IS_TEXT));
    wire_require(&wire, head->usage <= UINT8_MAX || !(flags & KEY_FREQUENCY));
    input->at = input->end - wire.rest.size;
    return !wire.is_malformed;
}

static bool read_value(struct rdb_loader *loader, uint8_t type) {
    if (!rdb_loader_begin_type(loader, type) || !loader->form->is_ours) return false;
    const struct rdb_codec *codec = loader->codec;
    enum rdb_progress progress = RDB_GO_ON;
    while (progress == RDB_GO_ON)
        progress = loader->step(loader);
    if (progress != RDB_DONE || !rdb_loader_read_extras(loader) || rdb_loader_is_empty(loader))
        return false;
    /* A hash with expiring fields gets them, and its encoding, only from its extra field. */
    if (loader->guessed_deadlines > 0) return false;
    return codec->type == ITEM_RECORD || codec->form_of(loader->value) == type;
}

static struct item *take_item(struct rdb_loader *loader, const struct key_head *head) {
    enum item_text kind = ITEM_TEXT_ENCODED;
    if (head->flags & KEY_IS_TEXT)
        kind = head->flags & KEY_IS_RAW ? ITEM_TEXT_RAW : ITEM_TEXT_PLAIN;
    bool expires = (head->flags & KEY_EXPIRES) != 0;
    struct item *item = rdb_loader_item(loader, head->name, expires ? ITEM_DEADLINE : 0, kind);
    if (expires) item_set_deadline(item, head->deadline);
    const struct key_usage *usage = &loader->storages->access;
    key_usage_begin(usage, item);
    if (head->flags & KEY_FREQUENCY)
        key_usage_set_frequency(usage, item, head->usage);
    else
        key_usage_set_idle(usage, item, head->usage);
    return item;
}

static bool is_at_end(const struct slot_reader *reader) {
    return bytes_equal(unread(&reader->input), bytes_of(&(uint8_t){END_MARK}, 1));
}

bool slot_reader_next(struct slot_reader *reader, struct slot_key *key) {
    if (reader->is_malformed || is_at_end(reader)) return false;
    struct key_head head;
    reader->is_malformed =
        !read_head(&reader->input, &head) || !read_value(&reader->loader, head.type);
    if (reader->is_malformed) return false;
    *key = (struct slot_key){head.name, take_item(&reader->loader, &head)};
    const struct storages *storages = reader->loader.storages;
    reader->is_malformed =
        !stamps_adopt(storages, key->item, head.stamp) && (head.flags & KEY_HAS_STAMP) != 0;
    if (reader->is_malformed) slot_item_destroy(storages, key->item);
    return !reader->is_malformed;
}

bool slot_reader_end(struct slot_reader *reader) {
    rdb_loader_clear(&reader->loader);
    rdb_input_clear(&reader->input);
    return !reader->is_malformed && is_at_end(reader);
}

void slot_item_destroy(const struct storages *storages, struct item *item) {
    if (item_type_of(item) != ITEM_RECORD)
        storages_class(storages, item_type_of(item))->destroy(item_value(item));
    item_destroy(item);
}
