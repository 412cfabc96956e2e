/* databases.c: the keyspace: finding, adding, replacing and deleting items; what stands where, and
 * the digest of every structural change.
 *
 * Deleting leaves a hole until the atomic unit ends (storages_unit_end), so that a key that is
 * deleted and added again within one unit keeps its position (SAFETY 25). An overwrite replaces
 * the item in its position. An item that grows may move in memory: item_moved() then tells the
 * table and the heap of deadlines. */
#include "base/memory.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/forecast.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/slots/slot_index.h"
#include "storages/core/structures/label_index.h"

static inline bool has_slot_index(const struct storages *storages, uint8_t db) {
    return UNLIKELY(storages->slot_index != NULL) && db == 0;
}

/* Adds an item whose key is not in the database, and returns its position. */
static inline uint32_t link_item(struct storages *storages, uint8_t db, struct item *item,
                                 uint64_t hash) {
    uint32_t position = table_add_hashed(storages->databases[db].table, item, hash);
    if (has_slot_index(storages, db))
        slot_index_add(storages->slot_index, position, item_key_span(item));
    return position;
}

/* `change` is 1 when the item enters the database, and -1 when it leaves. */
static inline void note_module_key(struct storages *storages, uint8_t db, struct item *item,
                                   int change) {
    unsigned module = storages_module_of(storages, item);
    if (module == 0) return;
    storages->databases[db].module_keys[__builtin_ctz(module)] += (uint32_t)change;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    if (class->note_database != NULL) class->note_database(storages, db, item, change > 0);
}

struct label_index *storages_label_index(struct storages *storages, uint8_t db) {
    struct database *database = &storages->databases[db];
    if (database->labels == NULL) database->labels = label_index_create(storages->hash_seed);
    return database->labels;
}

/* --- looking up ----------------------------------------------------------------------------- */

static struct database *call_database(const struct command_call *call) {
    return &call->storages->databases[call->db];
}

/* For its database's table. The caller has hashed a command's key already, if it looked ahead. */
static inline uint64_t hash_key(const struct command_call *call, struct bytes key) {
    bool is_known =
        call->key_hash != 0 && key.data == call->args[1].data && key.size == call->args[1].size;
    return is_known ? call->key_hash : storages_key_hash(call->storages, key);
}

struct item *keyspace_physical(const struct storages *storages, uint8_t db, struct bytes key) {
    return table_get(storages->databases[db].table, key);
}

/* In log time. */
static int64_t expires_at_ms(const struct storages *storages, const struct item *item) {
    const struct item_expiry *expiry = item_expiry(item);
    return storages_log_ms(storages, (struct deadline){expiry->deadline_ms, item->has_date});
}

bool keyspace_has_expired(const struct storages *storages, const struct item *item) {
    return item->flags & ITEM_DEADLINE && expires_at_ms(storages, item) <= storages->now_ms &&
           !storages->runs_source;
}

bool keyspace_meet_deadline(struct command_call *call, int64_t deadline_ms) {
    if (deadline_ms <= call->storages->now_ms) return call->storages->runs_source;
    if (call->deadline_met_ms == 0 || deadline_ms < call->deadline_met_ms)
        call->deadline_met_ms = deadline_ms;
    return true;
}

bool keyspace_item_is_live(struct command_call *call, const struct item *item) {
    if (LIKELY(!(item->flags & ITEM_DEADLINE))) return true;
    return keyspace_meet_deadline(call, expires_at_ms(call->storages, item));
}

static void signal_miss(struct command_call *call, struct bytes key) {
    uint64_t before = call->storages->outbox.count;
    call->storages->outbox.writes_local = true;
    keyspace_signal(call->storages, call->db, key, "keymiss");
    call->storages->outbox.writes_local = false;
    call->letters += (uint32_t)(call->storages->outbox.count - before);
}

