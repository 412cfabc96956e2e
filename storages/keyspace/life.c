/* life.c: the life of a node's replicated state, the end of an atomic unit, expiry, freeing in
 * pieces, digests; and the two tables in which a new type or family is listed. */
#include "storages/keyspace/storages.h"

#include <stddef.h>

#include "base/hash.h"
#include "base/memory.h"
#include "storages/emitter/emitter_internal.h"
#include "storages/keyspace/allowance.h"
#include "storages/keyspace/events.h"
#include "storages/keyspace/script_clock.h"
#include "storages/keyspace/settings_table.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/waiters.h"
#include "storages/keyspace/work.h"
#include "storages/structures/field_names.h"

/* --- life ----------------------------------------------------------------------------------- */

static const struct storages_settings default_settings = {
    .hash_max_listpack_entries = 512,
    .hash_max_listpack_value = 64,
    .set_max_intset_entries = 512,
    .zset_max_listpack_entries = 128,
    .zset_max_listpack_value = 64,
    .list_max_listpack_size = -2,
    .databases = STORAGES_DATABASES_DEFAULT,
    .proto_max_bulk_len = 512ll * 1024 * 1024,
    .stream_node_max_bytes = STREAM_NODE_MAX_BYTES,
    .stream_node_max_entries = STREAM_NODE_MAX_ENTRIES,
    .hll_sparse_max_bytes = HLL_SPARSE_MAX_BYTES,
    .lua_budget = STANDARD_LUA_BUDGET,
    .lua_memory = STANDARD_LUA_MEMORY,
    .maxmemory_policy = EVICT_NOTHING,
    .maxmemory_samples = 5,
    .lfu_log_factor = 10,
    .lfu_decay_time = 1,
    .command_budget = STANDARD_COMMAND_BUDGET,
};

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

void storages_follow_settings(struct storages *storages) {
    const struct storages_settings *settings = &storages->settings;
    struct key_usage *access = &storages->access;
    while (storages->databases_allocated < storages_database_count(storages))
        storages->databases[storages->databases_allocated++].table =
            storages_create_table(storages);
    events_follow_setting(storages);
    access->by_frequency = eviction_by_frequency(settings->maxmemory_policy);
    access->log_factor = settings->lfu_log_factor;
    access->decay_minutes = settings->lfu_decay_time;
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
    storages->settings = default_settings;
    storages->level = LEVEL_RELEASED;
    random_init(&storages->access.random, hash_seed);
    storages_follow_settings(storages);
    storages->no_keys = storages_create_table(storages);
    for (unsigned db = storages->databases_allocated; db < STORAGES_DATABASES_MAX; db++)
        storages->databases[db].table = storages->no_keys;
    storages->emitter = emitter_create(&storages->rolling_digest, hash_seed);
    storages->waiters = waiters_create(storages);
    storages->followers = waiters_create(storages);
    return storages;
}

void storages_destroy(struct storages *storages) {
    if (storages == NULL) return;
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
    }
    table_destroy(storages->no_keys);
    storages_free_some(storages, UINT64_MAX);
    field_names_pool_destroy(storages->names);
    emitter_destroy(storages->emitter);
    waiters_destroy(storages->waiters);
    waiters_destroy(storages->followers);
    outbox_clear(&storages->outbox);
    watch_ring_clear(&storages->touches);
    scripts_clear(&storages->scripts);
    libraries_clear(&storages->libraries);
    users_clear(&storages->users);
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
    waiters_remove_client(storages->waiters, origin, client);
}

