/* state_parts.c: a row for each part of the replicated state outside the keys, and the two orders
 * in which snapshots and digests visit the rows. */
#include "storages/state_parts.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/number.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/cluster/staged_keys.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_input.h"
#include "storages/core/rdb/rdb_output.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/search/schema/schema_set.h"

enum { PIECE_BYTES = 16 << 10 }; /* of a part that is saved in several fields */

/* Until then, files and digests are exactly those of the first release. */
static bool has_raised_level(const struct storages *storages) {
    return storages->level > LEVEL_RELEASED;
}

/* --- log time --------------------------------------------------------------------------------- */

static void save_time(const struct storages *storages, struct part_writer *writer) {
    rdb_put_aux_number(writer->output, RDB_AUX_TIME, storages->now_ms);
}

static bool load_time(struct storages *storages, struct aux_field field) {
    int64_t now_ms;
    if (!number_parse_i64(field.value, &now_ms) || now_ms < 0) return false;
    storages_set_now(storages, now_ms);
    return true;
}

static uint64_t digest_time(const struct storages *storages, uint64_t digest) {
    return hash_chain(digest, (uint64_t)storages->now_ms);
}

static const struct state_part time_part = {.name = RDB_AUX_TIME,
                                            .flags = PART_LEADS,
                                            .save = save_time,
                                            .load = load_time,
                                            .digest = digest_time};

/* --- the feature level ------------------------------------------------------------------------ */

static void save_level(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages))
        rdb_put_aux_number(writer->output, RDB_AUX_LEVEL, storages->level);
}

static bool load_level(struct storages *storages, struct aux_field field) {
    uint64_t level;
    if (!number_parse_u64(field.value, &level) || level <= LEVEL_RELEASED || level > UINT32_MAX)
        return false;
    storages->level = (uint32_t)level;
    return true;
}

static uint64_t digest_level(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? hash_chain(digest, storages->level) : digest;
}

static const struct state_part level_part = {.name = RDB_AUX_LEVEL,
                                             .flags = PART_LEADS | PART_IS_CONFIGURATION,
                                             .save = save_level,
                                             .load = load_level,
                                             .digest = digest_level};

/* --- the offset of wall time from log time ---------------------------------------------------- */

static void save_offset(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages))
        rdb_put_aux_number(writer->output, RDB_AUX_OFFSET, storages->offset_ms);
}

static bool load_offset(struct storages *storages, struct aux_field field) {
    return number_parse_i64(field.value, &storages->offset_ms);
}

static uint64_t digest_offset(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? hash_chain(digest, (uint64_t)storages->offset_ms) : digest;
}

static const struct state_part offset_part = {.name = RDB_AUX_OFFSET,
                                              .flags = PART_LEADS,
                                              .save = save_offset,
                                              .load = load_offset,
                                              .digest = digest_offset};

/* --- CLIENT PAUSE ----------------------------------------------------------------------------- */

static void save_pause(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages) && storages->pause.count != 0)
        pause_print(&storages->pause, &writer->value);
}

static bool load_pause(struct storages *storages, struct aux_field field) {
    return pause_parse(&storages->pause, field.value);
}

static uint64_t digest_pause(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? pause_digest(&storages->pause, digest) : digest;
}

static const struct state_part pause_part = {.name = RDB_AUX_PAUSE,
                                             .flags = PART_LEADS,
                                             .save = save_pause,
                                             .load = load_pause,
                                             .digest = digest_pause};

/* --- the memory meter (allowance.h): four fields, all digested by the first row --------------- */

static void save_growth(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages) && storages->meter.growth != 0)
        rdb_put_aux_number(writer->output, RDB_AUX_GROWTH, storages->meter.growth);
}

static bool load_growth(struct storages *storages, struct aux_field field) {
    return number_parse_i64(field.value, &storages->meter.growth) &&
           allowance_is_in_range(storages->meter.growth);
}

static uint64_t digest_meter(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? meter_digest(&storages->meter, digest) : digest;
}

static const struct state_part growth_part = {.name = RDB_AUX_GROWTH,
                                              .flags = PART_LEADS,
                                              .save = save_growth,
                                              .load = load_growth,
                                              .digest = digest_meter};