void keyspace_note_source(struct command_call *call, struct bytes key) {
    bool is_read = call->command->place == COMMAND_READ || call->only_reads;
    if (LIKELY(!call->storages->listening) || is_read) return;
    const struct item *item = keyspace_physical(call->storages, call->db, key);
    if (item == NULL || keyspace_has_expired(call->storages, item)) signal_miss(call, key);
}

/* A replica expires nothing by itself. So a write that treats an expired key as absent deletes it,
 * and the DEL precedes the write's own effect. Reads run on one node only, and emit nothing. */
static __attribute__((noinline, cold)) void meet_expired(struct command_call *call,
                                                         struct item *item) {
    struct storages *storages = call->storages;
    if (call->command->effect <= EFFECT_NONE || call->only_reads) return;
    if (INJECTED(storages->effects.injected_bugs, EFFECTS_BUG_NO_DEL_IN_FIND)) return;
    keyspace_expire_item(storages, call->db, item);
}

static inline struct item *find(struct command_call *call, struct bytes key, bool is_signalled) {
    struct storages_statistics *statistics = &call->storages->statistics;
    const struct table *table = call_database(call)->table;
    bool may_change = call->command->place == COMMAND_LOG;
    uint32_t position = table_find_hashed(table, key, hash_key(call, key));
    struct item *item = position == TABLE_NONE ? NULL : table_at(table, position);
    if (item == NULL && UNLIKELY(call->storages->meter.dry_run != NULL))
        return forecast_find_original(call, key);
    if (item != NULL && !keyspace_item_is_live(call, item)) {
        if (effects_are_on(call->storages)) meet_expired(call, item);
        item = NULL;
    }
    if (may_change && item != NULL) table_touch(table, position);
    if (item != NULL && !call->command->looks_only && !call->no_touch)
        key_usage_note(&call->storages->access, item);
    if (call->command->place == COMMAND_READ || (call->only_reads && !call->is_trial)) {
        statistics->keyspace_hits += item != NULL;
        statistics->keyspace_misses += item == NULL;
        if (item == NULL && is_signalled) signal_miss(call, key);
    }
    return item;
}

struct item *keyspace_find(struct command_call *call, struct bytes key) {
    return find(call, key, true);
}

struct item *keyspace_find_silently(struct command_call *call, struct bytes key) {
    return find(call, key, false);
}

struct item *keyspace_find_typed(struct command_call *call, struct bytes key, enum item_type type,
                                 bool *wrong_type) {
    struct item *item = keyspace_find(call, key);
    *wrong_type = item != NULL && item_type_of(item) != type;
    if (!*wrong_type) return item;
    reply_error(call->reply, REPLY_WRONG_TYPE);
    return NULL;
}

void *keyspace_open(struct command_call *call, struct bytes key, enum item_type type,
                    bool *wrong_type) {
    struct item *item = keyspace_find_typed(call, key, type, wrong_type);
    return item == NULL ? NULL : item_value(item);
}

/* --- items ---------------------------------------------------------------------------------- */

enum item_type item_type(const struct item *item) {
    return item_type_of(item);
}

struct bytes item_key(const struct item *item) {
    return item_key_span(item);
}

struct deadline item_deadline(const struct item *item) {
    if (!(item->flags & ITEM_DEADLINE)) return no_deadline;
    const struct item_expiry *expiry = item_expiry(item);
    return (struct deadline){expiry->deadline_ms, item->has_date};
}

void *item_value(const struct item *item) {
    CHECK(item_type_of(item) != ITEM_RECORD);
    return item_aggregate(item);
}

uint64_t keyspace_key_digest(const struct item *item) {
    uint64_t digest = hash_bytes(item_key_span(item), item_type_of(item));
    struct deadline deadline = item_deadline(item);
    digest = hash_chain(digest, (uint64_t)deadline.at_ms);
    if (UNLIKELY(item_stamp(item) != 0)) digest = hash_chain(digest, item_stamp(item) + 1u);
    return deadline.is_date ? hash_chain(digest, 1) : digest;
}

