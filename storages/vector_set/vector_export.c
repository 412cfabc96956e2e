/* vector_export.c: see vector_export.h. The integers of an element are its id; its level; for each
 * level the number of links, their maximum, their ids, and the distance and index of the farthest
 * one; and its scales. */
#include "storages/vector_set/vector_export.h"

#include "base/table.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/vector_set/similarity.h"

enum { LINKING_STEP_UNITS = 40 << 20 };                   /* 0.1 s */
enum { DUMP_STEP_UNITS = 20 << 20, DUMP_STEPS_MAX = 20 }; /* 1 s in all */
enum { HAS_FARTHEST_LINKS = 1 << 24 };                    /* added to the level */
enum { INTEGERS_PER_ELEMENT = 3, INTEGERS_PER_LEVEL = 3 };

bool vector_export_link_some(struct vector_export *export) {
    struct vector_graph *graph = export->set->graph.graph;
    vector_graph_tune(graph, export->kernels, VECTOR_SET_BUILD_WIDTH_DEFAULT);
    for (uint64_t done = 0; done < LINKING_STEP_UNITS && vector_graph_has_work(graph);)
        done += vector_graph_work(graph, LINKING_STEP_UNITS - done);
    return !vector_graph_has_work(graph);
}

/* --- writing ---------------------------------------------------------------------------------- */

static uint64_t matrix_size(struct vector_format format) {
    return (uint64_t)format.dimension * format.input_dimension * sizeof(float);
}

static void put_head(struct rdb_output *output, const struct vector_set *set) {
    struct vector_format format = set->format;
    uint64_t flags = (format.input_dimension > 0 ? VECTOR_SET_FLAG_REDUCE : 0) |
                     (set->with_attributes > 0 ? VECTOR_SET_FLAG_ATTRIBUTES : 0);
    rdb_module_put_id(output, &vector_set_codec.forms[VECTOR_SET_FORM_OF_REDIS].module);
    rdb_module_put_numbers(output, "iiii",
                           (uint64_t[]){format.dimension, table_size(set->table),
                                        format.quantization | set->links << 8, flags});
    if (format.input_dimension == 0) return;
    rdb_module_put_integer(output, format.input_dimension);
    rdb_module_begin_string(output, matrix_size(format));
}

static void put_matrix_row(struct rdb_output *output, struct vector_format format, uint32_t row) {
    struct buffer values = {0};
    for (uint32_t column = 0; column < format.input_dimension; column++)
        buffer_append(&values, &(float){format_projection_at(format, row, column)}, sizeof(float));
    rdb_put_text(output, buffer_bytes(&values));
    buffer_clear(&values);
}

/* Redis refuses the id 0. */
static void put_id(struct rdb_output *output, uint32_t slot) {
    rdb_module_put_integer(output, (uint64_t)slot + 1);
}

static void put_list(struct rdb_output *output, const struct yardstick *yardstick,
                     const struct mutual_list *list, uint32_t usual_max) {
    float farthest = 0;
    uint32_t index = 0;
    rdb_module_put_integer(output, list->count);
    rdb_module_put_integer(output, list->count > usual_max ? list->count : usual_max);
    for (uint32_t i = 0; i < list->count; i++) {
        put_id(output, list->slots[i]);
        float distance =
            yardstick_distance(yardstick, element_in_slot(yardstick->set, list->slots[i]));
        if (distance <= farthest) continue;
        farthest = distance;
        index = i;
    }
    rdb_module_put_integer(output, (uint64_t)load_u32(&farthest) << 32 | index);
}

static void put_element(struct rdb_output *output, const struct vector_export *export,
                        const struct vector_element *element) {
    const struct vector_set *set = export->set;
    struct stored_vector vector = element_vector(set, element);
    uint32_t levels;
    const struct mutual_list *lists = mutual_links_of(&export->links, element->slot, &levels);
    uint64_t integers = INTEGERS_PER_ELEMENT;
    for (uint32_t level = 0; level < levels; level++)
        integers += INTEGERS_PER_LEVEL + lists[level].count;

    rdb_module_put_string(output, element_name(element));
    if (set->with_attributes > 0) rdb_module_put_string(output, element_attributes(element));
    rdb_module_put_string(output, vector.bytes);
    rdb_module_put_integer(output, integers);
    put_id(output, element->slot);
    rdb_module_put_integer(output, HAS_FARTHEST_LINKS + levels - 1);
    struct yardstick yardstick = yardstick_create(set, vector, export->kernels);
    for (uint32_t level = 0; level < levels; level++)
        put_list(output, &yardstick, &lists[level], level == 0 ? 2 * set->links : set->links);
    yardstick_clear(&yardstick);
    rdb_module_put_integer(output, load_u64(&element->scales));
}

