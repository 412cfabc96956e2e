/* json_update_commands.c: the JSON commands that change numbers, booleans, strings and arrays.
 *
 * Each changes all matches of its kind, also with a legacy path. A JSONPath gives one result for
 * each match. A legacy path gives the last result, or an error if there is none. */
#include "base/number.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/costs.h"
#include "storages/json/json_commit.h"
#include "storages/json/json_members.h"
#include "storages/json/json_number.h"
#include "storages/json/json_reply.h"
#include "storages/json/json_text.h"

struct update {
    const char *event;
    enum json_kind kind;
    const char *legacy_error;
    /* Plans the change of one match, and replies with its result. */
    bool (*plan)(struct json_call *json, struct update *update, const struct json_match *match);
    struct json_effect effect; /* counts only if there is one match */

    /* The command's arguments. */
    struct json_given value; /* for arrays, a list with a comma at each end */
    uint32_t value_count;
    int64_t start, stop;
    enum json_format format;
    char index_text[NUMBER_TEXT_MAX]; /* for the effect */
    struct bytes index;
};

static bool open_existing(struct json_call *json) {
    return json_open(json, json->call->args[1]) &&
           (json->item != NULL || json_fail(json, JSON_NO_KEY));
}

/* On the key that is open. */
static void update_matches(struct json_call *json, struct update *update, struct bytes path) {
    if (!json_find(json, path)) return;
    bool is_legacy = json->is_legacy && update->format == JSON_FORMAT_STRING, has_result = false;
    if (!is_legacy) reply_array(json->call->reply, json->match_count);
    for (uint32_t i = 0; i < json->match_count; i++) {
        const struct json_match *match = &json->matches[i];
        if (json_kind_of(match->value) != update->kind) {
            if (!is_legacy) reply_null(json->call->reply);
            continue;
        }
        if (is_legacy) json_rewind(json);
        if (!json_spend(&json->budget, json_cost_of_lookup(match->value.size)) ||
            !update->plan(json, update, match))
            return;
        has_result = true;
    }
    if (is_legacy && !has_result)
        (void)json_fail(json, update->legacy_error);
    else
        json_commit(json, update->event, json->match_count == 1 ? &update->effect : NULL);
}

/* --- numbers ---------------------------------------------------------------------------------- */

struct arithmetic {
    enum json_operation operation;
    struct json_number operand;
    /* The results, as a JSON array without its closing bracket, and where the last number is. */
    struct buffer results;
    size_t last_at, last_size;
};

static bool plan_arithmetic(struct json_call *json, struct arithmetic *arithmetic,
                            struct json_value value) {
    enum { COST_OF_NUMBER = 16, COST_OF_POWER = 400 };
    struct json_number result;
    enum json_arithmetic outcome =
        json_number_compute(arithmetic->operation, json_number_of(json_plain_text(value)),
                            arithmetic->operand, &result);
    if (outcome == JSON_OVERFLOW) return json_fail(json, "ERR numeric overflow");
    if (outcome == JSON_NOT_A_NUMBER) return json_fail(json, "ERR result is not a number");
    char *at = buffer_reserve(&arithmetic->results, JSON_NUMBER_TEXT_MAX);
    struct bytes text = bytes_of(at, json_number_print(at, result));
    arithmetic->last_at = arithmetic->results.size;
    arithmetic->results.size += arithmetic->last_size = text.size;
    struct json_piece piece = json_edits_begin(&json->edits);
    json_edits_write(&json->edits, text);
    json_edits_replace(&json->edits, value, json_edits_end(&json->edits, piece));
    json_touch(json, value);
    if (json->call->reply->protocol > 2) json_reply_number(json->call->reply, text);
    return json_spend(&json->budget, COST_OF_NUMBER + 2 * text.size +
                                         (arithmetic->operation == JSON_POWER ? COST_OF_POWER : 0));
}