uint64_t keyspace_item_digest(const struct storages *storages, const struct item *item) {
    uint64_t content = item_type_of(item) == ITEM_RECORD
                           ? item_record_digest(item)
                           : storages_class(storages, item_type_of(item))->digest(item_value(item));
    return hash_chain(keyspace_key_digest(item), content);
}

uint64_t keyspace_value_logical_size(const struct storages *storages, enum item_type type,
                                     const void *value) {
    const struct item_class *class = storages_class(storages, type);
    uint64_t size = class->logical_size(value);
    if (class->overhead_size != NULL) size += class->overhead_size(value, &storages->settings);
    return size;
}

uint64_t keyspace_logical_size(const struct storages *storages, const struct item *item) {
    const uint64_t item_bytes = 24, deadline_bytes = 24;
    uint64_t size = item_bytes + item_key_span(item).size;
    if (item->flags & ITEM_DEADLINE) size += deadline_bytes;
    if (item_type_of(item) != ITEM_RECORD)
        return size + keyspace_value_logical_size(storages, item_type_of(item), item_value(item));
    return item->flags & ITEM_INTEGER ? size : size + item_text(item).size;
}

uint64_t keyspace_surplus(const struct storages *storages, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD || storages->level < LEVEL_OF_PACKED_SETS) return 0;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    return class->surplus == NULL ? 0 : class->surplus(item_value(item));
}

/* --- destroying ----------------------------------------------------------------------------- */

void keyspace_release_value(struct storages *storages, enum item_type type, void *value) {
    const struct item_class *class = storages_class(storages, type);
    if (UNLIKELY(storages->view != NULL) && storages->view_hooks->keeps_value(class, value)) return;
    if (class->destroy_some != NULL && class->effort(value) > KEYSPACE_FREE_AT_ONCE) {
        struct garbage garbage = {.class = class, .value = value};
        storages_add_garbage(storages, &garbage);
    } else {
        class->destroy(value);
    }
}

/* Before a record's old value goes. */
static inline void release_text(struct storages *storages, struct item *item) {
    if (LIKELY(!(item->flags & ITEM_LONG)) || item_type_of(item) != ITEM_RECORD) return;
    if (storages->view != NULL) storages->view_hooks->keep_text(storages->view, item);
    if (item->flags & ITEM_INTEGER) return;
    size_t size = item_text(item).size;
    char *text = item_give_text(item);
    if (text != NULL) storages_release_text(storages, text, size);
}

void keyspace_release(struct storages *storages, struct item *item) {
    release_text(storages, item);
    if (item_type_of(item) != ITEM_RECORD)
        keyspace_release_value(storages, item_type(item), item_value(item));
    item_destroy(item);
}

static void drop_from_deadlines(struct database *database, struct item *item) {
    if (item->flags & ITEM_DEADLINE) deadlines_remove(database_deadlines(database, item), item);
}

static void add_to_deadlines(struct storages *storages, uint8_t db, struct item *item) {
    deadlines_add(database_deadlines(&storages->databases[db], item), item);
    database_set_add(item->has_date ? &storages->dated : &storages->spanned, db);
}

/* The value goes, whatever comes in its place: some who wait for a stream want to know. */
static inline void note_loss(struct storages *storages, uint8_t db, struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) return;
    note_module_key(storages, db, item, -1);
    stamps_note_removal(storages, item);
    field_schedule_remove(storages, db, item);
    if (UNLIKELY(storages->is_waited_for) &&
        storages_class(storages, item_type_of(item))->wakes_on_removal)
        waiters_note_key(storages, db, item_key_span(item));
}