static void save_deferred(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages) && storages->meter.deferred_nodes != 0)
        rdb_put_aux_number(writer->output, RDB_AUX_DEFERRED,
                           (int64_t)storages->meter.deferred_nodes);
}

static bool load_deferred(struct storages *storages, struct aux_field field) {
    return number_parse_u64(field.value, &storages->meter.deferred_nodes);
}

static const struct state_part deferred_part = {
    .name = RDB_AUX_DEFERRED, .flags = PART_LEADS, .save = save_deferred, .load = load_deferred};

static void save_memory_limit(const struct storages *storages, struct part_writer *writer) {
    if (has_raised_level(storages) && storages->meter.limit.node != 0)
        memory_limit_save(&storages->meter.limit, &writer->value);
}

static bool load_memory_limit(struct storages *storages, struct aux_field field) {
    return memory_limit_load(&storages->meter.limit, field.value);
}

static const struct state_part memory_limit_part = {.name = RDB_AUX_MEMORY_LIMIT,
                                                    .flags = PART_LEADS,
                                                    .save = save_memory_limit,
                                                    .load = load_memory_limit};

/* As text, because redis-check-rdb prints it. */
static void save_intake(const struct storages *storages, struct part_writer *writer) {
    const struct meter *meter = &storages->meter;
    if (!has_raised_level(storages) || (meter->intake == 0 && !meter->has_flushed)) return;
    buffer_append_format(&writer->value, "%s%llu", meter->has_flushed ? "f" : "",
                         (unsigned long long)meter->intake);
}

static bool load_intake(struct storages *storages, struct aux_field field) {
    struct meter *meter = &storages->meter;
    meter->has_flushed = field.value.size > 0 && field.value.data[0] == 'f';
    return number_parse_u64(bytes_slice(field.value, meter->has_flushed, SIZE_MAX), &meter->intake);
}

static const struct state_part intake_part = {
    .name = RDB_AUX_INTAKE, .flags = PART_LEADS, .save = save_intake, .load = load_intake};

/* --- the last time that a script saw (script_clock.h) ----------------------------------------- */

static void save_script_time(const struct storages *storages, struct part_writer *writer) {
    if (storages->script_time_us != 0)
        rdb_put_aux_number(writer->output, RDB_AUX_SCRIPT_TIME, storages->script_time_us);
}

static bool load_script_time(struct storages *storages, struct aux_field field) {
    return number_parse_i64(field.value, &storages->script_time_us);
}

static uint64_t digest_script_time(const struct storages *storages, uint64_t digest) {
    if (storages->script_time_us == 0) return digest;
    return hash_chain(digest, (uint64_t)storages->script_time_us);
}

static const struct state_part script_time_part = {.name = RDB_AUX_SCRIPT_TIME,
                                                   .flags = PART_LEADS,
                                                   .save = save_script_time,
                                                   .load = load_script_time,
                                                   .digest = digest_script_time};

/* --- the units that are refused after a rollback ---------------------------------------------- */

static void save_stopped(const struct storages *storages, struct part_writer *writer) {
    stopped_units_save(&storages->stopped_units, &writer->value);
}

static bool load_stopped(struct storages *storages, struct aux_field field) {
    return stopped_units_load(&storages->stopped_units, field.value);
}

static uint64_t digest_stopped(const struct storages *storages, uint64_t digest) {
    return stopped_units_digest(&storages->stopped_units, digest);
}

static const struct state_part stopped_part = {.name = RDB_AUX_STOPPED_UNITS,
                                               .save = save_stopped,
                                               .load = load_stopped,
                                               .digest = digest_stopped};

/* --- the rolling digest, which is not part of the full digest --------------------------------- */

static void save_rolling_digest(const struct storages *storages, struct part_writer *writer) {
    rdb_put_aux_digest(writer->output, RDB_AUX_ROLLING_DIGEST, storages->rolling_digest);
}

static bool load_rolling_digest(struct storages *storages, struct aux_field field) {
    return rdb_parse_digest(field.value, &storages->rolling_digest);
}

static const struct state_part rolling_digest_part = {.name = RDB_AUX_ROLLING_DIGEST,
                                                      .flags = PART_LEADS,
                                                      .save = save_rolling_digest,
                                                      .load = load_rolling_digest};

/* --- the cluster settings, one field each ----------------------------------------------------- */