/* RESP3 gets an array of numbers for both kinds of path, and RESP2 gets JSON text. */
static bool plan_numbers(struct json_call *json, struct arithmetic *arithmetic) {
    struct reply *reply = json->call->reply;
    struct buffer *results = &arithmetic->results;
    if (reply->protocol > 2) reply_array(reply, json->match_count);
    buffer_append_byte(results, '[');
    for (uint32_t i = 0; i < json->match_count; i++) {
        struct json_value value = json->matches[i].value;
        if (i > 0) buffer_append_byte(results, ',');
        if (json_kind_of(value) == JSON_NUMBER) {
            if (!plan_arithmetic(json, arithmetic, value)) return false;
        } else {
            buffer_append_bytes(results, BYTES("null"));
            if (reply->protocol > 2) reply_null(reply);
        }
    }
    buffer_append_byte(results, ']');
    if (reply->protocol > 2) return true;
    if (json->is_legacy && !json->is_touched)
        return json_fail(json, JSON_NO_PATH " or does not contains a number");
    reply_bulk(reply, json->is_legacy
                          ? bytes_of(results->data + arithmetic->last_at, arithmetic->last_size)
                          : buffer_bytes(results));
    return true;
}

static void compute(struct json_call *json, enum json_operation operation) {
    const struct command_call *call = json->call;
    struct json_given operand;
    if (!open_existing(json) || !json_parse_value(json, call->args[3], &operand)) return;
    struct bytes text = json_given_text(json, operand);
    if (json_kind_of(json_value_of(text)) != JSON_NUMBER && !json_fail(json, "bad input number"))
        return;
    struct arithmetic arithmetic = {.operation = operation, .operand = json_number_of(text)};
    if (json_find(json, call->args[2]) && plan_numbers(json, &arithmetic))
        json_commit(json, call->command->name, NULL);
    buffer_clear(&arithmetic.results);
}

static void add(struct json_call *json) {
    compute(json, JSON_ADD);
}
JSON_COMMAND(add)

static void multiply(struct json_call *json) {
    compute(json, JSON_MULTIPLY);
}
JSON_COMMAND(multiply)

static void raise_to_power(struct json_call *json) {
    compute(json, JSON_POWER);
}
JSON_COMMAND(raise_to_power)

/* --- booleans and strings --------------------------------------------------------------------- */

static bool plan_toggle(struct json_call *json, struct update *update,
                        const struct json_match *match) {
    (void)update;
    bool result = match->value.data[0] == 'f';
    struct json_piece text = result ? (struct json_piece){0, 4} : (struct json_piece){4, 5};
    json->edits.given = BYTES("truefalse");
    json_edits_replace(&json->edits, match->value, text);
    json_touch(json, match->value);
    if (json->is_legacy)
        reply_bulk(json->call->reply, bytes_slice(json->edits.given, text.at, text.size));
    else
        reply_integer(json->call->reply, result);
    return true;
}

static void toggle(struct json_call *json) {
    struct update update = {"json.toggle", JSON_BOOLEAN, JSON_NO_PATH " or not a bool",
                            plan_toggle};
    if (open_existing(json)) update_matches(json, &update, json->call->args[2]);
}
JSON_COMMAND(toggle)

/* Inserts into a string or array. */
static void insert(struct json_call *json, struct json_value target, uint32_t offset,
                   struct json_piece text) {
    json_edits_add(&json->edits, (struct json_edit){offset, 0, target.offset, text});
    json_touch(json, target);
}

static bool plan_string_append(struct json_call *json, struct update *update,
                               const struct json_match *match) {
    struct json_piece text = {update->value.text.at + 1, update->value.text.size - 2};
    insert(json, match->value, json_end_of(match->value) - 1, text);
    reply_integer(json->call->reply, (int64_t)json_length(match->value) + update->value_count);
    return true;
}

static void string_append(struct json_call *json) {
    const struct command_call *call = json->call;
    const struct bytes *suffix = &call->args[call->count == 3 ? 2 : 3];
    struct update update = {"json.strappend", JSON_STRING, JSON_NO_PATH " or not a string",
                            plan_string_append, .effect = {"JSON.STRAPPEND", {0}, suffix, 1}};
    if (!open_existing(json) || !json_parse_value(json, *suffix, &update.value)) return;
    struct json_value value = json_value_of(json_given_text(json, update.value));
    if (json_kind_of(value) != JSON_STRING && !json_fail(json, JSON_EXPECTED("string"))) return;
    update.value_count = json_length(value);
    update_matches(json, &update, call->count == 3 ? BYTES(".") : call->args[2]);
}
JSON_COMMAND(string_append)

/* --- arrays ----------------------------------------------------------------------------------- */

static bool parse_elements(struct json_call *json, uint32_t first, struct update *update) {
    const struct command_call *call = json->call;
    buffer_append_byte(&json->values, ',');
    for (uint32_t at = first; at < call->count; at++) {
        struct json_given element;
        if (!json_parse_value(json, call->args[at], &element)) return false;
        buffer_append_byte(&json->values, ',');
        if (element.depth > update->value.depth) update->value.depth = element.depth;
    }
    json->edits.given = buffer_bytes(&json->values);
    update->value.text.size = (uint32_t)json->values.size;
    update->value_count = call->count - first;
    return true;
}

