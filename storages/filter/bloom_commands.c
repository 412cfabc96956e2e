/* bloom_commands.c: the BF commands. Replies and error texts are those of the RedisBloom module.
 *
 * A Redis replica has its own bf-* settings, so a command that creates a filter reaches it with
 * all parameters. */
#include <inttypes.h>

#include "base/shortest_double.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/filter/bloom.h"
#include "storages/filter/filter_access.h"
#include "storages/filter/filter_chunks.h"
#include "storages/filter/filter_types.h"

#define ERROR_RATE_MAX 0.25 /* Higher rates are accepted, and lowered to this. */
enum { COST_HASHING = 8 };

/* --- arguments -------------------------------------------------------------------------------- */

struct request {
    struct bloom_options options; /* for a new filter */
    bool has_expansion, must_exist;
    uint32_t first_item;
};

static struct request default_request(const struct storages *storages) {
    const struct storages_settings *settings = &storages->settings;
    struct request request = {.options = {.capacity = (uint32_t)settings->bf_initial_size,
                                          .expansion = (uint16_t)settings->bf_expansion_factor},
                              .first_item = 2};
    memcpy(&request.options.error, &settings->bf_error_rate_bits, sizeof(double));
    return request;
}

static void complete_options(struct request *request) {
    struct bloom_options *options = &request->options;
    if (options->error > ERROR_RATE_MAX) options->error = ERROR_RATE_MAX;
    /* Such a filter's expansion shows only in dumps. A replica stores its default there. */
    if (options->is_nonscaling && !request->has_expansion) options->expansion = BF_EXPANSION_FACTOR;
    if (options->expansion == 0) options->is_nonscaling = true;
}

enum validity { VALID, NOT_A_NUMBER, OUT_OF_RANGE };

static enum validity parse_error_rate(struct bytes text, struct request *request) {
    double *error = &request->options.error;
    if (!number_parse_double(text, error)) return NOT_A_NUMBER;
    return *error > 0 && *error < 1 ? VALID : OUT_OF_RANGE;
}

static enum validity parse_capacity(struct bytes text, struct request *request) {
    int64_t number;
    if (!number_parse_i64(text, &number)) return NOT_A_NUMBER;
    request->options.capacity = (uint32_t)number;
    return number >= 1 && number <= FILTER_CAPACITY_MAX ? VALID : OUT_OF_RANGE;
}

static enum validity parse_expansion(struct bytes text, struct request *request) {
    int64_t number;
    if (!number_parse_i64(text, &number)) return NOT_A_NUMBER;
    request->options.expansion = (uint16_t)number;
    request->has_expansion = true;
    return number >= 0 && number <= FILTER_EXPANSION_MAX ? VALID : OUT_OF_RANGE;
}

static bool is_word(struct bytes argument, const char *word) {
    return bytes_equal_ignoring_case(argument, bytes_of_text(word));
}

/* The parsers return NULL, or the error. They need no call, because a forecast has none. */
static const char *parse_reserve(const struct bytes *args, uint32_t count,
                                 struct request *request) {
    enum validity validity = parse_error_rate(args[2], request);
    if (validity == NOT_A_NUMBER) return "ERR bad error rate";
    if (validity == OUT_OF_RANGE) return "ERR error rate must be in the range (0.000000, 1.000000)";
    validity = parse_capacity(args[3], request);
    if (validity == NOT_A_NUMBER) return "ERR bad capacity";
    if (validity == OUT_OF_RANGE) return "ERR capacity must be in the range [1, 1073741824]";
    for (uint32_t at = 4; at < count; at++) { /* The module ignores unknown words. */
        if (is_word(args[at], "nonscaling")) request->options.is_nonscaling = true;
        if (!is_word(args[at], "expansion")) continue;
        if (++at == count) return "ERR no expansion";
        validity = parse_expansion(args[at], request);
        if (validity == NOT_A_NUMBER) return "ERR bad expansion";
        if (validity == OUT_OF_RANGE) return "ERR expansion must be in the range [0, 32768]";
    }
    if (request->options.is_nonscaling && request->has_expansion && request->options.expansion > 0)
        return "Nonscaling filters cannot expand";
    return NULL;
}

