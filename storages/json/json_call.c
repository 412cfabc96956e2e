/* json_call.c: see json_call.h.
 *
 * The work of a path can be exponential in its length, and command-budget allows a minute. So paths
 * have a limit of their own, which grows with the documents that the command opens. */
#include "storages/json/json_call.h"

#include "base/memory.h"
#include "base/number.h"
#include "base/sort.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

enum {
    PATH_LIMIT_BASE = 40 * 1000 * 1000, /* about 0.1 s */
    PATH_LIMIT_PER_BYTE = 32,           /* enough to test and edit every element of [0,0,…] */
    /* Up to this many matches are stored as they come. More are counted first. */
    MATCHES_AT_ONCE = 1 << 14,
    /* A document of n bytes has at most n / 2 values. A path may have this many more matches. */
    MATCHES_BEYOND_VALUES = 1 << 18,
};

/* --- errors ----------------------------------------------------------------------------------- */

void json_rewind(struct json_call *json) {
    if (!json->has_failed) reply_rewind(json->call->reply, json->reply_mark);
}

static size_t reply_size(const struct command_call *call) {
    return call->reply->out == NULL ? 0 : call->reply->out->size;
}

/* Returns the reply for the error. Only the first error counts. */
static struct reply *begin_error(struct json_call *json, struct reply *nowhere) {
    *nowhere = (struct reply){.protocol = 2};
    if (json->has_failed || json->is_admitted) return nowhere;
    json_rewind(json);
    json->has_failed = true;
    return json->call->reply;
}

bool json_fail(struct json_call *json, const char *error) {
    struct reply nowhere;
    reply_error(begin_error(json, &nowhere), error);
    return false;
}

bool json_fail_arity(struct json_call *json) {
    struct reply nowhere;
    reply_error_format(begin_error(json, &nowhere),
                       "ERR wrong number of arguments for '%s' command", json->call->command->name);
    return false;
}

/* --- limits ----------------------------------------------------------------------------------- */

/* Counts the work since the last grant. */
static void settle_work(struct json_call *json) {
    uint64_t spent = json->granted - json->budget.work;
    work_add(json->call->storages, spent);
    json->path_limit -= spent < json->path_limit ? spent : json->path_limit;
    json->granted = json->budget.work;
}

void json_raise_path_limit(struct json_call *json, uint64_t units) {
    if (json->is_admitted || json->budget.work == 0) return;
    settle_work(json);
    json->path_limit += units;
    uint64_t left = work_left(json->call);
    json->granted = json->budget.work = left < json->path_limit ? left : json->path_limit;
}

void json_admit_rest(struct json_call *json) {
    settle_work(json);
    json->is_admitted = true;
    json->granted = json->budget.work = UINT64_MAX;
}

/* Ends the evaluation after an error, without counting the rest of the budget. A command may notice
 * that only after it has written more of its reply. */
static bool abandon(struct json_call *json) {
    if (json->error_end == 0) json->error_end = reply_size(json->call);
    settle_work(json);
    json->granted = json->budget.work = 0;
    return false;
}

bool json_pay(struct json_call *json, uint64_t units) {
    if (json->is_admitted) {
        work_add(json->call->storages, units);
        return true;
    }
    if (json->budget.work == 0) return false;
    settle_work(json);
    if (work_try(json->call, units)) {
        uint64_t left = work_left(json->call);
        if (left < json->granted) json->granted = json->budget.work = left;
        return true;
    }
    json->has_failed = true;
    return abandon(json);
}

/* `require` appends its error to the reply, so it is first asked without one. */
bool json_require(struct json_call *json, bool (*require)(struct command_call *, uint64_t),
                  uint64_t bytes) {
    if (json->is_admitted) return true;
    struct command_call *call = json->call;
    struct reply *reply = call->reply, nowhere = {.protocol = 2};
    call->reply = &nowhere;
    bool is_allowed = require(call, bytes);
    call->reply = reply;
    if (LIKELY(is_allowed)) return true;
    call->reply = begin_error(json, &nowhere);
    is_allowed = require(call, bytes);
    CHECK(!is_allowed);
    call->reply = reply;
    return abandon(json);
}

static bool permits(struct json_budget *budget, uint64_t bytes) {
    struct json_call *json = (struct json_call *)budget;
    if (LIKELY(bytes <= ALLOWANCE_MINIMUM_BYTES)) return true;
    if (bytes < UINT64_MAX) return json_require(json, allowance_require_scratch, bytes);
    return json_fail(json, "ERR the changes of the document exceed 1 GiB") || abandon(json);
}

static void refuse_pattern(struct json_budget *budget) {
    struct json_call *json = (struct json_call *)budget;
    if (json->is_admitted || budget->work == 0 || command_is_replayed(json->call) ||
        storages_level(json->call->storages) < LEVEL_OF_REGEX_ERRORS)
        return;
    (void)json_fail(json, "ERR the regular expression is too large, or uses syntax that is not "
                          "supported: \\p, && in a class, or a flag other than i, s and m");
    (void)abandon(json);
}

