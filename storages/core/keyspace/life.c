/* life.c: the life of a node's replicated state, its accessors and its invariants. */
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/storages.h"

#include <stdio.h>

#include "base/memory.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/publish.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/core/slots/slot_index.h"
#include "storages/core/structures/field_names.h"
#include "storages/core/structures/label_index.h"
#include "storages/core/structures/state_part.h"
#include "storages/core/subscribers/emitter_internal.h"

static struct bytes table_key(const void *item) {
    return item_key_span(item);
}

struct table *storages_create_table(const struct storages *storages) {
    return table_create(table_key, storages->hash_seed);
}

unsigned storages_database_count(const struct storages *storages) {
    int64_t databases = storages->settings.databases;
    return databases > STORAGES_DATABASES_DEFAULT ? (unsigned)databases
                                                  : STORAGES_DATABASES_DEFAULT;
}

bool storages_has_keys_from(const struct storages *storages, int64_t db) {
    for (; db < storages_database_count(storages); db++)
        if (table_size(storages->databases[db].table) > 0) return true;
    return false;
}

void storages_include_database(struct storages *storages, uint8_t db) {
    if (db < storages->settings.databases) return;
    storages->settings.databases = db + 1;
    storages_follow_settings(storages);
}

void storages_index_slots(struct storages *storages, bool is_on) {
    if (!is_on)
        storages_discard_slot_index(storages, storages);
    else if (storages->slot_index == NULL)
        storages->slot_index = slot_index_create(storages->databases[0].table, table_key);
}

void storages_reset_slot_index(struct storages *storages) {
    if (storages->slot_index == NULL) return;
    storages_index_slots(storages, false);
    storages_index_slots(storages, true);
}

void storages_plant_shard_bugs(struct storages *storages, uint32_t bugs) {
    storages->planted_shards = bugs;
}

struct shard_state *storages_shards(const struct storages *storages) {
    return storages->shards;
}

const struct cut_state *storages_cuts(const struct storages *storages) {
    static const struct cut_state none;
    return storages->cuts != NULL ? storages->cuts : &none;
}

bool storages_cut_label(const struct storages *storages, uint64_t index,
                        char label[static CUT_LABEL_SIZE]) {
    const struct cut_mark *mark = &storages_cuts(storages)->mark;
    if (mark->id.number == 0 || mark->index != index) return false;
    struct shard_id cluster = {0};
    if (storages->shards != NULL) cluster = storages->shards->cluster;
    for (size_t i = 0; i < sizeof(cluster.bytes); i++)
        label += snprintf(label, sizeof("ff"), "%02x", (uint8_t)cluster.bytes[i]);
    *label++ = ' ';
    cut_id_format(mark->id, label);
    return true;
}

bool storages_build_slot_index(struct storages *storages, uint32_t budget) {
    if (LIKELY(storages->slot_index == NULL)) return false;
    slot_index_build(storages->slot_index, budget);
    return slot_index_backlog(storages->slot_index) > 0;
}

static void make_scripts_safe(struct storages *storages) {
    if (storages->level < LEVEL_OF_SAFE_SCRIPTS) return;
    storages->settings.lua_rename_commands = 1;
    storages->settings.strict_scripts = STRICT_SCRIPTS_YES;
}

void storages_follow_settings(struct storages *storages) {
    const struct storages_settings *settings = &storages->settings;
    struct key_usage *access = &storages->access;
    make_scripts_safe(storages);
    while (storages->databases_allocated < storages_database_count(storages))
        storages->databases[storages->databases_allocated++].table =
            storages_create_table(storages);
    events_follow_setting(storages);
    storages_index_slots(storages, settings->cluster_enabled != 0);
    access->by_frequency = eviction_by_frequency(settings->maxmemory_policy);
    access->by_modification = eviction_by_modification(settings->maxmemory_policy);
    access->log_factor = settings->lfu_log_factor;
    access->decay_minutes = settings->lfu_decay_time;
}

struct key_usage *storages_key_usage(struct storages *storages) {
    return &storages->access;
}

void storages_set_access_clock(struct storages *storages, uint32_t clock_s) {
    /* Ages that a file told count from there on, whatever the driver's clock shows. */
    struct key_usage *access = &storages->access;
    if (access->began_s == 0) access->began_s = clock_s;
    access->clock_s = clock_s - access->began_s;
}