void storages_remove_origin(struct storages *storages, uint64_t origin) {
    emitter_remove_origin(storages->emitter, origin);
    waiters_remove_origin(storages->waiters, origin);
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

struct storages_statistics *storages_statistics(struct storages *storages) {
    return &storages->statistics;
}

/* --- the level ------------------------------------------------------------------------------ */

uint32_t storages_level(const struct storages *storages) {
    return storages->level;
}

void storages_raise_level(struct storages *storages, uint32_t level) {
    CHECK(level > storages->level);
    storages->level = level;
    storages_mix_digest(storages, level);
}

const struct pause *storages_pause(const struct storages *storages) {
    return &storages->pause;
}

/* --- log time and expiry -------------------------------------------------------------------- */

int64_t storages_now_ms(const struct storages *storages) {
    return storages->now_ms;
}

void storages_set_now(struct storages *storages, int64_t now_ms) {
    if (now_ms > storages->now_ms) storages->now_ms = now_ms;
}

int64_t storages_offset_ms(const struct storages *storages) {
    return storages->offset_ms;
}

static int64_t add_saturating(int64_t a, int64_t b) {
    int64_t sum;
    if (!__builtin_add_overflow(a, b, &sum)) return sum;
    return b < 0 ? INT64_MIN : INT64_MAX;
}

int64_t storages_wall_ms(const struct storages *storages, struct deadline deadline) {
    return deadline.is_date ? deadline.at_ms : add_saturating(deadline.at_ms, storages->offset_ms);
}

int64_t storages_log_ms(const struct storages *storages, struct deadline deadline) {
    return deadline.is_date ? add_saturating(deadline.at_ms, -storages->offset_ms) : deadline.at_ms;
}

bool storages_set_offset(struct storages *storages, int64_t offset_ms, uint64_t max) {
    (void)storages_expire(storages, max);
    bool may_fall = storages->pause.mode == PAUSE_NONE &&
                    storages_next_deadline_ms(storages) > storages->now_ms;
    bool falls = offset_ms < storages->offset_ms;
    if (falls && !may_fall) return false;
    storages->offset_ms = offset_ms;
    if (falls) script_clock_follow_step_back(storages);
    storages_mix_digest(storages, (uint64_t)offset_ms);
    return true;
}

/* Of the databases in the set: the first key to expire of that one whose deadline is the
 * earliest, the lowest of several; or NULL. */
static struct item *first_to_expire(const struct storages *storages, struct database_set databases,
                                    bool is_date, uint8_t *of) {
    struct item *first = NULL;
    for (uint8_t db; database_set_pop(&databases, &db);) {
        const struct database *database = &storages->databases[db];
        struct item *item = deadlines_first(is_date ? &database->dates : &database->spans);
        if (item == NULL) continue;
        if (first != NULL && item_expiry(item)->deadline_ms >= item_expiry(first)->deadline_ms)
            continue;
        first = item;
        *of = db;
    }
    return first;
}

/* All spans that are due come before all dates. */
uint64_t storages_expire(struct storages *storages, uint64_t max) {
    uint64_t expired = 0;
    if (UNLIKELY(storages->is_waited_for)) waiters_time_out(storages->waiters, storages->now_ms);
    pause_tend(&storages->pause, storages->now_ms);
    if (UNLIKELY(storages->pause.mode != PAUSE_NONE)) max = 0;
    for (; expired < max; expired++) {
        uint8_t db = 0;
        struct item *item = first_to_expire(storages, storages->spanned, false, &db);
        if (item == NULL || storages_log_ms(storages, item_deadline(item)) > storages->now_ms)
            item = first_to_expire(storages, storages->dated, true, &db);
        if (item == NULL || storages_log_ms(storages, item_deadline(item)) > storages->now_ms)
            break;
        keyspace_expire_item(storages, db, item);
    }
    storages_unit_end(storages);
    return expired;
}

int64_t storages_next_deadline_ms(const struct storages *storages) {
    uint8_t db;
    int64_t wait_ms = waiters_next_deadline_ms(storages->waiters);
    const struct pause *pause = &storages->pause;
    if (UNLIKELY(pause->mode != PAUSE_NONE)) /* No key expires meanwhile. */
        return pause->until_ms < wait_ms ? pause->until_ms : wait_ms;
    const struct item *span = first_to_expire(storages, storages->spanned, false, &db);
    const struct item *date = first_to_expire(storages, storages->dated, true, &db);
    int64_t span_ms = span == NULL ? INT64_MAX : item_expiry(span)->deadline_ms;
    int64_t date_ms = date == NULL ? INT64_MAX : storages_log_ms(storages, item_deadline(date));
    if (wait_ms < span_ms) span_ms = wait_ms;
    return span_ms < date_ms ? span_ms : date_ms;
}

/* --- running -------------------------------------------------------------------------------- */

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

/* All tables of a storages have one seed, so one hash does whichever value it turns out to be. */
void storages_prefetch_element(const struct storages *storages, uint8_t db, uint64_t key_hash,
                               uint64_t element_hash, unsigned stage) {
    const struct item *item = table_guess(storages->databases[db].table, key_hash);
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    const struct table *table = class->elements == NULL ? NULL : class->elements(item_value(item));
    if (table != NULL) prefetch_stage(table, element_hash, stage);
}

/* Elements that are freed after each command while there is garbage: a few dozen microseconds. */
static const uint64_t free_elements_per_command = 256;

void storages_run(struct command_call *call) {
    struct storages *storages = call->storages;
    /* RAFT SET may have taken away the database that the client had selected: empty as it is, it
     * has to stay so. */
    if (UNLIKELY(call->db >= storages->settings.databases) && call->command->key_flags != NULL &&
        !(call->command->flags & COMMAND_PUBSUB)) {
        reply_error(call->reply, "ERR DB index is out of range");
        return;
    }
    uint64_t began = storages->work.command_began = storages->work.done;
    size_t mark = call->reply->out == NULL ? 0 : call->reply->out->size;
    meter_run(&storages->meter, call);
    if (UNLIKELY(storages->work.is_refused)) work_reply_refusal(call, mark);
    if (call->command->place != COMMAND_LOG || call->only_reads) return;
    if (!call->in_group) storages_unit_end(storages);
    if (LIKELY(storages->garbage.size == 0)) return;
    storages_free_some(storages, free_elements_per_command);
    if (!(call->command->flags & COMMAND_SCRIPTED))
        storages_free_for_work(storages, storages->work.done - began);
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
    for (uint8_t db; database_set_pop(&storages->unit_databases, &db);)
        table_fill_holes(storages->databases[db].table);
}

void storages_unit_end(struct storages *storages) {
    if (UNLIKELY(storages->unit_serves)) waiters_serve(storages);
    fill_holes(storages);
    storages->work.unit_messages = 0;
}

void storages_limit_holes(struct storages *storages) {
    enum { HOLE_BYTES = 24, HOLES_BYTES_MAX = 32 << 20 }; /* array slot, index slot and note */
    uint64_t size = storages->unit_holes * HOLE_BYTES + storages->unit_noted.size;
    if (UNLIKELY(size > HOLES_BYTES_MAX) && storages->level >= LEVEL_OF_LIMITS)
        fill_holes(storages);
}

/* --- freeing in pieces ---------------------------------------------------------------------- */

/* True when nothing is left of it. */
static bool free_database(struct storages *storages, struct garbage *garbage, uint64_t *budget) {
    struct database *database = &garbage->database;
    for (; garbage->remaining > 0 && *budget > 0; (*budget)--) {
        struct item *item = table_at(database->table, --garbage->remaining);
        if (item == NULL) continue;
        keyspace_release(storages, item);
        storages->statistics.freed_later++;
    }
    return garbage->remaining == 0 && deadlines_clear_some(&database->spans, budget) &&
           deadlines_clear_some(&database->dates, budget) &&
           table_destroy_some(database->table, budget);
}

/* The kernel takes 0.2 ms for each MB that is given back. */
enum { TEXT_AT_ONCE = 1 << 20, TEXT_CHUNK = 256 << 10, TEXT_CHUNK_COST = 256 };

void storages_release_text(struct storages *storages, char *text, size_t size) {
    if (size <= TEXT_AT_ONCE || !MEMORY_SHRINKS_IN_PLACE) {
        memory_release(text);
        return;
    }
    struct garbage garbage = {.value = text, .remaining = (uint32_t)(size / TEXT_CHUNK)};
    storages_add_garbage(storages, &garbage);
}

/* Makes it shorter, from its end; true when nothing is left of it. */
static bool free_text(struct garbage *garbage, uint64_t *budget) {
    while (garbage->remaining > 1 && *budget > 0) {
        garbage->remaining--;
        garbage->value = memory_resize(garbage->value, (size_t)garbage->remaining * TEXT_CHUNK);
        *budget -= *budget < TEXT_CHUNK_COST ? *budget : TEXT_CHUNK_COST;
    }
    if (garbage->remaining > 1) return false;
    memory_release(garbage->value);
    return true;
}

/* Works on the newest garbage, taking it off the list when done. */
static void free_newest(struct storages *storages, uint64_t *budget) {
    struct garbage garbage;
    size_t at = storages->garbage.size - sizeof(garbage);
    memcpy(&garbage, storages->garbage.data + at, sizeof(garbage));
    if (garbage.class != NULL) {
        if (!garbage.class->destroy_some(garbage.value, budget)) return;
        storages->garbage.size = at;
        storages->statistics.freed_later++;
        return;
    }
    /* Items may put their own values on the list: so the database leaves it for the time being. */
    storages->garbage.size = at;
    bool is_text = garbage.value != NULL;
    if (is_text ? free_text(&garbage, budget) : free_database(storages, &garbage, budget)) return;
    buffer_append(&storages->garbage, &garbage, sizeof(garbage));
}

void storages_add_garbage(struct storages *storages, const struct garbage *garbage) {
    buffer_append(&storages->garbage, garbage, sizeof(*garbage));
}

/* Of states whose maps were taken over as garbage. */
static void free_other_names(struct storages *storages) {
    struct field_names_pool *pool;
    for (size_t at = 0; at < storages->other_names.size; at += sizeof(pool)) {
        memcpy(&pool, storages->other_names.data + at, sizeof(pool));
        field_names_pool_destroy(pool);
    }
    buffer_clear(&storages->other_names);
}

bool storages_free_some(struct storages *storages, uint64_t budget) {
    while (storages->garbage.size > 0 && budget > 0)
        free_newest(storages, &budget);
    if (storages->garbage.size > 0) return true;
    if (UNLIKELY(storages->other_names.size > 0)) free_other_names(storages);
    return false;
}

uint64_t storages_garbage(const struct storages *storages) {
    uint64_t count = 0;
    struct garbage garbage;
    for (size_t at = 0; at < storages->garbage.size; at += sizeof(garbage)) {
        memcpy(&garbage, storages->garbage.data + at, sizeof(garbage));
        count += garbage.class != NULL ? 1 : garbage.remaining;
    }
    return count;
}

/* The databases of `from` become garbage of `storages`, which may be the same. */
static void detach_databases(struct storages *storages, struct storages *from) {
    for (unsigned db = 0; db < from->databases_allocated; db++) {
        struct database *database = &from->databases[db];
        struct garbage garbage = {.database = *database, .remaining = table_span(database->table)};
        buffer_append(&storages->garbage, &garbage, sizeof(garbage));
        *database = (struct database){.table = storages_create_table(from)};
    }
}

void storages_unload(struct storages *storages) {
    CHECK(!storages_has_view(storages));
    detach_databases(storages, storages);
    storages_set_engine(storages, NULL, NULL);
    scripts_clear(&storages->scripts);
    libraries_clear(&storages->libraries);
}

void storages_take_garbage(struct storages *storages, struct storages *old) {
    if (old->view != NULL) old->view_hooks->lose(old->view);
    buffer_append_bytes(&storages->garbage, buffer_bytes(&old->garbage));
    old->garbage.size = 0;
    detach_databases(storages, old);
    buffer_append_bytes(&storages->other_names, buffer_bytes(&old->other_names));
    buffer_append(&storages->other_names, &old->names, sizeof(old->names));
    old->other_names.size = 0;
    old->names = NULL;
    storages_destroy(old);
}

/* --- digests -------------------------------------------------------------------------------- */

uint64_t storages_rolling_digest(const struct storages *storages) {
    return storages->rolling_digest;
}

void storages_mix_digest(struct storages *storages, uint64_t value) {
    storages->rolling_digest = hash_chain(storages->rolling_digest, value);
}

uint64_t storages_digest_begin(const struct storages *storages) {
    const struct storages_settings *settings = &storages->settings;
    /* Settings that came later count where they were ever set: older files keep their digest. */
    size_t size = offsetof(struct storages_settings, raft_heartbeat_interval);
    uint64_t digest = hash_bytes(bytes_of(settings, size), 1);
    if (settings->raft_heartbeat_interval != 0 || settings->raft_election_timeout != 0) {
        digest = hash_chain(digest, (uint64_t)settings->raft_heartbeat_interval);
        digest = hash_chain(digest, (uint64_t)settings->raft_election_timeout);
    }
    digest = settings_digest(settings, digest);
    if (storages->level > LEVEL_RELEASED) {
        digest = hash_chain(digest, storages->level);
        digest = hash_chain(digest, (uint64_t)storages->offset_ms);
        digest = watch_ring_digest(&storages->touches, digest);
        digest = pause_digest(&storages->pause, digest);
        digest = users_digest(&storages->users, digest);
        digest = meter_digest(&storages->meter, digest);
    }
    if (storages->script_time_us != 0)
        digest = hash_chain(digest, (uint64_t)storages->script_time_us);
    digest = scripts_digest(&storages->scripts, digest);
    digest = libraries_digest(&storages->libraries, digest);
    return hash_chain(digest, (uint64_t)storages->now_ms);
}

uint64_t storages_digest_tail(uint64_t digest, uint64_t waiters, uint64_t emitter) {
    return hash_chain(waiters == 0 ? digest : hash_chain(digest, waiters), emitter);
}

uint64_t storages_digest_end(const struct storages *storages, uint64_t digest) {
    return storages_digest_tail(digest, waiters_digest(storages->waiters),
                                emitter_digest(storages->emitter));
}

uint64_t storages_digest(const struct storages *storages) {
    uint64_t digest = storages_digest_begin(storages);
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        const struct table *table = storages->databases[db].table;
        digest = hash_chain(digest, table_size(table));
        for (uint32_t i = 0; i < table_span(table); i++) {
            const struct item *item = table_at(table, i); /* DEBUG DIGEST in MULTI meets holes */
            if (item != NULL) digest = hash_chain(digest, keyspace_item_digest(storages, item));
        }
    }
    return storages_digest_end(storages, digest);
}

