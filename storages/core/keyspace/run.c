/* run.c: prefetches keys, runs a command and ends a command or transaction. See storages.h. */
#include "base/hash.h"
#include "base/prefetch.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/forecast.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/slots/slot_index.h"

uint64_t storages_key_hash(const struct storages *storages, struct bytes key) {
    return hash_bytes(key, storages->hash_seed);
}

static void prefetch_stage(const struct table *table, uint64_t hash, unsigned stage) {
    if (stage == 0) table_prefetch(table, hash);
    if (stage == 1) table_prefetch_slot(table, hash);
    if (stage == 2) table_prefetch_entry(table, hash);
}

void storages_prefetch(const struct storages *storages, uint8_t db, uint64_t hash, unsigned stage) {
    prefetch_stage(storages->databases[db].table, hash, stage);
}

/* The hash table of the value that this key probably has, or NULL. */
static const struct table *guess_elements(const struct storages *storages, uint8_t db,
                                          uint64_t key_hash) {
    const struct item *item = table_guess(storages->databases[db].table, key_hash);
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return NULL;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    return class->elements == NULL ? NULL : class->elements(item_value(item));
}

/* All tables of a storages have one seed, so one hash does whichever value it turns out to be. */
void storages_prefetch_element(const struct storages *storages, uint8_t db, uint64_t key_hash,
                               uint64_t element_hash, unsigned stage) {
    const struct table *table = guess_elements(storages, db, key_hash);
    if (table != NULL) prefetch_stage(table, element_hash, stage);
}

void storages_prefetch_value(const struct storages *storages, uint8_t db, uint64_t key_hash,
                             unsigned stage) {
    const struct item *item = table_guess(storages->databases[db].table, key_hash);
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    if (stage == 0)
        prefetch_line(item_value(item));
    else if (class->prefetch != NULL)
        class->prefetch(item_value(item), stage);
}

static void prefetch_group(const struct command_call *call, const struct table *table,
                           uint32_t first) {
    uint64_t hashes[PREFETCH_GROUP];
    uint32_t count = call->count - first < PREFETCH_GROUP ? call->count - first : PREFETCH_GROUP;
    for (uint32_t i = 0; i < count; i++)
        hashes[i] = storages_key_hash(call->storages, call->args[first + i]);
    for (unsigned stage = 0; stage < 3; stage++)
        for (uint32_t i = 0; i < count; i++)
            prefetch_stage(table, hashes[i], stage);
}

/* Not inlined, like the next one: tests/purity/prefetches.py looks for them. */
__attribute__((noinline)) void prefetch_key_group(const struct command_call *call, uint32_t first) {
    prefetch_group(call, call->storages->databases[call->db].table, first);
}

__attribute__((noinline)) void prefetch_element_group(const struct command_call *call,
                                                      uint32_t first) {
    uint64_t key_hash = storages_key_hash(call->storages, call->args[1]);
    const struct table *table = guess_elements(call->storages, call->db, key_hash);
    if (table != NULL) prefetch_group(call, table, first);
}

/* Elements that are freed after each command while there is garbage: a few dozen microseconds. */
static const uint64_t free_elements_per_command = 256;

/* While the cluster follows a source or is restored. True after an error reply. */
static __attribute__((noinline, cold)) bool refuse_client(const struct command_call *call) {
    const struct storages *storages = call->storages;
    const char *text =
        storages->runs_source ? NULL : storages_source_refusal(storages, call->command);
    if (text != NULL) reply_error(call->reply, text);
    return text != NULL;
}

const char *storages_incomplete_error(const struct storages *storages) {
    if (storages->restore.phase == RESTORE_LOADING)
        return "LOADING Hamok is loading a backup: wait for hamok restore FILE to finish";
    if (storages->restore.phase == RESTORE_INCOMPLETE)
        return "LOADING a restore has deleted the data and has not finished: run hamok restore "
               "FILE";
    if (storages->restore.phase == RESTORE_LOADED)
        return "LOADING a restore waits for the other shards: let hamok restore FILE finish, or "
               "repeat it";
    if (storages->source.phase == SOURCE_LOADING) return REPLY_LOADING_SOURCE;
    if (!storages->source.is_incomplete) return NULL;
    return "LOADING a full sync has deleted the data and has not finished: see source_error in "
           "INFO, or accept an empty database with REPLICAOF NO ONE FORCE";
}

const char *storages_read_only_error(const struct storages *storages) {
    if (LIKELY(!storages_is_read_only(storages))) return NULL;
    if (source_is_followed(&storages->source)) return REPLY_READ_ONLY;
    if (storages->restore.phase == RESTORE_HELD)
        return "READONLY writes are paused: let hamok restore FILE finish, or repeat it";
    if (storages->restore.phase != RESTORE_PAUSED) return storages_incomplete_error(storages);
    return "READONLY writes are paused: wait for hamok restore FILE to finish, or send RAFT "
           "RESTORE CANCEL to the leader";
}

const char *storages_source_refusal(const struct storages *storages,
                                    const struct command *command) {
    if (command->flags & COMMAND_WRITE) return storages_read_only_error(storages);
    bool needs_data = (command->place == COMMAND_READ || command->key_flags != NULL ||
                       (command->flags & COMMAND_SCRIPTED) != 0) &&
                      !(command->flags & (COMMAND_LOADING | COMMAND_PUBSUB));
    return needs_data ? storages_incomplete_error(storages) : NULL;
}