static void save_settings(const struct storages *storages, struct part_writer *writer) {
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++) {
        if (settings_is_left_out(&storages->settings, i)) continue;
        char name[128];
        int size = snprintf(name, sizeof(name), "%s%s", RDB_AUX_SETTING, settings_name(i));
        CHECK(size > 0 && size < (int)sizeof(name));
        rdb_put_aux_number(writer->output, name, settings_value(&storages->settings, i));
    }
}

static bool load_setting(struct storages *storages, struct aux_field field) {
    struct bytes name = bytes_slice(field.name, strlen(RDB_AUX_SETTING), SIZE_MAX);
    int64_t number;
    if (!number_parse_i64(field.value, &number)) return false;
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++) {
        if (!bytes_equal(name, bytes_of_text(settings_name(i)))) continue;
        bool is_valid = settings_put(&storages->settings, i, number);
        storages_follow_settings(storages);
        return is_valid;
    }
    return false;
}

static uint64_t digest_settings(const struct storages *storages, uint64_t digest) {
    return settings_digest(&storages->settings, digest);
}

static const struct state_part settings_part = {.name = RDB_AUX_SETTING,
                                                .flags = PART_LEADS | PART_HAS_PREFIX |
                                                         PART_IS_CONFIGURATION,
                                                .save = save_settings,
                                                .load = load_setting,
                                                .digest = digest_settings};

/* --- the replication stream ------------------------------------------------------------------- */

/* Redis reads `repl-stream-db` when it loads the file as a replica. */
static void save_effects(const struct storages *storages, struct part_writer *writer) {
    const struct effects_state *state = &storages->effects.state;
    if (!state->is_on) return;
    rdb_put_aux_number(writer->output, "repl-stream-db", state->db < 0 ? 0 : state->db);
    effects_state_print(state, &writer->value);
}

static bool load_effects(struct storages *storages, struct aux_field field) {
    return effects_load(&storages->effects, field.value);
}

static uint64_t digest_effects(const struct storages *storages, uint64_t digest) {
    return effects_state_digest(&storages->effects.state, digest);
}

static void clear_effects(struct storages *storages) {
    effects_clear(&storages->effects);
}

static const struct state_part effects_part = {.name = RDB_AUX_EFFECTS,
                                               .save = save_effects,
                                               .load = load_effects,
                                               .digest = digest_effects,
                                               .clear = clear_effects};

/* --- the Redis that the cluster follows ------------------------------------------------------- */

static void save_source(const struct storages *storages, struct part_writer *writer) {
    if (storages->source.generation != 0) source_state_save(&storages->source, &writer->value);
}

static bool load_source(struct storages *storages, struct aux_field field) {
    return source_state_load(&storages->source, field.value);
}

static uint64_t digest_source(const struct storages *storages, uint64_t digest) {
    return source_state_digest(&storages->source, digest);
}

static const struct state_part source_part = {
    .name = RDB_AUX_SOURCE, .save = save_source, .load = load_source, .digest = digest_source};

/* --- recently changed keys, for WATCH --------------------------------------------------------- */

static void save_touches(const struct storages *storages, struct part_writer *writer) {
    if (storages->touches.count != 0) watch_ring_save(&storages->touches, &writer->value);
}

static bool load_touches(struct storages *storages, struct aux_field field) {
    return watch_ring_load(&storages->touches, field.value);
}

static uint64_t digest_touches(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? watch_ring_digest(&storages->touches, digest) : digest;
}

static void clear_touches(struct storages *storages) {
    watch_ring_clear(&storages->touches);
}

static const struct state_part touches_part = {.name = RDB_AUX_TOUCHES,
                                               .save = save_touches,
                                               .load = load_touches,
                                               .digest = digest_touches,
                                               .clear = clear_touches};

/* --- users ------------------------------------------------------------------------------------ */

static void save_users(const struct storages *storages, struct part_writer *writer) {
    if (storages->users.changes != 0) users_save(&storages->users, &writer->value);
}

static bool load_users(struct storages *storages, struct aux_field field) {
    return users_load(&storages->users, field.value, storages->hash_seed);
}

static uint64_t digest_users(const struct storages *storages, uint64_t digest) {
    return has_raised_level(storages) ? users_digest(&storages->users, digest) : digest;
}

static void clear_users(struct storages *storages) {
    users_clear(&storages->users);
}

