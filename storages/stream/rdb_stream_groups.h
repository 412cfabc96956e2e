/* rdb_stream_groups.h: writes what follows the blocks of a stream: what it remembers of entries
 * that are gone, its groups and its extras (rdb_stream_extras.h). */
#pragma once

#include "storages/core/rdb/rdb_codec.h"
#include "storages/stream/stream.h"

enum { STREAM_RAW_ID_SIZE = 16 };
void stream_encode_id(char at[static STREAM_RAW_ID_SIZE], struct stream_id id);

/* The values of rdb_walk.at from this one on belong to stream_write_rest(). */
enum { STREAM_END_OF_BLOCKS = 2 };
/* Continues rdb_codec.write. */
bool stream_write_rest(struct rdb_output *output, const struct stream *stream,
                       struct rdb_walk *walk);
/* rdb_codec.view_sections */
struct rdb_section_view *stream_view_rest(void *stream, struct rdb_sections *sections);
