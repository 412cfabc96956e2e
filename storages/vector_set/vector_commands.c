/* vector_commands.c: the commands of vector sets. */
#include <math.h>

#include "base/hash.h"
#include "base/number.h"
#include "base/table.h"
#include "storages/core/command/sample.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/vector_set/vector_arguments.h"

enum { COST_OF_DIMENSION = 2, COST_OF_REDUCED_DIMENSION = 5, COST_OF_NEW_SET = 400 };
/* VLINKS first works off a backlog of about 10 ms. Its own element may then take about 0.5 s. */
enum { LINKING_UNITS = 4 << 20, LINKING_STEP_UNITS = 40000, LINKING_STEPS_MAX = 5000 };

static const char *const quantization_names[QUANTIZATIONS] = {"f32", "int8", "bin"};

static bool refuse(struct command_call *call, const char *error) {
    reply_error(call->reply, error);
    return false;
}

/* False after an error reply. The set is NULL if the key is absent. */
static bool open_set(struct command_call *call, struct vector_set **set) {
    bool wrong_type;
    *set = keyspace_open(call, call->args[1], ITEM_VECTOR_SET, &wrong_type);
    return !wrong_type;
}

/* The element args[2], or NULL. */
static const struct vector_element *find_element(struct command_call *call,
                                                 const struct vector_set *set) {
    if (set == NULL) return NULL;
    work_add(call->storages, cost_of_table_lookup(table_size(set->table)));
    return table_get(set->table, call->args[2]);
}

static void reply_attributes(struct reply *reply, const struct vector_element *element) {
    if (element == NULL || element->attributes_size == 0)
        reply_null(reply);
    else
        reply_bulk(reply, element_attributes(element));
}

static void reply_float(struct reply *reply, float value) {
    reply_shortest_double(reply, isnan(value) ? NAN : value);
}

static void reply_score(struct reply *reply, float distance) {
    reply_shortest_double(reply, 1 - (double)distance / 2);
}

/* --- vectors in arguments --------------------------------------------------------------------- */

struct vector_buffers {
    struct buffer values, bytes;
};

static void clear_buffers(struct vector_buffers *buffers) {
    buffer_clear(&buffers->values);
    buffer_clear(&buffers->bytes);
}

/* The values have one of the format's dimensions. False after an error reply. */
static bool encode(struct command_call *call, struct vector_format format,
                   struct vector_buffers *buffers, struct stored_vector *stored) {
    float *values = (float *)(void *)buffers->values.data;
    size_t dimension = buffers->values.size / sizeof(float);
    bool reduces = dimension == format.input_dimension;
    work_add(call->storages, dimension * (reduces ? COST_OF_REDUCED_DIMENSION : COST_OF_DIMENSION));
    if (reduces) format_project(format, values);
    if (format_quantize(format, values, &buffers->bytes, stored)) return true;
    if (!command_is_replayed(call))
        return refuse(call, "ERR invalid vector specification: NaN, infinity, or a norm beyond the "
                            "range of a float");
    /* Redis has accepted it, and its distances mean nothing there either. */
    for (size_t i = 0; i < dimension; i++)
        values[i] = 0;
    return format_quantize(format, values, &buffers->bytes, stored);
}

static bool refuse_dimension(struct command_call *call, uint32_t given, uint32_t expected) {
    reply_error_format(call->reply, "ERR Vector dimension mismatch - got %u but set has %u", given,
                       expected);
    return false;
}

static bool refuse_input_dimension(struct command_call *call, uint32_t given, uint32_t expected) {
    reply_error_format(call->reply,
                       "ERR Input dimension mismatch for projection - got %u but projection "
                       "expects %u",
                       given, expected);
    return false;
}

/* --- writes ----------------------------------------------------------------------------------- */