static const struct state_part users_part = {.name = RDB_AUX_USERS,
                                             .flags = PART_IS_CONFIGURATION,
                                             .save = save_users,
                                             .load = load_users,
                                             .digest = digest_users,
                                             .clear = clear_users};

/* --- change feeds ----------------------------------------------------------------------------- */

static void save_feeds(const struct storages *storages, struct part_writer *writer) {
    if (storages->feeds.count != 0) feeds_save(&storages->feeds, &writer->value);
}

static bool load_feeds(struct storages *storages, struct aux_field field) {
    return feeds_load(&storages->feeds, field.value);
}

static uint64_t digest_feeds(const struct storages *storages, uint64_t digest) {
    return feeds_digest(&storages->feeds, digest);
}

static void clear_feeds(struct storages *storages) {
    feeds_clear(&storages->feeds);
}

static const struct state_part feeds_part = {.name = RDB_AUX_FEEDS,
                                             .flags = PART_IS_CONFIGURATION,
                                             .save = save_feeds,
                                             .load = load_feeds,
                                             .digest = digest_feeds,
                                             .clear = clear_feeds};

/* --- blocked clients and subscriptions: storages_digest_end() digests them after the keys ----- */

static void save_waiters(const struct storages *storages, struct part_writer *writer) {
    writer->has_more = waiters_save(storages->waiters, writer->cursor, &writer->value, PIECE_BYTES);
}

static bool load_waiters(struct storages *storages, struct aux_field field) {
    return waiters_load(storages->waiters, field.value);
}

static void clear_waiters(struct storages *storages) {
    waiters_destroy(storages->waiters);
}

static const struct state_part waiters_part = {.name = RDB_AUX_WAITERS,
                                               .cursor_size = sizeof(struct waiters_walk),
                                               .save = save_waiters,
                                               .load = load_waiters,
                                               .clear = clear_waiters};

static void save_loans(const struct storages *storages, struct part_writer *writer) {
    writer->has_more = loans_save(storages->loans, writer->cursor, &writer->value, PIECE_BYTES);
}

static bool load_loans(struct storages *storages, struct aux_field field) {
    return waiters_load_loans(storages->waiters, field.value);
}

static uint64_t digest_loans(const struct storages *storages, uint64_t digest) {
    return loans_digest(storages->loans, digest);
}

static void clear_loans(struct storages *storages) {
    loans_destroy(storages->loans);
}

static const struct state_part loans_part = {.name = RDB_AUX_LOANS,
                                             .cursor_size = sizeof(struct loans_walk),
                                             .save = save_loans,
                                             .load = load_loans,
                                             .digest = digest_loans,
                                             .clear = clear_loans};

static void save_ledgers(const struct storages *storages, struct part_writer *writer) {
    writer->has_more =
        ledgers_save(&storages->ledgers, writer->cursor, &writer->value, PIECE_BYTES);
}

static bool load_ledgers(struct storages *storages, struct aux_field field) {
    return ledgers_load(&storages->ledgers, field.value);
}

static uint64_t digest_ledgers(const struct storages *storages, uint64_t digest) {
    return ledgers_digest(&storages->ledgers, digest);
}

static void clear_ledgers(struct storages *storages) {
    ledgers_clear(&storages->ledgers);
}

static const struct state_part ledgers_part = {.name = RDB_AUX_LEDGERS,
                                               .cursor_size = sizeof(struct ledgers_walk),
                                               .save = save_ledgers,
                                               .load = load_ledgers,
                                               .digest = digest_ledgers,
                                               .clear = clear_ledgers};

static void save_emitter(const struct storages *storages, struct part_writer *writer) {
    writer->has_more = emitter_save(storages->emitter, writer->cursor, &writer->value, PIECE_BYTES);
}

static bool load_emitter(struct storages *storages, struct aux_field field) {
    return emitter_load(storages->emitter, field.value);
}

static void clear_emitter(struct storages *storages) {
    emitter_destroy(storages->emitter);
}

static const struct state_part emitter_part = {.name = RDB_AUX_EMITTER,
                                               .flags = PART_ENDS_HEAD,
                                               .cursor_size = sizeof(struct emitter_walk),
                                               .save = save_emitter,
                                               .load = load_emitter,
                                               .clear = clear_emitter};

/* --- shards ----------------------------------------------------------------------------------- */

