/* source_apply.c: see source_apply.h.
 *
 * A leader proposes entries without waiting for those before them, and a client's REPLICAOF may
 * come in between. An entry that does not fit the state that it finds is therefore ignored. */
#include "src/replica/source/source_apply.h"

#include "base/hash.h"
#include "src/lua/runner.h"
#include "src/replica/session/run.h"
#include "src/replica/state/replica_internal.h"
#include "src/replica/state/request_record.h"
#include "src/replica/state/source_entry.h"
#include "src/replica/state/source_planted.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/shards/shard_steps.h"
#include "storages/snapshot/live_load.h"
#include "storages/snapshot/live_restore.h"
#include "storages/snapshot/source.h"

#define IN(phase) (1u << SOURCE_##phase)
#define CHANGING_ROLES (IN(ENDING) | IN(TAKING_OVER) | IN(HANDING_OVER))

/* The phases in which each step applies. */
static const unsigned phases_of_step[SOURCE_STEPS] = {
    [SOURCE_BEGIN] = IN(CONNECTING) | IN(STREAMING) | IN(TAKING_OVER) | IN(HANDING_OVER),
    [SOURCE_PIECE] = IN(LOADING),
    [SOURCE_LOADED] = IN(LOADING),
    [SOURCE_ABORT] = IN(LOADING),
    [SOURCE_LINK] = IN(STREAMING) | CHANGING_ROLES,
    [SOURCE_UNLINK] = IN(CONNECTING) | IN(STREAMING) | CHANGING_ROLES,
    [SOURCE_RUN] = IN(STREAMING) | IN(ENDING),
    [SOURCE_STOP] = IN(CONNECTING) | IN(LOADING) | IN(STREAMING) | CHANGING_ROLES,
    [SOURCE_TAKE_OVER] = IN(STREAMING),
    [SOURCE_END] = CHANGING_ROLES,
};

static bool is_of_restore(const struct source_entry *entry) {
    return entry->step >= SOURCE_RESTORE_BEGIN;
}

static uint32_t level_of(const struct source_entry *entry) {
    if (entry->step >= SOURCE_RESTORE_STATE) return LEVEL_OF_SHARD_RESTORE;
    return is_of_restore(entry) ? LEVEL_OF_RESTORE : LEVEL_OF_REPLICATION;
}

static bool fits_state(const struct replica *replica, const struct source_entry *entry) {
    if (is_of_restore(entry)) return true; /* live_restore.h decides. */
    const struct source_state *source = storages_source(replica->storages);
    if (entry->generation != source->generation) return false;
    if ((phases_of_step[entry->step] & 1u << source->phase) == 0) return false;
    if (entry->step == SOURCE_PIECE) return entry->from == source->loaded_bytes;
    bool continues_stream =
        entry->step == SOURCE_RUN || entry->step == SOURCE_LINK || entry->step == SOURCE_TAKE_OVER;
    /* This test makes each byte of the stream run once. */
    return !continues_stream || entry->from == source->offset ||
           INJECTED(replica->config.planted_source, SOURCE_PLANTED_RUN_TWICE);
}

static void fail_malformed(struct replica *replica, const struct entry_header *header) {
    replica_fail(replica, "entry %llu of the log contains a malformed command",
                 (unsigned long long)header->index);
}

static void stop_for_memory(struct storages *storages) {
    struct buffer text = {0};
    buffer_append_format(&text, "the source's commands exceed %s",
                         memory_limit_name(&storages_meter(storages)->limit).text);
    source_stop(storages, SOURCE_STOP_BROKEN, buffer_bytes(&text));
    buffer_clear(&text);
}

/* False: the following has stopped. */
static bool run_record(struct replica *replica, const struct command_record *record,
                       const struct command *command, uint64_t seed, struct buffer *scratch) {
    struct request request =
        request_of_record(command, record, replica_args(replica, record->count));
    request.in_group = true;
    struct command_call call;
    enum run_check refusal =
        run_begin(replica, RUN_SOURCE, (struct run_caller){0}, &request, NULL, &call);
    CHECK(refusal == RUN_ALLOWED); /* No client could get the error. */
    call.seed = seed;
    replica->halt.marker->command = record->id;
    replica->statistics.commands_applied++;
    replica->statistics.commands_changing += (command->flags & COMMAND_WRITE) != 0;
    return source_run(&call, scratch);
}

