/* record_file.h: the file `configured` in the data directory, which stores the record of startup.h.
 */
#pragma once

#include "src/server/state/after_sync.h"
#include "src/server/state/server_state.h"

struct record_file {
    bool is_stale;   /* set it after each change of the record */
    bool is_writing; /* also while the write waits for the log */
    struct after_sync write;
    uint64_t retry_us;  /* after a failed write; otherwise 0 */
    struct buffer text; /* lent to the disk thread during a write */
    struct bytes span;
};

/* Lends its text to `directory`. */
void record_file_read(struct record_file *file, const struct server *server,
                      struct startup_directory *directory);
/* Blocks, so it is only for start-up. */
void record_file_write_now(struct record_file *file, const struct server *server,
                           const struct startup *startup);
void record_file_clear(struct record_file *file); /* after disk_close() */

/* If the file is stale, writes it after the log's sync. Returns true if there is nothing to wait
 * for: the record is durable, or writing fails and is retried in the background. */
bool record_file_flush(struct record_file *file, const struct server *server,
                       const struct startup *startup);
/* True if this was the completion of such a write. */
bool record_file_completed(struct record_file *file, const struct server *server,
                           const struct disk_completion *completion);
