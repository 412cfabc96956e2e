/* stream_costs.c: what operations on streams cost; see stream.h. */
#include "storages/stream/stream.h"

/* The entry's block is scanned from its start. */
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id) {
    if (stream == NULL) return 0;
    const struct block_record *record = id_cursor_record(id_tree_seek_back(&stream->blocks, id));
    uint64_t scan = record == NULL ? 0 : stream_block_values(record->block);
    return cost_of_table_lookup(stream->length) + scan * COST_STEP;
}
