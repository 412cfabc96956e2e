/* json_read_commands.c: the JSON commands that only read.
 *
 * A JSONPath gives one result for each match. A legacy path gives that of its first match, or an
 * error. The errors differ from command to command, as they do in RedisJSON. */
#include "base/memory.h"
#include "base/table.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/json/json_compare.h"
#include "storages/json/json_number.h"
#include "storages/json/json_reply.h"
#include "storages/json/json_text.h"

/* --- JSON.GET and JSON.MGET ------------------------------------------------------------------- */

/* The matches of one path. */
struct answer {
    struct bytes path;
    uint32_t first, count;
};

struct answers {
    struct json_source source;
    struct json_call *json;
    struct answer *at;
    uint32_t count;
    bool are_legacy;     /* each is its first match, and not an array */
    bool have_names;     /* they are the members of an object, named by their paths */
    struct buffer names; /* those names, as canonical strings */
};

static void read_answers(const struct json_source *source, struct json_reader *reader) {
    const struct answers *answers = (const struct answers *)source;
    const char *name = answers->names.data;
    if (answers->have_names) reader->take(reader, BYTES("{"), NULL);
    for (const struct answer *answer = answers->at; answer < answers->at + answers->count;
         answer++) {
        if (answer > answers->at) reader->take(reader, BYTES(","), NULL);
        if (answers->have_names) {
            const char *end = json_skip_string(name);
            reader->take(reader, bytes_of(name, (size_t)(end - name)), NULL);
            reader->take(reader, BYTES(":"), NULL);
            name = end;
        }
        const struct json_match *matches = answers->json->matches + answer->first;
        if (answers->are_legacy)
            json_read(matches->value, matches->value.offset, json_end_of(matches->value), reader);
        else
            json_read_matches(matches, answer->count, reader);
    }
    if (answers->have_names) reader->take(reader, BYTES("}"), NULL);
}

static bool reply_answers(struct answers *answers, const struct json_layout *layout) {
    uint64_t size = 0;
    for (uint32_t i = 0; i < answers->count; i++) {
        const struct json_match *matches = answers->json->matches + answers->at[i].first;
        size += answers->are_legacy ? matches->value.size
                                    : json_matches_size(matches, answers->at[i].count);
        if (answers->have_names) json_quote(answers->at[i].path, &answers->names);
    }
    if (answers->have_names)
        size += answers->names.size + (answers->count == 0 ? 2 : 2 * (uint64_t)answers->count + 1);
    answers->source = (struct json_source){read_answers, size};
    return json_reply_source(answers->json, &answers->source, layout);
}

/* For the path that is set. */
static bool add_answer(struct answers *answers, struct bytes path) {
    struct json_call *json = answers->json;
    uint32_t first = json->match_count;
    if (!json_add_matches(json, answers->are_legacy)) return false;
    answers->at[answers->count++] = (struct answer){path, first, json->match_count - first};
    return true;
}

static struct bytes path_of_answer(const void *answer) {
    return ((const struct answer *)answer)->path;
}

/* As in RedisJSON, a repeated or malformed path is left out. */
static bool add_named_answers(struct answers *answers, const struct bytes *paths, uint32_t count) {
    struct json_call *json = answers->json;
    struct table *seen = table_create(path_of_answer, storages_hash_seed(json->call->storages));
    bool is_good = true;
    for (uint32_t i = 0; i < count && is_good; i++) {
        struct json_path_error error;
        is_good = json_spend(&json->budget, COST_INSERT + paths[i].size / 16);
        if (!is_good || table_get(seen, paths[i]) != NULL) continue;
        bool is_valid = json_try_path(json, paths[i], &error);
        is_good = !is_valid || add_answer(answers, paths[i]);
        if (is_good && is_valid) table_add(seen, &answers->at[answers->count - 1]);
        if (is_good && answers->are_legacy &&
            (!is_valid || answers->at[answers->count - 1].count == 0))
            is_good = json_fail(json, JSON_NO_PATH);
    }
    table_destroy(seen);
    return is_good;
}