struct storages *storages_create_with(const struct storages_catalog *catalog, uint64_t hash_seed) {
    struct storages *storages = memory_allocate_zeroed(sizeof(*storages));
    storages->catalog = catalog;
    storages->hash_seed = hash_seed;
    storages->names = field_names_pool_create(hash_seed);
    storages->settings = settings_defaults();
    storages->level = LEVEL_RELEASED;
    random_init(&storages->access.random, hash_seed);
    storages_follow_settings(storages);
    storages->no_keys = storages_create_table(storages);
    for (unsigned db = storages->databases_allocated; db < STORAGES_DATABASES_MAX; db++)
        storages->databases[db].table = storages->no_keys;
    struct emitter_observer observer = {event_channel_publish_subscription, storages};
    storages->emitter = emitter_create(&storages->rolling_digest, hash_seed, observer);
    effects_init(&storages->effects, &storages->rolling_digest, &storages->now_ms);
    storages->waiters = waiters_create(storages);
    storages->followers = waiters_create(storages);
    storages->loans = loans_create(storages->hash_seed);
    storages->ledgers = (struct ledgers){
        .hash_seed = hash_seed, .emitter = storages->emitter, .watch = &storages->meter.watch};
    return storages;
}

void storages_drop_source_reader(struct storages *storages) {
    if (storages->source_reader == NULL) return;
    storages->destroy_source_reader(storages->source_reader);
    storages->source_reader = NULL;
}

void storages_destroy(struct storages *storages) {
    if (storages == NULL) return;
    storages_drop_source_reader(storages);
    storages_discard_indexes(storages);
    memory_release(storages->access.arrivals_s);
    ring_leave(&storages->busy_graphs); /* Its values may be another state's garbage. */
    ring_leave(&storages->large_graphs);
    if (storages->view != NULL) storages->view_hooks->lose(storages->view);
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        struct database *database = &storages->databases[db];
        for (uint32_t i = 0; i < table_span(database->table); i++) {
            struct item *item = table_at(database->table, i);
            if (item != NULL) keyspace_release(storages, item);
        }
        table_destroy(database->table);
        deadlines_clear(&database->spans);
        deadlines_clear(&database->dates);
        field_schedule_clear(&database->fields);
        label_index_release(database->labels);
    }
    table_destroy(storages->no_keys);
    slot_index_destroy(storages->slot_index);
    storages_free_some(storages, UINT64_MAX);
    field_names_pool_destroy(storages->names);
    const struct state_parts *parts = storages->catalog->file_order;
    for (size_t i = 0; i < parts->count; i++)
        if (parts->rows[i]->clear != NULL) parts->rows[i]->clear(storages);
    waiters_destroy(storages->followers);
    outbox_clear(&storages->outbox);
    storages_set_engine(storages, NULL, NULL);
    buffer_clear(&storages->unit_noted);
    buffer_clear(&storages->garbage);
    buffer_clear(&storages->other_names);
    memory_release(storages);
}

const struct command *storages_command(const struct storages *storages, uint16_t id) {
    const struct command_family *const *families = storages->catalog->families;
    for (size_t i = 0; i < storages->catalog->family_count; i++)
        for (uint32_t k = 0; k < families[i]->count; k++)
            if (families[i]->commands[k].id == id) return &families[i]->commands[k];
    return NULL;
}

struct emitter *storages_emitter(struct storages *storages) {
    return storages->emitter;
}

void storages_remove_client(struct storages *storages, uint64_t origin, uint64_t client) {
    emitter_remove_client(storages->emitter, origin, client);
    struct ledger *ledger =
        ledgers_find_holder(&storages->ledgers, (struct ledger_holder){origin, client});
    if (ledger != NULL) ledger_detach(ledger, storages->now_ms);
    waiters_remove_client(storages->waiters, origin, client);
}

void storages_remove_origin(struct storages *storages, uint64_t origin) {
    emitter_remove_origin(storages->emitter, origin);
    ledgers_detach_origin(&storages->ledgers, origin, storages->now_ms);
    waiters_remove_origin(storages->waiters, origin);
}

struct ledgers *storages_ledgers(struct storages *storages) {
    return &storages->ledgers;
}

void storages_tell_changes(struct storages *storages, bool tells) {
    storages->tells_changes = tells;
}

struct waiters *storages_waiters(struct storages *storages) {
    return storages->waiters;
}

struct waiters *storages_followers(struct storages *storages) {
    return storages->followers;
}