/* The output borrows the staged keys, and copies the rest. */
static void save_shards(const struct storages *storages, struct part_writer *writer) {
    if (storages->shards == NULL) return;
    /* Redis logs a field whose name begins with a percent sign when it loads the file. */
    if (shard_state_is_partial(storages->shards))
        rdb_put_aux(writer->output, BYTES("%warning"),
                    BYTES("this file has the keys of only one shard: see hamok-backup --merge"));
    struct shard_state_parts parts;
    shard_state_get_parts(storages->shards, &parts);
    rdb_put_byte(writer->output, RDB_AUX);
    rdb_put_string(writer->output, BYTES(RDB_AUX_SHARDS));
    rdb_begin_blob(writer->output, parts.size);
    for (uint32_t i = 0; i < parts.count; i++) {
        size_t size_max = i % 2 == 1 ? parts.at[i].size : RDB_PIECE;
        for (size_t at = 0; at < parts.at[i].size; at += size_max)
            rdb_put_text(writer->output, bytes_slice(parts.at[i], at, size_max));
    }
    buffer_clear(&parts.rest);
}

static bool load_shards(struct storages *storages, struct aux_field field) {
    shard_state_destroy(storages->shards);
    storages->shards = shard_state_load(field.value);
    return storages->shards != NULL;
}

static uint64_t digest_shards(const struct storages *storages, uint64_t digest) {
    return shard_state_digest(storages->shards, digest);
}

static void clear_shards(struct storages *storages) {
    shard_state_destroy(storages->shards);
}

static const struct state_part shards_part = {.name = RDB_AUX_SHARDS,
                                              .save = save_shards,
                                              .load = load_shards,
                                              .digest = digest_shards,
                                              .clear = clear_shards};

/* --- the cuts of CLUSTER BACKUP --------------------------------------------------------------- */

static void save_cuts(const struct storages *storages, struct part_writer *writer) {
    if (storages->cuts != NULL) cut_state_save(storages->cuts, &writer->value);
}

static bool load_cuts(struct storages *storages, struct aux_field field) {
    cut_state_destroy(storages->cuts);
    storages->cuts = cut_state_load(field.value);
    return storages->cuts != NULL;
}

static uint64_t digest_cuts(const struct storages *storages, uint64_t digest) {
    return cut_state_digest(storages->cuts, digest);
}

static void clear_cuts(struct storages *storages) {
    cut_state_destroy(storages->cuts);
}

static const struct state_part cuts_part = {.name = RDB_AUX_CUT_STATE,
                                            .save = save_cuts,
                                            .load = load_cuts,
                                            .digest = digest_cuts,
                                            .clear = clear_cuts};

/* --- scripts, one field each: the second row only loads the evictable ones -------------------- */

static void save_scripts(const struct storages *storages, struct part_writer *writer) {
    const struct script **last = writer->cursor;
    const struct script *script = *last = scripts_next(&storages->scripts, writer->step, *last);
    if (script == NULL) return;
    rdb_put_aux(writer->output,
                script->is_evictable ? BYTES(RDB_AUX_EVAL_SCRIPT) : BYTES(RDB_AUX_SCRIPT),
                script_text(script));
    writer->has_more = true;
}

static bool load_script(struct storages *storages, struct aux_field field) {
    return storages_load_script(storages, field.value, false);
}

static uint64_t digest_scripts(const struct storages *storages, uint64_t digest) {
    return scripts_digest(&storages->scripts, digest);
}

static void clear_scripts(struct storages *storages) {
    scripts_clear(&storages->scripts);
}

static const struct state_part scripts_part = {.name = RDB_AUX_SCRIPT,
                                               .cursor_size = sizeof(const struct script *),
                                               .save = save_scripts,
                                               .load = load_script,
                                               .digest = digest_scripts,
                                               .clear = clear_scripts};

static bool load_eval_script(struct storages *storages, struct aux_field field) {
    return storages_load_script(storages, field.value, true);
}

static const struct state_part eval_scripts_part = {.name = RDB_AUX_EVAL_SCRIPT,
                                                    .load = load_eval_script};

/* --- function libraries: stored under Redis's opcode, which rdb_read.c loads from any file ---- */