/* Takes the item out of its database: the caller owns it now. */
static void unlink_item(struct storages *storages, uint8_t db, struct item *item,
                        enum table_operation operation) {
    struct database *database = &storages->databases[db];
    uint64_t hash = table_hash(database->table, item_key_span(item));
    uint32_t position = table_position(database->table, item, hash);
    CHECK(position != TABLE_NONE);
    note_loss(storages, db, item);
    drop_from_deadlines(database, item);
    table_remove_leaving_hole(database->table, position);
    if (has_slot_index(storages, db)) slot_index_remove(storages->slot_index, position);
    database_set_add(&storages->unit_databases, db);
    storages->unit_holes++;
    storages->work.done += COST_INSERT;
    keyspace_mix_operation(storages, operation, db, position);
}

/* Before the value of a string changes or goes. */
static inline void note_old_string(struct storages *storages, uint8_t db, const struct item *item) {
    if (UNLIKELY(storages->feeds.count > 0) && changes_feed_whole_value(storages, item))
        changes_note_old_string(storages, db, item_key_span(item), item);
}

static void delete_item(struct storages *storages, uint8_t db, struct item *item,
                        enum table_operation operation) {
    if (operation == OPERATION_DELETE) note_old_string(storages, db, item);
    unlink_item(storages, db, item, operation);
    keyspace_release(storages, item);
}

static void note_expired(struct storages *storages, uint8_t db, const struct item *item,
                         enum change_cause cause) {
    storages->statistics.expired_keys++;
    storages->unit.has_expiry = true;
    keyspace_announce(storages, &(struct key_change){.cause = cause,
                                                     .db = db,
                                                     .key = item_key_span(item),
                                                     .event = "expired",
                                                     .item = item});
}

void keyspace_expire_item(struct storages *storages, uint8_t db, struct item *item) {
    CHECK(keyspace_has_expired(storages, item));
    note_expired(storages, db, item, CHANGE_EXPIRY);
    delete_item(storages, db, item, OPERATION_EXPIRE);
}

void keyspace_delete_emptied(struct storages *storages, uint8_t db, struct item *item) {
    keyspace_announce(storages, &(struct key_change){.cause = CHANGE_EMPTIED,
                                                     .db = db,
                                                     .key = item_key_span(item),
                                                     .event = "del"});
    delete_item(storages, db, item, OPERATION_DELETE);
}

void keyspace_delete_item(struct command_call *call, struct item *item) {
    delete_item(call->storages, call->db, item, OPERATION_DELETE);
}

bool keyspace_delete(struct command_call *call, struct bytes key) {
    struct item *item = keyspace_physical(call->storages, call->db, key);
    if (item == NULL) return false;
    if (keyspace_has_expired(call->storages, item)) {
        keyspace_expire_item(call->storages, call->db, item);
        return false;
    }
    keyspace_delete_item(call, item);
    return true;
}

/* --- adding and replacing ------------------------------------------------------------------- */

/* The key came to be, for whoever waits for it or listens. */
static inline void note_new(struct storages *storages, uint8_t db, struct bytes key) {
    if (UNLIKELY(storages->is_waited_for)) waiters_note_key(storages, db, key);
    keyspace_signal(storages, db, key, "new");
}

/* Puts an item without deadline where its key stands, or appends it. `is_new`: what stands there
 * counts as deleted before. */
static void put_item(struct storages *storages, uint8_t db, struct item *item, bool is_new) {
    struct database *database = &storages->databases[db];
    struct bytes key = item_key_span(item);
    uint64_t hash = table_hash(database->table, key);
    uint32_t position = table_find_hashed(database->table, key, hash);
    key_usage_begin(&storages->access, item);
    note_module_key(storages, db, item, 1);
    if (position == TABLE_NONE) {
        uint32_t span = UNLIKELY(storages->stamps.next != 0) ? table_span(database->table) : 0;
        position = link_item(storages, db, item, hash);
        if (position < span) stamps_note_successor(storages, item); /* It has refilled its hole. */
        keyspace_mix_operation(storages, OPERATION_ADD, db, position);
        note_new(storages, db, key);
        return;
    }
    struct item *old = table_at(database->table, position);
    if (keyspace_has_expired(storages, old)) {
        note_expired(storages, db, old, CHANGE_EXPIRY_REUSE);
        is_new = true;
    }
    note_loss(storages, db, old);
    stamps_note_successor(storages, item);
    if (is_new)
        note_new(storages, db, key);
    else
        events_tell_overwritten(storages, db, key, item_type_of(old), item_type_of(item));
    drop_from_deadlines(database, old);
    table_replace(database->table, position, item);
    keyspace_release(storages, old);
    keyspace_mix_operation(storages, OPERATION_REPLACE, db, position);
}

