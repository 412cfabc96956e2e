/* stream_costs.c: see stream_costs.h. */
#include "storages/stream/stream_costs.h"

#include "storages/stream/stream_groups.h"

/* The entry's block is scanned from its start. */
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id) {
    if (stream == NULL) return 0;
    const struct block_record *record = id_cursor_record(id_tree_seek_back(&stream->blocks, id));
    uint64_t scan = record == NULL ? 0 : stream_block_values(record->block);
    return cost_of_table_lookup(stream->length) + scan * COST_STEP;
}

struct extent stream_extent(const void *value) {
    const struct stream *stream = value;
    struct extent extent = {.inserts = stream->blocks.size * 2 * COST_INSERT};
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct block_record *record = id_cursor_record(at);
        extent.bytes += stream_block_listpack_size(record->block);
        extent.packed += stream_block_values(record->block);
    }
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++) {
        const struct stream_group *group = stream->groups->at[i];
        extent.bytes += group->name_size;
        extent.inserts += 2 * COST_PENDING * (1 + group->pending.size + group->consumer_count);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            extent.bytes += group->consumers[k]->name_size;
    }
    return extent;
}