/* --- looking at it -------------------------------------------------------------------------- */

uint64_t storages_db_size(const struct storages *storages, uint8_t db) {
    return table_size(storages->databases[db].table);
}

uint64_t storages_db_expires(const struct storages *storages, uint8_t db) {
    const struct database *database = &storages->databases[db];
    return (uint64_t)database->spans.count + database->dates.count;
}

int64_t storages_db_average_ttl_ms(const struct storages *storages, uint8_t db,
                                   int64_t present_ms) {
    const struct database *database = &storages->databases[db];
    uint64_t spans = database->spans.count, dates = database->dates.count;
    if (spans + dates == 0) return 0;
    /* The differences fit 64 bits although the deadlines' sum may not. */
    uint64_t wall_ms = (uint64_t)present_ms + (uint64_t)storages->offset_ms;
    int64_t left_ms = (int64_t)(database->spans.sum_ms - (uint64_t)present_ms * spans +
                                database->dates.sum_ms - wall_ms * dates);
    return left_ms < 0 ? 0 : left_ms / (int64_t)(spans + dates);
}

bool storages_has_view(const struct storages *storages) {
    return storages->view != NULL;
}

size_t storages_memory(const struct storages *storages) {
    size_t size = sizeof(*storages);
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        size += table_memory(storages->databases[db].table);
        size += deadlines_memory(&storages->databases[db].spans);
        size += deadlines_memory(&storages->databases[db].dates);
    }
    return size;
}