static void get_several(struct json_call *json, const struct bytes *paths, uint32_t count,
                        const struct json_layout *layout) {
    struct answers answers = {.json = json,
                              .at = memory_allocate(count * sizeof(struct answer)),
                              .are_legacy = true,
                              .have_names = true};
    for (uint32_t i = 0; i < count; i++)
        answers.are_legacy &= json_path_is_legacy(paths[i]);
    if (add_named_answers(&answers, paths, count)) (void)reply_answers(&answers, layout);
    buffer_clear(&answers.names);
    memory_release(answers.at);
}

/* For the path that is set. If a legacy path has no match, the reply is `error`, or else null. */
static bool get_one(struct json_call *json, const struct json_layout *layout, const char *error) {
    struct answer answer;
    struct answers answers = {.json = json, .at = &answer, .are_legacy = json->is_legacy};
    if (!add_answer(&answers, (struct bytes){0})) return false;
    if (answer.count > 0 || !json->is_legacy) return reply_answers(&answers, layout);
    if (error != NULL) return json_fail(json, error);
    reply_null(json->call->reply);
    return true;
}

static void get_expanded(struct json_call *json, const struct bytes *paths, uint32_t count,
                         enum json_format format) {
    reply_array(json->call->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        json->match_count = 0;
        if (!json_find(json, paths[i])) return;
        reply_array(json->call->reply, json->match_count);
        for (uint32_t match = 0; match < json->match_count; match++)
            if (!json_reply_value(json, json->matches[match].value, format)) return;
    }
}

struct get_options {
    struct json_layout layout;
    enum json_format format;
    struct bytes *paths;
    uint32_t path_count;
};

static struct bytes *layout_option(const struct command_call *call, uint32_t at,
                                   struct json_layout *layout) {
    if (command_option(call, at, "indent")) return &layout->indent;
    if (command_option(call, at, "newline")) return &layout->newline;
    return command_option(call, at, "space") ? &layout->space : NULL;
}

static bool parse_get_options(struct json_call *json, struct get_options *options) {
    const struct command_call *call = json->call;
    for (uint32_t at = 2; at < call->count; at++) {
        struct bytes *text = layout_option(call, at, &options->layout);
        if (text == NULL && !command_option(call, at, "format")) {
            if (!command_option(call, at, "noescape"))
                options->paths[options->path_count++] = call->args[at];
            continue;
        }
        if (text == NULL && call->reply->protocol == 2)
            return json_fail(json, "ERR FORMAT argument is not supported on RESP2");
        if (++at == call->count) return json_fail_arity(json);
        if (text != NULL)
            *text = call->args[at];
        else if (!json_parse_format(json, at, false, &options->format))
            return false;
    }
    if (options->path_count == 0) options->paths[options->path_count++] = BYTES(".");
    return true;
}

static void get_with(struct json_call *json, const struct get_options *options) {
    if (json->item == NULL)
        reply_null(json->call->reply);
    else if (options->format != JSON_FORMAT_STRING)
        get_expanded(json, options->paths, options->path_count, options->format);
    else if (options->path_count > 1)
        get_several(json, options->paths, options->path_count, &options->layout);
    else if (json_set_path(json, options->paths[0]))
        (void)get_one(json, &options->layout, JSON_NO_PATH);
}

static void get(struct json_call *json) {
    struct bytes few[4] = {{0}};
    uint32_t count = json->call->count;
    struct get_options options = {
        .paths = count <= COUNT_OF(few) ? few : memory_allocate(count * sizeof(struct bytes))};
    if (parse_get_options(json, &options) && json_open(json, json->call->args[1]))
        get_with(json, &options);
    if (options.paths != few) memory_release(options.paths);
}

