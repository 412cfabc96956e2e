/* exact_sum.h: a sum of doubles that does not depend on the order of its terms.
 *
 * It keeps the exact sum as a few doubles that do not overlap, and rounds only the result
 * (Shewchuk, "Adaptive precision floating-point arithmetic", 1997). */
#pragma once

#include "storages/search/query/evaluation.h"

struct doubles_list { /* zeroed: empty. Its memory is the evaluation's. */
    double *at;
    uint32_t count, capacity;
};

/* Returns false if the guard refuses the memory. */
bool doubles_list_append(struct doubles_list *list, struct evaluation *evaluation, double number);

struct exact_sum { /* zeroed: 0 */
    struct doubles_list small;
    struct doubles_list large; /* of the terms that could overflow a partial sum, scaled down */
    double non_finite;
};

void exact_sum_add(struct exact_sum *sum, struct evaluation *evaluation, double term);
double exact_sum_result(const struct exact_sum *sum);