bool keyspace_load(struct storages *storages, uint8_t db, struct item *item, uint64_t hash) {
    struct database *database = &storages->databases[db];
    if (table_find_hashed(database->table, item_key_span(item), hash) != TABLE_NONE) return false;
    link_item(storages, db, item, hash);
    note_module_key(storages, db, item, 1);
    if (item->flags & ITEM_DEADLINE) add_to_deadlines(storages, db, item);
    if (item_type_of(item) != ITEM_RECORD) field_schedule_update(storages, db, item);
    keyspace_announce(
        storages, &(struct key_change){.cause = CHANGE_LOAD, .db = db, .key = item_key_span(item)});
    return true;
}

struct item *keyspace_put(struct command_call *call, struct bytes key, enum item_type type,
                          void *value) {
    struct item *item = item_create(key, type, ITEM_WORD, (uintptr_t)value, (struct bytes){0});
    put_item(call->storages, call->db, item, false);
    return item;
}

struct item *keyspace_add(struct command_call *call, struct bytes key, enum item_type type,
                          void *value) {
    struct item *old = keyspace_physical(call->storages, call->db, key);
    CHECK(old == NULL || keyspace_has_expired(call->storages, old));
    return keyspace_put(call, key, type, value);
}

/* The item was at `old`, an address that may be dead, and is the same entry at `item` now. */
static struct item *item_moved(struct database *database, const struct item *old,
                               struct item *item) {
    if (old == item) return item;
    uint64_t hash = table_hash(database->table, item_key_span(item));
    uint32_t position = table_position(database->table, old, hash);
    CHECK(position != TABLE_NONE);
    table_replace(database->table, position, item);
    if (item->flags & ITEM_DEADLINE) deadlines_moved(database_deadlines(database, item), item);
    return item;
}

struct item *keyspace_set_text(struct command_call *call, struct item *item, struct bytes value,
                               enum item_text kind) {
    note_old_string(call->storages, call->db, item);
    release_text(call->storages, item);
    struct item *old = item;
    return item_moved(call_database(call), old, item_set_text(item, value, kind));
}

struct item *keyspace_take_text(struct command_call *call, struct item *item, char *block,
                                size_t size) {
    if (size <= ITEM_INLINE_MAX) {
        item = keyspace_set_text(call, item, bytes_of(block, size), ITEM_TEXT_RAW);
        memory_release(block);
        return item;
    }
    note_old_string(call->storages, call->db, item);
    release_text(call->storages, item);
    struct item *old = item;
    return item_moved(call_database(call), old, item_take_text(item, block, size));
}

struct item *keyspace_set_integer(struct command_call *call, struct item *item, int64_t value) {
    note_old_string(call->storages, call->db, item);
    release_text(call->storages, item);
    struct item *old = item;
    return item_moved(call_database(call), old, item_set_integer(item, value));
}