static const char *parse_insert(const struct bytes *args, uint32_t count, struct request *request) {
    uint32_t at = 2;
    for (; at + 1 < count && !is_word(args[at], "items"); at++) {
        if (is_word(args[at], "nocreate")) {
            request->must_exist = true;
        } else if (is_word(args[at], "nonscaling")) {
            request->options.is_nonscaling = true;
        } else if (is_word(args[at], "capacity")) {
            if (parse_capacity(args[++at], request) != VALID) return "Bad capacity";
        } else if (is_word(args[at], "error")) {
            if (parse_error_rate(args[++at], request) != VALID) return "Bad error rate";
        } else if (is_word(args[at], "expansion")) {
            if (parse_expansion(args[++at], request) != VALID) return "Bad expansion";
        } else {
            return "Unknown argument received";
        }
    }
    request->first_item = at + 1;
    if (at + 1 < count) return NULL;
    static const char *const words[] = {"items",    "nocreate", "nonscaling",
                                        "capacity", "error",    "expansion"};
    bool is_known = at == count;
    for (size_t i = 0; i < COUNT_OF(words) && !is_known; i++)
        is_known = is_word(args[at], words[i]);
    return is_known ? "ERR wrong number of arguments for 'bf.insert' command"
                    : "Unknown argument received";
}

/* --- forecasts -------------------------------------------------------------------------------- */

static uint64_t logical_size_of(const struct bloom_plan *plan) {
    return filter_logical_size_of(plan->layer_count, plan->size);
}

/* Each argument of the transaction may be a new item. */
static uint64_t size_after(struct bloom_plan plan, uint64_t all_arguments) {
    enum { LAYERS_MAX = 16 }; /* A forecast's work is not counted. */
    bool is_known = bloom_plan_items(&plan, all_arguments, plan.layer_count + LAYERS_MAX);
    return is_known ? logical_size_of(&plan) : UINT64_MAX;
}

/* The transaction may delete the key first, so the command may create it even if it exists. */
static uint64_t growth_of(struct request request, const struct item *item, uint64_t all_arguments) {
    struct bloom_plan plan;
    complete_options(&request);
    bool creates = !request.must_exist && bloom_plan_new(&request.options, &plan);
    uint64_t created = creates ? size_after(plan, all_arguments) : 0;
    const struct filter *filter = filter_of_item(item, ITEM_BLOOM);
    if (filter == NULL) return created;
    uint64_t size = size_after(bloom_plan_of(filter), all_arguments);
    uint64_t grown = size == UINT64_MAX ? size : size - filter_logical_size(filter);
    return grown > created ? grown : created;
}

static uint64_t reserve_growth(const struct storages *storages, const struct item *item,
                               const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)item;
    struct request request = default_request(storages);
    if (parse_reserve(args, count, &request) != NULL) return 0;
    return growth_of(request, NULL, all_arguments);
}

static uint64_t add_growth(const struct storages *storages, const struct item *item,
                           const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)args;
    (void)count;
    return growth_of(default_request(storages), item, all_arguments);
}

static uint64_t insert_growth(const struct storages *storages, const struct item *item,
                              const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    struct request request = default_request(storages);
    if (parse_insert(args, count, &request) != NULL) return 0;
    return growth_of(request, item, all_arguments);
}

/* --- writes ----------------------------------------------------------------------------------- */

static struct bytes print_error_rate(char text[static NUMBER_DOUBLE_TEXT_MAX], double error) {
    return bytes_of(text, shortest_double_print(text, error));
}

