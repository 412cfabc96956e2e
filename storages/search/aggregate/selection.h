/* selection.h: keeps the first rows of a stream in some order, for SORTBY, LIMIT and reducers.
 *
 * Whenever it has twice as many rows as it needs, it sorts them and drops the second half. */
#pragma once

#include "storages/search/aggregate/rows.h"
#include "storages/search/aggregate/sorting.h"

struct sort_key {
    struct bytes name;
    uint32_t column;
    bool is_descending;
};

/* Ties are broken by the rows' own order. */
struct selection_rule {
    const struct sort_key *keys;
    uint32_t key_count;
    uint32_t width;    /* the columns that are kept */
    uint64_t capacity; /* UINT64_MAX: all rows */
};

struct selection {         /* zeroed: empty */
    struct buffer entries; /* struct sort_entry, with a struct kept_row */
    struct kept_row *last; /* a row after which none is needed; or NULL */
};

/* Copies the row, whose sort keys must be read. */
void selection_add(struct selection *selection, struct evaluation *evaluation,
                   const struct selection_rule *rule, const struct row *row);
/* Sorts the rows, and drops those beyond the capacity. */
void selection_finish(struct selection *selection, struct evaluation *evaluation,
                      const struct selection_rule *rule);
void selection_clear(struct selection *selection, struct evaluation *evaluation);

static inline size_t selection_count(const struct selection *selection) {
    return selection->entries.size / sizeof(struct sort_entry);
}

static inline struct kept_row *selection_at(const struct selection *selection, size_t at) {
    return ((const struct sort_entry *)(const void *)selection->entries.data)[at].item;
}
