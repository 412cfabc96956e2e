/* record.c: the strings: SET, GET and their kin.
 *
 * Every change of a value notes something of its new bytes, so that the rolling digest (SAFETY 23)
 * covers contents without anything being kept per key. */
#include "storages/record/record.h"

#include <math.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/expiry.h"
#include "storages/core/keyspace/forecast.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/trials/no_ops.h"
#include "storages/record/set_options.h"

static const char too_large[] = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

size_t storages_string_size(const struct storages *storages, uint8_t db, struct bytes key) {
    const struct item *item = keyspace_physical(storages, db, key);
    char scratch[RECORD_SCRATCH_SIZE];
    return item == NULL || item_type_of(item) != ITEM_RECORD ? 0 : record_bytes(item, scratch).size;
}

static void reply_record(struct reply *reply, const struct item *item) {
    char scratch[RECORD_SCRATCH_SIZE];
    reply_bulk(reply, record_bytes(item, scratch));
}

static size_t record_size(const struct item *item) {
    char scratch[RECORD_SCRATCH_SIZE];
    return record_bytes(item, scratch).size;
}

/* For a write that may then delete or replace the record. False after an -OOM reply. */
static bool deliver_record(struct command_call *call, const struct item *item) {
    if (!delivery_require(call, record_size(item), 1)) return false;
    reply_record(call->reply, item);
    return true;
}

/* The record under argument 1, or NULL; *wrong_type after WRONGTYPE. */
static struct item *find_record(struct command_call *call, bool *wrong_type) {
    return keyspace_find_typed(call, call->args[1], ITEM_RECORD, wrong_type);
}

static struct item *put_record(struct command_call *call, struct bytes key, struct bytes value,
                               bool keep_deadline) {
    struct item *item = keyspace_put_record(call, key, value, keep_deadline);
    keyspace_changed(call, key, "set", record_value_detail(value));
    return item;
}

/* False after an error reply. */
static bool size_is_allowed(struct command_call *call, uint64_t size) {
    uint64_t max = (uint64_t)storages_settings(call->storages)->proto_max_bulk_len;
    if (size <= max && size <= ITEM_VALUE_MAX) return true;
    reply_error(call->reply, too_large);
    return false;
}

/* --- SET and its short forms ---------------------------------------------------------------- */

static void run_get(struct command_call *call) {
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    if (item == NULL)
        reply_null(call->reply);
    else
        reply_record(call->reply, item);
}

/* Evaluates NX, XX and the comparison. False after an error reply. */
static bool check_conditions(struct command_call *call, const struct set_request *request,
                             const struct item *item, bool *refused) {
    *refused = request->options & (item != NULL ? SET_NX : SET_XX);
    if (!(request->options & SET_COMPARISON)) return true;
    enum condition_result result =
        string_condition_evaluate(call->storages, request->condition, item);
    if (result == CONDITION_FALSE) *refused = true;
    if (result == CONDITION_TRUE || result == CONDITION_FALSE) return true;
    reply_error(call->reply, result == CONDITION_WRONG_TYPE ? REPLY_WRONG_TYPE : REPLY_BAD_DIGEST);
    return false;
}

static void run_set_with_options(struct command_call *call) {
    struct set_request request;
    struct deadline deadline;
    enum { ALLOWED = SET_NX | SET_XX | SET_GET | SET_KEEPTTL | SET_DEADLINE | SET_COMPARISON };
    if (!set_options_parse(call, 3, ALLOWED, &request)) return;
    if (!set_options_deadline(call, &request, &deadline)) return;

    struct bytes key = call->args[1];
    bool get = (request.options & SET_GET) != 0;
    if (get) keyspace_note_source(call, key);
    struct item *item = keyspace_find(call, key);
    if (get && item != NULL && item_type(item) != ITEM_RECORD) {
        reply_error(call->reply, REPLY_WRONG_TYPE);
        return;
    }
    bool refused;
    if (!check_conditions(call, &request, item, &refused)) return;
    if (get && item != NULL) {
        if (!deliver_record(call, item)) return;
    } else if (get || refused) {
        reply_null(call->reply);
    }
    if (refused) return;

    bool keep_deadline = request.options & SET_KEEPTTL || deadline.at_ms >= 0; /* changed below */
    item = put_record(call, key, call->args[2], keep_deadline);
    if (deadline.at_ms >= 0) record_set_deadline(call, key, item, deadline);
    if (request.options & SET_KEEPTTL)
        EFFECT(call, BYTES("set"), key, call->args[2], BYTES("KEEPTTL"));
    else
        record_effect(call, key);
    if (!get) reply_ok(call->reply);
}