static void emit_reserve(struct command_call *call, const struct bloom_options *options) {
    if (!effects_are_on(call->storages)) return;
    char text[NUMBER_DOUBLE_TEXT_MAX];
    struct bytes key = call->args[1], error = print_error_rate(text, options->error);
    if (options->is_nonscaling && options->expansion > 0)
        EFFECT(call, BYTES("BF.RESERVE"), key, error, EFFECT_INTEGER(options->capacity),
               BYTES("NONSCALING"));
    else
        EFFECT(call, BYTES("BF.RESERVE"), key, error, EFFECT_INTEGER(options->capacity),
               BYTES("EXPANSION"), EFFECT_INTEGER(options->expansion));
}

static void emit_insert(struct command_call *call, const struct request *request, uint32_t items) {
    const struct bloom_options *options = &request->options;
    char text[NUMBER_DOUBLE_TEXT_MAX];
    const struct bytes head[] = {BYTES("BF.INSERT"), call->args[1],
                                 BYTES("CAPACITY"),  EFFECT_INTEGER(options->capacity),
                                 BYTES("ERROR"),     print_error_rate(text, options->error),
                                 BYTES("EXPANSION"), EFFECT_INTEGER(options->expansion),
                                 BYTES("NONSCALING")};
    uint32_t count = COUNT_OF(head) - !options->is_nonscaling;
    struct effects *effects = effect_open(call, (uint64_t)count + 1 + items);
    effect_add_all(effects, head, count);
    effect_add(effects, BYTES("ITEMS"));
    effect_add_all(effects, call->args + request->first_item, items);
}

static bool plan_new(struct command_call *call, struct request *request, struct bloom_plan *plan) {
    complete_options(request);
    if (!work_try(call, COST_BLOOM_LAYER)) return false;
    return bloom_plan_new(&request->options, plan) || filter_refuse(call, REPLY_FILTER_TOO_LARGE);
}

static void run_reserve(struct command_call *call) {
    struct request request = default_request(call->storages);
    const char *error = parse_reserve(call->args, call->count, &request);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    struct bloom_plan plan;
    if (!filter_key_is_free(call, ITEM_BLOOM) || !plan_new(call, &request, &plan) ||
        !filter_afford(call, logical_size_of(&plan)))
        return;
    keyspace_add(call, call->args[1], ITEM_BLOOM, bloom_create(&request.options, &plan));
    keyspace_changed(call, call->args[1], EVENT_NONE, plan.size);
    emit_reserve(call, &request.options);
    reply_ok(call->reply);
}

static bool try_items(struct command_call *call, const struct bloom_plan *plan, uint32_t items) {
    return filter_try_work(call, items,
                           COST_HASHING + plan->hashes * filter_cost_of_probe(plan->size));
}

/* Extends the plan by the layers for the items that the filter lacks, and affords all that is new.
 * An item that is given twice counts twice. `filter` is NULL if it has yet to be created. */
static bool afford_growth(struct command_call *call, const struct filter *filter,
                          uint32_t first_item, struct bloom_plan *plan) {
    uint32_t items = call->count - first_item, layer_count = plan->layer_count;
    if (filter != NULL) {
        if (!try_items(call, plan, items)) return false;
        for (uint32_t at = first_item; at < call->count; at++)
            items -= bloom_contains(filter, bloom_hash_of(call->args[at]));
    }
    bool fits = bloom_plan_items(plan, items, FILTER_LAYERS_MAX);
    if (!filter_try_work(call, plan->layer_count - layer_count, 2 * COST_BLOOM_LAYER)) return false;
    if (!fits) return filter_refuse(call, REPLY_FILTER_TOO_LARGE);
    uint64_t before = filter == NULL ? 0 : filter_logical_size(filter);
    return filter_afford(call, logical_size_of(plan) - before);
}

