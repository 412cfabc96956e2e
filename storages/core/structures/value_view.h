/* value_view.h: an open snapshot's view of a large value, as the value's type sees it.
 *
 * A snapshot copies a long element in pieces, between commands, even after it was told of a change.
 * So while a value has a view, its type frees entries and blocks through the functions here. It
 * does not overwrite their bytes either, unless it calls block_finish_copy() first.
 * Allocations above RDB_LONG bytes (rdb_output.h) must not be moved in any other way. */
#pragma once

#include "base/memory.h"
#include "base/table.h"
#include "storages/core/structures/block_view.h"

/* The view of a value's table or blocks is always the first member of this. */
struct value_view {
    union {
        struct table_view table;
        struct block_view blocks;
    };
    /* True if it is still reading the allocation, which it then owns. */
    bool (*keeps)(struct value_view *view, void *allocation);
    void (*finish_copy)(struct value_view *view, const void *allocation);
};

static inline void value_view_release(struct value_view *view, void *allocation) {
    if (LIKELY(view == NULL) || !view->keeps(view, allocation)) memory_release(allocation);
}

/* Frees an entry that was taken out of the table. */
static inline void table_release_entry(const struct table *table, void *entry) {
    value_view_release((struct value_view *)(void *)table_view_of(table), entry);
}

/* These two follow block_touch(). The view may be NULL. */
static inline void block_release_viewed(struct block_view *view, void *block) {
    value_view_release((struct value_view *)(void *)view, block);
}

static inline void block_finish_copy(struct block_view *view, const void *block) {
    struct value_view *value = (struct value_view *)(void *)view;
    if (UNLIKELY(value != NULL)) value->finish_copy(value, block);
}