static void run_set(struct command_call *call) {
    if (call->count > 3) {
        run_set_with_options(call);
        return;
    }
    put_record(call, call->args[1], call->args[2], false);
    reply_ok(call->reply);
}

static void run_setnx(struct command_call *call) {
    bool absent = keyspace_find(call, call->args[1]) == NULL;
    if (absent) put_record(call, call->args[1], call->args[2], false);
    reply_integer(call->reply, absent);
}

static void set_with_time_to_live(struct command_call *call, unsigned unit) {
    struct deadline deadline;
    struct set_request request = {.options = unit, .deadline_at = 2};
    if (!set_options_deadline(call, &request, &deadline)) return;
    struct item *item = put_record(call, call->args[1], call->args[3], true);
    record_set_deadline(call, call->args[1], item, deadline);
    record_effect(call, call->args[1]);
    reply_ok(call->reply);
}

static void run_setex(struct command_call *call) {
    set_with_time_to_live(call, SET_EX);
}

static void run_psetex(struct command_call *call) {
    set_with_time_to_live(call, SET_PX);
}

static void run_getset(struct command_call *call) {
    keyspace_note_source(call, call->args[1]);
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    if (item == NULL)
        reply_null(call->reply);
    else if (!deliver_record(call, item))
        return;
    put_record(call, call->args[1], call->args[2], false);
    record_effect(call, call->args[1]);
}

static void run_getdel(struct command_call *call) {
    keyspace_note_source(call, call->args[1]);
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) {
        reply_null(call->reply);
        return;
    }
    if (!delivery_is_limited(call) &&
        !allowance_permits_pop(call, keyspace_logical_size(call->storages, item)))
        return;
    if (!deliver_record(call, item)) return;
    char scratch[RECORD_SCRATCH_SIZE];
    undo_add(call, BYTES("setnx"));
    undo_add(call, call->args[1]);
    undo_add(call, record_bytes(item, scratch));
    keyspace_delete_item(call, item);
    keyspace_changed(call, call->args[1], "del", 0);
    record_effect(call, call->args[1]);
}

static void run_getex(struct command_call *call) {
    struct set_request request;
    if (!set_options_parse(call, 2, SET_DEADLINE | SET_PERSIST, &request)) return;
    keyspace_note_source(call, call->args[1]);
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) {
        reply_null(call->reply);
        return;
    }
    struct deadline deadline;
    if (!set_options_deadline(call, &request, &deadline) || !deliver_record(call, item)) return;
    if (request.options & (SET_EXAT | SET_PXAT) && expiry_has_passed(call, deadline)) {
        keyspace_delete_item(call, item);
        keyspace_changed(call, call->args[1], "del", 0);
        record_effect(call, call->args[1]);
    } else if (deadline.at_ms >= 0) {
        record_set_deadline(call, call->args[1], item, deadline);
        EFFECT(call, BYTES("PEXPIREAT"), call->args[1], EFFECT_EXPIRY(call, deadline));
    } else if (request.options & SET_PERSIST && item_deadline(item).at_ms >= 0) {
        record_persist(call, item);
        EFFECT(call, BYTES("PERSIST"), call->args[1]);
    }
}

/* --- several keys --------------------------------------------------------------------------- */

static void run_mget(struct command_call *call) {
    reply_array(call->reply, call->count - 1);
    for (uint32_t i = 1; i < call->count; i++) {
        prefetch_keys(call, i);
        struct item *item = keyspace_find(call, call->args[i]);
        if (item == NULL || item_type(item) != ITEM_RECORD)
            reply_null(call->reply);
        else
            reply_record(call->reply, item);
    }
}