/* Counts the work and requires the memory for all items. NULL if the command is refused. */
static struct filter *prepare(struct command_call *call, struct request *request, bool *is_new) {
    bool wrong_type;
    struct filter *filter = keyspace_open(call, call->args[1], ITEM_BLOOM, &wrong_type);
    uint32_t items = call->count - request->first_item;
    *is_new = filter == NULL;
    if (filter != NULL) {
        struct bloom_plan plan = bloom_plan_of(filter);
        bool has_room = LIKELY(bloom_plan_has_room(&plan, items)) ||
                        afford_growth(call, filter, request->first_item, &plan);
        return has_room && try_items(call, &plan, items) ? filter : NULL;
    }
    if (!wrong_type && request->must_exist) reply_error(call->reply, REPLY_FILTER_NOT_FOUND);
    struct bloom_plan first;
    if (wrong_type || request->must_exist || !plan_new(call, request, &first)) return NULL;
    struct bloom_plan plan = first;
    if (!afford_growth(call, NULL, request->first_item, &plan) || !try_items(call, &plan, items))
        return NULL;
    filter = bloom_create(&request->options, &first);
    keyspace_add(call, call->args[1], ITEM_BLOOM, filter);
    return filter;
}

/* The reply ends with an error at the first item that a nonscaling filter has no room for. */
static void add_items(struct command_call *call, struct request *request, bool replies_array) {
    bool is_new;
    struct filter *filter = prepare(call, request, &is_new);
    if (filter == NULL) return;
    size_t mark = replies_array ? reply_deferred_open(call->reply) : 0;
    uint32_t at = request->first_item, added = 0;
    for (; at < call->count; at++) {
        enum bloom_outcome outcome = bloom_add(filter, bloom_hash_of(call->args[at]));
        if (outcome == BLOOM_FULL) break;
        added += outcome == BLOOM_ADDED;
        reply_boolean(call->reply, outcome == BLOOM_ADDED);
    }
    uint32_t done = at - request->first_item;
    bool is_full = at < call->count;
    if (is_full) filter_refuse_item(call, "ERR non scaling filter is full");
    if (replies_array) reply_deferred_array(call->reply, mark, (uint64_t)done + is_full);
    if (done == 0) return;
    keyspace_changed(call, call->args[1], EVENT_NONE, added);
    if (!effects_are_on(call->storages)) return;
    if (is_new)
        emit_insert(call, request, done);
    else if (is_full)
        effect_add_all(effect_open(call, at), call->args, at);
}

static void run_add(struct command_call *call) {
    struct request request = default_request(call->storages);
    add_items(call, &request, false);
}

static void run_madd(struct command_call *call) {
    struct request request = default_request(call->storages);
    add_items(call, &request, true);
}

static void run_insert(struct command_call *call) {
    struct request request = default_request(call->storages);
    const char *error = parse_insert(call->args, call->count, &request);
    if (error != NULL)
        reply_error(call->reply, error);
    else
        add_items(call, &request, true);
}

static void run_loadchunk(struct command_call *call) {
    filter_run_loadchunk(call, ITEM_BLOOM);
}

/* --- reads ------------------------------------------------------------------------------------ */

static void run_exists(struct command_call *call) {
    const struct filter *filter = filter_find(call, ITEM_BLOOM);
    if (filter != NULL) {
        struct bloom_plan plan = bloom_plan_of(filter);
        if (!try_items(call, &plan, call->count - 2)) return;
    }
    for (uint32_t at = 2; at < call->count; at++)
        reply_boolean(call->reply,
                      filter != NULL && bloom_contains(filter, bloom_hash_of(call->args[at])));
}

static void run_mexists(struct command_call *call) {
    reply_array(call->reply, call->count - 2);
    run_exists(call);
}

static void run_card(struct command_call *call) {
    bool wrong_type;
    const struct filter *filter = keyspace_open(call, call->args[1], ITEM_BLOOM, &wrong_type);
    if (wrong_type) return;
    if (filter != NULL && !filter_try_work(call, filter_layer_count(filter), COST_VISIT)) return;
    reply_integer(call->reply, filter == NULL ? 0 : (int64_t)bloom_items(filter));
}