/* The most common call needs no path and no limits. */
static void get_whole(struct command_call *call) {
    const struct item *item = keyspace_find(call, call->args[1]);
    if (item == NULL) {
        reply_null(call->reply);
    } else if (item_type_of(item) != ITEM_JSON) {
        reply_error(call->reply, JSON_WRONG_TYPE);
    } else {
        struct json_value root = json_document_root(item_value(item));
        json_reply_whole(call->reply, root);
        work_add(call->storages, root.size / 16);
    }
}

static void run_get(struct command_call *call) {
    if (call->count == 2 || (call->count == 3 && bytes_equal(call->args[2], BYTES("."))))
        get_whole(call);
    else
        json_call_run(call, get);
}

/* A malformed path gives null for every key. */
static void mget(struct json_call *json) {
    struct command_call *call = json->call;
    struct json_path_error error;
    bool is_valid = json_try_path(json, call->args[call->count - 1], &error);
    reply_array(call->reply, call->count - 2);
    for (uint32_t at = 1; at + 1 < call->count; at++) {
        struct item *item = keyspace_find(call, call->args[at]);
        if (!is_valid || item == NULL || item_type_of(item) != ITEM_JSON) {
            reply_null(call->reply);
            continue;
        }
        json_use_item(json, call->args[at], item);
        if (!get_one(json, NULL, NULL)) return;
    }
}
JSON_COMMAND(mget)

/* --- one result for each match ---------------------------------------------------------------- */

/* Each error may be NULL, for a null reply. */
struct inquiry {
    unsigned kinds; /* of enum json_kind; other matches give null */
    bool (*reply)(struct json_call *json, struct json_value value, const void *context);
    const char *without_key;
    const char *legacy_without_key, *legacy_without_match, *legacy_of_other_kind;
};

static void refuse(struct json_call *json, const char *error) {
    if (error == NULL)
        reply_null(json->call->reply);
    else
        (void)json_fail(json, error);
}

/* On the key that is open. */
static void reply_to_inquiry(struct json_call *json, const struct inquiry *inquiry,
                             struct bytes path, const void *context) {
    if (json->item == NULL) {
        refuse(json,
               json_path_is_legacy(path) ? inquiry->legacy_without_key : inquiry->without_key);
        return;
    }
    if (!json_set_path(json, path) || !json_add_matches(json, json->is_legacy)) return;
    if (!json->is_legacy)
        reply_array(json->call->reply, json->match_count);
    else if (json->match_count == 0)
        refuse(json, inquiry->legacy_without_match);
    for (uint32_t i = 0; i < json->match_count; i++) {
        struct json_value value = json->matches[i].value;
        if (!(json_kind_of(value) & inquiry->kinds))
            refuse(json, json->is_legacy ? inquiry->legacy_of_other_kind : NULL);
        else if (!inquiry->reply(json, value, context))
            return;
    }
}

static void inquire(struct json_call *json, const struct inquiry *inquiry, const void *context) {
    if (json_open(json, json->call->args[1]))
        reply_to_inquiry(json, inquiry, json_path_argument(json, 2), context);
}

static bool reply_length(struct json_call *json, struct json_value value, const void *context) {
    (void)context;
    reply_integer(json->call->reply, json_length(value));
    return json_spend(&json->budget, json_cost_of_lookup(value.size));
}

static void string_length(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_STRING, reply_length, JSON_NO_KEY,
                                           .legacy_without_match = JSON_NO_PATH,
                                           .legacy_of_other_kind = JSON_EXPECTED("string")};
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(string_length)

static void array_length(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_ARRAY, reply_length, JSON_NO_KEY,
                                           .legacy_without_match = JSON_NO_PATH,
                                           .legacy_of_other_kind = JSON_NO_ARRAY};
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(array_length)

#define NO_OBJECT JSON_NO_PATH " or not an object"

static void object_length(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_OBJECT, reply_length, NO_OBJECT,
                                           .legacy_of_other_kind = JSON_EXPECTED("object")};
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(object_length)