static bool fits_set(struct command_call *call, const struct addition *addition,
                     const struct vector_set *set) {
    struct vector_format own = set->format, asked = addition->format;
    if (asked.quantization != own.quantization)
        return refuse(call, "ERR asked quantization mismatch with existing vector set");
    if (addition->links != set->links)
        return refuse(call, "ERR asked M value mismatch with existing vector set");
    uint32_t given = addition->vector.dimension;
    if (own.input_dimension == 0 ? given != own.dimension
                                 : asked.input_dimension == 0 || asked.dimension != own.dimension)
        return refuse_dimension(call, given, own.dimension);
    if (own.input_dimension == 0 && asked.input_dimension != 0)
        return refuse(call, "ERR cannot add projection to existing set without projection");
    return own.input_dimension == asked.input_dimension ||
           refuse_input_dimension(call, given, own.input_dimension);
}

/* A linked vector keeps its slot until a sweep, so its removal frees no memory yet. */
static void charge_old_slot(struct command_call *call, const struct vector_set *set) {
    allowance_charge(call, vector_set_slot_size(set->format, set->links));
}

static void add(struct command_call *call, struct vector_set *set, const struct addition *addition,
                struct stored_vector vector) {
    bool creates = set == NULL;
    if (creates)
        set = vector_set_create(addition->format, addition->links,
                                storages_hash_seed(call->storages));
    work_add(call->storages,
             cost_of_vector_set_change(set, addition->name.size) + (creates ? COST_OF_NEW_SET : 0));
    bool is_new = vector_set_put(set, addition->name, vector, addition->attributes);
    if (!is_new) charge_old_slot(call, set);
    if (creates) keyspace_add(call, call->args[1], ITEM_VECTOR_SET, set);
    key_graph_schedule(call->storages, &set->graph, addition->build_width);
    keyspace_changed(call, call->args[1], EVENT_NONE,
                     hash_bytes(vector.bytes, load_u64(&vector.scales)));
    reply_boolean(call->reply, is_new);
}

static void run_vadd(struct command_call *call) {
    struct addition addition;
    struct vector_buffers buffers = {0};
    struct vector_set *set;
    struct stored_vector vector;
    const char *error = addition_parse(call->args, call->count, &addition);
    if (vector_argument_read(call, &addition.vector, &buffers.values) &&
        (error == NULL || refuse(call, error)) && open_set(call, &set) &&
        (set == NULL || fits_set(call, &addition, set)) &&
        encode(call, addition.format, &buffers, &vector))
        add(call, set, &addition, vector);
    clear_buffers(&buffers);
}

static uint64_t addition_growth(const struct storages *storages, const struct item *item,
                                const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)storages;
    (void)item;
    (void)all_arguments;
    struct addition addition;
    if (addition_parse(args, count, &addition) != NULL) return 0;
    return vector_set_most_overhead(addition.format, addition.links);
}

static void run_vrem(struct command_call *call) {
    struct vector_set *set;
    if (!open_set(call, &set)) return;
    struct bytes key = call->args[1], name = call->args[2];
    if (set != NULL) work_add(call->storages, cost_of_vector_set_change(set, name.size));
    bool is_removed = set != NULL && vector_set_remove(set, name);
    reply_boolean(call->reply, is_removed);
    if (!is_removed) return;
    keyspace_changed(call, key, EVENT_NONE, table_size(set->table));
    if (table_size(set->table) > 0) {
        charge_old_slot(call, set);
        key_graph_schedule(call->storages, &set->graph, set->graph.build_width);
        return;
    }
    (void)keyspace_delete(call, key);
    keyspace_changed(call, key, "del", 0);
}

static void run_vsetattr(struct command_call *call) {
    struct vector_set *set;
    if (!open_set(call, &set)) return;
    struct bytes name = call->args[2];
    if (set != NULL)
        work_add(call->storages, 4 * (COST_INSERT + cost_of_vector_set_seek(set, name.size)));
    bool is_present = set != NULL && vector_set_put_attributes(set, name, call->args[3]);
    if (is_present) keyspace_changed(call, call->args[1], EVENT_NONE, set->with_attributes);
    reply_boolean(call->reply, is_present);
}

