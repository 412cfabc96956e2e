/* keys.c: what can be done to a key whatever its value is.
 *
 * Walks (KEYS, SCAN) show keys in the order of the database's array, SCAN from its end, so every
 * node answers alike. */
#include "storages/generic/keys.h"

#include "base/number.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/expiry.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/scan.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_effect.h"
#include "storages/core/trials/no_ops.h"
#include "storages/generic/object_encoding.h"
#include "storages/record/record.h"

static const char same_object[] = "ERR source and destination objects are the same";
static const char bad_database[] = "ERR DB index is out of range";

static struct table *call_table(const struct command_call *call) {
    return call->storages->databases[call->db].table;
}

/* The same call, as if it had come in another database. */
static struct command_call call_in(const struct command_call *call, uint8_t db) {
    struct command_call there = *call;
    there.db = db;
    return there;
}

/* --- deleting and looking -------------------------------------------------------------------- */

static void run_del(struct command_call *call) {
    int64_t deleted = 0;
    for (uint32_t i = 1; i < call->count; i++) {
        if (!keyspace_delete(call, call->args[i])) continue;
        keyspace_changed(call, call->args[i], "del", 0);
        deleted++;
    }
    reply_integer(call->reply, deleted);
}

static void run_exists(struct command_call *call) {
    int64_t found = 0;
    for (uint32_t i = 1; i < call->count; i++) {
        prefetch_keys(call, i);
        found += keyspace_find(call, call->args[i]) != NULL;
    }
    reply_integer(call->reply, found);
}

/* It counts as a use even under CLIENT NO-TOUCH. */
static void run_touch(struct command_call *call) {
    call->no_touch = false;
    run_exists(call);
}

static const char *type_name(const struct storages *storages, const struct item *item) {
    return item_type(item) == ITEM_RECORD ? "string"
                                          : storages_class(storages, item_type(item))->name;
}

static void run_type(struct command_call *call) {
    struct item *item = keyspace_find(call, call->args[1]);
    reply_simple(call->reply, item == NULL ? "none" : type_name(call->storages, item));
}

static void run_dbsize(struct command_call *call) {
    reply_integer(call->reply, table_size(call_table(call)));
}

static void run_keys(struct command_call *call) {
    const struct table *table = call_table(call);
    bool all = bytes_equal(call->args[1], BYTES("*"));
    if (!work_try(call, (uint64_t)table_span(table) * COST_VISIT)) return;
    uint64_t count = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < table_span(table); i++) {
        const struct item *item = table_at(table, i);
        if (item == NULL || !(all || work_match(call, call->args[1], item_key(item)))) continue;
        if (!keyspace_item_is_live(call, item)) continue;
        reply_bulk(call->reply, item_key(item));
        count++;
    }
    reply_deferred_array(call->reply, mark, count);
}

bool keys_scan_selects(const struct scan_request *request, const struct item *item) {
    if (!scan_matches(request, item_key(item))) return false;
    if (!keyspace_item_is_live(request->call, item)) return false; /* before TYPE, as in Redis */
    return !request->has_type ||
           bytes_equal_ignoring_case(request->type,
                                     bytes_of_text(type_name(request->call->storages, item)));
}

static void run_scan(struct command_call *call) {
    struct scan_request request;
    if (!scan_parse_cursor(call, 1, &request)) return;
    if (!scan_parse_options(call, 2, true, &request)) return;
    const struct table *table = call_table(call);
    struct scan_range range = scan_range(&request, NULL, table_span(table));
    scan_reply_open(&request, (struct bytes){0}, range.end);
    uint64_t count = 0;
    for (uint32_t i = range.start; i > range.end; i--) {
        const struct item *item = table_at(table, i - 1);
        if (item == NULL || !keys_scan_selects(&request, item) ||
            !scan_is_new(&request, item_key(item)))
            continue;
        reply_bulk(call->reply, item_key(item));
        count++;
    }
    scan_reply_close(&request, count);
}

static void run_randomkey(struct command_call *call) {
    enum { TRIES = 100 };
    const struct table *table = call_table(call);
    struct random random = command_random(call);
    for (unsigned i = 0; i < TRIES && table_span(table) > 0; i++) {
        work_add(call->storages, COST_VISIT);
        const struct item *item =
            table_at(table, (uint32_t)random_below(&random, table_span(table)));
        if (item == NULL || !keyspace_item_is_live(call, item)) continue;
        reply_bulk(call->reply, item_key(item));
        return;
    }
    reply_null(call->reply);
}