/* Before the element with this index, which may be the length. */
static bool plan_elements(struct json_call *json, struct update *update,
                          const struct json_match *match, int64_t index, int64_t length) {
    struct json_value array = match->value;
    if (match->depth + 1 + update->value.depth > JSON_DEPTH_MAX)
        return json_fail(json, JSON_TOO_DEEP);
    uint32_t size = update->value.text.size, closer = json_end_of(array) - 1;
    struct json_item next;
    if (length == 0) {
        insert(json, array, closer, (struct json_piece){1, size - 2});
        update->effect.name = NULL; /* RedisJSON can crash if the array has held numbers. */
    } else if (index < length && json_item_at(array, (uint32_t)index, &next)) {
        insert(json, array, next.offset, (struct json_piece){1, size - 1});
    } else {
        insert(json, array, closer, (struct json_piece){0, size - 1});
    }
    reply_integer(json->call->reply, length + update->value_count);
    return true;
}

static bool plan_append(struct json_call *json, struct update *update,
                        const struct json_match *match) {
    int64_t length = json_length(match->value);
    return plan_elements(json, update, match, length, length);
}

static bool plan_insert(struct json_call *json, struct update *update,
                        const struct json_match *match) {
    int64_t length = json_length(match->value);
    int64_t index = update->start < 0 ? update->start + length : update->start;
    if (index < 0 || index > length) return json_fail(json, "ERR index out of bounds");
    return plan_elements(json, update, match, index, length);
}

/* The command itself, with the arguments after its path. */
static struct json_effect effect_as_given(const struct json_call *json, const char *name) {
    return (struct json_effect){name, {0}, json->call->args + 3, json->call->count - 3};
}

static void array_append(struct json_call *json) {
    struct update update = {"json.arrappend", JSON_ARRAY, JSON_NO_ARRAY, plan_append,
                            effect_as_given(json, "JSON.ARRAPPEND")};
    if (parse_elements(json, 3, &update) && open_existing(json))
        update_matches(json, &update, json->call->args[2]);
}
JSON_COMMAND(array_append)

static void array_insert(struct json_call *json) {
    struct update update = {"json.arrinsert", JSON_ARRAY, JSON_NO_ARRAY, plan_insert,
                            effect_as_given(json, "JSON.ARRINSERT")};
    if (json_integer_argument(json, 3, &update.start) && parse_elements(json, 4, &update) &&
        open_existing(json))
        update_matches(json, &update, json->call->args[2]);
}
JSON_COMMAND(array_insert)

/* The nearest index that exists. Requires length > 0. */
static uint32_t clamp_index(int64_t index, int64_t length) {
    if (index < 0) index += length;
    return (uint32_t)(index < 0 ? 0 : index >= length ? length - 1 : index);
}

static struct json_item element_at(struct json_value array, uint32_t index) {
    struct json_item element;
    bool exists = json_item_at(array, index, &element);
    CHECK(exists);
    return element;
}

static bool refuse_delivery(struct command_call *call, uint64_t bytes) {
    (void)bytes;
    delivery_refuse(storages_meter(call->storages), call->reply);
    return false;
}

static bool plan_pop(struct json_call *json, struct update *update,
                     const struct json_match *match) {
    struct json_value array = match->value;
    if (json_is_empty(array)) {
        reply_null(json->call->reply);
        return true;
    }
    struct json_item element = element_at(array, clamp_index(update->start, json_length(array)));
    uint64_t size = element.value.size;
    if (!delivery_take(json->call, size, update->format == JSON_FORMAT_STRING ? 1 : size / 8))
        return json_require(json, refuse_delivery, size);
    json_plan_element_removal(&json->edits, array, element.offset, json_end_of(element.value));
    json_touch(json, array);
    update->index =
        bytes_of(update->index_text, number_print_u64(update->index_text, element.index));
    return json_reply_value(json, element.value, update->format);
}

/* FORMAT is accepted in RESP2 too, because a change must not depend on the client's protocol. As in
 * RedisJSON, an index that is no integer means the last element. */