/* While deleted data occupies memory, any write may need that memory, with or without an
 * allowance. */
static __attribute__((noinline, cold)) void announce_arguments(const struct command_call *call) {
    if (!(call->command->flags & COMMAND_DENYOOM) || call->only_reads) return;
    uint64_t bytes = 0;
    for (uint32_t i = 1; i < call->count; i++)
        bytes += call->args[i].size;
    growth_watch_expect(&call->storages->meter.watch, forecast_of_arguments(bytes, call->count));
}

void storages_run(struct command_call *call) {
    struct storages *storages = call->storages;
    if (UNLIKELY(storages_is_read_only(storages)) && refuse_client(call)) return;
    /* RAFT SET may have taken away the database that the client had selected: empty as it is, it
     * has to stay so. */
    if (UNLIKELY(call->db >= storages->settings.databases) && call->command->key_flags != NULL &&
        !(call->command->flags & COMMAND_PUBSUB)) {
        reply_error(call->reply, "ERR DB index is out of range");
        return;
    }
    if (UNLIKELY(storages->garbage.size > 0 || storages->view_has_kept_data))
        announce_arguments(call);
    uint64_t began = storages->work.command_began = storages->work.done;
    size_t mark = call->reply->out == NULL ? 0 : call->reply->out->size;
    if (changes_are_tracked(storages))
        changes_run(call);
    else
        meter_run(&storages->meter, call);
    if (UNLIKELY(storages->work.is_refused)) work_reply_refusal(call, mark);
    if (call->command->place != COMMAND_LOG || call->only_reads) return;
    if (!call->in_group)
        storages_unit_end(storages);
    else if (UNLIKELY(storages->stamps.is_unit_open))
        stamps_end_command(call);
    if (LIKELY(storages->garbage.size == 0)) return;
    storages_free_some(storages, free_elements_per_command);
    if (!(call->command->flags & COMMAND_SCRIPTED))
        storages_free_for_work(storages, storages->work.done - began);
}

void storages_run_from_source(struct command_call *call) {
    CHECK(call->in_group);
    struct storages *storages = call->storages;
    storages->runs_source = true;
    storages_run(call);
    storages->runs_source = false;
}

void storages_free_for_work(struct storages *storages, uint64_t units) {
    enum { UNITS_PER_ELEMENT = 8 }; /* creating one costs more */
    if (UNLIKELY(storages->garbage.size > 0))
        storages_free_some(storages, units / UNITS_PER_ELEMENT);
}

static void fill_noted_holes(struct storages *storages) {
    struct noted_key noted;
    struct buffer *list = &storages->unit_noted;
    for (size_t at = 0; at < list->size; at += sizeof(noted) + noted.key_size) {
        memcpy(&noted, list->data + at, sizeof(noted));
        struct bytes key = {list->data + at + sizeof(noted), noted.key_size};
        struct item *item = keyspace_physical(storages, (uint8_t)noted.db, key);
        if (item == NULL || item_type_of(item) == ITEM_RECORD) continue;
        const struct item_class *class = storages_class(storages, item_type_of(item));
        if (class->fill_holes != NULL) class->fill_holes(item_value(item));
    }
    list->size = 0;
    buffer_trim(list);
}

static inline void fill_holes(struct storages *storages) {
    storages->unit_holes = 0;
    if (UNLIKELY(storages->unit_noted.size > 0)) fill_noted_holes(storages);
    if (LIKELY(database_set_is_empty(&storages->unit_databases))) return;
    for (uint8_t db; database_set_pop(&storages->unit_databases, &db);) {
        if (db == 0 && storages->slot_index != NULL)
            slot_index_fill_holes(storages->slot_index);
        else
            table_fill_holes(storages->databases[db].table);
    }
}

void storages_unit_end(struct storages *storages) {
    if (UNLIKELY(storages->unit.stop != UNIT_NOT_STOPPED)) return; /* whole_unit.h */
    if (changes_are_tracked(storages)) changes_commit(storages);
    if (UNLIKELY(storages->unit_serves)) waiters_serve(storages);
    fill_holes(storages);
    if (UNLIKELY(storages->stamps.is_unit_open)) stamps_end_unit(storages);
    storages->work.unit_messages = 0;
}

static void fill_holes_early(struct storages *storages) {
    struct database_set databases = storages->unit_databases;
    struct noted_key noted;
    for (size_t at = 0; at < storages->unit_noted.size; at += sizeof(noted) + noted.key_size) {
        memcpy(&noted, storages->unit_noted.data + at, sizeof(noted));
        database_set_add(&databases, (uint8_t)noted.db);
    }
    for (uint8_t db; database_set_pop(&databases, &db);)
        stamps_note_lost_holes(storages, db);
    fill_holes(storages);
}

void storages_limit_holes(struct storages *storages) {
    enum { HOLE_BYTES = 24, HOLES_BYTES_MAX = 32 << 20 }; /* array slot, index slot and note */
    uint64_t size = storages->unit_holes * HOLE_BYTES + storages->unit_noted.size;
    const struct meter *meter = &storages->meter;
    bool lacks_room = storages->level >= LEVEL_OF_SPARE_ROOM && meter->limit.node != 0 &&
                      size > meter->limit.process_bytes / 256 &&
                      (int64_t)size > meter->gate.logged.exhausted_room / 8;
    if (UNLIKELY(size > HOLES_BYTES_MAX || lacks_room) && storages->level >= LEVEL_OF_LIMITS)
        fill_holes_early(storages);
}