static bool pairs_are_complete(struct command_call *call) {
    if (call->count % 2 == 1) return true;
    reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                       call->command->name);
    return false;
}

static void put_pairs(struct command_call *call) {
    for (uint32_t i = 1; i < call->count; i += 2)
        put_record(call, call->args[i], call->args[i + 1], false);
}

static void run_mset(struct command_call *call) {
    if (!pairs_are_complete(call)) return;
    put_pairs(call);
    reply_ok(call->reply);
}

static void run_msetnx(struct command_call *call) {
    if (!pairs_are_complete(call)) return;
    for (uint32_t i = 1; i < call->count; i += 2) {
        if (keyspace_find(call, call->args[i]) == NULL) continue;
        reply_integer(call->reply, 0);
        return;
    }
    put_pairs(call);
    reply_integer(call->reply, 1);
}

/* --- counters ------------------------------------------------------------------------------- */

static void increase(struct command_call *call, int64_t by) {
    bool wrong_type;
    int64_t value;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type || !record_integer(call, item, &value)) return;
    if (__builtin_add_overflow(value, by, &value)) {
        reply_error(call->reply, "ERR increment or decrement would overflow");
        return;
    }
    record_store_integer(call, item, value);
    reply_integer(call->reply, value);
}

static void run_incr(struct command_call *call) {
    increase(call, 1);
}

static void run_decr(struct command_call *call) {
    increase(call, -1);
}

static void run_incrby(struct command_call *call) {
    int64_t by;
    if (command_integer(call, 2, &by)) increase(call, by);
}

static void run_decrby(struct command_call *call) {
    int64_t by;
    if (!command_integer(call, 2, &by)) return;
    if (by == INT64_MIN)
        reply_error(call->reply, "ERR decrement would overflow");
    else
        increase(call, -by);
}

static void run_incrbyfloat(struct command_call *call) {
    bool wrong_type;
    long double value = 0, by;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    char scratch[RECORD_SCRATCH_SIZE];
    if ((item != NULL && !number_parse_long_double(record_bytes(item, scratch), &value)) ||
        !number_parse_long_double(call->args[2], &by)) {
        reply_error(call->reply, REPLY_NOT_FLOAT);
        return;
    }
    work_add(call->storages, COST_LONG_DOUBLE);
    value += by;
    if (isnan(value) || isinf(value)) {
        reply_error(call->reply, "ERR increment would produce NaN or Infinity");
        return;
    }
    char text[NUMBER_LONG_DOUBLE_TEXT_MAX];
    struct bytes printed = bytes_of(text, number_print_long_double(text, value));
    work_add(call->storages, printed.size * COST_VISIT);
    record_store_float(call, item, printed);
    EFFECT(call, BYTES("set"), call->args[1], printed, BYTES("KEEPTTL"));
    reply_bulk(call->reply, printed);
}

/* --- parts of a string ---------------------------------------------------------------------- */

static void run_append(struct command_call *call) {
    struct bytes key = call->args[1], tail = call->args[2];
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    size_t old_size = item == NULL ? 0 : record_size(item), size = old_size + tail.size;
    if (item == NULL) {
        keyspace_put_record(call, key, tail, false);
    } else {
        if (!size_is_allowed(call, size)) return;
        if (tail.size > 0 && !allowance_permits_copy(call, size)) return; /* It may be moved. */
        char *text;
        keyspace_edit_text(call, item, size, (struct text_range){old_size, 0}, &text);
        if (tail.size > 0) memcpy(text + old_size, tail.data, tail.size);
    }
    keyspace_changed(call, key, "append", hash_chain(size, record_value_detail(tail)));
    reply_integer(call->reply, (int64_t)size);
}

static void run_strlen(struct command_call *call) {
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (!wrong_type) reply_integer(call->reply, item == NULL ? 0 : (int64_t)record_size(item));
}