static void check_item(const struct storages *storages, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) {
        CHECK(!(item->flags & ITEM_INTEGER) || item->flags & ITEM_WORD);
        return;
    }
    CHECK(item->flags & ITEM_WORD);
    const struct item_class *class = storages_class(storages, item_type_of(item));
    CHECK(class->effort(item_value(item)) > 0); /* an empty collection is no key */
    class->check(item_value(item));
}

void storages_check(struct storages *storages) {
    CHECK(database_set_is_empty(&storages->unit_databases));
    CHECK(table_span(storages->no_keys) == 0);
    emitter_check(storages->emitter);
    waiters_check(storages->waiters);
    waiters_check(storages->followers);
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        const struct database *database = &storages->databases[db];
        table_check(database->table);
        deadlines_check(&database->spans);
        deadlines_check(&database->dates);
        CHECK(database->dates.count == 0 || database_set_has(&storages->dated, (uint8_t)db));
        CHECK(database->spans.count == 0 || database_set_has(&storages->spanned, (uint8_t)db));
        CHECK(table_size(database->table) == table_span(database->table));
        uint32_t with_deadline = 0;
        for (uint32_t i = 0; i < table_size(database->table); i++) {
            const struct item *item = table_at(database->table, i);
            with_deadline += item->flags & ITEM_DEADLINE;
            check_item(storages, item);
        }
        CHECK(with_deadline == storages_db_expires(storages, (uint8_t)db));
    }
}