/* --- moving ------------------------------------------------------------------------------------
 */

/* False after an error reply. */
static bool parse_database(struct command_call *call, uint32_t at, uint8_t *db) {
    int64_t number;
    if (!command_int(call, at, &number)) return false;
    const struct storages_settings *settings = storages_settings(call->storages);
    /* In cluster mode Redis 8 has one database, while Redis 7.0 has a separate error. */
    bool has_one = settings->cluster_enabled != 0 && call->db == 0 &&
                   storages_replies_as_redis_8(call->storages);
    if (number < 0 || number >= (has_one ? 1 : settings->databases)) {
        reply_error(call->reply, bad_database);
        return false;
    }
    *db = (uint8_t)number;
    return true;
}

/* NULL after an error reply. */
static struct item *find_source(struct command_call *call) {
    struct item *item = keyspace_find(call, call->args[1]);
    if (item == NULL) reply_error(call->reply, REPLY_NO_SUCH_KEY);
    return item;
}

/* False after an error reply. */
static bool rename_key(struct command_call *call, struct item *item) {
    const struct item_class *class =
        item_type(item) == ITEM_RECORD ? NULL : storages_class(call->storages, item_type(item));
    if (class != NULL && class->prepare_rename != NULL &&
        !class->prepare_rename(call, item_value(item), call->args[2]))
        return false;
    enum item_type before = events_type_before(call->storages, call->db, call->args[2]);
    enum item_type after = item_type(item);
    keyspace_move(call, item, call->db, call->args[2]);
    keyspace_changed(call, call->args[1], "rename_from", 0);
    keyspace_changed(call, call->args[2], "rename_to", 0);
    events_tell_overwritten(call->storages, call->db, call->args[2], before, after);
    return true;
}

static void run_rename(struct command_call *call) {
    struct item *item = find_source(call);
    if (item == NULL) return;
    if (bytes_equal(call->args[1], call->args[2]) || rename_key(call, item)) reply_ok(call->reply);
}

static void run_renamenx(struct command_call *call) {
    struct item *item = find_source(call);
    if (item == NULL) return;
    bool is_free = keyspace_find(call, call->args[2]) == NULL;
    if (!is_free || rename_key(call, item)) reply_integer(call->reply, is_free);
}

/* True after an error reply. Only database 0 has slots, so the others are not restricted. */
static bool refuse_in_cluster_mode(struct command_call *call, const char *what) {
    if (storages_settings(call->storages)->cluster_enabled == 0 || call->db != 0) return false;
    reply_error_format(call->reply, "ERR %s is not allowed in cluster mode", what);
    return true;
}

/* The same for a command in a whole database that names database `db`. */
static bool refuse_database_0(struct command_call *call, int db) {
    if (storages_settings(call->storages)->cluster_enabled == 0 || call->db == 0 || db != 0)
        return false;
    reply_error(call->reply, REPLY_MIXED_DATABASES);
    return true;
}

static void run_move(struct command_call *call) {
    uint8_t db;
    if (refuse_in_cluster_mode(call, "MOVE") || !parse_database(call, 2, &db)) return;
    if (refuse_database_0(call, db)) return;
    if (db == call->db) {
        reply_error(call->reply, same_object);
        return;
    }
    struct bytes key = call->args[1];
    struct command_call there = call_in(call, db);
    struct item *item = keyspace_find(call, key);
    bool moves = item != NULL && keyspace_find(&there, key) == NULL;
    if (moves) {
        keyspace_move(call, item, db, key);
        keyspace_changed(call, key, "move_from", 0);
        keyspace_changed(&there, key, "move_to", 0);
    }
    reply_integer(call->reply, moves);
}

