/* sorting.h: a merge sort that the guard can interrupt.
 *
 * Each entry carries an abbreviation of its first sort value, so most comparisons read no item. */
#pragma once

#include "storages/search/aggregate/values.h"

struct sort_entry {
    void *item;
    uint64_t abbreviation; /* private */
};

struct sorter {
    struct evaluation *evaluation;
    /* The value by which `compare` orders the items first, and its direction. */
    struct expression_value (*lead)(const struct sorter *sorter, const void *item);
    bool is_descending;
    /* Negative if `a` comes first. It must not be 0 for items that differ in any result. */
    int (*compare)(const struct sorter *sorter, const void *a, const void *b);
};

/* If the guard stops it, the entries are in any order, but none is lost. */
void sort_entries(const struct sorter *sorter, struct sort_entry *entries, size_t count);
