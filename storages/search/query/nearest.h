/* nearest.h: the KNN step, which finds the matching documents that are nearest to a vector. */
#pragma once

#include "storages/search/query/match.h"
#include "storages/search/query/ranking.h"

/* Consumes a new matcher, and adds rows to an ascending ranking whose capacity is K. A row's value
 * is its distance. Its score is that of the filter, or 0 if there is none or it is not needed.
 * With a graph, the rows may not be the nearest, but there are as many. */
void nearest_find(struct ranking *nearest, struct distance *distance, struct matcher *filter,
                  bool needs_scores);
