/* rdb_codec.c: finds the codec of a type; functions that all codecs share. */
#include "storages/core/rdb/rdb_codec.h"

#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/core/rdb/rdb_format.h"

const struct rdb_codec *rdb_codec_of(const struct storages *storages, enum item_type type) {
    const struct storages_catalog *catalog = storages->catalog;
    CHECK(type < catalog->type_count && catalog->types[type].codec != NULL);
    return catalog->types[type].codec;
}

static bool form_matches(const struct rdb_form *form, struct rdb_source source, uint8_t type,
                         const struct rdb_module_id *module) {
    if (form->type != type || form->level > source.level) return false;
    if (type == RDB_MODULE_2) return module != NULL && rdb_module_id_equal(&form->module, module);
    return type < RDB_FIRST_DIVERGING_TYPE || form->is_valkey == rdb_source_is_valkey(source);
}

const struct rdb_codec *rdb_codec_reading(const struct storages *storages, struct rdb_source source,
                                          uint8_t type, const struct rdb_module_id *module,
                                          const struct rdb_form **form) {
    *form = NULL;
    if (UNLIKELY(source.level < LEVEL_FLOOR) && module != NULL) {
        const struct module_type_level *first = first_level_of_type(module->name);
        if (first != NULL && source.level < first->level) return NULL;
    }
    const struct storages_catalog *catalog = storages->catalog;
    for (size_t i = ITEM_RECORD; i < catalog->type_count; i++) {
        const struct rdb_codec *codec = catalog->types[i].codec;
        for (uint32_t k = 0; k < codec->form_count; k++) {
            if (!form_matches(&codec->forms[k], source, type, module)) continue;
            *form = &codec->forms[k];
            return codec;
        }
    }
    return NULL;
}

unsigned rdb_file_version(const struct storages *storages) {
    const struct storages_catalog *catalog = storages->catalog;
    unsigned version = RDB_VERSION;
    for (size_t i = ITEM_RECORD; i < catalog->type_count; i++) {
        const struct rdb_codec *codec = catalog->types[i].codec;
        unsigned needed = codec->file_version == NULL ? RDB_VERSION : codec->file_version(storages);
        if (needed > version) version = needed;
    }
    return version;
}

/* --- reading ---------------------------------------------------------------------------------- */

enum rdb_progress rdb_read_count(struct rdb_loader *loader) {
    uint64_t count;
    enum rdb_progress progress = rdb_read_length(loader->input, &count);
    if (progress != RDB_GO_ON) return progress;
    if (count >= UINT32_MAX - 1)
        return rdb_malformed(loader->input, "more elements than a collection can have");
    loader->left[0] = count;
    loader->value = loader->codec->create(loader, count);
    loader->step = loader->form->element;
    return RDB_GO_ON;
}

void rdb_loader_begin(struct rdb_loader *loader, const struct rdb_codec *codec,
                      const struct rdb_form *form) {
    loader->codec = codec;
    loader->form = form;
    loader->guessed_deadlines = 0;
    loader->step = form->begin == NULL ? rdb_read_count : form->begin;
}

bool rdb_loader_begin_type(struct rdb_loader *loader, uint8_t type) {
    struct rdb_module_id module = {0};
    if (type == RDB_MODULE_2 && rdb_module_read_id(loader->input, &module) != RDB_GO_ON)
        return false;
    const struct rdb_form *form;
    const struct rdb_codec *codec =
        rdb_codec_reading(loader->storages, loader->source, type, &module, &form);
    if (codec == NULL) return false;
    rdb_loader_begin(loader, codec, form);
    return true;
}

static struct item *take_record(struct rdb_loader *loader, struct bytes key, unsigned flags,
                                enum item_text kind) {
    struct bytes value = loader->text;
    if (kind == ITEM_TEXT_RAW) flags |= ITEM_RAW;
    if (kind == ITEM_TEXT_ENCODED && value.size < ITEM_INLINE_MAX)
        return item_create_record(key, value, flags);
    struct buffer *owner = loader->input->owner;
    if (value.size <= ITEM_INLINE_MAX || owner == NULL) return item_create_text(key, value, flags);
    /* A large one that was put together here becomes the record's own block. */
    char *block = memory_resize(owner->data, value.size);
    *owner = (struct buffer){0};
    return item_create_external(key, block, value.size, flags);
}

struct item *rdb_loader_item(struct rdb_loader *loader, struct bytes key, unsigned flags,
                             enum item_text kind) {
    enum item_type type = loader->codec->type;
    if (type == ITEM_RECORD) return take_record(loader, key, flags, kind);
    uint64_t value = (uintptr_t)loader->value;
    loader->value = NULL;
    return item_create(key, type, flags | ITEM_WORD, value, (struct bytes){0});
}

int64_t rdb_loader_offset_ms(const struct rdb_loader *loader) {
    return loader->has_log_times ? 0 : storages_offset_ms(loader->storages);
}

bool rdb_loader_is_empty(const struct rdb_loader *loader) {
    return loader->codec->is_empty != NULL && loader->codec->is_empty(loader->value);
}

void rdb_loader_drop(struct rdb_loader *loader) {
    if (loader->value != NULL)
        storages_class(loader->storages, loader->codec->type)->destroy(loader->value);
    loader->value = NULL;
}

void rdb_loader_clear(struct rdb_loader *loader) {
    rdb_loader_drop(loader);
    buffer_clear(&loader->name);
    buffer_clear(&loader->slots);
    if (loader->state != NULL) loader->destroy_state(loader->state);
    loader->state = NULL;
}

