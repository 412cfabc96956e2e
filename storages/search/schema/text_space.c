/* text_space.c: see text_space.h. */
#include "storages/search/schema/text_space.h"

#include "base/memory.h"

#ifdef HAMOK_TINY_LIMITS
enum { FIRST_BLOCK = 8, KEPT_BLOCK_MAX = 64 };
#else
enum { FIRST_BLOCK = 256, KEPT_BLOCK_MAX = 1 << 20 };
#endif

struct buffer text_space_borrow(struct text_space *space, size_t size) {
    struct buffer *block = &space->block;
    if (UNLIKELY(block->data == NULL || block->capacity - block->size < size)) {
        if (block->data != NULL) buffer_append(&space->older_blocks, &block->data, sizeof(char *));
        size_t capacity =
            block->capacity < KEPT_BLOCK_MAX / 2 ? 2 * block->capacity : KEPT_BLOCK_MAX;
        if (capacity < FIRST_BLOCK) capacity = FIRST_BLOCK;
        if (capacity < size) capacity = size;
        *block = (struct buffer){memory_allocate(capacity), 0, capacity};
    }
    return (struct buffer){block->data + block->size, 0, size};
}

struct bytes text_space_keep(struct text_space *space, struct buffer borrowed) {
    CHECK(borrowed.data == space->block.data + space->block.size);
    space->block.size += borrowed.size;
    return buffer_bytes(&borrowed);
}

struct bytes text_space_copy(struct text_space *space, struct bytes text) {
    struct buffer copy = text_space_borrow(space, text.size);
    buffer_append_bytes(&copy, text);
    return text_space_keep(space, copy);
}

void text_space_reset(struct text_space *space) {
    void **older = (void **)(void *)space->older_blocks.data;
    for (size_t i = 0; i < space->older_blocks.size / sizeof(*older); i++)
        memory_release(older[i]);
    space->older_blocks.size = space->block.size = 0;
    if (UNLIKELY(space->block.capacity > KEPT_BLOCK_MAX)) buffer_clear(&space->block);
}

void text_space_clear(struct text_space *space) {
    text_space_reset(space);
    buffer_clear(&space->block);
    buffer_clear(&space->older_blocks);
}