static bool reply_names(struct json_call *json, struct json_value object, const void *context) {
    (void)context;
    if (!json_spend(&json->budget, json_cost_of_lookup(object.size))) return false;
    reply_array(json->call->reply, json_length(object));
    struct json_cursor cursor = json_items_from(object, 0);
    for (struct json_item member; json_next_within(&json->budget, &cursor, &member);)
        if (!json_reply_string(json, json_value_of(json_item_name(&member)))) return false;
    return json->budget.work > 0;
}

static void object_names(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_OBJECT, reply_names, JSON_NO_KEY,
                                           .legacy_of_other_kind = NO_OBJECT};
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(object_names)

static const char *type_name(struct json_value value) {
    static const char *const names[] = {"null", "boolean", "number", "string", "array", "object"};
    enum json_kind kind = json_kind_of(value);
    if (kind == JSON_NUMBER && json_number_text_is_integer(json_plain_text(value)))
        return "integer";
    return names[__builtin_ctz(kind)];
}

static bool reply_type(struct json_call *json, struct json_value value, const void *context) {
    (void)context;
    reply_bulk_text(json->call->reply, type_name(value));
    return json_spend(&json->budget, 8);
}

static void type(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_ANY, reply_type};
    if (json->call->reply->protocol > 2) reply_array(json->call->reply, 1);
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(type)

static bool reply_resp(struct json_call *json, struct json_value value, const void *context) {
    (void)context;
    return json_reply_value(json, value, JSON_FORMAT_RESP);
}

static void resp(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_ANY, reply_resp,
                                           .legacy_without_match = JSON_NO_PATH};
    inquire(json, &inquiry, NULL);
}
JSON_COMMAND(resp)

/* --- JSON.ARRINDEX ---------------------------------------------------------------------------- */

struct search {
    struct json_value wanted;
    int64_t start, end; /* an end of 0 is that of the array */
};

static bool reply_index(struct json_call *json, struct json_value array, const void *context) {
    const struct search *search = context;
    if (!json_spend(&json->budget, json_cost_of_lookup(array.size))) return false;
    int64_t length = json_length(array), found = -1;
    int64_t start = search->start < 0 ? search->start + length : search->start;
    int64_t end = search->end <= 0 ? search->end + length : search->end;
    if (start >= length) start = length - 1;
    struct json_cursor cursor = json_items_from(array, start < 0 ? 0 : (uint32_t)start);
    for (struct json_item item;
         found < 0 && json_next_within(&json->budget, &cursor, &item) && item.index < end;)
        if (json_equal(search->wanted, item.value, JSON_EQUAL_TYPES, &json->budget))
            found = item.index;
    reply_integer(json->call->reply, found);
    return json->budget.work > 0;
}

static void array_index(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_ARRAY,   reply_index,  JSON_NO_PATH,
                                           JSON_NO_PATH, JSON_NO_PATH, JSON_EXPECTED("array")};
    const struct command_call *call = json->call;
    struct search search = {0};
    struct json_given wanted;
    if (!json_parse_value(json, call->args[3], &wanted) ||
        (call->count > 4 && !json_integer_argument(json, 4, &search.start)) ||
        (call->count > 5 && !json_integer_argument(json, 5, &search.end)) ||
        (call->count > 6 && !json_fail_arity(json)))
        return;
    search.wanted = json_value_of(json_given_text(json, wanted));
    inquire(json, &inquiry, &search);
}
JSON_COMMAND(array_index)

/* --- JSON.DEBUG ------------------------------------------------------------------------------- */

/* An estimate from the text, so that scripts get the same number on every node. */
static bool reply_memory(struct json_call *json, struct json_value value, const void *context) {
    (void)context;
    uint64_t overhead =
        json_document_overhead(item_value(json->item)) * value.size / json->root.size;
    reply_integer(json->call->reply, (int64_t)(json_logical_size(value.size) + overhead));
    return json_spend(&json->budget, 4);
}

