/* live_restore.c: see live_restore.h. */
#include "storages/snapshot/live_restore.h"

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/snapshot/live_load.h"

const char *live_restore_obstacle(const struct storages *storages) {
    if (storages->settings.cluster_enabled != 0)
        return "ERR RAFT RESTORE is not available in cluster mode: restore offline, as in "
               "docs/operate/backup-and-restore.md";
    if (source_is_followed(&storages->source))
        return "ERR the cluster follows a Redis: run REPLICAOF NO ONE first";
    return storages->restore.result == RESTORE_RUNNING ? REPLY_RESTORE_RUNNING : NULL;
}

void live_restore_begin(struct storages *storages, struct restore_file file) {
    if (live_restore_obstacle(storages) != NULL) return;
    bool has_data = storages->restore.phase == RESTORE_NONE;
    storages->restore =
        (struct restore_state){.phase = has_data ? RESTORE_PAUSED : RESTORE_INCOMPLETE,
                               .result = RESTORE_RUNNING,
                               .id = file.id,
                               .total_bytes = file.size_bytes};
    waiters_unblock_all(storages->waiters,
                        "UNBLOCKED force unblock from blocking operation, a restore has begun");
}

void live_restore_clear(struct storages *storages, uint64_t id) {
    struct restore_state *restore = &storages->restore;
    if (!restore_is_running(restore, id) || restore->phase == RESTORE_LOADING) return;
    restore->phase = RESTORE_LOADING; /* first, so that no feed writes the flush into a key */
    live_load_begin(storages, storages->now_ms + storages->offset_ms);
}

static void complete_restore(struct storages *storages) {
    live_load_adopt_replies(storages);
    live_load_finish(storages);
    /* The flush has hit only the watches of keys that existed. */
    watch_ring_note_slots(&storages->touches, (struct slot_range){0, SLOT_COUNT - 1});
    storages->restore.phase = RESTORE_NONE;
    storages->restore.result = RESTORE_COMPLETED;
}

static void reject_file(struct storages *storages) {
    static const char *const remedies[] = {
        [RDB_REMEDY_RELAX_VERSION] = "to try it anyway, set rdb-version-check relaxed",
        [RDB_REMEDY_SAVE_PLAIN] = RDB_SAVE_PLAIN_TEXT,
        [RDB_REMEDY_DELETE_KEY] = RDB_DELETE_KEY_TEXT,
        [RDB_REMEDY_AVOID_OPCODE] = RDB_AVOID_OPCODE_TEXT,
    };
    const char *remedy = remedies[rdb_reader_remedy(storages->source_reader)];
    struct buffer text = {0};
    buffer_append_format(&text, "cannot load the file: %s",
                         rdb_reader_error(storages->source_reader));
    if (remedy != NULL) buffer_append_format(&text, ": %s", remedy);
    live_restore_abort(storages, storages->restore.id, RESTORE_FAILED, buffer_bytes(&text));
    buffer_clear(&text);
}

void live_restore_load(struct storages *storages, uint64_t id, uint64_t offset,
                       struct bytes piece) {
    struct restore_state *restore = &storages->restore;
    if (restore->id != id || restore->phase != RESTORE_LOADING || restore->loaded_bytes != offset)
        return;
    restore->loaded_bytes += piece.size;
    if (live_load_feed(storages, piece) != ERROR_NONE) reject_file(storages);
}

void live_restore_finish(struct storages *storages) {
    const struct restore_state *restore = &storages->restore;
    if (restore->phase != RESTORE_LOADING || restore->loaded_bytes < restore->total_bytes) return;
    if (rdb_reader_end(storages->source_reader) != ERROR_NONE)
        reject_file(storages);
    else
        complete_restore(storages);
}

void live_restore_abort(struct storages *storages, uint64_t id, enum restore_result result,
                        struct bytes error) {
    struct restore_state *restore = &storages->restore;
    if (!restore_is_running(restore, id)) return;
    if (restore->phase == RESTORE_LOADING) live_load_drop(storages);
    restore->phase = restore->phase == RESTORE_PAUSED ? RESTORE_NONE : RESTORE_INCOMPLETE;
    restore->result = result;
    source_copy_error(restore->error, error);
}

void live_restore_cancel(struct storages *storages, bool is_forced) {
    struct restore_state *restore = &storages->restore;
    if (restore->phase == RESTORE_PAUSED)
        live_restore_abort(storages, restore->id, RESTORE_CANCELLED,
                           BYTES("a client sent RAFT RESTORE CANCEL"));
    if (restore->phase == RESTORE_NONE || !is_forced) return;
    if (restore->phase == RESTORE_LOADING) live_load_drop(storages);
    restore->phase = RESTORE_NONE;
    restore->result = RESTORE_DISCARDED;
    source_copy_error(restore->error, BYTES("a client sent RAFT RESTORE CANCEL FORCE"));
}