/* The part from start to end, both included, negative ones counted from the back. */
static struct bytes text_range(struct bytes text, int64_t start, int64_t end) {
    int64_t size = (int64_t)text.size;
    if (start < 0 && end < 0 && start > end) return BYTES("");
    if (start < 0) start = start + size < 0 ? 0 : start + size;
    if (end < 0) end = end + size < 0 ? 0 : end + size;
    if (end >= size) end = size - 1;
    if (start > end) return BYTES("");
    return bytes_slice(text, (size_t)start, (size_t)(end - start + 1));
}

static void run_getrange(struct command_call *call) {
    int64_t start, end;
    if (!command_integer(call, 2, &start) || !command_integer(call, 3, &end)) return;
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes text = item == NULL ? BYTES("") : record_bytes(item, scratch);
    reply_bulk(call->reply, text_range(text, start, end));
}

static void run_setrange(struct command_call *call) {
    struct bytes key = call->args[1], part = call->args[3];
    int64_t offset;
    if (!command_integer(call, 2, &offset)) return;
    if (offset < 0) {
        reply_error(call->reply, "ERR offset is out of range");
        return;
    }
    bool wrong_type;
    struct item *item = find_record(call, &wrong_type);
    if (wrong_type) return;
    size_t old_size = item == NULL ? 0 : record_size(item);
    if (part.size == 0) {
        reply_integer(call->reply, (int64_t)old_size);
        return;
    }
    if (!size_is_allowed(call, (uint64_t)offset + part.size)) return;
    size_t end = (size_t)offset + part.size, size = end > old_size ? end : old_size;
    if (!allowance_require_string(call, old_size, size)) return;
    if (item == NULL) item = keyspace_put_record(call, key, BYTES(""), false);
    char *text;
    keyspace_edit_text(call, item, size, (struct text_range){(size_t)offset, part.size}, &text);
    memcpy(text + offset, part.data, part.size);
    keyspace_changed(call, key, "setrange",
                     hash_chain((uint64_t)offset, record_value_detail(part)));
    reply_integer(call->reply, (int64_t)size);
}

/* --- LCS ------------------------------------------------------------------------------------ */

struct lcs_request {
    bool length_only, indexes, with_match_length;
    int64_t match_length_min;
};