static bool run_records(struct replica *replica, const struct entry_header *header,
                        struct bytes records, struct buffer *scratch) {
    struct storages *storages = replica->storages;
    const struct meter *meter = storages_meter(storages);
    for (uint64_t ordinal = 0; records.size > 0; ordinal++) {
        struct command_record record;
        bool is_read = command_record_read(records, &record) == ERROR_NONE;
        const struct command *command =
            is_read ? command_by_id(replica->config.registry, record.id) : NULL;
        if (command == NULL ||
            !source_may_send(command, record.count + 1, storages_level(storages))) {
            fail_malformed(replica, header); /* The leader has checked all this. */
            return false;
        }
        if (!run_record(replica, &record, command, hash_chain(header->seed, ordinal), scratch))
            return false;
        if (meter->is_active && meter->growth > meter->member_limit) {
            stop_for_memory(storages);
            return false;
        }
        if (record.flags & RECORD_IN_GROUP)
            storages_limit_holes(storages);
        else
            storages_unit_end(storages);
        records = bytes_slice(records, record.size, SIZE_MAX);
    }
    return true;
}

static void apply_run(struct replica *replica, const struct entry_header *header,
                      const struct source_entry *entry) {
    bool is_report = entry->from == entry->to && entry->data.size == 0;
    if (is_report && storages_level(replica->storages) >= LEVEL_OF_SOURCE_LAG) {
        source_note_offset(replica->storages, entry->source_offset);
        return;
    }
    struct buffer scratch = {0};
    if (INJECTED(replica->config.planted_source, SOURCE_PLANTED_OWN_EXPIRY))
        source_expire_wrongly(replica->storages);
    source_note_heard(replica->storages, entry->source_offset);
    /* maxmemory cannot refuse what the source has already done. Only the members' memory does. */
    bool is_limited = storages_meter(replica->storages)->limit.node != 0;
    if (is_limited)
        allowance_begin(replica->storages, &(struct allowance){.ceiling = ALLOWANCE_BYTES_MAX,
                                                               .overshoot = ALLOWANCE_BYTES_MAX});
    if (run_records(replica, header, entry->data, &scratch))
        source_advance(replica->storages, entry->to, entry->detail);
    if (is_limited) allowance_end(replica->storages);
    buffer_clear(&scratch);
}

/* Whether a piece has brought a library that does not load. `before` is the count before it. */
static bool has_bad_library(struct storages *storages, uint32_t before,
                            char complaint[static SOURCE_ERROR_MAX + 1]) {
    return storages_level(storages) >= LEVEL_OF_RESTORE &&
           live_load_library_count(storages) > before &&
           functions_check(runner_of(storages)->engine, &storages_meter(storages)->watch,
                           storages_libraries(storages), complaint) != ERROR_NONE;
}

static void apply_step(struct replica *replica, const struct entry_header *header,
                       const struct source_entry *entry) {
    struct storages *storages = replica->storages;
    uint32_t library_count = live_load_library_count(storages);
    char complaint[SOURCE_ERROR_MAX + 1];
    switch (entry->step) {
    case SOURCE_BEGIN:
        source_begin_sync(storages, &(struct source_sync){.id = entry->data,
                                                          .offset = entry->from,
                                                          .total_bytes = entry->to});
        break;
    case SOURCE_PIECE:
        source_note_heard(storages, entry->source_offset);
        source_load(storages, entry->data);
        if (has_bad_library(storages, library_count, complaint))
            source_stop(storages, SOURCE_STOP_BROKEN, bytes_of_text(complaint));
        break;
    case SOURCE_LOADED:
        source_finish_sync(storages);
        replica->statistics.commands_changing++; /* for the save points */
        break;
    case SOURCE_ABORT:
        source_abort_sync(storages, entry->data);
        break;
    case SOURCE_LINK:
        source_note_linked(storages, entry->data);
        break;
    case SOURCE_UNLINK:
        source_note_unlinked(storages, entry->data);
        break;
    case SOURCE_RUN:
        apply_run(replica, header, entry);
        break;
    case SOURCE_STOP:
        source_stop(storages, (enum source_stop)entry->detail, entry->data);
        break;
    case SOURCE_TAKE_OVER:
        source_begin_takeover(storages, header->seed);
        break;
    case SOURCE_END:
        source_end(storages, header->seed, entry->data);
        break;
    case SOURCE_RESTORE_BEGIN:
        live_restore_begin(storages,
                           (struct restore_file){.id = header->index, .size_bytes = entry->to});
        if (storages_shards(storages) != NULL &&
            storages_restore_state(storages)->id == header->index)
            shard_step_stop_for_restore(storages);
        break;
    case SOURCE_RESTORE_HOLD:
        live_restore_hold(storages, entry->generation);
        break;
    case SOURCE_RESTORE_DELETE:
        live_restore_delete(storages, (struct restore_file){.id = entry->generation,
                                                            .size_bytes = entry->to,
                                                            .name = entry->from});
        replica->statistics.commands_changing++;
        break;
    case SOURCE_RESTORE_RESUME:
        live_restore_resume(storages, entry->generation);
        break;
    case SOURCE_RESTORE_CLEAR:
        live_restore_clear(storages, entry->generation);
        replica->statistics.commands_changing++;
        break;
    case SOURCE_RESTORE_PIECE:
        live_restore_load(storages, entry->generation, entry->from, entry->data);
        if (has_bad_library(storages, library_count, complaint))
            live_restore_abort(storages, entry->generation, RESTORE_FAILED,
                               bytes_of_text(complaint));
        live_restore_finish(storages);
        break;
    case SOURCE_RESTORE_ABORT:
        if (storages_restore_state(storages)->phase == RESTORE_LOADED
                ? INJECTED(replica->config.planted_source, SOURCE_PLANTED_SERVE_LOADED)
                : INJECTED(replica->config.planted_source, SOURCE_PLANTED_HOLD_ENDS))
            live_restore_resume(storages, entry->generation);
        live_restore_abort(storages, entry->generation, (enum restore_result)entry->detail,
                           entry->data);
        break;
    case SOURCE_RESTORE_CANCEL:
        live_restore_cancel(storages, entry->detail != 0);
        break;
    case SOURCE_RESTORE_STATE:
    case SOURCE_STEPS:
        break;
    }
}

