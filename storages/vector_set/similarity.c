/* similarity.c: see similarity.h. The graph only proposes candidates. Their distances and their
 * order are those of a scan. */
#include "storages/vector_set/similarity.h"

#include "base/memory.h"
#include "base/sort.h"
#include "base/table.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"

enum { COST_OF_SCANNED = 12, SCANNED_BYTES_PER_UNIT = 24, COST_OF_KEPT = 40 };
/* A scan that takes less than this, about 50 us, is always preferred, because it is exact. */
enum { EXACT_UNITS_MAX = 20000 };
/* Redis examines FILTER-EF nodes, by default 100 for each result, and also their neighbors. */
enum { FILTER_EFFORT_PER_RESULT = 100, CANDIDATES_PER_EFFORT = 8, WIDENING = 4 };
/* A search may take as long as the scan that follows it, and both twice as long as expected. */
enum { SCANS_ALLOWED = 4 };
enum { EXTRA_WIDTH = 4, EXTRA_WIDTH_DIVISOR = 4 };

/* --- distances -------------------------------------------------------------------------------- */

struct yardstick yardstick_create(const struct vector_set *set, struct stored_vector vector,
                                  const struct vector_kernels *kernels) {
    struct vector_shape shape = format_shape(set->format);
    if (shape.metric == VECTOR_COSINE) shape.metric = VECTOR_IP;
    return (struct yardstick){set, vector_probe_create(kernels, shape, vector.bytes),
                              vector.scales.range};
}

void yardstick_clear(struct yardstick *yardstick) {
    vector_probe_destroy(yardstick->probe);
}

float yardstick_distance(const struct yardstick *yardstick, const struct vector_element *element) {
    const struct vector_set *set = yardstick->set;
    double distance = vector_store_distance(vector_graph_store(set->graph.graph), element->slot,
                                            yardstick->probe);
    if (set->format.quantization == QUANTIZATION_BINARY)
        distance = 2 * distance / set->format.dimension;
    if (set->format.quantization == QUANTIZATION_Q8)
        distance =
            1 - (1 - distance) * yardstick->range * element->scales.range / (INT8_MAX * INT8_MAX);
    return distance <= 0 ? 0 : distance < 2 ? (float)distance : 2; /* NaN is farthest. */
}

/* --- the nearest candidates ------------------------------------------------------------------- */

struct finding {
    struct key_query *running;
    const struct similarity_query *query;
    struct yardstick yardstick;
    uint64_t wanted;      /* at most the size of the set */
    struct buffer *found; /* up to twice as many */
    struct similar worst; /* of the wanted ones at the last trim; no element before that */
    uint64_t units_left;  /* for the graph, before a scan would have been faster */
    uint64_t bytes_left;
};

static int compare_similar(const void *first, const void *second) {
    const struct similar *one = first, *other = second;
    if (one->distance != other->distance) return one->distance < other->distance ? -1 : 1;
    return bytes_compare(element_name(one->element), element_name(other->element));
}

static size_t found_count(const struct finding *finding) {
    return finding->found->size / sizeof(struct similar);
}

static void trim(struct finding *finding) {
    size_t count = found_count(finding);
    struct similar *all = (struct similar *)(void *)finding->found->data;
    if (count > 0) sort_least(all, count, sizeof(*all), finding->wanted, compare_similar);
    if (count < finding->wanted) return;
    finding->found->size = finding->wanted * sizeof(*all);
    finding->worst = all[finding->wanted - 1];
}

static bool may_work(struct finding *finding, uint64_t units) {
    return work_try(finding->running->call, units) && key_query_spend(finding->running, units);
}

/* Returns false if the work is refused. */
static bool offer(struct finding *finding, const struct vector_element *element) {
    const struct similarity_query *query = finding->query;
    struct similar offered = {element, yardstick_distance(&finding->yardstick, element)};
    if (offered.distance > query->distance_max || offered.distance > finding->worst.distance)
        return true;
    uint64_t units =
        COST_OF_KEPT + cost_bits_of(finding->wanted) * cost_of_bytes(element_name(element).size);
    if ((finding->worst.element == NULL || compare_similar(&offered, &finding->worst) < 0) &&
        (query->filter == NULL ||
         attribute_filter_matches(query->filter, element_attributes(element), &units))) {
        buffer_append(finding->found, &offered, sizeof(offered));
        if (found_count(finding) == 2 * finding->wanted) trim(finding);
    }
    return may_work(finding, units);
}

static void forget_found(struct finding *finding) {
    finding->found->size = 0;
    finding->worst = (struct similar){.distance = 2};
}

/* --- the graph -------------------------------------------------------------------------------- */