static void reply_info(struct command_call *call, const struct filter *filter) {
    enum { MODULE_HEADER_SIZE = 32, MODULE_LAYER_SIZE = 64 }; /* what the module reports */
    uint64_t layers = filter_layer_count(filter);
    const struct {
        const char *option, *name;
        uint64_t value;
        bool is_null;
    } fields[] = {
        {"capacity", "Capacity", bloom_capacity(filter), false},
        {"size", "Size", MODULE_HEADER_SIZE + layers * MODULE_LAYER_SIZE + filter_size(filter),
         false},
        {"filters", "Number of filters", layers, false},
        {"items", "Number of items inserted", bloom_items(filter), false},
        {"expansion", "Expansion rate", filter->expansion, filter->is_nonscaling},
    };
    size_t first = 0;
    bool is_single = call->count == 3, has_names = !is_single || call->reply->protocol == 3;
    while (is_single && first < COUNT_OF(fields) && !command_option(call, 2, fields[first].option))
        first++;
    if (first == COUNT_OF(fields)) {
        reply_error(call->reply, "Invalid information value");
        return;
    }
    size_t count = is_single ? 1 : COUNT_OF(fields);
    (has_names ? reply_map : reply_array)(call->reply, count);
    for (size_t i = first; i < first + count; i++) {
        if (has_names) reply_simple(call->reply, fields[i].name);
        if (fields[i].is_null)
            reply_null(call->reply);
        else
            reply_integer(call->reply, (int64_t)fields[i].value);
    }
}

static void run_info(struct command_call *call) {
    if (call->count > 3) {
        filter_refuse_arity(call);
        return;
    }
    const struct filter *filter =
        filter_open(call, call->args[1], ITEM_BLOOM, REPLY_FILTER_NOT_FOUND);
    if (filter != NULL && filter_try_work(call, filter_layer_count(filter), COST_VISIT))
        reply_info(call, filter);
}

static void run_debug(struct command_call *call) {
    const struct filter *filter =
        filter_open(call, call->args[1], ITEM_BLOOM, REPLY_FILTER_NOT_FOUND);
    if (filter == NULL) return;
    uint32_t count = filter_layer_count(filter);
    if (!filter_try_work(call, count, 2 * COST_PRINT_FLOAT)) return;
    struct buffer line = {0};
    buffer_append_format(&line, "size:%" PRIu64, bloom_items(filter));
    reply_array(call->reply, 1 + (uint64_t)count);
    reply_bulk(call->reply, buffer_bytes(&line));
    for (uint32_t i = 0; i < count; i++) {
        const struct bloom_layer *layer = bloom_layer_of(filter, i);
        uint64_t size = filter_cells(filter, i).size;
        line.size = 0;
        buffer_append_format(&line,
                             "bytes:%" PRIu64 " bits:%" PRIu64
                             " hashes:%u hashwidth:64 capacity:%u size:%u ratio:%g",
                             size, size * 8, layer->hashes, layer->capacity, layer->items,
                             layer->error);
        reply_bulk(call->reply, buffer_bytes(&line));
    }
    buffer_clear(&line);
}