/* --- VSIM ------------------------------------------------------------------------------------- */

/* Returns the position of the options, or 0 after an error reply. */
static uint32_t read_target(struct command_call *call, const struct vector_set *set,
                            struct vector_buffers *buffers, struct stored_vector *stored) {
    struct vector_format format = set->format;
    struct vector_argument vector = {.end = 4};
    if (command_option(call, 2, "ELE")) {
        const struct vector_element *element = table_get(set->table, call->args[3]);
        if (element == NULL) return refuse(call, "ERR element not found in set");
        /* Redis quantizes its values again too, which shows in the scores. */
        struct stored_vector own = element_vector(set, element);
        own.scales.norm = 1;
        for (uint32_t i = 0; i < format.dimension; i++)
            buffer_append(&buffers->values, &(float){format_value_at(format, own, i)},
                          sizeof(float));
        format.input_dimension = 0;
        work_add(call->storages, 2 * (uint64_t)format.dimension * COST_OF_DIMENSION);
    } else {
        if (!vector_argument_find(call->args, call->count, 2, &vector)) vector.args = NULL;
        if (!vector_argument_read(call, &vector, &buffers->values)) return 0;
        if (vector.dimension != format.dimension && vector.dimension != format.input_dimension)
            return format.input_dimension == 0
                       ? refuse_dimension(call, vector.dimension, format.dimension)
                       : refuse_input_dimension(call, vector.dimension, format.input_dimension);
    }
    return encode(call, format, buffers, stored) ? vector.end : 0;
}

static void reply_similar(struct command_call *call, const struct similarity_options *options,
                          const struct buffer *found) {
    struct reply *reply = call->reply;
    const struct similar *all = (const void *)found->data;
    size_t count = found->size / sizeof(*all);
    unsigned extras = 0U + options->with_scores + options->with_attributes;
    const struct attribute_filter *filter = options->query.filter;
    const char *error = filter == NULL ? NULL : attribute_filter_error(filter);
    if (error != NULL) {
        if (error[0] != '\0') reply_error(reply, error); /* The allowance has replied itself. */
        return;
    }
    if (options->with_scores && !work_try(call, count * COST_PRINT_FLOAT)) return;
    bool is_map = extras > 0 && reply->protocol == 3;
    if (is_map)
        reply_map(reply, count);
    else
        reply_array(reply, count * (1 + extras));
    for (size_t i = 0; i < count; i++) {
        reply_bulk(reply, element_name(all[i].element));
        if (is_map && extras == 2) reply_array(reply, 2);
        if (options->with_scores) reply_score(reply, all[i].distance);
        if (options->with_attributes) reply_attributes(reply, all[i].element);
    }
}

static void find_similar(struct key_query *running) {
    struct command_call *call = running->call;
    struct vector_set *set;
    if (!open_set(call, &set)) return;
    if (set == NULL) {
        reply_array(call->reply, 0);
        return;
    }
    struct vector_buffers buffers = {0};
    struct similarity_options options = {0};
    struct stored_vector target;
    struct buffer found = {0};
    uint32_t at = read_target(call, set, &buffers, &target);
    if (at > 0 && similarity_options_parse(running, at, &options)) {
        options.query.vector = target;
        if (similarity_find(running, set, &options.query, &found))
            reply_similar(call, &options, &found);
    }
    attribute_filter_destroy(options.query.filter);
    buffer_clear(&found);
    clear_buffers(&buffers);
}

static void run_vsim(struct command_call *call) {
    key_graphs_run_query(call, find_similar);
}

/* --- one element ------------------------------------------------------------------------------ */

static void run_vismember(struct command_call *call) {
    struct vector_set *set;
    if (open_set(call, &set)) reply_boolean(call->reply, find_element(call, set) != NULL);
}

static void run_vgetattr(struct command_call *call) {
    struct vector_set *set;
    if (open_set(call, &set)) reply_attributes(call->reply, find_element(call, set));
}