static void debug_memory(struct json_call *json) {
    static const struct inquiry inquiry = {JSON_ANY, reply_memory,
                                           .legacy_without_match = JSON_NO_PATH};
    struct bytes path = json_path_argument(json, 3);
    if (!json_open(json, json->call->args[2])) return;
    if (json->item != NULL)
        reply_to_inquiry(json, &inquiry, path, NULL);
    else if (json_path_is_legacy(path))
        reply_integer(json->call->reply, 0);
    else
        reply_array(json->call->reply, 0);
}

static void debug(struct json_call *json) {
    struct command_call *call = json->call;
    if (command_option(call, 1, "help")) {
        reply_array(call->reply, 2);
        reply_bulk_text(call->reply, "MEMORY <key> [<path>]: estimates the memory of values");
        reply_bulk_text(call->reply, "HELP: prints this help");
    } else if (!command_option(call, 1, "memory")) {
        (void)json_fail(json, "ERR unknown subcommand - try `JSON.DEBUG HELP`");
    } else if (call->count < 3) {
        (void)json_fail_arity(json);
    } else {
        debug_memory(json);
    }
}
JSON_COMMAND(debug)

/* --- rows ------------------------------------------------------------------------------------- */

#define READS_A_PATH                                                                               \
    JSON_READS, JSON_ONE_KEY, .since = "1.0.0", .complexity = JSON_COMPLEXITY,                     \
                              .arguments = "k:key#0 s:path?"

static const struct command commands[] = {
    {JSON_ROW(1000, "get", run_get, -2), JSON_READS, JSON_ONE_KEY, .since = "1.0.0",
     .complexity = JSON_COMPLEXITY, .summary = "Return the values at paths as JSON text.",
     .arguments = "k:key#0 s:indent=INDENT? s:newline=NEWLINE? s:space=SPACE? s:path?*"},
    {JSON_ROW(1001, "mget", run_mget, -3), JSON_READS, .keys = {.first = 1, .last = -2, .step = 1},
     .since = "1.0.0", .complexity = JSON_COMPLEXITY,
     .summary = "Return the values at one path of several documents.",
     .arguments = "k:key#0* s:path"},
    {JSON_ROW(1002, "type", run_type, -2), READS_A_PATH,
     .summary = "Return the JSON types of the values at a path."},
    {JSON_ROW(1003, "strlen", run_string_length, -2), READS_A_PATH,
     .summary = "Return the lengths of the strings at a path, in bytes."},
    {JSON_ROW(1004, "arrlen", run_array_length, -2), READS_A_PATH,
     .summary = "Return the lengths of the arrays at a path."},
    {JSON_ROW(1005, "objlen", run_object_length, -2), READS_A_PATH,
     .summary = "Return the number of members of each object at a path."},
    {JSON_ROW(1006, "objkeys", run_object_names, -2), READS_A_PATH,
     .summary = "Return the names of the members of each object at a path."},
    {JSON_ROW(1007, "resp", run_resp, -2), READS_A_PATH,
     .summary = "Return the values at a path as nested replies."},
    {JSON_ROW(1008, "arrindex", run_array_index, -4), JSON_READS, JSON_ONE_KEY, .since = "1.0.0",
     .complexity = "O(N) for the N bytes of the arrays",
     .summary = "Return the index of a value in each array at a path.",
     .arguments = "k:key#0 s:path s:value b:range?(i:start i:stop?)"},
    {JSON_ROW(1009, "debug", run_debug, -2), JSON_READS, .keys = {.first = 2, .last = 2, .step = 1},
     .since = "1.0.0", .complexity = JSON_COMPLEXITY,
     .summary = "Estimate the memory of the values at a path.",
     .arguments = "t:memory=MEMORY k:key#0 s:path?"},
};

const struct command_family json_read_family = {commands, COUNT_OF(commands)};
