/* approximation.c: see approximation.h. */
#include "storages/search/query/approximation.h"

/* A scan that takes less time than this is always preferred, because it is exact. */
enum { EXACT_UNITS_MAX = 250 * GUARD_UNITS_PER_US };
enum { COST_OF_SCANNED_DOCUMENT = 10, COST_OF_FOUND_VECTOR = 60 };
/* This part more than EF_RUNTIME gives the recall that Redis's vector sets have with it. */
enum { EXTRA_WIDTH_DIVISOR = 4 };
/* The search for a range grows until less than half of its vectors are within the radius. */
enum { RANGE_FIRST_WANTED = 32, RANGE_GROWTH = 4 };

static const struct schema_vector *definition_of(const struct approximation *approximation) {
    return &approximation->evaluation->schema->fields[approximation->distance->field].vector;
}

struct approximation approximation_begin(struct distance *distance, struct evaluation *evaluation,
                                         uint64_t scanned_documents) {
    uint64_t documents = index_document_count(evaluation->index);
    double share =
        scanned_documents >= documents ? 1 : (double)scanned_documents / (double)documents;
    double units = share * ((double)vector_store_count(distance->store) * (double)distance->cost +
                            (double)documents * COST_OF_SCANNED_DOCUMENT);
    bool is_exact = distance->query->is_exact || units < EXACT_UNITS_MAX;
    return (struct approximation){
        .evaluation = evaluation,
        .distance = distance,
        .graph = is_exact ? NULL : index_graph(evaluation->index, distance->field),
        .units_left = (uint64_t)units};
}

void approximation_clear(struct approximation *approximation) {
    guard_unreserve(approximation->evaluation->guard, approximation->reserved_bytes);
    buffer_clear(&approximation->slots);
    buffer_clear(&approximation->space);
}

/* A scan needs no memory, so a lack of it must not stop the query. */
static bool spend(void *context, uint64_t units, uint64_t bytes) {
    struct approximation *approximation = context;
    struct search_guard *guard = approximation->evaluation->guard;
    if (!guard_spend(guard, units) || units > approximation->units_left ||
        bytes > guard->memory_left || !guard_reserve(guard, bytes))
        return false;
    approximation->units_left -= units;
    approximation->reserved_bytes += bytes;
    return true;
}

/* Leaves the slots in `slots`, the nearest first. */
static bool find_slots(struct approximation *approximation, double wanted) {
    const struct distance *distance = approximation->distance;
    if (approximation->graph == NULL || wanted >= vector_store_count(distance->store)) return false;
    uint64_t width = distance->query->ef_runtime;
    if (width == 0) width = definition_of(approximation)->ef_runtime;
    if (width < (uint64_t)wanted) width = (uint64_t)wanted;
    width += width / EXTRA_WIDTH_DIVISOR;
    if (width > UINT32_MAX) return false;
    struct graph_search search = {distance->probe, (uint32_t)wanted, (uint32_t)width, spend,
                                  approximation};
    uint64_t expected = vector_graph_search_units(approximation->graph, search.width);
    size_t bytes = (size_t)search.wanted * 2 * (sizeof(uint32_t) + sizeof(document_id));
    if (expected >= approximation->units_left ||
        !spend(approximation, (uint64_t)search.wanted * COST_OF_FOUND_VECTOR, bytes))
        return false;
    approximation->slots.size = 0;
    void *slots = buffer_reserve(&approximation->slots, search.wanted * sizeof(uint32_t));
    approximation->count = search.wanted;
    return vector_graph_search(approximation->graph, &search, slots);
}

static uint32_t slot_at(const struct approximation *approximation, size_t position) {
    return load_u32(approximation->slots.data + position * sizeof(uint32_t));
}

static bool list_documents(struct approximation *approximation) {
    size_t count = approximation->count;
    document_id *documents = approximation->documents =
        (void *)buffer_reserve(&approximation->space, count * sizeof(document_id));
    for (size_t i = 0; i < count; i++)
        documents[i] =
            vector_store_owner(approximation->distance->store, slot_at(approximation, i));
    evaluation_sort(approximation->evaluation, documents, count);
    approximation->count = 0;
    for (size_t i = 0; i < count; i++)
        if (i == 0 || documents[i] != documents[i - 1])
            documents[approximation->count++] = documents[i];
    return !evaluation_has_stopped(approximation->evaluation);
}

bool approximation_search(struct approximation *approximation, double wanted) {
    return find_slots(approximation, wanted) && list_documents(approximation);
}

bool approximate_range(struct distance *range, struct evaluation *evaluation, uint64_t tests,
                       struct buffer *documents) {
    struct approximation found = approximation_begin(range, evaluation, tests);
    double epsilon = range->query->epsilon;
    if (epsilon == 0) epsilon = definition_of(&found)->epsilon;
    bool has_all = false;
    for (uint64_t wanted = RANGE_FIRST_WANTED; !has_all && find_slots(&found, (double)wanted);
         wanted *= RANGE_GROWTH)
        has_all = vector_store_distance(range->store, slot_at(&found, wanted / 2), range->probe) >
                  range->radius * (1 + epsilon);
    has_all = has_all && list_documents(&found) &&
              evaluation_reserve(evaluation, documents, found.count * sizeof(document_id));
    if (has_all) buffer_append(documents, found.documents, found.count * sizeof(document_id));
    approximation_clear(&found);
    return has_all;
}
