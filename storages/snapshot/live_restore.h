/* live_restore.h: the steps of RAFT RESTORE in the apply (structures/restore_state.h).
 *
 * A leader proposes steps without waiting for those before them, so each function does nothing if
 * the state does not allow its step. `id` is that of the restore to which the step belongs. */
#pragma once

#include "storages/core/structures/restore_state.h"

#define REPLY_RESTORE_RUNNING                                                                      \
    "ERR another restore is running: wait for it, or end it with RAFT RESTORE CANCEL"

/* The error reply's text if no restore can begin now, or NULL. */
const char *live_restore_obstacle(const struct storages *storages, bool has_barrier);

struct restore_file {
    uint64_t id;
    uint64_t size_bytes; /* 0 in live_restore_begin(): the restore has a barrier */
    uint64_t name;       /* for live_restore_delete() */
};
/* Stops the writes of clients. */
void live_restore_begin(struct storages *storages, struct restore_file file);
/* These three are the steps of a restore with a barrier. The second one deletes the old data. */
void live_restore_hold(struct storages *storages, uint64_t id);
void live_restore_delete(struct storages *storages, struct restore_file file);
void live_restore_resume(struct storages *storages, uint64_t id);
/* Deletes the old data. */
void live_restore_clear(struct storages *storages, uint64_t id);
/* Loads the piece that begins at `offset`. */
void live_restore_load(struct storages *storages, uint64_t id, uint64_t offset, struct bytes piece);
/* Call after each piece. After the last one, it completes the load or rejects the file. */
void live_restore_finish(struct storages *storages);
/* Ends the restore as interrupted, failed or cancelled. Deleted data stays missing. */
void live_restore_abort(struct storages *storages, uint64_t id, enum restore_result result,
                        struct bytes error);
/* Allows writes again. If the old data is deleted or held, it does so only if `is_forced`. */
void live_restore_cancel(struct storages *storages, bool is_forced);

/* A step may change functions and settings, which shards share. Take a mark before it, and pass it
 * to the second function afterwards. The catalog's home then makes a new version if necessary. */
uint64_t live_restore_catalog_mark(struct storages *storages);
void live_restore_publish(struct storages *storages, uint64_t mark);

/* The reply to RAFT RESTORE STATE. */
void live_restore_describe(const struct storages *storages, struct buffer *out);