struct item *keyspace_edit_text(struct command_call *call, struct item *item, size_t size,
                                struct text_range range, char **text) {
    note_old_string(call->storages, call->db, item);
    if (!(item->flags & ITEM_RAW) || item->flags & ITEM_INTEGER) /* It becomes "raw". */
        keyspace_announce(call->storages, &(struct key_change){.cause = CHANGE_ENCODING,
                                                               .db = call->db,
                                                               .key = item_key_span(item)});
    struct item *old = item;
    size_t old_size = item->flags & ITEM_INTEGER ? 0 : item_text(item).size;
    if (size > old_size) call->storages->work.done += cost_of_new_bytes(size - old_size);
    if (UNLIKELY(size > ITEM_INLINE_MAX) && size > item_memory(item))
        growth_watch_expect(&call->storages->meter.watch, size);
    struct view *view = call->storages->view; /* The watch may have closed it. */
    if (LIKELY(view == NULL) || item->flags & ITEM_INTEGER)
        return item_moved(call_database(call), old, item_resize_text(item, size, text));
    struct bytes before = item_text(item);
    if (size < before.size) range = (struct text_range){0, before.size};
    call->storages->view_hooks->touch_text(view, before.data, range.offset, range.size);
    item = item_resize_text(item, size, text);
    if (*text != before.data) call->storages->view_hooks->move_text(view, before.data, *text);
    return item_moved(call_database(call), old, item);
}

struct item *keyspace_resize_text(struct command_call *call, struct item *item, size_t size,
                                  char **text) {
    return keyspace_edit_text(call, item, size, (struct text_range){0, size}, text);
}

struct item *keyspace_put_record(struct command_call *call, struct bytes key, struct bytes value,
                                 bool keep_deadline) {
    struct storages *storages = call->storages;
    struct database *database = call_database(call);
    uint64_t hash = hash_key(call, key);
    uint32_t position = table_find_hashed(database->table, key, hash);
    if (position == TABLE_NONE) {
        if (UNLIKELY(storages->feeds.count > 0))
            changes_note_old_string(storages, call->db, key, NULL);
        struct item *item = item_create_record(key, value, 0);
        key_usage_begin(&storages->access, item);
        position = link_item(storages, call->db, item, hash);
        keyspace_mix_operation(storages, OPERATION_ADD, call->db, position);
        keyspace_signal(storages, call->db, key, "new");
        return item;
    }
    struct item *item = table_at(database->table, position), *old = item;
    table_touch(database->table, position);
    bool expired = keyspace_has_expired(storages, item);
    if (UNLIKELY(expired)) {
        note_expired(storages, call->db, item, CHANGE_EXPIRY_REUSE);
        keyspace_signal(storages, call->db, key, "new");
    } else if (UNLIKELY(storages->listening)) {
        events_tell_overwritten(storages, call->db, key, item_type_of(item), ITEM_RECORD);
    }
    if (UNLIKELY(storages->feeds.count > 0))
        changes_note_old_string(storages, call->db, key, expired ? NULL : item);
    keyspace_mix_operation(storages, OPERATION_REPLACE, call->db, position);
    if (LIKELY(!call->no_touch)) key_usage_note(&storages->access, item);
    if (item_type_of(item) == ITEM_RECORD) {
        if (item->flags & ITEM_DEADLINE && (expired || !keep_deadline)) {
            drop_from_deadlines(database, item);
            item = item_drop_deadline(item);
        }
        release_text(storages, item);
        item = item_set_text(item, value, ITEM_TEXT_ENCODED);
        if (item != old) {
            table_replace(database->table, position, item);
            if (item->flags & ITEM_DEADLINE)
                deadlines_moved(database_deadlines(database, item), item);
        }
        return item;
    }
    struct deadline deadline = expired || !keep_deadline ? no_deadline : item_deadline(item);
    note_loss(storages, call->db, old);
    drop_from_deadlines(database, old);
    item = item_create_record(key, value, 0);
    key_usage_begin(&storages->access, item);
    table_replace(database->table, position, item);
    keyspace_release(storages, old);
    return deadline.at_ms < 0 ? item : keyspace_set_deadline(call, item, deadline);
}

/* --- deadlines ------------------------------------------------------------------------------ */

