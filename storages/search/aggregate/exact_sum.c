/* exact_sum.c: see exact_sum.h. The partial sums are in rising order of magnitude. */
#include "storages/search/aggregate/exact_sum.h"

#include <math.h>

enum { COST_OF_PARTIAL = 2 };

/* 2^62 terms below the first limit cannot overflow, nor can as many that are scaled down. */
static const double large_from = 0x1p960, large_scale = 0x1p64;

bool doubles_list_append(struct doubles_list *list, struct evaluation *evaluation, double number) {
    if (list->count == list->capacity) {
        if (list->capacity > UINT32_MAX / 2) return guard_reserve(evaluation->guard, UINT64_MAX);
        uint32_t capacity = list->capacity == 0 ? 2 : 2 * list->capacity;
        double *grown = evaluation_allocate(evaluation, capacity, sizeof(double));
        if (grown == NULL) return false;
        if (list->count > 0) memcpy(grown, list->at, list->count * sizeof(double));
        list->at = grown;
        list->capacity = capacity;
    }
    list->at[list->count++] = number;
    return true;
}

static void add_to_partials(struct doubles_list *partials, struct evaluation *evaluation,
                            double term) {
    (void)guard_spend(evaluation->guard, (partials->count + 1) * (uint64_t)COST_OF_PARTIAL);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < partials->count; i++) {
        double partial = partials->at[i], sum = term + partial;
        double error =
            fabs(term) >= fabs(partial) ? partial - (sum - term) : term - (sum - partial);
        if (error != 0) partials->at[kept++] = error;
        term = sum;
    }
    partials->count = kept;
    if (term != 0) (void)doubles_list_append(partials, evaluation, term);
}

void exact_sum_add(struct exact_sum *sum, struct evaluation *evaluation, double term) {
    if (!isfinite(term))
        sum->non_finite += term;
    else if (fabs(term) < large_from)
        add_to_partials(&sum->small, evaluation, term);
    else
        add_to_partials(&sum->large, evaluation, term / large_scale);
}

/* Rounds to the nearest double. */
static double round_partials(const struct doubles_list *partials) {
    double sum = 0, error = 0;
    uint32_t left = partials->count;
    while (left > 0 && error == 0) {
        double before = sum, partial = partials->at[--left];
        sum = before + partial;
        error = partial - (sum - before);
    }
    /* If the last addition was a tie, the smaller partial sums decide it. */
    if (left > 0 && (error < 0) == (partials->at[left - 1] < 0)) {
        double neighbor = sum + 2 * error;
        if (neighbor - sum == 2 * error) return neighbor;
    }
    return sum;
}

double exact_sum_result(const struct exact_sum *sum) {
    if (sum->non_finite != 0) return sum->non_finite;
    return round_partials(&sum->large) * large_scale + round_partials(&sum->small);
}
