/* rdb_convert.c: see rdb_convert.h. All targets load the types of RDB 10, so each value is written
 * as in a snapshot, unless its codec's downgrade() writes it, or it is a vector set. */
#include "storages/snapshot/rdb_convert.h"

#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/search/schema/schema_set.h"
#include "storages/snapshot/index_record.h"
#include "storages/snapshot/rdb_file.h"
#include "storages/vector_set/vector_export.h"

struct rdb_converter {
    struct rdb_convert_options options;
    struct rdb_reader *reader;
    struct rdb_output *output;
    bool has_header, has_indexes;
    int selected_db; /* in the output; -1: none yet */
    struct rdb_convert_statistics statistics;
};

/* Once, as soon as the reader has them. That is before the first key, if the input's are. */
static void put_indexes(struct rdb_converter *converter) {
    const struct rdb_convert_options *options = &converter->options;
    if (converter->has_indexes || (options->kept_modules & MODULE_SEARCH) == 0) return;
    converter->has_indexes = schemas_count(options->storages) > 0;
    index_record_put(options->storages, converter->output);
}

/* The key that is being converted. */
struct key_conversion {
    struct rdb_downgrade downgrade; /* first, so that put_key() can cast it */
    struct rdb_converter *converter;
    uint8_t db;
    const struct item *item;
};

static void put_key(struct rdb_downgrade *downgrade, uint8_t type) {
    const struct key_conversion *key = (const struct key_conversion *)(void *)downgrade;
    struct rdb_converter *converter = key->converter;
    const struct item *item = key->item;
    struct rdb_output *output = converter->output;
    if (converter->selected_db != key->db) {
        rdb_put_byte(output, RDB_SELECT);
        rdb_put_length(output, key->db);
        converter->selected_db = key->db;
    }
    if (item->flags & ITEM_DEADLINE) {
        int64_t deadline_ms = item_deadline(item).at_ms;
        rdb_put_byte(output, RDB_DEADLINE_MS);
        rdb_put_raw(output, &deadline_ms, sizeof(deadline_ms));
    }
    rdb_put_byte(output, type);
    rdb_put_string(output, item_key_span(item));
    rdb_output_drain(output);
    converter->statistics.keys++;
}

static void put_vector_set(struct rdb_converter *converter, const struct item *item) {
    const struct rdb_convert_options *options = &converter->options;
    struct vector_export export = {item_value(item), options->kernels};
    while (!vector_export_link_some(&export)) {
        struct graph_report report = vector_graph_report(export.set->graph.graph);
        if (options->note_linking != NULL)
            options->note_linking(options->context, item_key_span(item), report.linked,
                                  report.linked + report.unlinked);
    }
    while (!vector_export_put_some(&export, converter->output))
        continue;
    vector_export_clear(&export);
}

static unsigned version_for(enum rdb_target target) {
    return target == RDB_FOR_REDIS_8 ? RDB_VERSION_FIELD_EXPIRY : RDB_VERSION;
}

static void convert_key(void *context, uint8_t db, const struct item *item) {
    struct rdb_converter *converter = context;
    const struct rdb_codec *codec = rdb_codec_of(converter->options.storages, item_type_of(item));
    const void *value = rdb_value_of(item);
    put_indexes(converter);
    struct key_conversion key = {
        .downgrade = {.storages = converter->options.storages,
                      .output = converter->output,
                      .is_for_valkey = converter->options.target == RDB_FOR_VALKEY,
                      .is_for_redis_8 = converter->options.target == RDB_FOR_REDIS_8,
                      .now_ms = converter->options.now_ms,
                      .put_key = put_key},
        .converter = converter,
        .db = db,
        .item = item,
    };
    bool is_written = codec->downgrade != NULL && codec->downgrade(&key.downgrade, value);
    converter->statistics.field_expiries += key.downgrade.lost_expiries;
    converter->statistics.reduced_streams += key.downgrade.reduced_values;
    if (is_written) return;
    uint8_t type = (uint8_t)codec->form_of(value);
    CHECK(rdb_version_of_type(type) <= version_for(converter->options.target));
    put_key(&key.downgrade, type);
    if (codec->type == ITEM_VECTOR_SET) {
        put_vector_set(converter, item);
        return;
    }
    struct rdb_walk walk = {0};
    for (bool is_last = false; !is_last; rdb_output_drain(converter->output))
        is_last = codec->write(converter->output, value, &walk);
}

static void drop_module_data(void *context, const char *module, uint8_t db,
                             const struct bytes *key) {
    struct rdb_converter *converter = context;
    converter->statistics.module_keys += key != NULL;
    converter->options.drop(converter->options.context, module, db, key);
}

static void drop_index(void *context, struct bytes name, struct bytes problem) {
    const struct rdb_convert_options *options = &((struct rdb_converter *)context)->options;
    if (options->drop_index != NULL) options->drop_index(options->context, name, problem);
}

struct rdb_converter *rdb_converter_create(const struct rdb_convert_options *options) {
    struct rdb_converter *converter = memory_allocate_zeroed(sizeof(*converter));
    converter->options = *options;
    converter->selected_db = -1;
    converter->output = rdb_output_create(true);
    converter->reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = options->storages,
                                   .mode = RDB_IMPORT,
                                   .now_ms = options->now_ms,
                                   .is_relaxed = options->is_relaxed,
                                   .excluded_modules = MODULES_ALL & ~options->kept_modules,
                                   .visit = convert_key,
                                   .drop = options->drop == NULL ? NULL : drop_module_data,
                                   .drop_index = drop_index,
                                   .context = converter});
    return converter;
}

void rdb_converter_destroy(struct rdb_converter *converter) {
    if (converter == NULL) return;
    rdb_reader_destroy(converter->reader);
    rdb_output_destroy(converter->output);
    memory_release(converter);
}

static void put_header(struct rdb_converter *converter) {
    enum rdb_target target = converter->options.target;
    rdb_put_header(converter->output,
                   target == RDB_FOR_VALKEY ? RDB_VERSION_VALKEY : version_for(target));
    converter->has_header = true;
}

bool rdb_converter_feed(struct rdb_converter *converter, struct bytes bytes, struct buffer *out) {
    rdb_begin_piece(converter->output, out);
    if (!converter->has_header) put_header(converter);
    enum error error = rdb_reader_feed(converter->reader, bytes);
    rdb_end_piece(converter->output);
    while (storages_free_some(converter->options.storages, UINT32_MAX))
        continue;
    return error == ERROR_NONE;
}

/* The libraries come last, because only now are all of them known. */
bool rdb_converter_end(struct rdb_converter *converter, struct buffer *out) {
    if (rdb_reader_end(converter->reader) != ERROR_NONE) return false;
    struct rdb_read_statistics read = rdb_reader_statistics(converter->reader);
    converter->statistics.skipped_modules = read.skipped_modules;
    converter->statistics.missing_slots = read.missing_slots;
    converter->statistics.unknown_version = read.unknown_version;
    rdb_begin_piece(converter->output, out);
    put_indexes(converter);
    dump_write_libraries(&converter->options.storages->libraries, out);
    rdb_put_byte(converter->output, RDB_EOF);
    rdb_end_piece(converter->output);
    buffer_append_u64(out, converter->output->crc.sum);
    return true;
}

const char *rdb_converter_error(const struct rdb_converter *converter) {
    return rdb_reader_error(converter->reader);
}

enum rdb_remedy rdb_converter_remedy(const struct rdb_converter *converter) {
    return rdb_reader_remedy(converter->reader);
}

struct rdb_convert_statistics rdb_converter_statistics(const struct rdb_converter *converter) {
    return converter->statistics;
}
