/* rdb_head.c: the head of our files, which holds all replicated state outside the databases: the
 * header, the leading parts (state_part.h), the caller's AUX fields, the other parts, and the
 * search indexes in Redis's format. Declared in rdb_file.h. */
#include <stdio.h>

#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/structures/state_part.h"
#include "storages/snapshot/index_record.h"
#include "storages/snapshot/rdb_file.h"

struct rdb_head {
    const struct storages *storages;
    struct rdb_write_options options;
    bool has_begun, has_ended;
    uint32_t pair; /* the next of the caller's fields */
    size_t part;   /* the row being saved, in file order */
    struct part_writer writer;
};

static bool digest_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    output->file_digest = load_u64(bytes.data);
    return true;
}

static void begin_digest(struct rdb_output *output, uint64_t digest) {
    rdb_put_part(output, digest_part, bytes_of(&digest, sizeof(digest)), &(uint64_t){0});
}

void rdb_put_header(struct rdb_output *output, unsigned version) {
    char header[RDB_HEADER_SIZE + 1];
    int size = snprintf(header, sizeof(header),
                        version == RDB_VERSION_VALKEY ? "VALKEY%03u" : "REDIS%04u", version);
    CHECK(size == RDB_HEADER_SIZE);
    rdb_put_raw(output, header, RDB_HEADER_SIZE);
}

/* Runs one step of a part's save(). Returns whether that was its last. */
static bool save_step(struct rdb_head *head, const struct state_part *part,
                      struct rdb_output *output) {
    struct part_writer *writer = &head->writer;
    if (part->save == NULL) return true;
    if (writer->step == 0 && part->cursor_size > 0)
        writer->cursor = memory_allocate_zeroed(part->cursor_size);
    writer->output = output;
    writer->value.size = 0;
    writer->has_more = false;
    part->save(head->storages, writer);
    if (writer->value.size > 0)
        rdb_put_aux(output, bytes_of_text(part->name), buffer_bytes(&writer->value));
    writer->step++;
    if (writer->has_more) return false;
    memory_release(writer->cursor);
    writer->cursor = NULL;
    writer->step = 0;
    return true;
}

static void put_beginning(struct rdb_head *head, struct rdb_output *output) {
    const struct rdb_write_options *options = &head->options;
    const struct state_parts *parts = head->storages->catalog->file_order;
    rdb_put_header(output, rdb_file_version(head->storages));
    rdb_put_aux(output, BYTES("redis-ver"), options->redis_version);
    rdb_put_aux_number(output, "redis-bits", 64);
    rdb_put_aux_number(output, "ctime", options->created_s);
    rdb_put_aux_number(output, "used-mem", (int64_t)options->used_memory);
    rdb_put_aux(output, BYTES(RDB_AUX_FORMAT), BYTES(RDB_OUR_FORMAT));
    for (size_t i = 0; i < parts->count; i++) {
        if ((parts->rows[i]->flags & PART_LEADS) == 0) continue;
        bool is_done = save_step(head, parts->rows[i], output);
        CHECK(is_done && head->writer.value.size < RDB_PIECE); /* the output has not borrowed it */
    }
    begin_digest(output, storages_digest_begin(head->storages));
}

struct rdb_head *rdb_head_create(const struct storages *storages,
                                 const struct rdb_write_options *options) {
    struct rdb_head *head = memory_allocate_zeroed(sizeof(*head));
    head->storages = storages;
    head->options = *options;
    return head;
}

void rdb_head_destroy(struct rdb_head *head) {
    if (head == NULL) return;
    buffer_clear(&head->writer.value);
    memory_release(head->writer.cursor);
    memory_release(head);
}

bool rdb_head_next(struct rdb_head *head, struct rdb_output *output) {
    const struct state_parts *parts = head->storages->catalog->file_order;
    if (head->has_ended) return false;
    if (!head->has_begun) {
        put_beginning(head, output);
        head->has_begun = true;
    } else if (head->pair < head->options.pair_count) {
        const struct rdb_pair *pair = &head->options.pairs[head->pair++];
        rdb_put_aux(output, pair->name, pair->value);
    } else if (head->part < parts->count) {
        const struct state_part *part = parts->rows[head->part];
        if ((part->flags & PART_LEADS) != 0 || save_step(head, part, output)) head->part++;
    } else {
        index_record_put(head->storages, output);
        head->has_ended = true;
    }
    return true;
}
