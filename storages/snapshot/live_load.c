/* live_load.c: see live_load.h. */
#include "storages/snapshot/live_load.h"

#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/enabled_modules.h"

static void flush_data(struct storages *storages) {
    struct command_call call = {.storages = storages};
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keyspace_flush(&call, (uint8_t)db);
    keyspace_end_flush(&call);
    if (!storages_restore_skips_libraries(storages)) storages_flush_libraries(storages);
}

void live_load_begin(struct storages *storages, int64_t now_ms) {
    effects_end(storages_effects(storages));
    flush_data(storages);
    /* No `bytes_total`: a size that the sender merely claims must not allocate anything. */
    storages->source_reader = rdb_reader_create(&(struct rdb_read_options){
        .storages = storages,
        .mode = RDB_IMPORT,
        .now_ms = now_ms,
        .level = storages->level,
        .has_absolute_expiry = true,
        .omits_loans = storages->restore.phase != RESTORE_LOADING,
        .is_relaxed = storages->settings.rdb_version_is_relaxed != 0,
    });
    storages->destroy_source_reader = rdb_reader_destroy;
}

enum error live_load_feed(struct storages *storages, struct bytes piece) {
    /* The flushed data is freed faster than the new data arrives. */
    (void)storages_free_some(storages, piece.size / 2);
    enum error error = rdb_reader_feed(storages->source_reader, piece);
    /* CONFIG SET may have removed the reader's database while it was still empty. */
    for (unsigned db = storages->databases_allocated; db-- > storages->settings.databases;)
        if (storages_db_size(storages, (uint8_t)db) > 0)
            storages_include_database(storages, (uint8_t)db);
    return error;
}

uint32_t live_load_library_count(const struct storages *storages) {
    const struct rdb_reader *reader = storages->source_reader;
    bool has_all = reader != NULL && rdb_reader_head_is_read(reader) &&
                   !storages_restore_skips_libraries(storages);
    return has_all ? libraries_count(&storages->libraries) : 0;
}

void live_load_adopt_replies(struct storages *storages) {
    struct storages_settings *settings = &storages->settings;
    enum redis_version version;
    if (storages->level < LEVEL_OF_ONE_VERSION || !storages_replies_as_redis_8(storages) ||
        settings->redis_version == REDIS_VERSION_AUTO ||
        !rdb_reader_has_old_replies(storages->source_reader, &version))
        return;
    settings->redis_compatibility = COMPATIBILITY_REDIS_7_0;
    settings->redis_version = version;
    storages_mix_digest(storages, settings_digest(settings, 0));
}

void live_load_finish(struct storages *storages) {
    storages_need_modules(storages, rdb_reader_statistics(storages->source_reader).modules);
    storages_drop_source_reader(storages);
}

void live_load_wake_readers(struct storages *storages) {
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keyspace_announce(storages,
                          &(struct key_change){.cause = CHANGE_SYNC_END, .db = (uint8_t)db});
}

void live_load_drop(struct storages *storages) {
    storages_drop_source_reader(storages);
    flush_data(storages);
}
