/* lex_bound.h: finds the rank at which a lexicographical bound cuts a sorted set.
 *
 * If the scores differ, the members are not in lexicographical order, and Redis leaves the result
 * unspecified. Every node must still compute the same rank, whatever the shape of its score tree.
 */
#pragma once

#include "storages/sorted_set/sorted_set.h"

/* The number of members before a bound of the kind SCORE_BOUND_MEMBER. Counts only the work that
 * exceeds an ordinary seek. */
uint32_t lex_bound_rank(struct command_call *call, const struct sorted_set *set,
                        const struct score_bound *bound);
