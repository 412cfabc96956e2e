/* reducers.h: the functions of REDUCE.
 *
 * The rows of a group arrive in a node-local order, and no result depends on that. */
#pragma once

#include "storages/search/aggregate/exact_sum.h"
#include "storages/search/aggregate/pipeline.h"

/* What the reducers of one GROUPBY share. Set the first two members, and zero the others. */
struct reduction {
    struct evaluation *evaluation;
    struct row_reader *reader;

    struct table *distinct_values; /* of all groups and reducers; or NULL */
    struct buffer encoded;
};

void reduction_clear(struct reduction *reduction);

/* Of one reducer in one group. Zeroed: it has seen no row. */
struct reducer_state {
    uint64_t count;
    union {
        double extreme;
        struct exact_sum sum;
        struct doubles_list numbers;
        struct distinct_value *distinct;
        struct selection selection;
    };
};

/* Sets everything but the name and the columns. It reports an error in the pipeline. */
void reducer_parse(struct reducer *reducer, struct pipeline *pipeline, struct bytes function,
                   const struct bytes *args, uint32_t count);

void reducer_add(const struct reducer *reducer, struct reduction *reduction,
                 struct reducer_state *state, struct row *row);
/* Call it once. The result borrows from the state and from the reader's space. */
struct expression_value reducer_finish(const struct reducer *reducer, struct reduction *reduction,
                                       struct reducer_state *state);
/* Whether its states need reducer_clear(). */
bool reducer_owns_memory(const struct reducer *reducer);
void reducer_clear(const struct reducer *reducer, struct reduction *reduction,
                   struct reducer_state *state);
