/* rdb_merge.h: merges the RDB files of all shards of one backup into one file, as a single group
 * would have written it.
 *
 * The files are read one after the other, key by key, so memory depends on the largest value and
 * not on their size. Each slot must be in exactly one of them. Users, settings, functions and the
 * databases above 0 are taken from the file with slot 0. Cluster mode is off in the result.
 *
 * Pure. */
#pragma once

#include "base/buffer.h"

struct storages;

struct rdb_merger; /* Opaque. */

/* `version` is the highest RDB version of the files. */
struct rdb_merger *rdb_merger_create(unsigned version);
void rdb_merger_destroy(struct rdb_merger *merger); /* NULL is allowed. */

/* Call before each file. The merger takes over the storages, which must be empty. */
void rdb_merger_begin_file(struct rdb_merger *merger, struct storages *storages);

/* After any of these has returned false, rdb_merger_error() has the reason, and the output must be
 * discarded. */

/* Takes the next bytes of the file, and appends to `out`. No bytes mean that the file has ended. */
bool rdb_merger_feed(struct rdb_merger *merger, struct bytes bytes, struct buffer *out) MUST_USE;
/* The last file has ended: appends the rest of the output. */
bool rdb_merger_end(struct rdb_merger *merger, struct buffer *out) MUST_USE;

struct bytes rdb_merger_error(const struct rdb_merger *merger);
uint64_t rdb_merger_keys(const struct rdb_merger *merger); /* written so far */