bool vector_export_put_some(struct vector_export *export, struct rdb_output *output) {
    const struct vector_set *set = export->set;
    if (rdb_output_rest(output)) return false;
    if (export->links.lists == NULL) {
        export->links = mutual_links_create(set->graph.graph);
        put_head(output, set);
    } else if (set->format.input_dimension > 0 && export->rows_written < set->format.dimension) {
        put_matrix_row(output, set->format, export->rows_written++);
    } else if (export->elements_written < table_size(set->table)) {
        put_element(output, export, table_at(set->table, export->elements_written++));
    } else {
        rdb_module_put_end(output);
        return true;
    }
    return false;
}

void vector_export_clear(struct vector_export *export) {
    mutual_links_clear(&export->links);
}

/* --- memory ----------------------------------------------------------------------------------- */

uint64_t vector_export_memory(const struct vector_set *set) {
    return vector_set_class.logical_size(set) + mutual_links_memory(set->graph.graph);
}

uint64_t vector_export_most_memory(const struct storages *storages) {
    uint64_t most = 0;
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        const struct database *database = &storages->databases[db];
        uint64_t left = database->module_keys[__builtin_ctz(MODULE_VECTOR_SETS)];
        for (uint32_t i = 0; left > 0 && i < table_span(database->table); i++) {
            const struct item *item = table_at(database->table, i);
            if (item == NULL || item_type(item) != ITEM_VECTOR_SET) continue;
            uint64_t bytes = vector_export_memory(item_value(item));
            if (bytes > most) most = bytes;
            left--;
        }
    }
    return most;
}

/* --- DUMP ------------------------------------------------------------------------------------- */

/* False after an error reply. It gives up as soon as its pace shows that it cannot finish, because
 * a client that retries would otherwise block the node until the set is linked. */
static bool complete_links(struct command_call *call, struct vector_set *set) {
    uint64_t left = vector_graph_report(set->graph.graph).unlinked, pace = left;
    for (unsigned steps = DUMP_STEPS_MAX; steps > 0 && left <= (pace + 1) * steps; steps--) {
        if (key_graph_complete(call->storages, &set->graph, DUMP_STEP_UNITS)) return true;
        uint64_t before = left;
        left = vector_graph_report(set->graph.graph).unlinked;
        pace = before > left ? before - left : 0;
    }
    reply_error_format(call->reply,
                       "TRYAGAIN the dump of a vector set includes its links, and this node is "
                       "still working on them: %llu vectors are left",
                       (unsigned long long)left);
    return false;
}

bool vector_export_reply_dump(struct command_call *call, const struct item *item) {
    if (!key_graphs_may_link(call->storages)) return false;
    struct vector_set *set = item_value(item);
    uint64_t links = mutual_links_memory(set->graph.graph), matrix = matrix_size(set->format);
    uint64_t size = vector_export_memory(set) + matrix;
    /* The buffer doubles as it grows. A string is joined, and compressed into another buffer. */
    uint64_t compressed = size < RDB_PAYLOAD_COMPRESS_MAX ? size : RDB_PAYLOAD_COMPRESS_MAX;
    /* The distance of each link is computed. */
    uint64_t units = cost_of_dump(call->storages, item) + matrix +
                     links / 8 * (32 + vector_size(format_shape(set->format)) / 24);
    if (!work_try(call, units) ||
        !allowance_require_scratch(call, links + 2 * size + 2 * compressed) ||
        !complete_links(call, set))
        return true;

    struct buffer dump = {0};
    struct vector_export export = {set, key_graphs_kernels(call->storages)};
    struct rdb_output *output = rdb_output_create_payload(&dump);
    rdb_put_byte(output, RDB_MODULE_2);
    while (!vector_export_put_some(&export, output))
        continue;
    rdb_output_destroy(output);
    vector_export_clear(&export);
    dump_seal(&dump);
    reply_bulk(call->reply, buffer_bytes(&dump));
    buffer_clear(&dump);
    return true;
}