size_t json_size_max(const struct json_call *json) {
    int64_t size = storages_settings(json->call->storages)->proto_max_bulk_len;
    return size > JSON_SIZE_MAX || command_is_replayed(json->call) ? JSON_SIZE_MAX : (size_t)size;
}

static void report_exhaustion(struct json_call *json) {
    if (json->path_limit == 0) {
        (void)json_fail(json, "ERR the path needs too much work for the size of the document");
        return;
    }
    bool is_allowed = work_allows(json->call, UINT64_MAX); /* storages_run() replies */
    CHECK(!is_allowed);
}

void json_call_run(struct command_call *call, void (*run)(struct json_call *json)) {
    struct json_call json = {.budget = {1, permits, refuse_pattern},
                             .granted = 1,
                             .call = call,
                             .reply_mark = reply_size(call),
                             .match_capacity = 1};
    json.matches = &json.first_match;
    json.edits.budget = &json.budget;
    json_raise_path_limit(&json, command_is_replayed(call) ? UINT64_MAX / 2 : PATH_LIMIT_BASE);
    if (json.budget.work > 0) run(&json);
    settle_work(&json);
    if (UNLIKELY(json.error_end > 0)) reply_rewind(call->reply, json.error_end);
    if (json.budget.work == 0 && !json.has_failed) report_exhaustion(&json);
    if (json.matches != &json.first_match) memory_release(json.matches);
    if (json.path.nodes.data != NULL || json.path.texts.data != NULL) json_path_clear(&json.path);
    if (call->command->place == COMMAND_LOG) json_edits_clear(&json.edits);
    if (json.values.data != NULL) buffer_clear(&json.values);
}

/* --- arguments -------------------------------------------------------------------------------- */

void json_use_item(struct json_call *json, struct bytes key, struct item *item) {
    json->key = key;
    json->item = item;
    json->root = item == NULL ? (struct json_value){0} : json_document_root(item_value(item));
    json->match_count = 0;
    json->edits.list.size = json->edits.made.size = 0;
    json->is_touched = false;
    json_raise_path_limit(json, (uint64_t)json->root.size * PATH_LIMIT_PER_BYTE);
}

bool json_open(struct json_call *json, struct bytes key) {
    struct item *item = keyspace_find(json->call, key);
    if (item != NULL && item_type(item) != ITEM_JSON) return json_fail(json, JSON_WRONG_TYPE);
    json_use_item(json, key, item);
    return true;
}

struct bytes json_path_argument(const struct json_call *json, uint32_t at) {
    return at < json->call->count ? json->call->args[at] : BYTES(".");
}

bool json_integer_argument(struct json_call *json, uint32_t at, int64_t *value) {
    return number_parse_i64(json->call->args[at], value) ||
           json_fail(json, "Couldn't parse as integer");
}

/* The buffer may be in memory twice while it grows, and a document is then built from it. */
static size_t values_max(const struct json_call *json) {
    if (!command_has_level(json->call, LEVEL_OF_LIMITED_COPIES)) return 0;
    uint64_t half = allowance_scratch_room(json->call) / 2;
    return half > ALLOWANCE_MINIMUM_BYTES ? half : ALLOWANCE_MINIMUM_BYTES;
}

bool json_parse_value(struct json_call *json, struct bytes text, struct json_given *value) {
    size_t at = json->values.size, size_max = json_size_max(json);
    struct json_parse_options options = {at < size_max ? size_max - at : 0,
                                         storages_hash_seed(json->call->storages),
                                         values_max(json)};
    if (!work_allows(json->call, text.size)) return json_pay(json, text.size);
    if (text.size > ALLOWANCE_MINIMUM_BYTES) {
        uint64_t room = allowance_scratch_room(json->call);
        if (!permits(&json->budget, at + text.size)) return false;
        if (room - at < options.size_max) options.size_max = room - at;
    }
    struct json_parsed parsed = json_parse(text, options, &json->values);
    size_t size = json->values.size - at;
    if (!json_pay(json, parsed.work)) return false;
    if (parsed.status == JSON_NOT_UTF8) return json_fail(json, "Couldn't parse as UTF-8 string");
    /* There is no value, so this must fail even if a copy could borrow the missing memory. */
    if (parsed.status == JSON_NO_ROOM ||
        (parsed.status == JSON_TOO_LARGE && at + options.size_max < size_max))
        return json_require(json, allowance_require_scratch, UINT64_MAX);
    if (parsed.status == JSON_TOO_LARGE) return json_fail(json, JSON_TOO_LARGE_ERROR);
    if (parsed.status == JSON_MALFORMED) {
        struct reply nowhere;
        reply_error_format(begin_error(json, &nowhere), "ERR invalid JSON at byte %zu: %s",
                           parsed.position, parsed.problem);
        return false;
    }
    *value = (struct json_given){{(uint32_t)at, (uint32_t)size}, parsed.depth};
    json->edits.given = buffer_bytes(&json->values);
    json_raise_path_limit(json, (uint64_t)size * PATH_LIMIT_PER_BYTE);
    return true;
}