static void run_scandump(struct command_call *call) {
    filter_run_scandump(call, ITEM_BLOOM);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define BLOOM_ROW FILTER_ROW("bf", "bloom")
#define PER_ITEM "O(K) for each item, where K is the number of hash functions of all sub-filters"
#define PER_LAYER "O(N) where N is the number of sub-filters"
#define PER_CHUNK "O(N) where N is the size of the chunk"

/* clang-format off */
static const struct command commands[] = {
    {.id = 1050, .name = "bf.reserve", .run = run_reserve, .arity = -4, BLOOM_ROW,
     FILTER_GROWS(reserve_growth), .effect = EFFECT_OWN, .key_flags = "RW INSERT",
     .complexity = "O(1)", .summary = "Create an empty Bloom filter",
     .arguments = "k:key#0 d:error-rate i:capacity i:expansion=EXPANSION? t:nonscaling=NONSCALING?"},
    {.id = 1051, .name = "bf.add", .run = run_add, .arity = 3, BLOOM_ROW,
     FILTER_GROWS(add_growth), .effect = EFFECT_AS_GIVEN, .key_flags = "RW ACCESS INSERT",
     .complexity = PER_ITEM, .summary = "Add an item to a Bloom filter",
     .arguments = "k:key#0 s:item"},
    {.id = 1052, .name = "bf.madd", .run = run_madd, .arity = -3, BLOOM_ROW,
     FILTER_GROWS(add_growth), .effect = EFFECT_AS_GIVEN, .key_flags = "RW ACCESS INSERT",
     .complexity = PER_ITEM, .summary = "Add several items to a Bloom filter",
     .arguments = "k:key#0 s:item*"},
    {.id = 1053, .name = "bf.insert", .run = run_insert, .arity = -4, BLOOM_ROW,
     FILTER_GROWS(insert_growth), .effect = EFFECT_AS_GIVEN, .key_flags = "RW ACCESS INSERT",
     .complexity = PER_ITEM,
     .summary = "Add items to a Bloom filter, and create it with the given options if needed",
     .arguments = "k:key#0 i:capacity=CAPACITY? d:error-rate=ERROR? i:expansion=EXPANSION? "
                  "t:nocreate=NOCREATE? t:nonscaling=NONSCALING? t:items=ITEMS s:item*"},
    {.id = 1054, .name = "bf.exists", .run = run_exists, .arity = 3, BLOOM_ROW, FILTER_READS,
     .complexity = PER_ITEM, .summary = "Test whether a Bloom filter may contain an item",
     .arguments = "k:key#0 s:item"},
    {.id = 1055, .name = "bf.mexists", .run = run_mexists, .arity = -3, BLOOM_ROW, FILTER_READS,
     .complexity = PER_ITEM, .summary = "Test which of several items a Bloom filter may contain",
     .arguments = "k:key#0 s:item*"},
    {.id = 1056, .name = "bf.card", .run = run_card, .arity = 2, BLOOM_ROW, FILTER_READS,
     .complexity = PER_LAYER, .summary = "Get the number of items added to a Bloom filter",
     .arguments = "k:key#0"},
    {.id = 1057, .name = "bf.info", .run = run_info, .arity = -2, BLOOM_ROW, FILTER_READS,
     .complexity = PER_LAYER, .summary = "Get the capacity, size and fill of a Bloom filter",
     .arguments = "k:key#0 o:field?(t:capacity=CAPACITY t:size=SIZE t:filters=FILTERS "
                  "t:items=ITEMS t:expansion=EXPANSION)"},
    {.id = 1058, .name = "bf.debug", .run = run_debug, .arity = 2, BLOOM_ROW, FILTER_READS,
     .complexity = PER_LAYER, .summary = "Describe each sub-filter of a Bloom filter",
     .arguments = "k:key#0"},
    {.id = 1059, .name = "bf.scandump", .run = run_scandump, .arity = 3, BLOOM_ROW, FILTER_READS,
     .complexity = PER_CHUNK, .summary = "Get the next chunk of a Bloom filter, for BF.LOADCHUNK",
     .arguments = "k:key#0 i:iterator"},
    {.id = 1060, .name = "bf.loadchunk", .run = run_loadchunk, .arity = 4, BLOOM_ROW,
     FILTER_GROWS(filter_chunk_growth), .effect = EFFECT_AS_GIVEN, .key_flags = "RW UPDATE",
     .complexity = PER_CHUNK, .summary = "Restore a chunk that BF.SCANDUMP returned",
     .arguments = "k:key#0 i:iterator s:data"},
};
/* clang-format on */

const struct command_family bloom_family = {commands, COUNT_OF(commands)};