void storages_take_followers(struct storages *storages, struct storages *old) {
    struct waiters *empty = storages->followers;
    storages->followers = old->followers;
    old->followers = empty;
    waiters_move(old->followers, old);
    waiters_move(storages->followers, storages);
    storages_discard_indexes(old);
    if (old->search_host != NULL && old->search_host != storages->search_host) {
        storages_discard_indexes(storages);
        storages->search_host = old->search_host;
    }
    while (old->observer != NULL) {
        struct key_observer *observer = old->observer;
        keyspace_stop_observing(old, observer);
        keyspace_observe(storages, observer);
    }
    keyspace_announce_reload(storages);
}

struct outbox *storages_outbox(struct storages *storages) {
    return &storages->outbox;
}

uint64_t storages_hash_seed(const struct storages *storages) {
    return storages->hash_seed;
}

struct field_names_pool *storages_names(const struct storages *storages) {
    return storages->names;
}

struct storages_settings *storages_settings(struct storages *storages) {
    return &storages->settings;
}

bool storages_replies_as_redis_8(const struct storages *storages) {
    return storages->settings.redis_compatibility == COMPATIBILITY_REDIS_8;
}

const struct renamed_commands *storages_renamed_commands(const struct storages *storages) {
    return &storages->renamed_commands;
}

bool storages_load_renamed_commands(struct storages *storages, struct bytes entries) {
    bool is_valid = renamed_commands_load(&storages->renamed_commands, entries);
    storages->settings.renamed_commands_hash = renamed_commands_hash(&storages->renamed_commands);
    return is_valid;
}

struct storages_statistics *storages_statistics(struct storages *storages) {
    return &storages->statistics;
}

/* --- the level ------------------------------------------------------------------------------ */

uint32_t storages_level(const struct storages *storages) {
    return storages->level;
}

uint32_t command_level(const struct command_call *call) {
    return call->is_imported ? LEVEL_NEWEST : call->storages->level;
}

bool command_has_level(const struct command_call *call, enum storages_level level) {
    return command_level(call) >= (uint32_t)level;
}

void storages_raise_level(struct storages *storages, uint32_t level) {
    CHECK(level > storages->level);
    storages->level = level;
    make_scripts_safe(storages);
    storages_mix_digest(storages, level);
}

const struct pause *storages_pause(const struct storages *storages) {
    return &storages->pause;
}

const struct source_state *storages_source(const struct storages *storages) {
    return &storages->source;
}

const struct restore_state *storages_restore_state(const struct storages *storages) {
    return &storages->restore;
}

bool storages_restore_excludes(const struct storages *storages, uint8_t db, struct bytes key) {
    return storages->restore.phase == RESTORE_LOADING && storages->shards != NULL &&
           !shard_state_owns(storages->shards, storages_slot_of(storages, db, key));
}

bool storages_restore_skips_libraries(const struct storages *storages) {
    const struct shard_state *shards = storages->shards;
    return restore_has_deleted(&storages->restore) && shards != NULL &&
           shard_state_shares_catalog(shards) && !shard_state_is_home(shards);
}

bool storages_loads_file(const struct storages *storages) {
    return storages->source.phase == SOURCE_LOADING || storages->restore.phase == RESTORE_LOADING;
}

bool command_is_from_source(const struct command_call *call) {
    return call->storages->runs_source;
}

bool command_is_replayed(const struct command_call *call) {
    return call->is_imported || command_is_from_source(call);
}

/* --- looking at it -------------------------------------------------------------------------- */

uint64_t storages_db_size(const struct storages *storages, uint8_t db) {
    return table_size(storages->databases[db].table);
}

unsigned storages_stored_modules(const struct storages *storages) {
    unsigned modules = 0;
    for (unsigned db = 0; db < storages->databases_allocated; db++)
        for (unsigned bit = 0; bit < MODULE_COUNT; bit++)
            if (storages->databases[db].module_keys[bit] > 0) modules |= 1u << bit;
    return modules;
}

uint64_t storages_db_expires(const struct storages *storages, uint8_t db) {
    const struct database *database = &storages->databases[db];
    return (uint64_t)database->spans.heap.count + database->dates.heap.count;
}

uint64_t storages_db_expiring_hashes(const struct storages *storages, uint8_t db) {
    return storages->databases[db].fields.hashes;
}

