/* block_view.h: the blocks of a value as they are now, to be read in their order while the value
 * changes: base/table.h's view for values that are no tables but a row of blocks, as lists are.
 *
 * Each block has a field for its place. A block that changes, and one that goes, is told first:
 * block_touch(). Blocks that come in between are none of the view's. */
#pragma once

#include "base/bytes.h"

struct block_view {
    const void **blocks; /* NULL: was kept early */
    uint32_t count, next;
    void (*keep)(struct block_view *view, uint32_t place, const void *block);
};

void block_view_open(struct block_view *view, uint64_t count);
void block_view_close(struct block_view *view);
/* The blocks in their order, after open; *place is the block's own. */
static inline void block_view_add(struct block_view *view, const void *block, uint32_t *place) {
    view->blocks[view->count++] = block;
    *place = view->count;
}

/* The block is about to change or to go. `place` is 1 + its place, or 0 if it has none. */
void block_touch_viewed(struct block_view *view, const void *block, uint32_t *place);
static inline void block_touch(struct block_view *view, const void *block, uint32_t *place) {
    if (UNLIKELY(view != NULL)) block_touch_viewed(view, block, place);
}
/* The same block stands at another address now. */
void block_moved(struct block_view *view, const void *block, uint32_t place);
