/* groups.h: the state of one GROUPBY. It keeps no rows, only the reducers' states. */
#pragma once

#include "storages/search/aggregate/reducers.h"

struct groups { /* Set `step` and the first two members of `reduction`, and zero the others. */
    const struct step *step;
    struct reduction reduction;

    struct table *table;
    struct key_items *keys; /* of the current row */
    struct buffer encoded;
    struct sort_entry *sorted;
};

/* A row whose keys are lists joins a group for each combination of their items. */
void groups_add(struct groups *groups, struct row *row);
/* Sorts the groups by their keys, and returns their number. */
size_t groups_finish(struct groups *groups);
/* Sets the values of a group's keys and reducers. Call it once for each group. */
void groups_read(struct groups *groups, size_t position, struct expression_value *values);
void groups_clear(struct groups *groups);
