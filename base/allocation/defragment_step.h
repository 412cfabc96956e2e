/* defragment_step.h: a short step of moving a value's blocks out of sparsely used memory.
 *
 * The value may change or be replaced between two steps. So a step's cursor holds no pointers, and
 * any cursor must be safe for any value. It counts down, so that a value that grows is finished. */
#pragma once

#include "base/bytes.h"

struct defragment_counts {
    uint64_t hits, misses; /* moved, and left in place */
};

struct defragment_step {
    uint64_t budget; /* the elements that may still be visited */
    /* The cursor. It is zeroed before a value's first step, and `left` is 0 after its last one. */
    uint64_t left;
    uint64_t state[3]; /* for a type that needs more */

    bool has_view;      /* a snapshot is reading the data */
    bool has_postponed; /* blocks had to stay because of that */
    struct defragment_counts blocks;
};

/* Both return the block's address, which may have changed. The first accepts NULL. */
void *defragment_block(struct defragment_step *step, void *block) MUST_USE;
void *defragment_sized(struct defragment_step *step, void *block, size_t size) MUST_USE;

/* Begins or continues a value that has `count` elements now. */
static inline void defragment_resume(struct defragment_step *step, uint64_t count) {
    if (step->left == 0 || step->left > count) step->left = count;
}

static inline void defragment_spend(struct defragment_step *step, uint64_t elements) {
    step->budget -= elements < step->budget ? elements : step->budget;
}

/* False if the step is over. Otherwise the caller visits the element at position `left`. */
static inline bool defragment_next(struct defragment_step *step) {
    if (step->left == 0 || step->budget == 0) return false;
    step->left--;
    step->budget--;
    return true;
}