static void run_vemb(struct command_call *call) {
    struct reply *reply = call->reply;
    struct vector_set *set;
    for (uint32_t at = 3; at < call->count; at++)
        if (!command_option(call, at, "RAW") && !refuse(call, "ERR invalid option")) return;
    if (!open_set(call, &set)) return;
    const struct vector_element *element = find_element(call, set);
    if (element == NULL) {
        reply_null(reply);
        return;
    }
    struct vector_format format = set->format;
    struct stored_vector vector = element_vector(set, element);
    if (call->count > 3) {
        bool has_range = format.quantization == QUANTIZATION_Q8;
        work_add(call->storages, 2 * (uint64_t)COST_PRINT_FLOAT);
        reply_array(reply, 3U + has_range);
        reply_simple(reply, quantization_names[format.quantization]);
        reply_bulk(reply, vector.bytes);
        reply_float(reply, vector.scales.norm);
        if (has_range) reply_float(reply, vector.scales.range);
    } else if (work_try(call, (uint64_t)format.dimension * COST_PRINT_FLOAT)) {
        reply_array(reply, format.dimension);
        for (uint32_t i = 0; i < format.dimension; i++)
            reply_float(reply, format_value_at(format, vector, i));
    }
}

/* False after an error reply. */
static bool link_element(struct command_call *call, struct vector_set *set, uint32_t slot) {
    if (!key_graphs_may_link(call->storages))
        return refuse(call, "ERR this node builds no vector graphs, because search-vector-graphs "
                            "is off or the work on them has crashed twice");
    if (key_graph_complete(call->storages, &set->graph, LINKING_UNITS)) return true;
    for (unsigned i = 0; i < LINKING_STEPS_MAX; i++) {
        if (vector_graph_prefer(set->graph.graph, slot)) return true;
        (void)key_graph_complete(call->storages, &set->graph, LINKING_STEP_UNITS);
    }
    return refuse(call, "TRYAGAIN this node has not linked the element yet");
}

static void reply_links(struct command_call *call, const struct vector_set *set,
                        const struct vector_element *element, bool with_scores) {
    const struct vector_graph *graph = set->graph.graph;
    struct yardstick yardstick = yardstick_create(set, element_vector(set, element), NULL);
    uint32_t levels = vector_graph_level(graph, element->slot) + 1, slots[GRAPH_LIST_MAX];
    reply_array(call->reply, levels);
    while (levels-- > 0) {
        uint32_t count = vector_graph_links(graph, element->slot, levels, slots);
        if (with_scores)
            work_add(call->storages, count * (COST_PRINT_FLOAT + cost_of_new_bytes(vector_size(
                                                                     format_shape(set->format)))));
        (with_scores ? reply_map : reply_array)(call->reply, count);
        for (uint32_t i = 0; i < count; i++) {
            const struct vector_element *other = element_in_slot(set, slots[i]);
            reply_bulk(call->reply, element_name(other));
            if (with_scores) reply_score(call->reply, yardstick_distance(&yardstick, other));
        }
    }
    yardstick_clear(&yardstick);
}

static void list_links(struct key_query *running) {
    struct command_call *call = running->call;
    struct vector_set *set;
    bool with_scores = call->count == 4 && command_option(call, 3, "WITHSCORES");
    if (call->count > 3 && !with_scores) {
        reply_error(call->reply, "ERR wrong number of arguments for 'VLINKS' command");
        return;
    }
    if (!open_set(call, &set)) return;
    const struct vector_element *element = find_element(call, set);
    if (element == NULL)
        reply_null(call->reply);
    else if (!call->is_node_local)
        reply_error(call->reply, "ERR each node has its own links, so VLINKS cannot run in a "
                                 "transaction or script that is replicated: send it alone");
    else if (running->may_defer && key_graph_is_restoring(&set->graph))
        call->has_failed = true;
    else if (link_element(call, set, element->slot))
        reply_links(call, set, element, with_scores);
}

static void run_vlinks(struct command_call *call) {
    key_graphs_run_query(call, list_links);
}