static bool parse_lcs_options(struct command_call *call, struct lcs_request *request) {
    *request = (struct lcs_request){0};
    for (uint32_t at = 3; at < call->count; at++) {
        if (command_option(call, at, "idx")) {
            request->indexes = true;
        } else if (command_option(call, at, "len")) {
            request->length_only = true;
        } else if (command_option(call, at, "withmatchlen")) {
            request->with_match_length = true;
        } else if (command_option(call, at, "minmatchlen") && at + 1 < call->count) {
            if (!command_integer(call, ++at, &request->match_length_min)) return false;
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    if (!request->indexes || !request->length_only) return true;
    reply_error(call->reply, "ERR If you want both the length and indexes, please just use IDX.");
    return false;
}

/* Of the table of the lengths of common subsequences of all pairs of prefixes, the walk back needs
 * only one bit per cell: whether the cell above is greater than the cell to the left. */
struct lcs {
    struct bytes a, b;
    uint8_t *goes_up; /* a.size * b.size bits */
    uint32_t length;  /* of the longest common subsequence */
};

/* Where the bit of a cell is. Neighbours in the shorter string are neighbours here. */
static size_t lcs_cell(const struct lcs *lcs, size_t i, size_t j) {
    return lcs->b.size <= lcs->a.size ? i * lcs->b.size + j : j * lcs->a.size + i;
}

static bool lcs_goes_up(const struct lcs *lcs, size_t i, size_t j) {
    size_t cell = lcs_cell(lcs, i, j);
    return lcs->goes_up[cell / 8] >> cell % 8 & 1;
}

/* Keeps one row of lengths, along the shorter string. */
static void lcs_fill(struct lcs *lcs) {
    bool rows_of_a = lcs->b.size <= lcs->a.size;
    struct bytes outer = rows_of_a ? lcs->a : lcs->b, inner = rows_of_a ? lcs->b : lcs->a;
    uint32_t *row = memory_allocate_zeroed(inner.size * sizeof(*row));
    size_t cell = 0;
    for (size_t i = 0; i < outer.size; i++) {
        uint32_t diagonal = 0, beside = 0;
        for (size_t j = 0; j < inner.size; j++, cell++) {
            uint32_t earlier = row[j];
            bool goes_up = rows_of_a ? earlier > beside : beside > earlier;
            lcs->goes_up[cell / 8] |= (uint8_t)(goes_up << cell % 8);
            if (earlier > beside) beside = earlier;
            if (outer.data[i] == inner.data[j]) beside = diagonal + 1;
            row[j] = beside;
            diagonal = earlier;
        }
    }
    lcs->length = inner.size == 0 ? 0 : row[inner.size - 1];
    memory_release(row);
}

/* A run of equal bytes that the walk back has found: a[a_start .. a_start + size - 1] and so on. */
struct lcs_run {
    size_t a_start, b_start, size;
};

static void reply_lcs_run(struct reply *reply, const struct lcs_run *run,
                          const struct lcs_request *request) {
    reply_array(reply, request->with_match_length ? 3 : 2);
    size_t starts[] = {run->a_start, run->b_start};
    for (unsigned i = 0; i < 2; i++) {
        reply_array(reply, 2);
        reply_integer(reply, (int64_t)starts[i]);
        reply_integer(reply, (int64_t)(starts[i] + run->size - 1));
    }
    if (request->with_match_length) reply_integer(reply, (int64_t)run->size);
}

static uint64_t reply_if_long(struct reply *reply, const struct lcs_run *run,
                              const struct lcs_request *request) {
    if (run->size == 0 || (int64_t)run->size < request->match_length_min) return 0;
    reply_lcs_run(reply, run, request);
    return 1;
}

/* Walks from the ends to the starts; fills `common` if it is not NULL, else replies each run, from
 * the last to the first, and returns how many. */
static uint64_t lcs_walk(const struct lcs *lcs, char *common, struct reply *reply,
                         const struct lcs_request *request) {
    size_t i = lcs->a.size, j = lcs->b.size, left = lcs->length;
    uint64_t replied = 0;
    struct lcs_run run = {0};
    while (i > 0 && j > 0) {
        if (lcs->a.data[i - 1] == lcs->b.data[j - 1]) {
            i--, j--;
            if (common != NULL) common[--left] = lcs->a.data[i];
            bool extends = run.size > 0 && run.a_start == i + 1 && run.b_start == j + 1;
            if (!extends && common == NULL) replied += reply_if_long(reply, &run, request);
            run = (struct lcs_run){i, j, extends ? run.size + 1 : 1};
        } else if (lcs_goes_up(lcs, i - 1, j - 1)) {
            i--;
        } else {
            j--;
        }
    }
    if (common == NULL) replied += reply_if_long(reply, &run, request);
    return replied;
}

static void reply_lcs(struct reply *reply, const struct lcs *lcs,
                      const struct lcs_request *request) {
    uint32_t length = lcs->length;
    if (request->indexes) {
        reply_map(reply, 2);
        reply_bulk_text(reply, "matches");
        size_t mark = reply_deferred_open(reply);
        reply_deferred_array(reply, mark, lcs_walk(lcs, NULL, reply, request));
        reply_bulk_text(reply, "len");
        reply_integer(reply, length);
    } else if (request->length_only) {
        reply_integer(reply, length);
    } else {
        char *common = memory_allocate(length);
        lcs_walk(lcs, common, reply, request);
        reply_bulk(reply, bytes_of(common, length));
        memory_release(common);
    }
}

static void run_lcs(struct command_call *call) {
    struct bytes texts[2];
    char scratches[2][RECORD_SCRATCH_SIZE];
    bool are_records = true;
    for (uint32_t i = 0; i < 2; i++) {
        struct item *item = keyspace_find(call, call->args[i + 1]);
        bool is_record = item == NULL || item_type(item) == ITEM_RECORD;
        are_records = are_records && is_record;
        texts[i] = item == NULL || !is_record ? BYTES("") : record_bytes(item, scratches[i]);
    }
    if (!are_records) {
        reply_error(call->reply, "ERR The specified keys must contain string values");
        return;
    }
    struct lcs_request request;
    if (!parse_lcs_options(call, &request)) return;
    unsigned __int128 size = (unsigned __int128)(texts[0].size + 1) * (texts[1].size + 1) * 4;
    if (size > (uint64_t)storages_settings(call->storages)->proto_max_bulk_len) {
        reply_error(call->reply,
                    "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
        return;
    }
    size_t cells = texts[0].size * texts[1].size;
    if (!work_try(call, COST_KEY + cells * COST_STEP + texts[0].size + texts[1].size)) return;
    if (!allowance_require_temporary(call, cells / 8)) return;
    struct lcs lcs = {texts[0], texts[1], memory_allocate_zeroed(cells / 8 + 1)};
    lcs_fill(&lcs);
    reply_lcs(call->reply, &lcs, &request);
    memory_release(lcs.goes_up);
}

/* --- rows ----------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 1,
     .name = "get",
     .run = run_get,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Read a string",
     .arguments = "k:key#0"},
    {.id = 2,
     .name = "set",
     .run = run_set,
     .arity = -3,
     .place = COMMAND_LOG,
     .likely_reads = no_op_set_nx,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE VARIABLE_FLAGS",
     .key_notes = "With GET, the reply reveals the previous value",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Store a string, optionally with a condition and an expiry",
     .arguments = "k:key#0 s:value o:condition@2.6.12?(t:nx=NX t:xx=XX " COMPARISON_ARGUMENTS
                  ") t:get=GET@6.2.0? "
                  "o:expiration?(i:seconds=EX@2.6.12 i:milliseconds=PX@2.6.12 "
                  "u:unix-time-seconds=EXAT@6.2.0 u:unix-time-milliseconds=PXAT@6.2.0 "
                  "t:keepttl=KEEPTTL@6.0.0)"},
    {.id = 3,
     .name = "setnx",
     .run = run_setnx,
     .arity = 3,
     .place = COMMAND_LOG,
     .likely_reads = no_op_with_key,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "OW INSERT",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Store a string unless the name is taken",
     .arguments = "k:key#0 s:value"},
    {.id = 4,
     .name = "setex",
     .run = run_setex,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "OW UPDATE",
     .categories = "string",
     .group = "string",
     .since = "2.0.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Store a string that expires after some seconds",
     .arguments = "k:key#0 i:seconds s:value"},
    {.id = 5,
     .name = "psetex",
     .run = run_psetex,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "OW UPDATE",
     .categories = "string",
     .group = "string",
     .since = "2.6.0",
     .complexity = "O(log N) in a heap of N keys with an expiry",
     .summary = "Store a string that expires after some milliseconds",
     .arguments = "k:key#0 i:milliseconds s:value"},
    {.id = 6,
     .name = "getset",
     .run = run_getset,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Replace a string, and reply with the previous one",
     .deprecated_since = "6.2.0",
     .replaced_by = "`SET key value GET`",
     .arguments = "k:key#0 s:value"},
    {.id = 7,
     .name = "getdel",
     .run = run_getdel,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "string",
     .group = "string",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Read a string and remove it in one step",
     .arguments = "k:key#0"},
    {.id = 8,
     .name = "getex",
     .run = run_getex,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .key_notes = "The options write the key's expiry",
     .categories = "string",
     .group = "string",
     .since = "6.2.0",
     .complexity = "O(1), or that of EXPIRE if the expiry changes",
     .summary = "Read a string, and change or remove its expiry in the same step",
     .arguments = "k:key#0 o:expiration?(i:seconds=EX i:milliseconds=PX u:unix-time-seconds=EXAT "
                  "u:unix-time-milliseconds=PXAT t:persist=PERSIST)"},
    {.id = 9,
     .name = "mget",
     .run = run_mget,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .tips = "request_policy:multi_shard",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1) per key",
     .summary = "Read several strings, with nil for a missing key or another type",
     .arguments = "k:key#0*"},
    {.id = 10,
     .name = "mset",
     .run = run_mset,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = -1, .step = 2},
     .key_flags = "OW UPDATE",
     .categories = "string",
     .tips = "request_policy:multi_shard response_policy:all_succeeded",
     .group = "string",
     .since = "1.0.1",
     .complexity = "O(1) per key",
     .summary = "Store several strings in one atomic step",
     .arguments = "b:key_value*(k:key#0 s:value)"},
    {.id = 11,
     .name = "msetnx",
     .run = run_msetnx,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = -1, .step = 2},
     .key_flags = "OW INSERT",
     .categories = "string",
     .tips = "request_policy:multi_shard response_policy:agg_min",
     .group = "string",
     .since = "1.0.1",
     .complexity = "O(1) per key",
     .summary = "Store several strings, or none if one of the names is taken",
     .arguments = "b:key_value*(k:key#0 s:value)"},
    {.id = 12,
     .name = "incr",
     .run = run_incr,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Add 1 to a counter, which starts at 0",
     .arguments = "k:key#0"},
    {.id = 13,
     .name = "decr",
     .run = run_decr,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Subtract 1 from a counter, which starts at 0",
     .arguments = "k:key#0"},
    {.id = 14,
     .name = "incrby",
     .run = run_incrby,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Add an integer to a counter, which starts at 0",
     .arguments = "k:key#0 i:increment"},
    {.id = 15,
     .name = "decrby",
     .run = run_decrby,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Subtract an integer from a counter, which starts at 0",
     .arguments = "k:key#0 i:decrement"},
    {.id = 16,
     .name = "incrbyfloat",
     .run = run_incrbyfloat,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Add a decimal number to a counter, which starts at 0",
     .arguments = "k:key#0 d:increment"},
    {.id = COMMAND_ID_APPEND,
     .name = "append",
     .run = run_append,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW INSERT",
     .categories = "string",
     .group = "string",
     .since = "2.0.0",
     .complexity = "O(N) for N new bytes, plus a copy if the string has to move",
     .summary = "Extend a string at its end, and return the new length",
     .arguments = "k:key#0 s:value"},
    {.id = 18,
     .name = "strlen",
     .run = run_strlen,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "string",
     .group = "string",
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Measure a string in bytes",
     .arguments = "k:key#0"},
    {.id = 19,
     .name = "getrange",
     .run = run_getrange,
     .arity = 4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .group = "string",
     .since = "2.4.0",
     .complexity = "O(N) for a reply of N bytes",
     .summary = "Read the bytes of a string between two offsets, both included",
     .arguments = "k:key#0 i:start i:end"},
    {.id = 20,
     .name = "substr",
     .run = run_getrange,
     .arity = 4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .group = "string",
     .since = "1.0.0",
     .complexity = "O(N) for a reply of N bytes",
     .summary = "The old name of GETRANGE",
     .deprecated_since = "2.0.0",
     .replaced_by = "`GETRANGE`",
     .arguments = "k:key#0 i:start i:end"},
    {.id = 21,
     .name = "setrange",
     .run = run_setrange,
     .growth = GROWTH_PADS,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "string",
     .group = "string",
     .since = "2.2.0",
     .complexity = "O(N) for N written or padded bytes, plus a copy if the string has to move",
     .summary = "Write bytes into a string at an offset, and pad any gap with zeros",
     .arguments = "k:key#0 i:offset s:value"},
    {.id = 22,
     .name = "lcs",
     .run = run_lcs,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .group = "string",
     .since = "7.0.0",
     .complexity = "O(N*M) time and N*M bits of memory, for strings of N and M bytes",
     .summary = "Compute the longest subsequence that two strings share",
     .arguments =
         "k:key1#0 k:key2#0 t:len=LEN? t:idx=IDX? i:len=MINMATCHLEN? t:withmatchlen=WITHMATCHLEN?"},
};

const struct command_family record_family = {commands, COUNT_OF(commands)};