/* A scan needs no memory, so a lack of it must not stop the query. */
static bool spend(void *context, uint64_t units, uint64_t bytes) {
    struct finding *finding = context;
    if (units > finding->units_left || bytes > finding->bytes_left) return false;
    finding->units_left -= units;
    finding->bytes_left -= bytes;
    return may_work(finding, units);
}

/* Returns false if a scan has to answer. Sets *is_final if a wider search would add nothing. A
 * search often misses its farthest candidates. So it keeps more than the width, and an EF gives no
 * lower recall than in Redis. */
static bool search_once(struct finding *finding, const struct vector_probe *probe, uint32_t width,
                        bool *is_final) {
    const struct vector_set *set = finding->yardstick.set;
    struct graph_search search = {probe, width, 2 * width, spend, finding};
    if (finding->query->filter == NULL) {
        search.width = width + width / EXTRA_WIDTH_DIVISOR + EXTRA_WIDTH;
        /* With Q8, the graph's order differs slightly from that of the distances. */
        search.wanted =
            2 * finding->wanted < search.width ? 2 * (uint32_t)finding->wanted : search.width;
    }
    if (vector_graph_search_units(set->graph.graph, search.width) >= finding->units_left ||
        !spend(finding, (uint64_t)search.wanted * COST_OF_KEPT, search.wanted * sizeof(uint32_t)))
        return false;
    uint32_t *slots = memory_allocate(search.wanted * sizeof(*slots));
    bool has_found = vector_graph_search(set->graph.graph, &search, slots);
    forget_found(finding);
    for (uint32_t i = 0; has_found && i < search.wanted; i++)
        has_found = offer(finding, element_in_slot(set, slots[i]));
    *is_final =
        has_found &&
        (finding->query->filter == NULL || found_count(finding) >= finding->wanted ||
         yardstick_distance(&finding->yardstick, element_in_slot(set, slots[search.wanted - 1])) >
             finding->query->distance_max);
    memory_release(slots);
    return has_found;
}

/* The graph knows no filter, so the search widens until enough candidates pass. */
static bool search_graph(struct finding *finding) {
    const struct similarity_query *query = finding->query;
    const struct vector_set *set = finding->yardstick.set;
    uint64_t size = table_size(set->table), effort = query->filter_effort;
    if (effort == 0) effort = finding->wanted * FILTER_EFFORT_PER_RESULT;
    uint64_t width_max = effort < size ? effort * CANDIDATES_PER_EFFORT : size;
    uint64_t width = query->width > finding->wanted ? query->width : finding->wanted;
    struct vector_probe *probe =
        vector_probe_create(key_graphs_kernels(finding->running->call->storages),
                            format_shape(set->format), query->vector.bytes);
    bool is_final = false;
    while (!is_final && width < size / 2 &&
           search_once(finding, probe, (uint32_t)width, &is_final)) {
        is_final |= width >= width_max;
        width = WIDENING * width < width_max ? WIDENING * width : width_max;
    }
    vector_probe_destroy(probe);
    return is_final;
}

/* --- the query -------------------------------------------------------------------------------- */

static bool scan(struct finding *finding, uint64_t units_each) {
    const struct table *table = finding->yardstick.set->table;
    forget_found(finding);
    bool may_continue = work_try(finding->running->call, units_each * table_size(table));
    for (uint32_t i = 0; may_continue && i < table_size(table); i++)
        may_continue =
            key_query_spend(finding->running, units_each) && offer(finding, table_at(table, i));
    return may_continue;
}

bool similarity_find(struct key_query *running, const struct vector_set *set,
                     const struct similarity_query *query, struct buffer *found) {
    struct command_call *call = running->call;
    uint64_t size = table_size(set->table), wanted = query->count < size ? query->count : size;
    if (!allowance_require_temporary(call, 4 * wanted * sizeof(struct similar))) return false;
    uint64_t units_each = COST_OF_SCANNED + query->vector.bytes.size / SCANNED_BYTES_PER_UNIT;
    uint64_t units = size * units_each;
    /* A query must not time out only because the set is not linked yet, or it runs in the log. */
    if (!query->is_exact) running->guard.limit_us += SCANS_ALLOWED * units / GUARD_UNITS_PER_US;
    struct finding finding = {
        .running = running,
        .query = query,
        .yardstick = yardstick_create(set, query->vector, key_graphs_kernels(call->storages)),
        .wanted = wanted,
        .found = found,
        .units_left = units,
        .bytes_left = allowance_scratch_room(call)};
    bool may_estimate = running->is_local && !query->is_exact && units > EXACT_UNITS_MAX;
    bool has_found = ((may_estimate && search_graph(&finding)) || scan(&finding, units_each)) &&
                     may_work(&finding, cost_of_sorting(wanted, wanted));
    if (has_found) trim(&finding);
    yardstick_clear(&finding.yardstick);
    return has_found;
}