/* --- the whole set ---------------------------------------------------------------------------- */

static void run_vcard(struct command_call *call) {
    struct vector_set *set;
    if (open_set(call, &set)) reply_integer(call->reply, set == NULL ? 0 : table_size(set->table));
}

static void run_vdim(struct command_call *call) {
    struct vector_set *set;
    if (open_set(call, &set) && (set != NULL || refuse(call, "ERR key does not exist")))
        reply_integer(call->reply, set->format.dimension);
}

/* In the log, this is the level that a graph of this size usually has. */
static uint32_t top_level(const struct command_call *call, const struct vector_set *set) {
    if (call->is_node_local) return vector_graph_top_level(set->graph.graph);
    uint32_t level = 0;
    for (uint32_t size = table_size(set->table); size >= set->links; size /= set->links)
        level++;
    return level;
}

static void run_vinfo(struct command_call *call) {
    struct vector_set *set;
    if (!open_set(call, &set)) return;
    if (set == NULL) {
        reply_null_array(call->reply);
        return;
    }
    const struct {
        const char *name;
        uint32_t value;
    } rows[] = {{"hnsw-m", set->links},
                {"vector-dim", set->format.dimension},
                {"projection-input-dim", set->format.input_dimension},
                {"size", table_size(set->table)},
                {"max-level", top_level(call, set)},
                {"attributes-count", set->with_attributes},
                {"vset-uid", (uint32_t)hash_bytes(call->args[1], call->db)},
                {"hnsw-max-node-uid", table_size(set->table)}};
    reply_map(call->reply, 1 + COUNT_OF(rows));
    reply_simple(call->reply, "quant-type");
    reply_simple(call->reply, quantization_names[set->format.quantization]);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        reply_simple(call->reply, rows[i].name);
        reply_integer(call->reply, rows[i].value);
    }
}

static void reply_random_names(struct command_call *call, const struct table *table,
                               int64_t asked) {
    uint32_t size = table_size(table);
    bool repeats = asked < 0;
    uint64_t count = repeats ? -(uint64_t)asked : asked < size ? (uint64_t)asked : size;
    if (!sample_repeats_allowed(call, asked) ||
        !work_try(call, count * cost_of_table_lookup(size) + cost_of_bytes(size / 8)) ||
        !allowance_require_temporary(call, repeats ? 0 : sample_bytes(size, count)))
        return;
    struct random random = command_random(call);
    struct sample sample = sample_begin(&random, size, repeats ? 0 : count);
    reply_array(call->reply, count);
    for (; count > 0 && !reply_is_discarded(call->reply); count--) {
        uint32_t position = repeats ? (uint32_t)random_below(&random, size) : sample_next(&sample);
        reply_bulk(call->reply, element_name(table_at(table, position)));
    }
    sample_end(&sample);
}

static void run_vrandmember(struct command_call *call) {
    struct vector_set *set;
    int64_t count = 0;
    if (call->count > 3) {
        reply_error(call->reply, "ERR wrong number of arguments for 'VRANDMEMBER' command");
    } else if (call->count == 3 && !number_parse_i64(call->args[2], &count)) {
        reply_error(call->reply, "ERR COUNT value is not an integer");
    } else if (!open_set(call, &set)) {
        return;
    } else if (set == NULL && call->count == 3) {
        reply_array(call->reply, 0);
    } else if (set == NULL) {
        reply_null(call->reply);
    } else if (call->count == 3) {
        reply_random_names(call, set->table, count);
    } else {
        struct random random = command_random(call);
        uint32_t position = (uint32_t)random_below(&random, table_size(set->table));
        reply_bulk(call->reply, element_name(table_at(set->table, position)));
    }
}

static bool is_name_bound(struct bytes text) {
    if (text.size == 1) return text.data[0] == '-' || text.data[0] == '+';
    return text.size > 1 && (text.data[0] == '[' || text.data[0] == '(');
}