static bool parse_copy_options(struct command_call *call, uint8_t *db, bool *replace) {
    *db = call->db;
    *replace = false;
    for (uint32_t at = 3; at < call->count; at++) {
        if (command_option(call, at, "replace")) {
            *replace = true;
        } else if (command_option(call, at, "db") && at + 1 < call->count) {
            if (!parse_database(call, ++at, db)) return false;
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    return true;
}

/* `there` is the call in the destination's database. */
static void emit_copy_as_restore(struct command_call there) {
    there.args++;
    there.count--;
    rdb_effect_of_key(&there);
}

static void run_copy(struct command_call *call) {
    uint8_t db;
    bool replace;
    if (!parse_copy_options(call, &db, &replace)) return;
    if (db != 0 && refuse_in_cluster_mode(call, "Copying to another database")) return;
    if (refuse_database_0(call, db)) return;
    if (db == call->db && bytes_equal(call->args[1], call->args[2])) {
        reply_error(call->reply, same_object);
        return;
    }
    struct command_call there = call_in(call, db);
    keyspace_note_source(call, call->args[1]);
    struct item *item = keyspace_find(call, call->args[1]);
    bool copies = item != NULL && (replace || keyspace_find(&there, call->args[2]) == NULL);
    if (copies) {
        bool needs_restore = item_type(item) != ITEM_RECORD &&
                             storages_class(call->storages, item_type(item))->copies_as_restore;
        if (!allowance_require(call, keyspace_logical_size(call->storages, item))) return;
        if (needs_restore && !rdb_effect_require_room(call, item, true)) return;
        enum item_type before = events_type_before(call->storages, db, call->args[2]);
        allowance_note_copy(call, item);
        keyspace_copy(call, item, db, call->args[2]);
        keyspace_changed(&there, call->args[2], "copy_to", 0);
        events_tell_overwritten(call->storages, db, call->args[2], before, item_type(item));
        if (needs_restore) emit_copy_as_restore(there);
    }
    reply_integer(call->reply, copies);
}

static bool parse_swapped(struct command_call *call, uint32_t at, const char *error, int *db) {
    int64_t number;
    if (!number_parse_i64(call->args[at], &number) || number < INT32_MIN || number > INT32_MAX) {
        reply_error(call->reply, error);
        return false;
    }
    /* -1 stands for all that are out of range: an error that both numbers have to reach. */
    bool in_range = number >= 0 && number < storages_settings(call->storages)->databases;
    *db = in_range ? (int)number : -1;
    return true;
}

static void run_swapdb(struct command_call *call) {
    int a, b;
    if (refuse_in_cluster_mode(call, "SWAPDB")) return;
    if (!parse_swapped(call, 1, "ERR invalid first DB index", &a)) return;
    if (!parse_swapped(call, 2, "ERR invalid second DB index", &b)) return;
    if (a < 0 || b < 0) {
        reply_error(call->reply, bad_database);
        return;
    }
    if (refuse_database_0(call, a) || refuse_database_0(call, b)) return;
    if (a != b) keyspace_swap(call, (uint8_t)a, (uint8_t)b);
    reply_ok(call->reply);
}

/* SYNC or ASYNC: nothing is freed in one go either way. */
static bool flush_options_fit(struct command_call *call) {
    if (call->count == 1) return true;
    if (call->count == 2 && (command_option(call, 1, "sync") || command_option(call, 1, "async")))
        return true;
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

static void run_flushdb(struct command_call *call) {
    if (!flush_options_fit(call)) return;
    keyspace_flush(call, call->db);
    keyspace_end_flush(call);
    reply_ok(call->reply);
}

static void run_flushall(struct command_call *call) {
    if (!flush_options_fit(call)) return;
    /* The default databases enter the digest even if they are empty, as at every older level. */
    for (unsigned db = 0; db < storages_database_count(call->storages); db++)
        if (db < STORAGES_DATABASES_DEFAULT || storages_db_size(call->storages, (uint8_t)db) > 0)
            keyspace_flush(call, (uint8_t)db);
    keyspace_end_flush(call);
    reply_ok(call->reply);
}

/* --- deadlines ----------------------------------------------------------------------------------
 */

enum expire_option {
    EXPIRE_NX = 1 << 0,
    EXPIRE_XX = 1 << 1,
    EXPIRE_GT = 1 << 2,
    EXPIRE_LT = 1 << 3,
};

static const char *const expire_words[] = {"nx", "xx", "gt", "lt"};

static bool parse_expire_options(struct command_call *call, unsigned *options) {
    *options = 0;
    for (uint32_t at = 3; at < call->count; at++) {
        unsigned found = 0;
        for (unsigned i = 0; i < COUNT_OF(expire_words); i++)
            found |= (unsigned)command_option(call, at, expire_words[i]) << i;
        if (found == 0) {
            struct bytes option = call->args[at];
            reply_error_format(call->reply, "ERR Unsupported option %.*s", (int)option.size,
                               option.data);
            return false;
        }
        *options |= found;
    }
    const char *error = NULL;
    if (*options & EXPIRE_NX && *options & ~(unsigned)EXPIRE_NX)
        error = "ERR NX and XX, GT or LT options at the same time are not compatible";
    else if (*options & EXPIRE_GT && *options & EXPIRE_LT)
        error = "ERR GT and LT options at the same time are not compatible";
    if (error != NULL) reply_error(call->reply, error);
    return error == NULL;
}

/* A key without a deadline counts as one that expires never: later than any. */
static bool options_permit(const struct command_call *call, unsigned options, struct deadline old,
                           struct deadline new) {
    bool has_deadline = old.at_ms >= 0;
    int64_t old_ms = storages_wall_ms(call->storages, old);
    int64_t new_ms = storages_wall_ms(call->storages, new);
    if (options & EXPIRE_NX && has_deadline) return false;
    if (options & EXPIRE_XX && !has_deadline) return false;
    if (options & EXPIRE_GT && (!has_deadline || new_ms <= old_ms)) return false;
    if (options & EXPIRE_LT && has_deadline && new_ms >= old_ms) return false;
    return true;
}

static void expire(struct command_call *call, struct expiry_unit unit) {
    unsigned options;
    int64_t value;
    struct deadline deadline;
    if (!parse_expire_options(call, &options) || !command_integer(call, 2, &value)) return;
    if (!expiry_deadline(call, value, unit, &deadline)) {
        expiry_reply_invalid(call);
        return;
    }
    struct bytes key = call->args[1];
    struct item *item = keyspace_find(call, key);
    bool permitted = item != NULL && options_permit(call, options, item_deadline(item), deadline);
    reply_integer(call->reply, permitted);
    if (!permitted) return;
    if (expiry_has_passed(call, deadline)) {
        keyspace_delete_item(call, item);
        keyspace_changed(call, key, "del", 0);
        EFFECT(call, BYTES("DEL"), key);
    } else {
        keyspace_set_deadline(call, item, deadline);
        keyspace_changed(call, key, "expire", (uint64_t)deadline.at_ms);
        EFFECT(call, BYTES("PEXPIREAT"), key, EFFECT_EXPIRY(call, deadline));
    }
}

static void run_expire(struct command_call *call) {
    expire(call, (struct expiry_unit){.is_seconds = true});
}

static void run_pexpire(struct command_call *call) {
    expire(call, (struct expiry_unit){0});
}

static void run_expireat(struct command_call *call) {
    expire(call, (struct expiry_unit){.is_seconds = true, .is_date = true});
}

static void run_pexpireat(struct command_call *call) {
    expire(call, (struct expiry_unit){.is_date = true});
}

/* The date, or what is left until then; -2 without key, -1 without deadline. Seconds are rounded.
 */
static void reply_deadline(struct command_call *call, struct expiry_unit unit) {
    struct item *item = keyspace_find(call, call->args[1]);
    struct deadline deadline = item == NULL ? no_deadline : item_deadline(item);
    int64_t value = item == NULL ? -2 : -1;
    if (deadline.at_ms >= 0) {
        value = unit.is_date ? storages_wall_ms(call->storages, deadline)
                             : storages_log_ms(call->storages, deadline) - call->present_ms;
        if (value < 0) value = 0; /* It is due, and the log has not said so yet. */
        if (unit.is_seconds) value = value / 1000 + (value % 1000 >= 500);
    }
    reply_integer(call->reply, value);
}

static void run_ttl(struct command_call *call) {
    reply_deadline(call, (struct expiry_unit){.is_seconds = true});
}

static void run_pttl(struct command_call *call) {
    reply_deadline(call, (struct expiry_unit){0});
}

static void run_expiretime(struct command_call *call) {
    reply_deadline(call, (struct expiry_unit){.is_seconds = true, .is_date = true});
}

static void run_pexpiretime(struct command_call *call) {
    reply_deadline(call, (struct expiry_unit){.is_date = true});
}

static void run_persist(struct command_call *call) {
    struct item *item = keyspace_find(call, call->args[1]);
    bool had_deadline = item != NULL && item_deadline(item).at_ms >= 0;
    if (had_deadline) {
        keyspace_set_deadline(call, item, no_deadline);
        keyspace_changed(call, call->args[1], "persist", 0);
    }
    reply_integer(call->reply, had_deadline);
}

/* --- OBJECT and MEMORY --------------------------------------------------------------------------
 */

/* The item under argument 2; NULL after a null reply. */
static struct item *find_object(struct command_call *call) {
    struct item *item = keyspace_find_silently(call, call->args[2]);
    if (item == NULL) reply_null(call->reply);
    return item;
}

static void run_object_encoding(struct command_call *call) {
    const struct item *item = find_object(call);
    if (item != NULL) reply_bulk_text(call->reply, object_encoding(call->storages, item));
}

bool keys_describe(struct command_call *call, struct bytes key, struct buffer *out) {
    const struct item *item = keyspace_find_silently(call, key);
    if (item == NULL) return false;
    struct buffer saved = {0};
    rdb_write_value(call->storages, item, &saved);
    buffer_append_format(out,
                         "Value at:%p refcount:1 encoding:%s serializedlength:%zu lru_seconds_idle:"
                         "%lld",
                         (const void *)item, object_encoding(call->storages, item),
                         saved.size - 1, /* of its type */
                         (long long)key_usage_idle_s(&call->storages->access, item));
    buffer_clear(&saved);
    return true;
}

/* Redis 7.0 shares the objects of the integers below 10000 and says so by this number. Here no
 * value is shared; clients that compare get the same answers. */
static void run_object_refcount(struct command_call *call) {
    enum { SHARED_INTEGERS = 10000 };
    struct item *item = find_object(call);
    if (item == NULL) return;
    bool shared = item->flags & ITEM_INTEGER && (uint64_t)item_integer(item) < SHARED_INTEGERS;
    if (storages_replies_as_redis_8(call->storages)) shared = false;
    reply_integer(call->reply, shared ? INT32_MAX : 1);
}

#define WHEN_SWITCHING                                                                             \
    " Please note that when switching between policies at runtime LRU and LFU data will take "     \
    "some "                                                                                        \
    "time to adjust."

/* A script in the log may store a reply, so it gets a substitute for what differs between nodes. */
static bool needs_equal_reply(const struct command_call *call) {
    return call->in_script && !call->only_reads;
}

/* `own` is this node's figure, and `constant` is what older feature levels gave to a script. */
static void reply_usage(struct command_call *call, uint32_t own, uint32_t constant) {
    const struct usage_peers *peers = &call->storages->access.peers;
    bool is_true = command_has_level(call, LEVEL_OF_TRUE_FIGURES);
    if (needs_equal_reply(call) && is_true)
        reply_error(call->reply, "ERR OBJECT IDLETIME and OBJECT FREQ are not allowed in a script "
                                 "that writes: send them from the client, or from a script that "
                                 "only reads");
    else if (needs_equal_reply(call))
        reply_integer(call->reply, constant);
    else if (!is_true || peers->replica == NULL || reply_is_discarded(call->reply) ||
             peers->combine(peers->replica, call, &own))
        reply_integer(call->reply, own);
    else
        reply_error(call->reply, REPLY_USAGE_UNKNOWN);
}

static void run_object_idletime(struct command_call *call) {
    const struct key_usage *access = &call->storages->access;
    const struct item *item = find_object(call);
    if (item == NULL) return;
    if (access->by_frequency)
        reply_error(
            call->reply,
            "ERR An LFU maxmemory policy is selected, idle time not tracked." WHEN_SWITCHING);
    else
        reply_usage(call, key_usage_known_idle_s(access, call->db, item), 0);
}

static void run_object_freq(struct command_call *call) {
    enum { FREQUENCY_IN_LOG = 5 }; /* that of a new key */
    const struct key_usage *access = &call->storages->access;
    const struct item *item = find_object(call);
    if (item == NULL) return;
    if (access->by_frequency)
        reply_usage(call, key_usage_frequency(access, item), FREQUENCY_IN_LOG);
    else
        reply_error(call->reply,
                    "ERR An LFU maxmemory policy is not selected, access frequency not "
                    "tracked." WHEN_SWITCHING);
}

/* Scripts can store this reply, so a change of its text needs a feature level. */
static void run_object_help(struct command_call *call) {
    bool is_true = command_has_level(call, LEVEL_OF_TRUE_FIGURES);
    const char *const lines[] = {
        "ENCODING <key>",
        "    Name the encoding that Redis would report for the key.",
        "FREQ <key>",
        is_true
            ? "    Show the logarithmic counter of the key's uses. Needs an LFU policy."
            : "    Show this node's logarithmic counter of the key's uses. Needs an LFU policy.",
        "IDLETIME <key>",
        is_true
            ? "    Show for how many seconds no node has seen a use of the key. Fails under an LFU"
            : "    Show for how many seconds this node has seen no use of the key. Fails under an "
              "LFU",
        "    policy.",
        "REFCOUNT <key>",
        "    Reply with the number that Redis would report. No value is shared here.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* SAMPLES is checked and has no effect: the classes know their values' size without sampling. */
static bool memory_options_fit(struct command_call *call) {
    int64_t samples = 0;
    for (uint32_t at = 3; at < call->count; at += 2) {
        bool is_samples = command_option(call, at, "samples") && at + 1 < call->count;
        if (is_samples && !command_integer(call, at + 1, &samples)) return false;
        if (is_samples && samples >= 0) continue;
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    return true;
}

static void run_memory_usage(struct command_call *call) {
    /* One slot of the array and, on the average, the index's share. */
    enum { TABLE_BYTES_PER_KEY = 8 + 10 };
    if (!memory_options_fit(call)) return;
    struct item *item = find_object(call);
    if (item == NULL) return;
    uint64_t size = TABLE_BYTES_PER_KEY;
    if (needs_equal_reply(call)) {
        size += keyspace_logical_size(call->storages, item);
    } else {
        size += item_memory(item);
        if (item_type(item) != ITEM_RECORD)
            size += storages_class(call->storages, item_type(item))->memory(item_value(item));
        /* Measuring a large value may visit all of its blocks. */
        if (call->in_script) work_add(call->storages, size / 1024);
    }
    reply_integer(call->reply, (int64_t)size);
}

static void run_memory_help(struct command_call *call) {
    static const char *const lines[] = {
        "DOCTOR",
        "    Explain anything unusual about this node's use of memory.",
        "MALLOC-STATS",
        "    Print the report of this node's allocator.",
        "PURGE",
        "    Give this node's free pages back to the operating system.",
        "STATS",
        "    Break down this node's memory into data, overhead and fragmentation.",
        "USAGE <key> [SAMPLES <count>]",
        "    Estimate how many bytes the key takes on this node. SAMPLES has no effect.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows ----------------------------------------------------------------------------------------
 */

static const struct command commands[] = {
    {.id = 100,
     .name = "del",
     .run = run_del,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RM DELETE",
     .categories = "keyspace",
     .tips = "request_policy:multi_shard response_policy:agg_sum",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1) per key. A large value is freed in steps afterwards",
     .summary = "Remove keys of any type, and count those that existed",
     .arguments = "k:key#0*"},
    {.id = 101,
     .name = "unlink",
     .run = run_del,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RM DELETE",
     .categories = "keyspace",
     .tips = "request_policy:multi_shard response_policy:agg_sum",
     .group = "generic",
     .since = "4.0.0",
     .complexity = "O(1) per key. A large value is freed in steps afterwards",
     .summary = "The same as DEL, which never waits for a large value to be freed",
     .arguments = "k:key#0*"},
    {.id = 102,
     .name = "exists",
     .run = run_exists,
     .arity = -2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "request_policy:multi_shard response_policy:agg_sum",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1) per key",
     .summary = "Count how many of the named keys are present",
     .arguments = "k:key#0*"},
    {.id = 103,
     .name = "type",
     .run = run_type,
     .arity = 2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Name the kind of value that a key holds",
     .arguments = "k:key#0"},
    {.id = COMMAND_ID_KEYS,
     .name = "keys",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_keys,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .categories = "keyspace dangerous",
     .tips = "request_policy:all_shards nondeterministic_output_order",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(N) for the database's N keys, however few match",
     .summary = "Return every key name that fits a glob pattern, in storage order",
     .arguments = "p:pattern"},
    {.id = COMMAND_ID_SCAN,
     .name = "scan",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_scan,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .categories = "keyspace",
     .tips = "nondeterministic_output request_policy:special",
     .group = "generic",
     .since = "2.8.0",
     .complexity = "O(COUNT) per call",
     .summary = "Return the next batch of key names, and a cursor to continue with",
     .arguments = "i:cursor p:pattern=MATCH? i:count=COUNT? s:type=TYPE@6.0.0?"},
    {.id = 106,
     .name = "rename",
     .run = run_rename,
     .growth = GROWTH_MOVES,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "RW ACCESS DELETE; OW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Give a key another name, and overwrite any key of that name",
     .arguments = "k:key#0 k:newkey#1"},
    {.id = 107,
     .name = "renamenx",
     .run = run_renamenx,
     .growth = GROWTH_MOVES,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "RW ACCESS DELETE; OW INSERT",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Give a key another name, unless that name is taken",
     .arguments = "k:key#0 k:newkey#1"},
    {.id = COMMAND_ID_RANDOMKEY,
     .name = "randomkey",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_randomkey,
     .arity = 1,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .categories = "keyspace",
     .tips = "request_policy:all_shards nondeterministic_output",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Pick one key name, each with equal probability"},
    {.id = 109,
     .name = "touch",
     .run = run_touch,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "request_policy:multi_shard response_policy:agg_sum",
     .group = "generic",
     .since = "3.2.1",
     .complexity = "O(1) per key",
     .summary = "Mark keys as used for eviction, and count those that are present",
     .arguments = "k:key#0*"},
    {.id = COMMAND_ID_DBSIZE,
     .name = "dbsize",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_dbsize,
     .arity = 1,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .categories = "keyspace",
     .tips = "request_policy:all_shards response_policy:agg_sum",
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Count the keys of this connection's database"},
    {.id = COMMAND_ID_FLUSHDB,
     .name = "flushdb",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_flushdb,
     .arity = -1,
     .place = COMMAND_LOG,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .categories = "keyspace dangerous",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1). The keys are freed in steps afterwards",
     .summary = "Empty this connection's database",
     .arguments = "o:async?(t:async=ASYNC@4.0.0 t:sync=SYNC@6.2.0)"},
    {.id = COMMAND_ID_FLUSHALL,
     .name = "flushall",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_flushall,
     .arity = -1,
     .place = COMMAND_LOG,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .categories = "keyspace dangerous",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1) per database. The keys are freed in steps afterwards",
     .summary = "Empty every database",
     .arguments = "o:async?(t:async=ASYNC@4.0.0 t:sync=SYNC@6.2.0)"},
    {.id = 113,
     .name = "expire",
     .run = run_expire,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Make a key expire after some seconds",
     .arguments = "k:key#0 i:seconds o:condition@7.0.0?(t:nx=NX t:xx=XX t:gt=GT t:lt=LT)"},
    {.id = 114,
     .name = "pexpire",
     .run = run_pexpire,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "2.6.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Make a key expire after some milliseconds",
     .arguments = "k:key#0 i:milliseconds o:condition@7.0.0?(t:nx=NX t:xx=XX t:gt=GT t:lt=LT)"},
    {.id = 115,
     .name = "expireat",
     .run = run_expireat,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.2.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Make a key expire at a Unix time in seconds",
     .arguments =
         "k:key#0 u:unix-time-seconds o:condition@7.0.0?(t:nx=NX t:xx=XX t:gt=GT t:lt=LT)"},
    {.id = 116,
     .name = "pexpireat",
     .run = run_pexpireat,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "2.6.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Make a key expire at a Unix time in milliseconds",
     .arguments =
         "k:key#0 u:unix-time-milliseconds o:condition@7.0.0?(t:nx=NX t:xx=XX t:gt=GT t:lt=LT)"},
    {.id = 117,
     .name = "ttl",
     .run = run_ttl,
     .arity = 2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Show how many seconds remain until a key expires",
     .arguments = "k:key#0"},
    {.id = 118,
     .name = "pttl",
     .run = run_pttl,
     .arity = 2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Show how many milliseconds remain until a key expires",
     .arguments = "k:key#0"},
    {.id = 119,
     .name = "expiretime",
     .run = run_expiretime,
     .arity = 2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "keyspace",
     .group = "generic",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Show when a key expires, in Unix seconds",
     .arguments = "k:key#0"},
    {.id = 120,
     .name = "pexpiretime",
     .run = run_pexpiretime,
     .arity = 2,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "keyspace",
     .group = "generic",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Show when a key expires, in Unix milliseconds",
     .arguments = "k:key#0"},
    {.id = 121,
     .name = "persist",
     .run = run_persist,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "2.2.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Stop a key from expiring",
     .arguments = "k:key#0"},
    {.id = 122,
     .name = "object",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_READ,
     .group = "generic",
     .since = "2.2.3",
     .complexity = "That of the subcommand",
     .summary = "Inspect how a key is stored and used"},
    {.id = 123,
     .name = "object|encoding",
     .run = run_object_encoding,
     .arity = 3,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Name the encoding that Redis would report for a key",
     .arguments = "k:key#0"},
    {.id = 124,
     .name = "object|refcount",
     .run = run_object_refcount,
     .arity = 3,
     .place = COMMAND_READ,
     .looks_only = true,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Return the reference count that Redis would report; no value is shared",
     .arguments = "k:key#0"},
    {.id = COMMAND_ID_OBJECT_IDLETIME,
     .name = "object|idletime",
     .run = run_object_idletime,
     .arity = 3,
     .place = COMMAND_READ,
     .looks_only = true,
     .is_of_node = true,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Show for how many seconds no node has seen a use of a key",
     .arguments = "k:key#0"},
    {.id = COMMAND_ID_OBJECT_FREQ,
     .name = "object|freq",
     .run = run_object_freq,
     .arity = 3,
     .place = COMMAND_READ,
     .looks_only = true,
     .is_of_node = true,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO",
     .categories = "keyspace",
     .tips = "nondeterministic_output",
     .group = "generic",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Show this node's LFU counter of a key",
     .arguments = "k:key#0"},
    {.id = 127,
     .name = "object|help",
     .scope = SCOPE_NODE,
     .run = run_object_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "keyspace",
     .group = "generic",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of OBJECT"},
    {.id = 128,
     .name = "memory",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_READ,
     .group = "server",
     .since = "4.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect this node's use of memory"},
    {.id = 129,
     .name = "memory|usage",
     .run = run_memory_usage,
     .arity = -3,
     .place = COMMAND_READ,
     .looks_only = true,
     .is_of_node = true,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO",
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(N) for the value's N blocks or tree nodes. Hash tables are sampled",
     .summary = "Estimate how many bytes a key takes on this node",
     .arguments = "k:key#0 i:count=SAMPLES?"},
    {.id = 130,
     .name = "memory|help",
     .scope = SCOPE_NODE,
     .run = run_memory_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of MEMORY"},
    {.id = COMMAND_ID_COPY,
     .name = "copy",
     .run = run_copy,
     .growth = GROWTH_COPIES,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "RO ACCESS; OW UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "6.2.0",
     .complexity = "O(N) for a value of N bytes",
     .summary = "Duplicate a value and its expiry under another name or in another database",
     .arguments = "k:source#0 k:destination#1 i:destination-db=DB? t:replace=REPLACE?"},
    {.id = COMMAND_ID_MOVE,
     .name = "move",
     .run = run_move,
     .growth = GROWTH_MOVES,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "keyspace",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Transfer a key into a database that does not have its name yet",
     .arguments = "k:key#0 i:db"},
    {.id = COMMAND_ID_SWAPDB,
     .name = "swapdb",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_swapdb,
     .growth = GROWTH_MOVES,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .categories = "keyspace dangerous",
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1), plus a check of the watched keys and the blocked clients",
     .summary = "Exchange the contents of two databases",
     .arguments = "i:index1 i:index2"},
};

const struct command_family key_family = {commands, COUNT_OF(commands)};