static void save_libraries(const struct storages *storages, struct part_writer *writer) {
    if (writer->step == libraries_count(&storages->libraries)) return;
    rdb_put_byte(writer->output, RDB_FUNCTION_LIBRARY);
    rdb_put_blob(writer->output, library_text(libraries_at(&storages->libraries, writer->step)));
    writer->has_more = true;
}

static uint64_t digest_libraries(const struct storages *storages, uint64_t digest) {
    return libraries_digest(&storages->libraries, digest);
}

static void clear_libraries(struct storages *storages) {
    libraries_clear(&storages->libraries);
}

static const struct state_part libraries_part = {
    .save = save_libraries, .digest = digest_libraries, .clear = clear_libraries};

/* --- the definitions of search indexes -------------------------------------------------------- */

static void save_indexes(const struct storages *storages, struct part_writer *writer) {
    schemas_save(storages, &writer->value);
}

static bool load_indexes(struct storages *storages, struct aux_field field) {
    return schemas_load(storages, field.value);
}

static const struct state_part indexes_part = {.name = RDB_AUX_INDEXES,
                                               .flags = PART_HAS_INDEXES,
                                               .save = save_indexes,
                                               .load = load_indexes,
                                               .digest = schemas_digest,
                                               .clear = schemas_destroy};

/* --- configuration edits: for each scope, their count (8 bytes) and the edits with a size (4).
 * If there are removals, those of each scope follow, with a size (4). ---------------------------
 */

static void save_edits(const struct storages *storages, struct part_writer *writer) {
    const struct edit_history *edits = storages->edits;
    bool has_edits = false, has_removals = false;
    for (int i = 0; i < EDIT_SCOPES; i++) {
        has_edits |= edits[i].count > 0;
        has_removals |= edits[i].removals.rows.size > 0;
    }
    for (int i = 0; (has_edits || has_removals) && i < EDIT_SCOPES; i++) {
        buffer_append_u64(&writer->value, edits[i].count);
        wire_put_sized(&writer->value, buffer_bytes(&edits[i].edits));
    }
    for (int i = 0; has_removals && i < EDIT_SCOPES; i++)
        wire_put_sized(&writer->value, buffer_bytes(&edits[i].removals.rows));
}

static bool load_edits(struct storages *storages, struct aux_field field) {
    struct wire wire = {.rest = field.value};
    for (int i = 0; i < EDIT_SCOPES; i++) {
        uint64_t count = wire_u64(&wire);
        if (!edit_history_set(&storages->edits[i], count, wire_sized(&wire))) return false;
    }
    if (wire_is_complete(&wire)) return true;
    for (int i = 0; i < EDIT_SCOPES; i++)
        if (!removals_set(&storages->edits[i].removals, wire_sized(&wire))) return false;
    return wire_is_complete(&wire);
}

static uint64_t digest_edits(const struct storages *storages, uint64_t digest) {
    for (int i = 0; i < EDIT_SCOPES; i++)
        digest = edit_history_digest(&storages->edits[i], digest);
    return digest;
}

static void clear_edits(struct storages *storages) {
    for (int i = 0; i < EDIT_SCOPES; i++)
        edit_history_clear(&storages->edits[i]);
}

static const struct state_part edits_part = {.name = RDB_AUX_EDITS,
                                             .save = save_edits,
                                             .load = load_edits,
                                             .digest = digest_edits,
                                             .clear = clear_edits};

/* --- CLIENT KILL USER: after the users -------------------------------------------------------- */

static void save_kills(const struct storages *storages, struct part_writer *writer) {
    user_kills_save(&storages->users, &writer->value);
}

static bool load_kills(struct storages *storages, struct aux_field field) {
    return user_kills_merge(&storages->users, LEVEL_NEWEST, field.value);
}

static uint64_t digest_kills(const struct storages *storages, uint64_t digest) {
    return user_kills_digest(&storages->users, digest);
}

static const struct state_part kills_part = {
    .name = RDB_AUX_KILLS, .save = save_kills, .load = load_kills, .digest = digest_kills};

/* --- the names of commands in scripts: the settings have their hash --------------------------- */

static void save_renamed(const struct storages *storages, struct part_writer *writer) {
    buffer_append_bytes(&writer->value, buffer_bytes(&storages->renamed_commands.entries));
}

static bool load_renamed(struct storages *storages, struct aux_field field) {
    return storages_load_renamed_commands(storages, field.value);
}

static void clear_renamed(struct storages *storages) {
    renamed_commands_clear(&storages->renamed_commands);
}

