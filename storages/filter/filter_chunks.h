/* filter_chunks.h: SCANDUMP and LOADCHUNK, which copy a Bloom or Cuckoo filter in pieces.
 *
 * The first chunk is a header, with the cursor 1. The others hold the bytes of the layers, and the
 * cursor of each is 1 + the offset behind it. No chunk spans two layers. */
#pragma once

#include "storages/filter/filter.h"

void filter_run_scandump(struct command_call *call, enum item_type type);
void filter_run_loadchunk(struct command_call *call, enum item_type type);

/* LOADCHUNK's command.most_growth. */
uint64_t filter_chunk_growth(const struct storages *storages, const struct item *item,
                             const struct bytes *args, uint32_t count, uint64_t all_arguments);
