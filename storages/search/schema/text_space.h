/* text_space.h: memory for texts that stay in place until all of them are discarded.
 *
 * It keeps its largest block, so repeated uses soon allocate nothing. */
#pragma once

#include "base/buffer.h"

struct text_space { /* zeroed: empty */
    struct buffer block;
    struct buffer older_blocks; /* pointers */
};

/* Returns an empty buffer that has room for `size` bytes and must not grow beyond that. What it
 * holds is kept only if text_space_keep() is the next call. */
struct buffer text_space_borrow(struct text_space *space, size_t size);
struct bytes text_space_keep(struct text_space *space, struct buffer borrowed);
struct bytes text_space_copy(struct text_space *space, struct bytes text);

/* Both discard all texts. The first keeps the largest block, unless that is above 1 MiB. */
void text_space_reset(struct text_space *space);
void text_space_clear(struct text_space *space);
