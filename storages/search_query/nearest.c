/* nearest.c: see nearest.h. Both scans are exact. */
#include "storages/search_query/nearest.h"

enum { COST_OF_SLOT = 2, COST_OF_LOOKUP = 20 };

/* Reads the vectors in the order of their memory. A document that may have several is measured at
 * its first slot. */
static void scan_store(struct ranking *nearest, struct distance *distance) {
    struct evaluation *evaluation = nearest->evaluation;
    bool may_have_several = evaluation->schema->fields[distance->field].json_path.has_several;
    uint32_t span = vector_store_span(distance->store);
    for (uint32_t slot = 0; slot < span && guard_spend(evaluation->guard, COST_OF_SLOT); slot++) {
        document_id document = vector_store_owner(distance->store, slot);
        if (document == 0) continue;
        double value;
        (void)guard_spend(evaluation->guard, may_have_several ? COST_OF_LOOKUP : distance->cost);
        if (!may_have_several) {
            value = vector_store_distance(distance->store, slot, distance->probe);
        } else if (index_vector_slots(evaluation->index, distance->field, document).at[0] != slot ||
                   !distance_of(distance, evaluation, document, &value)) {
            continue;
        }
        struct ranked_row row = {.document = document, .value = sort_value_of(value)};
        if (ranking_admits(nearest, &row)) ranking_add(nearest, &row);
    }
}

static void scan_matches(struct ranking *nearest, struct distance *distance, struct matcher *filter,
                         bool needs_scores) {
    for (document_id document; (document = matcher_next(filter)) != DOCUMENT_END;) {
        double value;
        if (!distance_of(distance, nearest->evaluation, document, &value)) continue;
        struct ranked_row row = {.document = document, .value = sort_value_of(value)};
        if (!ranking_admits(nearest, &row)) continue;
        if (needs_scores) row.score = matcher_score(filter);
        ranking_add(nearest, &row);
    }
}

void nearest_find(struct ranking *nearest, struct distance *distance, struct matcher *filter,
                  bool needs_scores) {
    if (nearest->capacity == 0) return;
    if (matcher_takes_all(filter))
        scan_store(nearest, distance);
    else
        scan_matches(nearest, distance, filter, needs_scores);
}
