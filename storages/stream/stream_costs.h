/* stream_costs.h: what operations on streams cost (storages/keyspace/costs.h). */
#pragma once

#include "storages/keyspace/costs.h"
#include "storages/stream/stream.h"

/* Finding an entry by its ID. The stream may be NULL. */
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id);

/* For struct item_class. */
struct extent stream_extent(const void *value);