static struct item *set_deadline(struct storages *storages, uint8_t db, struct item *item,
                                 struct deadline deadline) {
    struct database *database = &storages->databases[db];
    struct item *old = item;
    keyspace_mix_operation(storages, deadline.is_date ? OPERATION_DATE : OPERATION_DEADLINE, db,
                           (uint64_t)deadline.at_ms);
    if (deadline.at_ms < 0) {
        if (!(item->flags & ITEM_DEADLINE)) return item;
        drop_from_deadlines(database, item);
        return item_moved(database, old, item_drop_deadline(item));
    }
    if (item->flags & ITEM_DEADLINE) {
        if (item->has_date == deadline.is_date) {
            deadlines_change(database_deadlines(database, item), item, deadline.at_ms);
            return item;
        }
        drop_from_deadlines(database, item);
    }
    item = item_make_deadline(item);
    item_set_deadline(item, deadline);
    add_to_deadlines(storages, db, item);
    return item_moved(database, old, item);
}

struct item *keyspace_set_deadline(struct command_call *call, struct item *item,
                                   struct deadline deadline) {
    item = set_deadline(call->storages, call->db, item, deadline);
    if (item_type_of(item) != ITEM_RECORD) field_schedule_update(call->storages, call->db, item);
    return item;
}

/* --- holes inside values -------------------------------------------------------------------- */

static void note_holes(struct storages *storages, uint8_t db, struct bytes key) {
    struct noted_key noted = {.key_size = key.size, .db = db};
    buffer_append(&storages->unit_noted, &noted, sizeof(noted));
    buffer_append_bytes(&storages->unit_noted, key);
}

void keyspace_note_new_holes(struct command_call *call, struct item *item, uint32_t count) {
    call->storages->unit_holes += count;
    note_holes(call->storages, call->db, item_key_span(item));
}

void keyspace_note_holes(struct command_call *call, struct item *item) {
    const struct table *table =
        storages_class(call->storages, item_type_of(item))->elements(item_value(item));
    keyspace_note_new_holes(call, item, table_take_new_holes((struct table *)(uintptr_t)table));
}

/* Two databases changed places. */
static void swap_noted(struct storages *storages, uint8_t a, uint8_t b) {
    work_add(storages, storages->unit_noted.size / sizeof(struct noted_key));
    struct noted_key noted;
    for (size_t at = 0; at < storages->unit_noted.size; at += sizeof(noted) + noted.key_size) {
        memcpy(&noted, storages->unit_noted.data + at, sizeof(noted));
        if (noted.db == a || noted.db == b) noted.db ^= (uint64_t)(a ^ b);
        memcpy(storages->unit_noted.data + at, &noted, sizeof(noted));
    }
}

/* --- whole keys ----------------------------------------------------------------------------- */

static void put_with_deadline(struct storages *storages, uint8_t db, struct item *item,
                              struct deadline deadline) {
    put_item(storages, db, item, true); /* as in Redis: RENAME, COPY, MOVE */
    if (deadline.at_ms >= 0) item = set_deadline(storages, db, item, deadline);
    if (item_type_of(item) != ITEM_RECORD) field_schedule_update(storages, db, item);
}

void keyspace_move(struct command_call *call, struct item *item, uint8_t db, struct bytes key) {
    struct deadline deadline = item_deadline(item);
    work_add(call->storages, 4 * COST_INSERT);
    unlink_item(call->storages, call->db, item, OPERATION_DELETE);
    struct item *moved = item_take_value(item, key);
    item_destroy(item);
    /* Holes that the value got earlier in this unit have come along. */
    if (call->in_group && item_type_of(moved) != ITEM_RECORD) note_holes(call->storages, db, key);
    put_with_deadline(call->storages, db, moved, deadline);
}

