/* live_restore.c: see live_restore.h. */
#include "storages/snapshot/live_restore.h"

#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/search/schema/schema_set.h"
#include "storages/snapshot/live_load.h"

const char *live_restore_obstacle(const struct storages *storages, bool has_barrier) {
    const struct shard_state *shards = storages->shards;
    if (storages->level < LEVEL_OF_SHARD_RESTORE &&
        (has_barrier || storages->settings.cluster_enabled != 0))
        return "ERR this restore needs a newer version on all nodes: finish the upgrade first";
    if (shards != NULL && (shards->claims.is_joining || shards->claims.claimed_count > 0))
        return "ERR this group is still joining its cluster";
    if (shards != NULL && !shard_state_is_listed(shards, SHARD_SELF))
        return "ERR this shard was removed from its cluster";
    if (!has_barrier && !shard_state_is_whole(shards))
        return "ERR BEGIN cannot restore one of several shards: run hamok restore FILE";
    if (source_is_followed(&storages->source))
        return "ERR the cluster follows a Redis: run REPLICAOF NO ONE first";
    return storages->restore.result == RESTORE_RUNNING ? REPLY_RESTORE_RUNNING : NULL;
}

void live_restore_begin(struct storages *storages, struct restore_file file) {
    struct restore_state *restore = &storages->restore;
    bool has_barrier = file.size_bytes == 0;
    if (live_restore_obstacle(storages, has_barrier) != NULL) return;
    *restore = (struct restore_state){.phase = restore->phase == RESTORE_NONE ? RESTORE_PAUSED
                                                                              : restore->phase,
                                      .file = restore->file,
                                      .file_slots = restore->file_slots,
                                      .has_barrier = has_barrier,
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
    restore->file = restore->file_slots = 0;
    live_load_begin(storages, storages->now_ms + storages->offset_ms);
}

void live_restore_hold(struct storages *storages, uint64_t id) {
    struct restore_state *restore = &storages->restore;
    if (restore_is_running(restore, id) && restore->phase == RESTORE_PAUSED)
        restore->phase = RESTORE_HELD;
}

void live_restore_delete(struct storages *storages, struct restore_file file) {
    struct restore_state *restore = &storages->restore;
    if (!restore_is_running(restore, file.id) || restore->total_bytes != 0) return;
    live_restore_clear(storages, file.id);
    restore->total_bytes = file.size_bytes;
    restore->file = file.name;
    restore->file_slots = storages->shards == NULL
                              ? SLOT_COUNT
                              : shard_state_count_slots(storages->shards, SHARD_SELF);
}

static void serve_new_data(struct storages *storages) {
    live_load_wake_readers(storages);
    /* The flush has hit only the watches of keys that existed. */
    watch_ring_note_slots(&storages->touches, (struct slot_range){0, SLOT_COUNT - 1});
    storages->restore.phase = RESTORE_NONE;
    storages->restore.result = RESTORE_COMPLETED;
}

static void serve_old_data(struct restore_state *restore, struct bytes reason) {
    restore->phase = RESTORE_NONE;
    restore->result = RESTORE_CANCELLED;
    source_copy_error(restore->error, reason);
}

void live_restore_resume(struct storages *storages, uint64_t id) {
    struct restore_state *restore = &storages->restore;
    if (!restore_is_running(restore, id)) return;
    if (restore->phase == RESTORE_LOADED)
        serve_new_data(storages);
    else if (!restore_has_deleted(restore))
        serve_old_data(restore, BYTES("its client has resumed with the present data"));
}

static void publish_catalog(struct storages *storages) {
    struct shard_state *shards = storages->shards;
    if (shards == NULL || !shard_state_is_home(shards) || !shard_state_shares_catalog(shards))
        return;
    shard_state_raise_catalog(shards);
    struct catalog_head *head = &shards->catalog.head;
    head->content = head->version;
    storages_mix_digest(storages, head->version.counter);
}

static void complete_load(struct storages *storages) {
    if (!storages_restore_skips_libraries(storages)) live_load_adopt_replies(storages);
    live_load_finish(storages);
    storages->restore.phase = RESTORE_LOADED;
    /* A new version makes the shards return the requests of gateways that have not got so far. */
    if (storages->restore.has_barrier)
        publish_catalog(storages);
    else
        serve_new_data(storages);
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
    if (live_load_feed(storages, piece) != ERROR_NONE)
        reject_file(storages);
    else if (storages->shards != NULL && schemas_count(storages) > 0)
        live_restore_abort(storages, id, RESTORE_FAILED,
                           BYTES("the file has a search index, which shards cannot have"));
}

void live_restore_finish(struct storages *storages) {
    const struct restore_state *restore = &storages->restore;
    if (restore->phase != RESTORE_LOADING || restore->loaded_bytes < restore->total_bytes) return;
    if (rdb_reader_end(storages->source_reader) != ERROR_NONE)
        reject_file(storages);
    else
        complete_load(storages);
}

void live_restore_abort(struct storages *storages, uint64_t id, enum restore_result result,
                        struct bytes error) {
    struct restore_state *restore = &storages->restore;
    if (!restore_is_running(restore, id)) return;
    if (restore->phase == RESTORE_PAUSED) restore->phase = RESTORE_NONE;
    if (restore->phase == RESTORE_LOADING) {
        live_load_drop(storages);
        restore->phase = RESTORE_INCOMPLETE;
    }
    restore->result = result;
    source_copy_error(restore->error, error);
}

void live_restore_cancel(struct storages *storages, bool is_forced) {
    struct restore_state *restore = &storages->restore;
    if (restore->phase == RESTORE_PAUSED || (restore->phase == RESTORE_HELD && is_forced))
        serve_old_data(restore, BYTES("a client sent RAFT RESTORE CANCEL"));
    if (restore->phase == RESTORE_NONE || !is_forced) return;
    if (restore->phase != RESTORE_INCOMPLETE) live_load_drop(storages);
    restore->phase = RESTORE_NONE;
    restore->file = restore->file_slots = 0;
    restore->result = RESTORE_DISCARDED;
    source_copy_error(restore->error, BYTES("a client sent RAFT RESTORE CANCEL FORCE"));
}

/* --- shards ----------------------------------------------------------------------------------- */

/* A step only adds libraries or deletes all of them, so their number shows a change. */
uint64_t live_restore_catalog_mark(struct storages *storages) {
    return settings_digest(&storages->settings, libraries_count(&storages->libraries));
}

void live_restore_publish(struct storages *storages, uint64_t mark) {
    if (live_restore_catalog_mark(storages) != mark) publish_catalog(storages);
}

static bool serves_slot(const struct shard_state *shards, uint32_t slot) {
    return slot < SLOT_COUNT && (shards == NULL || shard_state_owns(shards, (uint16_t)slot));
}

void live_restore_describe(const struct storages *storages, struct buffer *out) {
    const struct restore_state *restore = &storages->restore;
    const struct shard_state *shards = storages->shards;
    buffer_append_format(out, "state:%s\r\nfile:%llu\r\nfile_slots:%u\r\ncatalog:",
                         restore_phase_name(restore->phase), (unsigned long long)restore->file,
                         restore->file_slots);
    if (shards != NULL && shard_state_shares_catalog(shards))
        buffer_append_format(out, "%u-%llu", shards->catalog.head.content.epoch,
                             (unsigned long long)shards->catalog.head.content.counter);
    buffer_append_bytes(out, BYTES("\r\nslots:"));
    const char *separator = "";
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!serves_slot(shards, slot)) continue;
        uint32_t first = slot;
        while (serves_slot(shards, slot + 1))
            slot++;
        buffer_append_format(out, "%s%u-%u", separator, first, slot);
        separator = ",";
    }
    buffer_append_bytes(out, BYTES("\r\n"));
}
