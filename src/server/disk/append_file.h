/* append_file.h: the log file that is being appended to.
 *
 * A sync of what the page cache holds costs more than the write itself: dirty pages are looked for,
 * written, waited for. So bytes are gathered in a buffer of whole blocks and leave in one direct
 * write that is durable when it returns. The last block is written again with what is added to it,
 * as the page cache would have done. A file system that knows no direct writes gets the same calls
 * without them; one that is not known to make a write durable by itself is asked for a sync as
 * well. Writes that need no sync go to the page cache, and so do not wait for the device.
 *
 * Appends to a file follow each other, and behind them the file holds zeros: the rest of the last
 * block is written as such. One thread at a time may call; after a false call errno tells why. */
#pragma once

#include "base/bytes.h"

struct append_file;

/* A write may find no room although the file has its size: where each write goes to another place
 * (copy on write), or the room was never there (thin volumes). Then await_room() is called, and the
 * same write tried again for as long as it says so. */
struct append_file *append_file_create(bool (*await_room)(void *context), void *context);
void append_file_destroy(struct append_file *file); /* NULL is allowed. */

/* Opens an existing file of the directory in the place of the one before. `sequence`: of a segment
 * that has cells (raft/journal/sector_stamps.h), 0 if it has none: then offsets are those of its
 * log. */
bool append_file_open(struct append_file *file, int directory, const char *name, uint64_t sequence);
void append_file_close(struct append_file *file); /* It need not be open. */

/* Whether the following writes go to the page cache. After an open they do not. */
void append_file_use_cache(struct append_file *file, bool uses_cache);

/* Adds bytes at an offset; they may stay in the buffer until append_file_finish(). */
bool append_file_put(struct append_file *file, uint64_t offset, struct bytes bytes);

/* Writes what is gathered; with `sync` all that was ever written to this file is durable then. */
bool append_file_finish(struct append_file *file, bool sync);

enum { APPEND_FILE_CACHED_MAX = 64 << 10 };

/* Whether these bytes need nothing but one write to the page cache: they are few, the previous
 * write went there too, and they continue it, so that no block has to be read. */
bool append_file_can_cache(const struct append_file *file, uint64_t offset, uint64_t size);

/* Does that write, and never calls await_room(). After a failure the file may hold a part of the
 * spans, and the same append can be repeated with append_file_put(). */
bool append_file_cache(struct append_file *file, uint64_t offset, const struct bytes *spans,
                       uint32_t count) MUST_USE;