bool rdb_loader_try_work(struct rdb_loader *loader, uint64_t units) {
    if (loader->work == NULL) return true;
    loader->work->done += units;
    return loader->work->done < loader->work->max;
}

enum rdb_progress rdb_read_element(struct rdb_loader *loader, struct bytes *string) {
    return rdb_read_element_with(loader, 0, string);
}

/* Packed forms, which an import may begin with, take less than tables. */
enum rdb_progress rdb_read_element_with(struct rdb_loader *loader, size_t spare,
                                        struct bytes *string) {
    bool in_table = loader->literal && !loader->codec->limits_elements;
    enum rdb_progress progress = rdb_read_string_with(loader->input, spare, string);
    if (progress == RDB_GO_ON && string->size > (in_table ? INT32_MAX : RDB_ELEMENT_MAX))
        return rdb_malformed(loader->input, "an element of more than 1 GiB");
    return progress;
}

/* --- single values ---------------------------------------------------------------------------- */

void rdb_write_value(const struct storages *storages, const struct item *item, struct buffer *out) {
    const struct rdb_codec *codec = rdb_codec_of(storages, item_type_of(item));
    const void *value = rdb_value_of(item);
    void *own = codec->recut == NULL ? NULL : codec->recut(value, &storages->settings);
    if (own != NULL) value = own;
    struct rdb_output *output = rdb_output_create_payload(out);
    struct rdb_walk walk = {0};
    output->offset_ms = storages_offset_ms(storages);
    walk.payload_type =
        (uint8_t)(codec->payload_form_of == NULL ? codec->form_of(value)
                                                 : codec->payload_form_of(storages, value));
    rdb_put_byte(output, walk.payload_type);
    for (bool is_last = false; !is_last;) {
        is_last = codec->write(output, value, &walk);
        rdb_output_drain(output);
    }
    rdb_output_destroy(output);
    if (own != NULL) storages_class(storages, codec->type)->destroy(own);
}

/* How many bytes of memory one decompressed byte may need within a single step. A packed form is
 * surveyed and converted to a table at once; other elements are copied. */
static uint64_t step_expansion(const struct rdb_codec *codec, const struct rdb_form *form) {
    if (codec->type == ITEM_RECORD) return 1;
    return codec->unpacks_to_table && form->element == NULL ? 16 : 2;
}

bool rdb_skip_prefix(struct rdb_input *input, struct bytes prefix) {
    struct bytes unread = bytes_of(input->at, (size_t)(input->end - input->at));
    if (!bytes_equal(bytes_slice(unread, 0, prefix.size), prefix)) return false;
    input->at += prefix.size;
    return true;
}

bool rdb_loader_read_extras(struct rdb_loader *loader) {
    struct bytes name = BYTES(RDB_AUX_EXTRA), extra;
    const uint8_t opening[] = {RDB_AUX, (uint8_t)name.size};
    while (rdb_skip_prefix(loader->input, bytes_of(opening, sizeof(opening)))) {
        if (loader->codec->read_extra == NULL || !rdb_skip_prefix(loader->input, name) ||
            rdb_read_string(loader->input, &extra) != RDB_GO_ON ||
            !loader->codec->read_extra(loader, extra))
            return false;
    }
    return true;
}

struct item *rdb_read_value_within(struct storages *storages, struct rdb_source source,
                                   struct bytes key, struct bytes bytes, uint64_t room,
                                   struct rdb_work *work, bool *is_too_large) {
    *is_too_large = false;
    if (bytes.size == 0) return NULL;
    struct rdb_input input = {.at = bytes.data + 1, .end = bytes.data + bytes.size};
    struct rdb_loader loader = {
        .input = &input, .storages = storages, .source = source, .work = work};
    if (!rdb_loader_begin_type(&loader, (uint8_t)bytes.data[0])) return NULL;
    const struct rdb_codec *codec = loader.codec;
    input.expansion = step_expansion(codec, loader.form);
    input.watch = &storages->meter.watch;
    input.is_limited = true;
    enum rdb_progress progress = RDB_GO_ON;
    for (uint64_t size = 0; progress == RDB_GO_ON && !*is_too_large;) {
        input.unpack_room = (room - size) / input.expansion;
        uint64_t before = size;
        progress = loader.step(&loader);
        if (loader.value != NULL && progress != RDB_FAILED)
            size = keyspace_value_logical_size(storages, codec->type, loader.value);
        if (size > before) growth_watch_note(input.watch, size - before);
        *is_too_large = size > room || (progress == RDB_FAILED && input.error == ERROR_FULL);
    }
    struct item *item = NULL;
    if (progress == RDB_DONE && !*is_too_large &&
        (!source.is_of_file || rdb_loader_read_extras(&loader)) && input.at == input.end &&
        !rdb_loader_is_empty(&loader))
        item = rdb_loader_item(&loader, key, 0, ITEM_TEXT_ENCODED);
    rdb_loader_clear(&loader);
    rdb_input_clear(&input);
    return item;
}

struct item *rdb_read_value(struct storages *storages, struct bytes key, struct bytes bytes) {
    bool is_too_large;
    struct rdb_source source = {.version = RDB_VERSION_NEWEST, .level = LEVEL_NEWEST};
    return rdb_read_value_within(storages, source, key, bytes, UINT64_MAX, NULL, &is_too_large);
}