static const struct state_part renamed_part = {
    .name = RDB_AUX_RENAMED, .save = save_renamed, .load = load_renamed, .clear = clear_renamed};

/* --- RAFT RESTORE, and the mark of incomplete data, which follows from other parts ------------ */

static void save_restore(const struct storages *storages, struct part_writer *writer) {
    if (storages->restore.id != 0) restore_state_save(&storages->restore, &writer->value);
}

static bool load_restore(struct storages *storages, struct aux_field field) {
    return restore_state_load(&storages->restore, field.value);
}

static uint64_t digest_restore(const struct storages *storages, uint64_t digest) {
    return restore_state_digest(&storages->restore, digest);
}

static const struct state_part restore_part = {
    .name = RDB_AUX_RESTORE, .save = save_restore, .load = load_restore, .digest = digest_restore};

static void save_incomplete(const struct storages *storages, struct part_writer *writer) {
    if (storages_incomplete_error(storages) != NULL) buffer_append_byte(&writer->value, '1');
}

static bool load_incomplete(struct storages *storages, struct aux_field field) {
    return storages_incomplete_error(storages) != NULL && bytes_equal(field.value, BYTES("1"));
}

static const struct state_part incomplete_part = {
    .name = RDB_AUX_INCOMPLETE, .save = save_incomplete, .load = load_incomplete};

/* --- the stamps of the databases (stamps.h), as 16-bit numbers -------------------------------- */

/* Without the zeros at the end. */
static struct bytes stamps_in_use(const struct storages *storages) {
    const uint16_t *stamps = storages->stamps.databases;
    size_t count = STORAGES_DATABASES_MAX;
    while (count > 0 && stamps[count - 1] == 0)
        count--;
    return bytes_of(stamps, count * sizeof(*stamps));
}

static void save_stamps(const struct storages *storages, struct part_writer *writer) {
    buffer_append_bytes(&writer->value, stamps_in_use(storages));
}

static bool load_stamps(struct storages *storages, struct aux_field field) {
    if (field.value.size == 0 || field.value.size > sizeof(storages->stamps.databases))
        return false;
    memcpy(storages->stamps.databases, field.value.data, field.value.size);
    return stamps_in_use(storages).size == field.value.size;
}

static uint64_t digest_stamps(const struct storages *storages, uint64_t digest) {
    struct bytes stamps = stamps_in_use(storages);
    return stamps.size == 0 ? digest : hash_chain(digest, hash_bytes(stamps, 0));
}

static const struct state_part stamps_part = {
    .name = RDB_AUX_DB_STAMPS, .save = save_stamps, .load = load_stamps, .digest = digest_stamps};

/* --- the two orders: both are released formats, so add new rows at the end -------------------- */

/* clang-format off */
static const struct state_part *const file_order[] = {
    &time_part,
    &level_part,
    &offset_part,
    &pause_part,
    &growth_part,
    &deferred_part,
    &memory_limit_part,
    &intake_part,
    &script_time_part,
    &rolling_digest_part,
    &settings_part,
    &effects_part,
    &source_part,
    &touches_part,
    &users_part,
    &feeds_part,
    &waiters_part,
    &emitter_part,
    &shards_part,
    &cuts_part,
    &scripts_part,
    &eval_scripts_part,
    &libraries_part,
    &indexes_part,
    &edits_part,
    &kills_part,
    &renamed_part,
    &restore_part,
    &incomplete_part,
    &loans_part,
    &stamps_part,
    &stopped_part,
    &ledgers_part,
};

static const struct state_part *const digest_order[] = {
    &settings_part,
    &level_part,
    &offset_part,
    &touches_part,
    &pause_part,
    &users_part,
    &growth_part,
    &source_part,
    &shards_part,
    &script_time_part,
    &effects_part,
    &feeds_part,
    &scripts_part,
    &libraries_part,
    &time_part,
    &indexes_part,
    &cuts_part,
    &edits_part,
    &kills_part,
    &restore_part,
    &loans_part,
    &stamps_part,
    &stopped_part,
    &ledgers_part,
};
/* clang-format on */

const struct state_parts parts_in_file_order = {file_order, COUNT_OF(file_order)};
const struct state_parts parts_in_digest_order = {digest_order, COUNT_OF(digest_order)};