void keyspace_copy(struct command_call *call, const struct item *item, uint8_t db,
                   struct bytes key) {
    struct item *copy;
    work_add(call->storages, cost_of_copy(call->storages, item));
    if (item_type_of(item) != ITEM_RECORD) {
        void *value = storages_class(call->storages, item_type_of(item))->copy(item_value(item));
        copy = item_create(key, item_type_of(item), ITEM_WORD, (uintptr_t)value, (struct bytes){0});
    } else if (item->flags & ITEM_INTEGER) {
        copy = item_create_integer(key, item_integer(item), item->flags & ITEM_RAW);
    } else {
        copy = item_create_text(key, item_text(item), item->flags & ITEM_RAW);
    }
    put_with_deadline(call->storages, db, copy, item_deadline(item));
}

void keyspace_restore(struct command_call *call, struct item *item, struct deadline deadline) {
    put_with_deadline(call->storages, call->db, item, deadline);
}

static void detach_database(struct storages *storages, uint8_t db) {
    struct database *database = &storages->databases[db];
    struct garbage garbage = {.database = *database, .remaining = table_span(database->table)};
    if (storages->view == NULL || !storages->view_hooks->keeps_database(&garbage))
        storages_add_garbage(storages, &garbage);
    *database = (struct database){.table = storages_create_table(storages)};
    if (db == 0) storages_reset_slot_index(storages);
    database_set_remove(&storages->dated, db);
    database_set_remove(&storages->spanned, db);
    database_set_remove(&storages->with_field_deadlines, db);
}

void keyspace_flush(struct command_call *call, uint8_t db) {
    struct storages *storages = call->storages;
    struct database *database = &storages->databases[db];
    work_add(storages, COST_FLUSH);
    if (db == 0 && storages->settings.cluster_enabled != 0) /* the counters of a new slot index */
        work_add(storages, cost_of_new_bytes(SLOT_COUNT * sizeof(uint32_t)));
    uint64_t keys = table_size(database->table);
    storages->flushed_keys |= keys > 0;
    loans_note_flush(storages->loans, db);
    stamps_note_new_table(call, db);
    if (database->table != storages->no_keys) detach_database(storages, db);
    if (db == 0 && storages->catalog->drop_indexes != NULL)
        storages->catalog->drop_indexes(storages);
    keyspace_announce(
        storages,
        &(struct key_change){.cause = CHANGE_FLUSH, .db = db, .event = "flushdb", .detail = keys});
}

void keyspace_end_flush(struct command_call *call) {
    keyspace_announce(call->storages,
                      &(struct key_change){.cause = CHANGE_FLUSH_END, .call = call});
}

void keyspace_swap(struct command_call *call, uint8_t a, uint8_t b) {
    struct storages *storages = call->storages;
    stamps_note_new_table(call, a);
    stamps_note_new_table(call, b);
    struct database swapped = storages->databases[a];
    storages->databases[a] = storages->databases[b];
    storages->databases[b] = swapped;
    if (a == 0 || b == 0) storages_reset_slot_index(storages);
    database_set_swap(&storages->dated, a, b);
    database_set_swap(&storages->spanned, a, b);
    database_set_swap(&storages->with_field_deadlines, a, b);
    database_set_swap(&storages->unit_databases, a, b);
    swap_noted(storages, a, b);
    loans_note_swap(storages->loans, a, b);
    keyspace_announce(
        storages,
        &(struct key_change){.cause = CHANGE_SWAP, .db = a, .other_db = b, .event = "swapdb"});
}

/* --- noting reads --------------------------------------------------------------------------- */

void storages_note_reads(struct command_call *call, const struct command *command) {
    /* A script reads by what it calls. */
    if (!(command->flags & COMMAND_READONLY) || command_has_category(command, "scripting")) return;
    struct buffer positions = {0};
    if (command_key_positions(call->command, call->args, call->count, &positions)) {
        for (size_t at = 0; at < positions.size; at += sizeof(uint32_t))
            call->letters +=
                outbox_note(&call->storages->outbox, LETTER_READ,
                            call->args[load_u32(positions.data + at)], call->origin, call->client);
    }
    buffer_clear(&positions);
}