static bool parse_range(struct command_call *call, int64_t *limit) {
    const struct bytes *args = call->args;
    if (call->count > 5) return refuse(call, "ERR wrong number of arguments for 'VRANGE' command");
    if (call->count == 5 && !number_parse_i64(args[4], limit))
        return refuse(call, "ERR invalid COUNT value");
    if (!is_name_bound(args[2])) return refuse(call, "ERR invalid start range format");
    if (!is_name_bound(args[3])) return refuse(call, "ERR invalid end range format");
    return (args[2].data[0] != '+' && args[3].data[0] != '-') ||
           refuse(call, "ERR '-' can only be used as first argument, '+' only as second");
}

/* The number of names before the start of a range, or up to its end. */
static uint32_t rank_of(struct command_call *call, const struct vector_set *set, struct bytes text,
                        bool is_end) {
    if (text.size == 1) return is_end ? table_size(set->table) : 0;
    struct bytes name = bytes_slice(text, 1, SIZE_MAX);
    struct score_bound bound = {SCORE_BOUND_ENTRY, is_end == (text.data[0] == '['),
                                score_of_first_bytes(name), name};
    work_add(call->storages, cost_of_vector_set_seek(set, name.size));
    return score_tree_count_before(set->tree, &bound);
}

static void run_vrange(struct command_call *call) {
    struct vector_set *set;
    int64_t limit = -1;
    if (!parse_range(call, &limit) || !open_set(call, &set)) return;
    uint32_t first = set == NULL ? 0 : rank_of(call, set, call->args[2], false);
    uint32_t end = set == NULL ? 0 : rank_of(call, set, call->args[3], true);
    uint32_t count = end > first ? end - first : 0;
    if (limit >= 0 && limit < count) count = (uint32_t)limit;
    if (!work_try(call, (uint64_t)count * COST_VISIT)) return;
    reply_array(call->reply, count);
    if (count == 0) return;
    for (struct score_cursor at = score_tree_seek(set->tree, first); count-- > 0;
         score_cursor_next(&at))
        reply_bulk(call->reply, score_member_bytes(score_cursor_member(at)));
}

/* --- rows ------------------------------------------------------------------------------------- */

#define VECTOR_ROW                                                                                 \
    .module = MODULE_VECTOR_SETS, .group = "vectorset", .keys = {.first = 1, .last = 1, .step = 1}
#define WRITE_ROW VECTOR_ROW, .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN
#define READ_ROW VECTOR_ROW, .place = COMMAND_READ
#define VECTOR_ARGUMENTS "s:fp32=FP32 b:values=VALUES(i:dimension d:value*)"

