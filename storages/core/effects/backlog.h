/* backlog.h: the most recent bytes of the replication stream, in a list of shared chunks.
 *
 * Node-local: how much a node keeps never affects the replicated state. An offset is the number of
 * bytes of the stream that precede a position, like Redis's master_repl_offset. PSYNC's argument is
 * that number plus one.
 *
 * A cursor reads without copying, and pins everything from its position on. Cursors may outlive the
 * stream and the storages: the backlog is freed when its owner and its last cursor have let go. */
#pragma once

#include "base/chunk.h"

enum { BACKLOG_SIZE_MIN = 16 * CHUNK_SIZE };

struct backlog;
struct backlog_cursor;

/* Empty, at `offset`. It keeps at least the last `size` bytes. */
struct backlog *backlog_create(uint64_t offset, uint64_t size);
/* Ends the stream and gives up the owner's reference. NULL is allowed. */
void backlog_end(struct backlog *backlog);
void backlog_set_size(struct backlog *backlog, uint64_t size);
/* Also frees the chunks that are beyond the size and not pinned. */
void backlog_append(struct backlog *backlog, struct bytes bytes);
/* Removes the bytes from `offset` on. No cursor may have looked at them. */
void backlog_truncate(struct backlog *backlog, uint64_t offset);

uint64_t backlog_first_offset(const struct backlog *backlog);
uint64_t backlog_end_offset(const struct backlog *backlog);
/* Whether a cursor can be opened there: first offset <= offset <= end offset. */
bool backlog_reaches(const struct backlog *backlog, uint64_t offset);
/* Bytes allocated, including the chunks that only cursors keep. */
size_t backlog_memory(const struct backlog *backlog);

/* --- cursors ---------------------------------------------------------------------------------- */

enum backlog_cursor_status {
    BACKLOG_CURSOR_OPEN,
    BACKLOG_CURSOR_ENDED,   /* the stream has ended; the remaining bytes can still be read */
    BACKLOG_CURSOR_OVERRUN, /* it exceeded its lag limit, pins nothing and reads nothing */
};

/* Requires backlog_reaches(). A single transaction can append any amount, so the backlog itself
 * enforces `lag_max` (bytes; 0: no limit), whenever it needs a new chunk. A cursor that is within
 * the backlog's size is never overrun. */
struct backlog_cursor *backlog_cursor_open(struct backlog *backlog, uint64_t offset,
                                           uint64_t lag_max);
void backlog_cursor_close(struct backlog_cursor *cursor); /* NULL is allowed. */
void backlog_cursor_set_lag_max(struct backlog_cursor *cursor, uint64_t lag_max);
/* For all cursors whose limit is higher. It takes effect at once. */
void backlog_lower_lag_max(struct backlog *backlog, uint64_t lag_max);

enum backlog_cursor_status backlog_cursor_status(const struct backlog_cursor *cursor);
uint64_t backlog_cursor_offset(const struct backlog_cursor *cursor);
/* Bytes between the cursor and the end of the stream. */
uint64_t backlog_cursor_lag(const struct backlog_cursor *cursor);

/* The next contiguous bytes; empty at the end. They are valid until the cursor moves or the next
 * append. To keep them longer, call chunk_hold() on `*chunk`; `chunk` may be NULL. */
struct bytes backlog_cursor_peek(struct backlog_cursor *cursor, struct chunk **chunk);
/* Requires size <= backlog_cursor_lag(). */
void backlog_cursor_advance(struct backlog_cursor *cursor, uint64_t size);
