/* live_load.h: loads an RDB file from the log into the live keyspace, for a full sync (source.h) or
 * a restore (live_restore.h). The caller keeps clients away from the data meanwhile. */
#pragma once

#include "storages/snapshot/rdb_read.h"

/* Ends the outgoing replication stream, and deletes all keys, functions and search indexes. Keys
 * that expire up to the Unix time `now_ms` will be left out. */
void live_load_begin(struct storages *storages, int64_t now_ms);
/* After an error, storages->source_reader has the reason. */
enum error live_load_feed(struct storages *storages, struct bytes piece) MUST_USE;
/* The function libraries of the file that is being loaded. 0 until its head is read, which normally
 * has them all. */
uint32_t live_load_library_count(const struct storages *storages);
/* These two follow a successful rdb_reader_end(). The first is for a file that comes with other
 * programs. If they had the replies of Redis 7.0, it replaces the default of a new cluster. */
void live_load_adopt_replies(struct storages *storages);
void live_load_finish(struct storages *storages);
/* Call when clients may see the loaded keys. */
void live_load_wake_readers(struct storages *storages);
/* Deletes what has been loaded. */
void live_load_drop(struct storages *storages);
