/* vector_arguments.c: see vector_arguments.h. */
#include "storages/vector_set/vector_arguments.h"

#include "base/number.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"

enum { COUNT_DEFAULT = 10, SEARCH_WIDTH_DEFAULT = 100, COST_OF_FILTER_BYTE = 10 };

static const char invalid_vector[] = "ERR invalid vector specification";

static bool is_word(struct bytes argument, const char *word) {
    return bytes_equal_ignoring_case(argument, bytes_of_text(word));
}

/* Returns 0 unless it is an integer from 1 to `most`. */
static uint64_t positive(struct bytes argument, int64_t most) {
    int64_t value;
    return number_parse_i64(argument, &value) && value > 0 && value <= most ? (uint64_t)value : 0;
}

/* --- vectors ---------------------------------------------------------------------------------- */

bool vector_argument_find(const struct bytes *args, uint32_t count, uint32_t at,
                          struct vector_argument *vector) {
    if (at + 1 >= count) return false;
    bool is_blob = is_word(args[at], "FP32");
    uint64_t dimension = 0;
    if (is_blob && args[at + 1].size % sizeof(float) == 0)
        dimension = args[at + 1].size / sizeof(float);
    if (is_word(args[at], "VALUES")) dimension = positive(args[at + 1], count - at - 2);
    if (dimension == 0 || dimension > VECTOR_SET_DIMENSION_MAX) return false;
    *vector = (struct vector_argument){args + at + (is_blob ? 1 : 2), is_blob, (uint32_t)dimension,
                                       at + 2 + (is_blob ? 0 : (uint32_t)dimension)};
    return true;
}

bool vector_argument_read(struct command_call *call, const struct vector_argument *vector,
                          struct buffer *values) {
    bool is_valid = vector->args != NULL;
    if (is_valid && vector->is_blob) buffer_append_bytes(values, vector->args[0]);
    for (uint32_t i = 0; is_valid && !vector->is_blob && i < vector->dimension; i++) {
        double value = 0;
        work_add(call->storages, cost_of_parsing(vector->args[i]));
        is_valid = number_parse_double(vector->args[i], &value);
        buffer_append(values, &(float){(float)value}, sizeof(float));
    }
    if (!is_valid) reply_error(call->reply, invalid_vector);
    return is_valid;
}

/* --- VADD ------------------------------------------------------------------------------------- */

static const char *parse_addition_options(const struct bytes *args, uint32_t count, uint32_t at,
                                          struct addition *addition) {
    for (; at < count; at++) {
        bool has_value = at + 1 < count;
        if (is_word(args[at], "NOQUANT")) {
            addition->format.quantization = QUANTIZATION_NONE;
        } else if (is_word(args[at], "Q8")) {
            addition->format.quantization = QUANTIZATION_Q8;
        } else if (is_word(args[at], "BIN")) {
            addition->format.quantization = QUANTIZATION_BINARY;
        } else if (has_value && is_word(args[at], "SETATTR")) {
            addition->attributes = &args[++at];
        } else if (has_value && is_word(args[at], "EF")) {
            addition->build_width = (uint32_t)positive(args[++at], VECTOR_SET_WIDTH_MAX);
            if (addition->build_width == 0) return "ERR invalid EF";
        } else if (has_value && is_word(args[at], "M")) {
            addition->links = (uint32_t)positive(args[++at], VECTOR_SET_LINKS_MAX);
            if (addition->links < VECTOR_SET_LINKS_MIN) return "ERR invalid M";
        } else if (!is_word(args[at], "CAS")) { /* Linking never delays the reply anyway. */
            return "ERR invalid option after element";
        }
    }
    return NULL;
}

const char *addition_parse(const struct bytes *args, uint32_t count, struct addition *addition) {
    *addition = (struct addition){.format.quantization = QUANTIZATION_Q8,
                                  .links = VECTOR_SET_LINKS_DEFAULT,
                                  .build_width = VECTOR_SET_BUILD_WIDTH_DEFAULT};
    bool reduces = is_word(args[2], "REDUCE");
    struct vector_argument vector;
    if (!vector_argument_find(args, count, reduces ? 4 : 2, &vector)) return invalid_vector;
    addition->format.input_dimension = reduces ? vector.dimension : 0;
    addition->format.dimension =
        reduces ? (uint32_t)positive(args[3], vector.dimension) : vector.dimension;
    if (addition->format.dimension == 0) return invalid_vector;
    addition->vector = vector;
    if (vector.end == count) return "ERR wrong number of arguments for 'VADD' command";
    addition->name = args[vector.end];
    return parse_addition_options(args, count, vector.end + 1, addition);
}