struct bytes json_given_text(const struct json_call *json, struct json_given value) {
    return bytes_slice(buffer_bytes(&json->values), value.text.at, value.text.size);
}

bool json_try_path(struct json_call *json, struct bytes path, struct json_path_error *error) {
    enum { COST_PER_BYTE = 4 };
    json->is_legacy = json_path_is_legacy(path);
    (void)json_spend(&json->budget, path.size > JSON_PATH_SIZE_MAX ? 1 : path.size * COST_PER_BYTE);
    return json_path_parse(&json->path, path, error);
}

bool json_set_path(struct json_call *json, struct bytes path) {
    struct json_path_error error;
    if (json_try_path(json, path, &error)) return json->budget.work > 0;
    struct reply nowhere;
    reply_error_format(begin_error(json, &nowhere), "ERR invalid path at byte %zu: %s",
                       error.position, error.problem);
    return false;
}

/* --- matches ---------------------------------------------------------------------------------- */

struct collector {
    struct json_visitor visitor;
    struct json_call *json;
    uint64_t count, count_max; /* including the earlier matches */
};

static void set_capacity(struct json_call *json, uint32_t capacity) {
    bool is_first = json->matches == &json->first_match;
    json->matches =
        memory_resize(is_first ? NULL : json->matches, capacity * sizeof(*json->matches));
    if (is_first) json->matches[0] = json->first_match;
    json->match_capacity = capacity;
}

static bool collect(struct json_visitor *visitor, const struct json_match *match) {
    enum { COST_OF_MATCH = 4 };
    struct collector *collector = (struct collector *)visitor;
    struct json_call *json = collector->json;
    if (collector->count == json->match_capacity && collector->count < MATCHES_AT_ONCE)
        set_capacity(json, json->match_capacity < 16 ? 16 : 2 * json->match_capacity);
    if (collector->count < json->match_capacity) json->matches[collector->count] = *match;
    return ++collector->count < collector->count_max && json_spend(&json->budget, COST_OF_MATCH);
}

/* Returns the number of matches, which may be more than were stored. */
static uint64_t evaluate(struct json_call *json, uint64_t count_max) {
    struct json_query query = {&json->path, json->root, &json->budget,
                               command_is_replayed(json->call)};
    struct collector collector = {{collect}, json, json->match_count, count_max};
    json_select(&query, &collector.visitor);
    return collector.count;
}

bool json_add_matches(struct json_call *json, bool only_first) {
    uint64_t too_many = MATCHES_BEYOND_VALUES + json->root.size / 2, before = json->budget.work;
    uint64_t count = evaluate(json, only_first ? json->match_count + 1 : too_many);
    if (json->budget.work == 0) return false;
    if (count >= too_many && !json->is_admitted)
        return json_fail(json, "ERR the path has more matches than the document has values");
    if (count > json->match_capacity) {
        uint64_t capacity = count + json->match_count;
        if (!permits(&json->budget, capacity * sizeof(*json->matches))) return false;
        set_capacity(json, (uint32_t)capacity);
        json_raise_path_limit(json, before - json->budget.work);
        (void)evaluate(json, count);
    }
    json->match_count = (uint32_t)count;
    return json->budget.work > 0;
}

bool json_find(struct json_call *json, struct bytes path) {
    return json_set_path(json, path) && json_add_matches(json, false);
}

static int compare_offsets(const void *one, const void *other) {
    const struct json_match *a = one, *b = other;
    if (a->value.offset != b->value.offset) return a->value.offset < b->value.offset ? -1 : 1;
    return a->rank < b->rank ? -1 : a->rank > b->rank;
}

bool json_keep_outermost(struct json_call *json) {
    struct json_match *matches = json->matches;
    uint32_t count = json->match_count, kept = 0;
    bool is_sorted = true;
    for (uint32_t i = 0; i < count; i++) {
        matches[i].rank = i;
        is_sorted &= i == 0 || matches[i - 1].value.offset <= matches[i].value.offset;
    }
    if (!json_spend(&json->budget, is_sorted ? count : cost_of_sorting(count, count))) return false;
    if (!is_sorted) sort_least(matches, count, sizeof(*matches), count, compare_offsets);
    for (uint32_t i = 0; i < count; i++)
        if (kept == 0 || matches[i].value.offset >= json_end_of(matches[kept - 1].value))
            matches[kept++] = matches[i];
    json->match_count = kept;
    return true;
}