/* For crash handling, the whole entry is one command, at record 0. Neither following nor a restore
 * can continue without it, so a decision to skip it ends them. */
static void apply_unless_skipped(struct replica *replica, const struct entry_header *header,
                                 const struct source_entry *entry) {
    struct apply_position position = {header->index, header->hash, 0};
    if (UNLIKELY(skips_find(&replica->halt.skips, position) != NULL)) {
        replica->statistics.commands_skipped++;
        if (is_of_restore(entry))
            live_restore_abort(replica->storages, entry->generation, RESTORE_FAILED,
                               BYTES("the file crashed the server: see the server log"));
        else
            source_stop(replica->storages, SOURCE_STOP_BROKEN,
                        BYTES("data from the source crashed the server: see the server log"));
        return;
    }
    struct apply_marker *marker = replica->halt.marker;
    marker->index = header->index;
    marker->hash = header->hash;
    marker->command = RECORD_CANCELLED;
    replica_mark_running(replica, 1);
    apply_step(replica, header, entry);
    storages_unit_end(replica->storages);
    replica_mark_running(replica, 0);
}

void source_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body) {
    struct storages *storages = replica->storages;
    struct source_entry entry;
    if (!source_entry_read(body, &entry) || storages_level(storages) < level_of(&entry)) {
        fail_malformed(replica, header);
        return;
    }
    if (!fits_state(replica, &entry)) return;
    uint64_t catalog_mark = is_of_restore(&entry) ? live_restore_catalog_mark(storages) : 0;
    apply_unless_skipped(replica, header, &entry);
    storages_mix_digest(storages, hash_chain(header->body_hash, storages_source(storages)->phase));
    if (is_of_restore(&entry)) {
        live_restore_publish(storages, catalog_mark);
        storages_mix_digest(storages, storages_restore_state(storages)->result);
    }
    /* Idle followers would otherwise show the new state only after the next heartbeat. */
    bool is_bulk = entry.step == SOURCE_RUN || entry.step == SOURCE_PIECE ||
                   (entry.step == SOURCE_RESTORE_PIECE && replica_loads_source(replica));
    if (replica->leading && !is_bulk) replica->notify_nodes = UINT32_MAX;
}

void source_apply_new_term(struct replica *replica) {
    if (source_is_followed(storages_source(replica->storages)))
        source_note_unlinked(replica->storages, (struct bytes){0});
    const struct restore_state *restore = storages_restore_state(replica->storages);
    if (restore->result != RESTORE_RUNNING) return;
    uint64_t catalog_mark = live_restore_catalog_mark(replica->storages);
    live_restore_abort(replica->storages, restore->id, RESTORE_INTERRUPTED,
                       BYTES("the leader changed or restarted"));
    live_restore_publish(replica->storages, catalog_mark);
    if (INJECTED(replica->config.planted_source, SOURCE_PLANTED_RESUME_EMPTY))
        live_restore_cancel(replica->storages, true);
    storages_unit_end(replica->storages);
}

void source_apply_recovery(struct replica *replica) {
    if (storages_source(replica->storages)->phase == SOURCE_LOADING)
        source_abort_sync(replica->storages, BYTES("the cluster was recovered from one node"));
    source_apply_new_term(replica);
}
