/* block_view.c: see block_view.h. */
#include "storages/core/structures/block_view.h"

#include "base/memory.h"

void block_view_open(struct block_view *view, uint64_t count) {
    CHECK(count < UINT32_MAX);
    view->blocks = memory_allocate(count * sizeof(*view->blocks));
    view->count = view->next = 0;
}

void block_view_close(struct block_view *view) {
    memory_release(view->blocks);
    view->blocks = NULL;
}

void block_touch_viewed(struct block_view *view, const void *block, uint32_t *place) {
    if (*place == 0) return;
    uint32_t at = *place - 1;
    if (at >= view->next) {
        CHECK(view->blocks[at] == block);
        view->keep(view, at, block);
        view->blocks[at] = NULL;
    }
    *place = 0;
}

void block_moved(struct block_view *view, const void *block, uint32_t place) {
    if (view != NULL && place > view->next) view->blocks[place - 1] = block;
}