/* clang-format off */
static const struct command commands[] = {
    {.id = 1200, .name = "vadd", .run = run_vadd, .arity = -5, WRITE_ROW, .since = "8.0.0",
     .flags = COMMAND_WRITE | COMMAND_DENYOOM, .key_flags = "RW ACCESS UPDATE",
     .growth = GROWTH_BY_VALUE, .most_growth = addition_growth, .complexity = "O(log N)",
     .summary = "Add an element to a vector set, or replace its vector",
     .arguments = "k:key#0 i:dim=REDUCE? o:vector(" VECTOR_ARGUMENTS ") s:element t:cas=CAS? "
                  "o:quantization?(t:noquant=NOQUANT t:bin=BIN t:q8=Q8) "
                  "i:build-exploration-factor=EF? s:attributes=SETATTR? i:numlinks=M?"},
    {.id = 1201, .name = "vrem", .run = run_vrem, .arity = 3, WRITE_ROW, .since = "8.0.0",
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS, .key_flags = "RW DELETE", .element = 2,
     .complexity = "O(log N)", .summary = "Delete one named vector, with its attributes",
     .arguments = "k:key#0 s:element"},
    {.id = 1202, .name = "vsetattr", .run = run_vsetattr, .arity = 4, WRITE_ROW, .since = "8.0.0",
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS, .key_flags = "RW UPDATE",
     .element = 2, .complexity = "O(log N)",
     .summary = "Set or remove the JSON attributes of an element of a vector set",
     .arguments = "k:key#0 s:element s:attributes"},
    {.id = 1203, .name = "vsim", .run = run_vsim, .arity = -4, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_QUERIES_KEY, .key_flags = "RO ACCESS",
     .most_reply = similarity_most_reply,
     .complexity = "O(log N); O(N) with TRUTH, and in a script that writes",
     .summary = "Find the elements of a vector set that are most similar to a vector",
     .arguments = "k:key#0 o:target(s:element=ELE " VECTOR_ARGUMENTS ") t:withscores=WITHSCORES? "
                  "t:withattribs=WITHATTRIBS? i:count=COUNT? d:max-distance=EPSILON? "
                  "i:search-exploration-factor=EF? s:expression=FILTER? "
                  "i:max-filtering-effort=FILTER-EF? t:truth=TRUTH? t:nothread=NOTHREAD?"},
    {.id = 1204, .name = "vismember", .run = run_vismember, .arity = 3, READ_ROW, .since = "8.2.0",
     .flags = COMMAND_READONLY, .key_flags = "RO", .element = 2, .complexity = "O(1)",
     .summary = "Check whether a vector set has an element", .arguments = "k:key#0 s:element"},
    {.id = 1205, .name = "vgetattr", .run = run_vgetattr, .arity = 3, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST, .key_flags = "RO ACCESS", .element = 2,
     .complexity = "O(1)", .summary = "Get the JSON attributes of an element of a vector set",
     .arguments = "k:key#0 s:element"},
    {.id = 1206, .name = "vemb", .run = run_vemb, .arity = -3, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST, .key_flags = "RO ACCESS", .element = 2,
     .complexity = "O(D) for D dimensions", .summary = "Get the vector of an element",
     .arguments = "k:key#0 s:element t:raw=RAW?"},
    {.id = 1207, .name = "vlinks", .run = run_vlinks, .arity = -3, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST | COMMAND_QUERIES_KEY, .key_flags = "RO ACCESS",
     .element = 2, .tips = "nondeterministic_output", .complexity = "O(M) for M links",
     .summary = "Get the neighbors of an element at each level of this node's graph",
     .arguments = "k:key#0 s:element t:withscores=WITHSCORES?"},
    {.id = 1208, .name = "vcard", .run = run_vcard, .arity = 2, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST, .key_flags = "RO", .complexity = "O(1)",
     .summary = "Get the number of elements in a vector set", .arguments = "k:key#0"},
    {.id = 1209, .name = "vdim", .run = run_vdim, .arity = 2, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST, .key_flags = "RO", .complexity = "O(1)",
     .summary = "Get the dimension of the vectors in a vector set", .arguments = "k:key#0"},
    {.id = 1210, .name = "vinfo", .run = run_vinfo, .arity = 2, READ_ROW, .since = "8.0.0",
     .flags = COMMAND_READONLY | COMMAND_FAST, .key_flags = "RO", .complexity = "O(1)",
     .tips = "nondeterministic_output", .summary = "Describe a vector set", .arguments = "k:key#0"},
    {.id = 1211, .name = "vrandmember", .run = run_vrandmember, .arity = -2, READ_ROW,
     .since = "8.0.0", .flags = COMMAND_READONLY, .key_flags = "RO ACCESS",
     .tips = "nondeterministic_output", .complexity = "O(N) for N returned elements",
     .summary = "Get random elements of a vector set", .arguments = "k:key#0 i:count?"},
    {.id = 1212, .name = "vrange", .run = run_vrange, .arity = -4, READ_ROW, .since = "8.4.0",
     .flags = COMMAND_READONLY, .key_flags = "RO ACCESS",
     .complexity = "O(log N + M) for M returned elements",
     .summary = "Get the elements of a vector set in a lexicographical range",
     .arguments = "k:key#0 s:start s:end i:count?"},
};
/* clang-format on */

const struct command_family vector_set_family = {commands, COUNT_OF(commands)};
