/* defragment_step.c: see defragment_step.h. */
#include "base/allocation/defragment_step.h"

#include "base/allocation/allocator_page.h"
#include "base/allocation/memory_sized.h"
#include "base/memory.h"

enum {
    MOVED_SIZE_MAX = ALLOCATOR_PAGE / 2 * 7, /* Larger blocks have pages of their own. */
    VIEWED_SIZE_MIN = 14 << 10,              /* A view may point to blocks of this size or more. */
};

static bool may_move(struct defragment_step *step, size_t size) {
    if (size > MOVED_SIZE_MAX) return false;
    if (size < VIEWED_SIZE_MIN || !step->has_view) return true;
    step->has_postponed = true;
    return false;
}

static void *count(struct defragment_step *step, uintptr_t old_address, void *block) {
    if ((uintptr_t)block == old_address)
        step->blocks.misses++;
    else
        step->blocks.hits++;
    return block;
}

void *defragment_block(struct defragment_step *step, void *block) {
    if (block == NULL) return NULL;
    size_t size = memory_usable_size(block);
    return count(step, (uintptr_t)block,
                 may_move(step, size) ? memory_defragment(block, size) : block);
}

void *defragment_sized(struct defragment_step *step, void *block, size_t size) {
    return count(step, (uintptr_t)block,
                 may_move(step, size) ? memory_defragment_sized(block, size) : block);
}
