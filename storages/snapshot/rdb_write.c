/* rdb_write.c: a walk over everything, in the order of the file, that can stop between any two
 * pieces.
 *
 * What stands for where it is: the head, whose fields come first; the database and the position of
 * its next key; inside a value, `walk`, whose meaning is the codec's. */
#include "storages/snapshot/rdb_write.h"

#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_file.h"

struct rdb_writer {
    const struct storages *storages;
    struct rdb_output *output;
    struct rdb_head *head;
    unsigned db;
    uint32_t position;             /* of the next item in the database */
    uint32_t keys_written;         /* of the database; less than `position` behind a hole */
    const struct rdb_codec *codec; /* of the value that is being written; NULL between keys */
    const void *value;
    struct rdb_walk walk; /* where in it */
    bool has_ended;
};

static void put_forms(struct rdb_writer *writer, const struct table *table) {
    uint32_t count = 0;
    for (uint32_t at = writer->position; at < table_span(table) && count < RDB_FORMS_KEYS; at++) {
        const struct item *item = table_at(table, at);
        if (item != NULL) rdb_add_form(writer->output, rdb_form_letter(item), count++);
    }
    rdb_put_forms(writer->output);
}

static void put_key(struct rdb_writer *writer, const struct item *item) {
    writer->codec = rdb_codec_of(writer->storages, item_type_of(item));
    writer->value = rdb_value_of(item);
    writer->walk = (struct rdb_walk){0};
    writer->position++;
    writer->keys_written++;
    rdb_put_key(writer->storages, writer->output, item);
}

/* A piece of the databases; false if nothing is left. */
static bool put_databases(struct rdb_writer *writer) {
    if (writer->codec != NULL) {
        if (writer->codec->write(writer->output, writer->value, &writer->walk))
            writer->codec = NULL;
        return true;
    }
    if (writer->db == storages_database_count(writer->storages)) return false;
    const struct table *table = writer->storages->databases[writer->db].table;
    if (writer->position == 0)
        rdb_put_database(writer->output, (uint8_t)writer->db, table_size(table),
                         storages_db_expires(writer->storages, (uint8_t)writer->db));
    if (writer->keys_written == table_size(table)) {
        writer->db++;
        writer->position = writer->keys_written = 0;
        return true;
    }
    while (table_at(table, writer->position) == NULL) /* DEBUG RELOAD in MULTI meets holes */
        writer->position++;
    if (writer->keys_written % RDB_FORMS_KEYS == 0) put_forms(writer, table);
    put_key(writer, table_at(table, writer->position));
    return true;
}

/* --- the writer ------------------------------------------------------------------------------- */

struct rdb_writer *rdb_writer_create(const struct storages *storages,
                                     const struct rdb_write_options *options) {
    struct rdb_writer *writer = memory_allocate_zeroed(sizeof(*writer));
    writer->storages = storages;
    writer->output = rdb_output_create(options->compress);
    writer->output->offset_ms = storages->offset_ms;
    writer->output->is_snapshot = true;
    writer->head = rdb_head_create(storages, options);
    return writer;
}

void rdb_writer_destroy(struct rdb_writer *writer) {
    if (writer == NULL) return;
    rdb_head_destroy(writer->head);
    rdb_output_destroy(writer->output);
    memory_release(writer);
}

/* False if nothing was left. */
static bool put_next(struct rdb_writer *writer) {
    struct rdb_output *output = writer->output;
    if (rdb_output_rest(output) || rdb_head_next(writer->head, output) || put_databases(writer))
        return true;
    if (!writer->has_ended) rdb_put_end(output, rdb_tail(writer->storages));
    writer->has_ended = true;
    return false;
}

bool rdb_writer_next(struct rdb_writer *writer, struct buffer *out, size_t bytes_max) {
    size_t start = out->size;
    rdb_begin_piece(writer->output, out);
    while (out->size - start < bytes_max && put_next(writer))
        continue;
    rdb_end_piece(writer->output);
    return writer->has_ended;
}

uint64_t rdb_writer_keys(const struct rdb_writer *writer) {
    return writer->output->keys;
}

uint64_t rdb_writer_bytes(const struct rdb_writer *writer) {
    return writer->output->bytes;
}