static void array_pop(struct json_call *json) {
    const struct command_call *call = json->call;
    struct update update = {"json.arrpop",
                            JSON_ARRAY,
                            JSON_NO_ARRAY,
                            plan_pop,
                            .effect = {"JSON.ARRPOP", {0}, &update.index, 1},
                            .start = -1};
    uint32_t at = 2;
    if (call->count > 3 && command_option(call, 2, "format")) {
        if (!json_parse_format(json, 3, true, &update.format)) return;
        at = 4;
    }
    if (at + 1 < call->count) (void)number_parse_i64(call->args[at + 1], &update.start);
    if (open_existing(json)) update_matches(json, &update, json_path_argument(json, at));
}
JSON_COMMAND(array_pop)

static bool plan_trim(struct json_call *json, struct update *update,
                      const struct json_match *match) {
    struct json_value array = match->value;
    int64_t length = json_length(array), kept = 0;
    uint32_t first = array.offset + 1, closer = json_end_of(array) - 1;
    if (length > 0 && update->start < length)
        kept = (int64_t)clamp_index(update->stop, length) - clamp_index(update->start, length) + 1;
    if (kept > 0) {
        uint32_t from = element_at(array, clamp_index(update->start, length)).offset;
        uint32_t to = json_end_of(element_at(array, clamp_index(update->stop, length)).value);
        if (from > first) json_plan_element_removal(&json->edits, array, first, from - 1);
        if (to < closer) json_plan_element_removal(&json->edits, array, to + 1, closer);
    } else if (length > 0) {
        json_plan_element_removal(&json->edits, array, first, closer);
    }
    json_touch(json, array);
    reply_integer(json->call->reply, kept < 0 ? 0 : kept);
    return json_spend(&json->budget, json_cost_of_lookup(array.size));
}

static void array_trim(struct json_call *json) {
    struct update update = {"json.arrtrim", JSON_ARRAY, JSON_NO_ARRAY, plan_trim,
                            effect_as_given(json, "JSON.ARRTRIM")};
    if (json_integer_argument(json, 3, &update.start) &&
        json_integer_argument(json, 4, &update.stop) && open_existing(json))
        update_matches(json, &update, json->call->args[2]);
}
JSON_COMMAND(array_trim)

/* --- rows ------------------------------------------------------------------------------------- */

#define GROWS                                                                                      \
    JSON_GROWS, JSON_ONE_KEY, .most_growth = json_most_growth, .complexity = JSON_COMPLEXITY
#define REMOVES JSON_REMOVES, JSON_ONE_KEY, .complexity = JSON_COMPLEXITY
#define COMPUTES GROWS, .since = "1.0.0", .arguments = "k:key#0 s:path d:value"

static const struct command commands[] = {
    {JSON_ROW(1030, "numincrby", run_add, 4), COMPUTES,
     .summary = "Add a number to the numbers at a path."},
    {JSON_ROW(1031, "nummultby", run_multiply, 4), COMPUTES,
     .summary = "Multiply the numbers at a path by a number."},
    {JSON_ROW(1032, "numpowby", run_raise_to_power, 4), COMPUTES,
     .summary = "Raise the numbers at a path to a power."},
    {JSON_ROW(1033, "toggle", run_toggle, 3), GROWS, .since = "2.0.0",
     .summary = "Negate the booleans at a path.", .arguments = "k:key#0 s:path"},
    {JSON_ROW(1034, "strappend", run_string_append, -3), GROWS, .since = "1.0.0",
     .summary = "Append a JSON string to the strings at a path.",
     .arguments = "k:key#0 s:path? s:value"},
    {JSON_ROW(1035, "arrappend", run_array_append, -4), GROWS, .since = "1.0.0",
     .summary = "Append values to the arrays at a path.", .arguments = "k:key#0 s:path s:value*"},
    {JSON_ROW(1036, "arrinsert", run_array_insert, -5), GROWS, .since = "1.0.0",
     .summary = "Insert values before an index of the arrays at a path.",
     .arguments = "k:key#0 s:path i:index s:value*"},
    {JSON_ROW(1037, "arrpop", run_array_pop, -2), REMOVES, .since = "1.0.0",
     .summary = "Remove and return one element of each array at a path.",
     .arguments = "k:key#0 b:position?(s:path i:index?)"},
    {JSON_ROW(1038, "arrtrim", run_array_trim, 5), REMOVES, .since = "1.0.0",
     .summary = "Keep only a range of the elements of the arrays at a path.",
     .arguments = "k:key#0 s:path i:start i:stop"},
};

const struct command_family json_update_family = {commands, COUNT_OF(commands)};