int64_t storages_db_average_ttl_ms(const struct storages *storages, uint8_t db,
                                   int64_t present_ms) {
    const struct database *database = &storages->databases[db];
    uint64_t spans = database->spans.heap.count, dates = database->dates.heap.count;
    if (spans + dates == 0) return 0;
    /* The differences fit 64 bits although the deadlines' sum may not. */
    uint64_t wall_ms = (uint64_t)present_ms + (uint64_t)storages->offset_ms;
    int64_t left_ms = (int64_t)(database->spans.sum_ms - (uint64_t)present_ms * spans +
                                database->dates.sum_ms - wall_ms * dates);
    return left_ms < 0 ? 0 : left_ms / (int64_t)(spans + dates);
}

struct db_figures storages_db_figures(const struct storages *storages, uint8_t db,
                                      int64_t present_ms) {
    return (struct db_figures){
        .db = db,
        .keys = storages_db_size(storages, db),
        .expires = storages_db_expires(storages, db),
        .average_ttl_ms = (uint64_t)storages_db_average_ttl_ms(storages, db, present_ms),
        .expiring_hashes = storages_db_expiring_hashes(storages, db),
    };
}

void storages_print_db_figures(const struct storages *storages, const struct db_figures *figures,
                               struct buffer *out) {
    buffer_append_format(out, "db%llu:keys=%llu,expires=%llu,avg_ttl=%llu",
                         (unsigned long long)figures->db, (unsigned long long)figures->keys,
                         (unsigned long long)figures->expires,
                         (unsigned long long)figures->average_ttl_ms);
    if (storages_replies_as_redis_8(storages))
        buffer_append_format(out, ",subexpiry=%llu", (unsigned long long)figures->expiring_hashes);
}

void storages_print_db_info(const struct storages *storages, uint8_t db, int64_t present_ms,
                            struct buffer *out) {
    struct db_figures figures = storages_db_figures(storages, db, present_ms);
    storages_print_db_figures(storages, &figures, out);
    buffer_append_bytes(out, BYTES("\r\n"));
}

bool storages_has_view(const struct storages *storages) {
    return storages->view != NULL;
}

size_t storages_memory(const struct storages *storages) {
    size_t size = sizeof(*storages) + slot_index_memory(storages->slot_index);
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        size += table_memory(storages->databases[db].table);
        size += deadlines_memory(&storages->databases[db].spans);
        size += deadlines_memory(&storages->databases[db].dates);
        size += field_schedule_memory(&storages->databases[db].fields);
    }
    return size;
}

static void check_item(const struct storages *storages, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) {
        if ((item->flags & (ITEM_INTEGER | ITEM_WORD)) == ITEM_INTEGER)
            CHECK(item->value_size == sizeof(int32_t));
        return;
    }
    CHECK(item->flags & ITEM_WORD);
    const struct item_class *class = storages_class(storages, item_type_of(item));
    CHECK(class->effort(item_value(item)) > 0); /* an empty collection is no key */
    class->check(item_value(item));
}

void storages_check(struct storages *storages) {
    CHECK(database_set_is_empty(&storages->unit_databases));
    CHECK(!storages->stamps.is_unit_open);
    CHECK(table_span(storages->no_keys) == 0);
    CHECK(storages->effects.phase == ENCODER_IDLE);
    CHECK(storages->feeds.changes.size == 0);
    emitter_check(storages->emitter);
    waiters_check(storages->waiters);
    waiters_check(storages->followers);
    ledgers_check(&storages->ledgers);
    if (storages->slot_index != NULL) slot_index_check(storages->slot_index);
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        const struct database *database = &storages->databases[db];
        table_check(database->table);
        deadlines_check(&database->spans);
        deadlines_check(&database->dates);
        CHECK(database->dates.heap.count == 0 || database_set_has(&storages->dated, (uint8_t)db));
        CHECK(database->spans.heap.count == 0 || database_set_has(&storages->spanned, (uint8_t)db));
        CHECK(table_size(database->table) == table_span(database->table));
        uint32_t with_deadline = 0, module_keys[MODULE_COUNT] = {0};
        for (uint32_t i = 0; i < table_size(database->table); i++) {
            const struct item *item = table_at(database->table, i);
            with_deadline += item->flags & ITEM_DEADLINE;
            unsigned module = storages_module_of(storages, item);
            if (module != 0) module_keys[__builtin_ctz(module)]++;
            check_item(storages, item);
        }
        CHECK(memcmp(module_keys, database->module_keys, sizeof(module_keys)) == 0);
        CHECK(with_deadline == storages_db_expires(storages, (uint8_t)db));
        field_schedule_check(storages, (uint8_t)db);
    }
}
