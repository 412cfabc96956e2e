/* rdb_text.h: a large string that comes in pieces: what rdb_put_string() would put out of the
 * whole.
 *
 * One that might be compressed is put together first. Longer ones go out as they come. */
#pragma once

#include "storages/rdb/rdb_output.h"

/* Followed by all its bytes, in order, in any pieces: the last one completes it. */
void rdb_begin_text(struct rdb_output *output, uint64_t size, bool is_raw);
/* The same for a string within a value, which enters the digest as with rdb_put_element(). Do not
 * call it in the same call of a codec's write() as the last piece of another string. */
void rdb_begin_element(struct rdb_output *output, uint64_t size);
/* The same for one that does not enter the digest. */
void rdb_begin_blob(struct rdb_output *output, uint64_t size);
void rdb_put_text(struct rdb_output *output, struct bytes piece);