/* --- VSIM ------------------------------------------------------------------------------------- */

static bool refuse(struct command_call *call, const char *error) {
    reply_error(call->reply, error);
    return false;
}

static bool may_allocate(void *call, uint64_t bytes) {
    return allowance_require_temporary(call, bytes);
}

static bool parse_filter(struct key_query *running, struct bytes text,
                         struct attribute_filter **filter) {
    struct command_call *call = running->call;
    struct buffer error = {0};
    attribute_filter_destroy(*filter);
    *filter = NULL;
    uint64_t parsed = text.size > ATTRIBUTE_FILTER_SIZE_MAX ? 0 : text.size;
    if (!work_try(call, parsed * COST_OF_FILTER_BYTE) ||
        !key_query_spend(running, parsed * COST_OF_FILTER_BYTE) ||
        !allowance_require_temporary(call, parsed * ATTRIBUTE_FILTER_MEMORY_PER_BYTE))
        return false;
    *filter = attribute_filter_parse(text, &error);
    if (*filter != NULL) {
        if (running->is_local || storages_level(call->storages) >= LEVEL_OF_BOUNDED_VSIM)
            attribute_filter_index_lists(*filter, storages_hash_seed(call->storages));
        attribute_filter_limit_memory(*filter, may_allocate, call);
        return true;
    }
    reply_error_format(call->reply, "%.*s", (int)error.size, error.data);
    buffer_clear(&error);
    return false;
}

static bool parse_valued_option(struct key_query *running, uint32_t at,
                                struct similarity_query *query) {
    struct command_call *call = running->call;
    static const char syntax_error[] = "ERR syntax error in VSIM command";
    if (at + 1 == call->count) return refuse(call, syntax_error);
    struct bytes value = call->args[at + 1];
    if (command_option(call, at, "FILTER")) return parse_filter(running, value, &query->filter);
    if (command_option(call, at, "COUNT")) {
        query->count = positive(value, INT64_MAX);
        return query->count > 0 || refuse(call, "ERR invalid COUNT");
    }
    if (command_option(call, at, "EF")) {
        query->width = positive(value, VECTOR_SET_WIDTH_MAX);
        return query->width > 0 || refuse(call, "ERR invalid EF");
    }
    if (command_option(call, at, "FILTER-EF")) {
        query->filter_effort = positive(value, INT64_MAX);
        return query->filter_effort > 0 || refuse(call, "ERR invalid FILTER-EF");
    }
    if (!command_option(call, at, "EPSILON")) return refuse(call, syntax_error);
    double epsilon;
    if (!number_parse_double(value, &epsilon) || epsilon <= 0)
        return refuse(call, "ERR invalid EPSILON");
    query->distance_max = 2 * epsilon;
    return true;
}

bool similarity_options_parse(struct key_query *running, uint32_t at,
                              struct similarity_options *options) {
    const struct command_call *call = running->call;
    *options = (struct similarity_options){
        .query = {.count = COUNT_DEFAULT, .width = SEARCH_WIDTH_DEFAULT, .distance_max = 2}};
    for (; at < call->count; at++) {
        if (command_option(call, at, "WITHSCORES"))
            options->with_scores = true;
        else if (command_option(call, at, "WITHATTRIBS"))
            options->with_attributes = true;
        else if (command_option(call, at, "TRUTH"))
            options->query.is_exact = true;
        else if (!command_option(call, at, "NOTHREAD") && /* No query uses a thread. */
                 !parse_valued_option(running, at++, &options->query))
            return false;
    }
    return true;
}

/* An argument that only looks like an option makes the result larger, which is safe. */
uint64_t similarity_most_reply(const struct command_call *call, const struct item *item) {
    enum { BYTES_PER_RESULT = 128 }; /* its score, the protocol, and the memory for sorting */
    if (item_type(item) != ITEM_VECTOR_SET ||
        storages_level(call->storages) < LEVEL_OF_BOUNDED_VSIM)
        return UINT64_MAX;
    const struct vector_set *set = item_value(item);
    uint64_t count = COUNT_DEFAULT, attributes = 0, bytes;
    for (uint32_t at = 4; at < call->count; at++) {
        uint64_t asked =
            command_option(call, at - 1, "COUNT") ? positive(call->args[at], INT64_MAX) : 0;
        if (asked > count) count = asked;
        if (command_option(call, at, "WITHATTRIBS"))
            attributes = size_census_bound(&set->attributes);
    }
    uint64_t each = BYTES_PER_RESULT + size_census_bound(&set->names) + attributes;
    return __builtin_mul_overflow(count, each, &bytes) ? UINT64_MAX : bytes;
}
