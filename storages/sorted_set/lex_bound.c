/* lex_bound.c: with unequal scores, the result of a search depends on which members it compares.
 * The tree's own search compares those at the boundaries of its nodes, which change when a snapshot
 * is loaded. The searches here choose members by rank. Their results are stored by writes and
 * scripts, so they can change only with a feature level. */
#include "storages/sorted_set/lex_bound.h"

#include "storages/core/keyspace/work.h"

enum {
    /* Up to this size, a tree is scanned like a packed list. It is the default of
     * zset-max-listpack-entries, so the encoding matters only if that setting is raised. */
    SCANNED_MEMBERS_MAX = 128,
};

static bool next_is_before(struct sorted_set_walk *walk, const struct score_bound *bound) {
    struct sorted_set_entry entry;
    return sorted_set_walk_next(walk, &entry) &&
           score_bound_is_behind(bound, entry.score, entry.member);
}

/* The rank of the first member that is not before the bound. */
static uint32_t scan_ranks(struct command_call *call, const struct sorted_set *set,
                           const struct score_bound *bound) {
    struct sorted_set_walk walk = sorted_set_walk(set, 0, false);
    uint32_t rank = 0;
    while (next_is_before(&walk, bound))
        rank++;
    work_add(call->storages, rank * (COST_VISIT + cost_of_bytes(bound->member.size)));
    return rank;
}

/* A binary search with one seek in each step: O(log^2 n). */
static uint32_t bisect_ranks(struct command_call *call, const struct sorted_set *set,
                             const struct score_bound *bound) {
    uint32_t low = 0, high = sorted_set_size(set);
    uint64_t step_cost = cost_of_sorted_set_seek(set) / 2 + cost_of_bytes(bound->member.size);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct sorted_set_walk walk = sorted_set_walk(set, middle, false);
        if (next_is_before(&walk, bound))
            low = middle + 1;
        else
            high = middle;
        work_add(call->storages, step_cost);
    }
    return low;
}

uint32_t lex_bound_rank(struct command_call *call, const struct sorted_set *set,
                        const struct score_bound *bound) {
    CHECK(bound->by == SCORE_BOUND_MEMBER);
    /* Older logs and nodes need the tree's search. It gives the same result on every node whose
     * tree has the same shape, as it has if members were only added. */
    if (!command_has_level(call, LEVEL_OF_LEX_RANGES) || !sorted_set_is_tree_of_unequal_scores(set))
        return sorted_set_count_before(set, bound);
    return sorted_set_size(set) <= SCANNED_MEMBERS_MAX ? scan_ranks(call, set, bound)
                                                       : bisect_ranks(call, set, bound);
}
