/* queue.c: a doubly linked chain of blocks, each a gap, packed items, a gap.
 *
 * stored_item.h has the form of an item. Because a block has room in front as well as behind,
 * pushing at the head writes a few bytes where a packed list would move all others. A block grows
 * up to the limit; then a fresh one begins beside it. A block whose items fill less than half of it
 * moves them instead of growing: that is what a FIFO does once per half a block of items.
 *
 * Most lists are short: one block, and one word that points to it. Links to neighbours come with
 * the second block, or with a size at which they no longer matter. */
#include "storages/queue/queue.h"

#include <stddef.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/core/structures/value_view.h"
#include "storages/queue/stored_item.h"

enum {
    ALLOCATION_MIN = 64, /* bytes of a trimmed block, with its header */
    BARE_MAX = 512,      /* bytes of the largest block without links */
    SECOND_ALLOCATION = 1024,
    FULL_ALLOCATION_FROM = 4, /* blocks: a queue with this many gets new ones at full size */
    LIMIT_KINDS = 5,          /* list-max-listpack-size -1 to -5 */
    LIMIT_BYTES_MIN = 4096,
    LIMIT_BYTES_MAX = LIMIT_BYTES_MIN << (LIMIT_KINDS - 1),
    LIMIT_BYTES_WITH_COUNT = 8192,
    /* An item takes at least two bytes, and half of its logical size. */
    COUNT_MASK = LIMIT_BYTES_MAX / 2 - 1,
    LOGICAL_MASK = LIMIT_BYTES_MAX * 2 - 1,
};

struct links {
    struct queue_block *previous, *next;
    uint32_t place; /* block_view.h: 0 if no view has it */
};

/* Offsets are bytes from the block's own beginning. */
struct queue_block {
    uint32_t count : 15;   /* items, at least one outside of queue.c */
    uint32_t logical : 17; /* see block_logical() */
    uint32_t start, end;   /* where the items are */
    uint32_t size : 31;    /* of all */
    uint32_t is_linked : 1;
    struct links links[]; /* if it is linked; then room for items */
};
enum {
    BARE_HEADER = sizeof(struct queue_block),
    LINKED_HEADER = BARE_HEADER + offsetof(struct links, place) + sizeof(uint32_t),
};
/* Where queue_recut() ends blocks depends on it, and so does the reply of DUMP. */
_Static_assert(LINKED_HEADER == 36, "blocks end where they always did");

/* What a queue of one block does not need. All its blocks have links. */
struct chain {
    struct queue_block *head, *tail;
    uint64_t size;
    uint64_t bytes; /* the logical sizes of all items */
    uint64_t blocks;
    struct block_view *view;      /* NULL: nobody reads what was */
    struct queue_block *bookmark; /* where queue_defragment() continues, or NULL */
};

/* The only block, which nobody has a view of, or 0; or a chain's address and 1. */
struct queue {
    uintptr_t word;
};

static bool is_chained(const struct queue *queue) {
    return queue->word & 1;
}

static struct chain *chain_of(const struct queue *queue) {
    return is_chained(queue) ? (struct chain *)(queue->word - 1) : NULL;
}

static struct queue_block *head_of(const struct queue *queue) {
    return is_chained(queue) ? chain_of(queue)->head : (struct queue_block *)queue->word;
}

static struct queue_block *tail_of(const struct queue *queue) {
    return is_chained(queue) ? chain_of(queue)->tail : (struct queue_block *)queue->word;
}

static uint64_t blocks_of(const struct queue *queue) {
    return is_chained(queue) ? chain_of(queue)->blocks : queue->word != 0;
}

static struct block_view *view_of(const struct queue *queue) {
    return is_chained(queue) ? chain_of(queue)->view : NULL;
}

struct limits {
    uint32_t bytes;  /* of a block's items */
    uint32_t count;  /* items in a block */
    uint32_t coming; /* bytes of items that the caller pushes behind this one */
};

static struct limits limits_of(int64_t limit) {
    if (limit < 0) {
        int64_t kind = limit < -LIMIT_KINDS ? LIMIT_KINDS : -limit;
        uint32_t allocation = (uint32_t)LIMIT_BYTES_MIN << (kind - 1);
        return (struct limits){.bytes = allocation - LINKED_HEADER, .count = UINT32_MAX};
    }
    uint32_t count = limit == 0 ? 1 : limit > UINT32_MAX ? UINT32_MAX : (uint32_t)limit;
    return (struct limits){.bytes = LIMIT_BYTES_WITH_COUNT - LINKED_HEADER, .count = count};
}

/* --- items in a block ---------------------------------------------------------------------- */

_Static_assert((int)STORED_HALVES_MAX < (int)QUEUE_SCRATCH_SIZE, "a number fits");

/* An item that is about to be stored, and the bytes that it will take. */
struct new_item {
    struct bytes text;
    uint32_t size;
};

static struct new_item new_item_of(struct bytes text) {
    CHECK(text.size <= QUEUE_ITEM_MAX);
    return (struct new_item){text, stored_size_for(text)};
}

static const char *item_at(const struct queue_block *block, uint32_t offset) {
    return (const char *)block + offset;
}

static uint32_t logical_at(const struct queue_block *block, uint32_t offset) {
    return stored_logical_size(stored_text_size(item_at(block, offset)));
}

static uint32_t offset_behind(const struct queue_block *block, uint32_t offset) {
    return offset + stored_size_at(item_at(block, offset));
}

/* The item that ends here begins there. */
static uint32_t offset_before(const struct queue_block *block, uint32_t end) {
    return end - stored_size_before(item_at(block, end));
}

/* --- blocks -------------------------------------------------------------------------------- */

static uint32_t block_used(const struct queue_block *block) {
    return block->end - block->start;
}

/* The logical sizes of its items. The field is too narrow only for a single large item, whose
 * logical size is its stored one. */
static uint32_t block_logical(const struct queue_block *block) {
    return block_used(block) > LOGICAL_MASK ? block_used(block) : block->logical;
}

/* A number of items and their logical sizes; negative for items that leave. */
struct tally {
    int64_t count, logical;
};

static struct tally tally_of(const struct queue_block *block) {
    return (struct tally){block->count, block_logical(block)};
}

static struct tally negated(struct tally tally) {
    return (struct tally){-tally.count, -tally.logical};
}

static struct tally tally_from(const struct queue_block *block, uint32_t offset) {
    struct tally tally = {0};
    for (; offset < block->end; offset = offset_behind(block, offset))
        tally = (struct tally){tally.count + 1, tally.logical + logical_at(block, offset)};
    return tally;
}

static void count_in_block(struct queue_block *block, struct tally change) {
    block->count = (uint64_t)(block->count + change.count) & COUNT_MASK;
    block->logical = (uint64_t)(block->logical + change.logical) & LOGICAL_MASK;
}

static void count_in_chain(struct queue *queue, struct tally change) {
    if (!is_chained(queue)) return;
    chain_of(queue)->size += (uint64_t)change.count;
    chain_of(queue)->bytes += (uint64_t)change.logical;
}

static void count_change(struct queue *queue, struct queue_block *block, struct tally change) {
    count_in_block(block, change);
    count_in_chain(queue, change);
}

static uint32_t header_of(const struct queue_block *block) {
    return block->is_linked ? LINKED_HEADER : BARE_HEADER;
}

/* Bytes for items. */
static uint32_t block_capacity(const struct queue_block *block) {
    return block->size - header_of(block);
}

static struct queue_block *previous_of(const struct queue_block *block) {
    return block->is_linked ? block->links->previous : NULL;
}

static struct queue_block *next_of(const struct queue_block *block) {
    return block->is_linked ? block->links->next : NULL;
}

/* Of a new block of this size. */
static uint32_t header_for(const struct queue *queue, uint32_t allocation) {
    return !is_chained(queue) && allocation <= BARE_MAX ? BARE_HEADER : LINKED_HEADER;
}

/* A block for this queue; its room is at the tail. */
static struct queue_block *block_create(const struct queue *queue, uint32_t allocation) {
    uint32_t header = header_for(queue, allocation);
    struct queue_block *block = memory_allocate(memory_for_element(allocation));
    memset(block, 0, header);
    block->start = block->end = header;
    block->size = allocation & INT32_MAX; /* QUEUE_ITEM_MAX is less */
    block->is_linked = header == LINKED_HEADER;
    return block;
}

/* The least size of a block with so many bytes of items. */
static uint32_t exact_allocation(const struct queue *queue, uint32_t items) {
    return items + header_for(queue, items + BARE_HEADER);
}

/* What the allocator has for them, but exact for an item that is alone in its block because of its
 * size. */
static uint32_t allocation_for(const struct queue *queue, uint32_t items, struct limits limits) {
    uint32_t needed = exact_allocation(queue, items);
    if (items > limits.bytes) return needed;
    return (uint32_t)memory_round_up(needed);
}

/* Makes the neighbours, or the queue's ends, point to the block. */
static void block_attach(struct queue *queue, struct queue_block *block) {
    struct chain *chain = chain_of(queue);
    if (chain == NULL) {
        queue->word = (uintptr_t)block;
        return;
    }
    struct queue_block *previous = previous_of(block), *next = next_of(block);
    *(previous == NULL ? &chain->head : &previous->links->next) = block;
    *(next == NULL ? &chain->tail : &next->links->previous) = block;
}

/* Another allocation for the same items, with so much room in front of them. */
static struct queue_block *block_reallocate(struct queue *queue, struct queue_block *block,
                                            uint32_t allocation, uint32_t room) {
    struct queue_block *other = block_create(queue, allocation);
    uint32_t used = block_used(block);
    count_in_block(other, tally_of(block));
    other->start += room;
    other->end = other->start + used;
    memcpy((char *)other + other->start, (char *)block + block->start, used);
    if (is_chained(queue) && block->is_linked) {
        memcpy(other->links, block->links, LINKED_HEADER - BARE_HEADER);
        block_moved(view_of(queue), other, other->links->place);
        if (chain_of(queue)->bookmark == block) chain_of(queue)->bookmark = other;
    }
    block_attach(queue, other);
    memory_release(block);
    return other;
}

/* --- the chain ----------------------------------------------------------------------------- */

/* The only block may move. */
static struct chain *make_chain(struct queue *queue) {
    if (is_chained(queue)) return chain_of(queue);
    struct queue_block *block = head_of(queue);
    struct chain *chain = memory_allocate(sizeof(*chain));
    *chain = (struct chain){block, block, queue_size(queue), queue_bytes(queue), blocks_of(queue),
                            NULL,  NULL};
    queue->word = (uintptr_t)chain | 1;
    if (block != NULL && !block->is_linked)
        block_reallocate(queue, block, exact_allocation(queue, block_used(block)), 0);
    return chain;
}

static void drop_chain(struct queue *queue) {
    struct chain *chain = chain_of(queue);
    if (chain == NULL || chain->blocks > 1 || chain->view != NULL) return;
    queue->word = (uintptr_t)chain->head;
    memory_release(chain);
}

/* Puts a block of a chain, or a first one, behind another, or in front of all (NULL). */
static void block_link(struct queue *queue, struct queue_block *block,
                       struct queue_block *previous) {
    struct chain *chain = chain_of(queue);
    if (chain != NULL) {
        block->links->previous = previous;
        block->links->next = previous == NULL ? chain->head : previous->links->next;
        chain->blocks += 1;
    }
    block_attach(queue, block);
}

/* Before its items change. */
static void touch(const struct queue *queue, struct queue_block *block) {
    struct block_view *view = view_of(queue);
    if (UNLIKELY(view != NULL)) block_touch_viewed(view, block, &block->links->place);
}

static void block_release(struct queue *queue, struct queue_block *block) {
    struct chain *chain = chain_of(queue);
    touch(queue, block);
    if (chain == NULL) {
        queue->word = 0;
    } else {
        struct queue_block *previous = previous_of(block), *next = next_of(block);
        *(previous == NULL ? &chain->head : &previous->links->next) = next;
        *(next == NULL ? &chain->tail : &next->links->previous) = previous;
        if (chain->bookmark == block) chain->bookmark = previous;
        chain->blocks -= 1;
        count_in_chain(queue, negated(tally_of(block)));
        drop_chain(queue);
    }
    block_release_viewed(view_of(queue), block);
}

/* Moves the items to where there is so much room in front of them. */
static void block_shift(struct queue_block *block, uint32_t room) {
    uint32_t used = block_used(block), start = header_of(block) + room;
    memmove((char *)block + start, (char *)block + block->start, used);
    block->start = start;
    block->end = start + used;
}

/* Gives back memory when items fill less than an eighth of it. */
static struct queue_block *block_trim(struct queue *queue, struct queue_block *block) {
    uint32_t needed = block_used(block) + LINKED_HEADER;
    if (block->size <= 4 * ALLOCATION_MIN || needed > block->size / 8) return block;
    uint32_t wanted = ALLOCATION_MIN;
    while (wanted < 2 * needed)
        wanted *= 2;
    return block_reallocate(queue, block, wanted, (wanted - needed) / 2);
}

/* --- adding -------------------------------------------------------------------------------- */

static bool block_accepts(const struct queue_block *block, uint32_t size, struct limits limits) {
    return block->count < limits.count && (uint64_t)block_used(block) + size <= limits.bytes;
}

static uint32_t block_room(const struct queue_block *block, enum queue_end end) {
    return end == QUEUE_HEAD ? block->start - header_of(block) : block->size - block->end;
}

/* Another allocation, as far as the limit allows; what is won becomes room at this end. A block
 * that only grows gets an eighth more, or what is known to come: many lists are filled once and
 * then stay. One with room at its other end, where items have gone, gets twice the size: soon it
 * can move its items instead. */
static struct queue_block *block_grow(struct queue *queue, struct queue_block *block,
                                      enum queue_end end, uint32_t size, struct limits limits) {
    uint32_t used = block_used(block);
    uint32_t other = block_room(block, end == QUEUE_HEAD ? QUEUE_TAIL : QUEUE_HEAD);
    uint32_t capacity = block_capacity(block);
    uint32_t more = limits.coming > capacity / 8 ? limits.coming : capacity / 8;
    uint32_t wanted = used + size + more;
    if (other > 0 && wanted < 2 * capacity) wanted = 2 * capacity;
    if (wanted > limits.bytes) wanted = limits.bytes;
    uint32_t allocation = allocation_for(queue, wanted, limits);
    uint32_t free = allocation - header_for(queue, allocation) - used;
    if (other > free - size) other = free - size;
    return block_reallocate(queue, block, allocation, end == QUEUE_HEAD ? free - other : other);
}

/* The block, perhaps at another address, with room for `size` bytes at this end; NULL if a fresh
 * block is better. */
static struct queue_block *block_make_room(struct queue *queue, struct queue_block *block,
                                           enum queue_end end, uint32_t size,
                                           struct limits limits) {
    if (block == NULL || !block_accepts(block, size, limits)) return NULL;
    if (block_room(block, end) >= size) return block;

    uint32_t used = block_used(block);
    if (used + size <= block_capacity(block) / 2) {
        /* Most of the free room goes to this end, some to the other: a queue that is pushed at both
         * ends in turn must not move its items each time. */
        uint32_t free = block_capacity(block) - used - size;
        block_shift(block, end == QUEUE_HEAD ? size + free - free / 4 : free / 4);
        return block;
    }
    if (block_capacity(block) < limits.bytes) return block_grow(queue, block, end, size, limits);
    return NULL;
}

/* Writes the item into the place that has been made for it. */
static void block_put(struct queue *queue, struct queue_block *block, uint32_t offset,
                      struct new_item item) {
    stored_write((char *)block + offset, item.text, item.size);
    count_change(queue, block, (struct tally){1, stored_logical_size(item.text.size)});
}

/* An empty block for an item of this size behind this block, or in front of all (NULL); its room is
 * at one end. */
static struct queue_block *block_begin(struct queue *queue, struct queue_block *previous,
                                       enum queue_end end, uint32_t size, struct limits limits) {
    uint32_t wanted = size + limits.coming;
    if (head_of(queue) != NULL) {
        make_chain(queue);
        if (previous != NULL && blocks_of(queue) == 1) previous = head_of(queue);
        if (limits.count == UINT32_MAX)
            wanted = blocks_of(queue) < FULL_ALLOCATION_FROM ? SECOND_ALLOCATION - LINKED_HEADER
                                                             : limits.bytes;
    }
    if (wanted < size) wanted = size;
    struct queue_block *block = block_create(queue, allocation_for(queue, wanted, limits));
    if (end == QUEUE_HEAD) block->start = block->end = block->size;
    block_link(queue, block, previous);
    return block;
}

/* Puts the item between two neighbouring blocks, or beside one that is at an end. */
static void add_between(struct queue *queue, struct queue_block *left, struct queue_block *right,
                        struct new_item item, struct limits limits) {
    uint32_t size = item.size;
    struct queue_block *block = block_make_room(queue, left, QUEUE_TAIL, size, limits);
    enum queue_end end = QUEUE_TAIL;
    if (block == NULL) {
        end = QUEUE_HEAD;
        block = block_make_room(queue, right, QUEUE_HEAD, size, limits);
    }
    if (block == NULL) {
        end = left == NULL && right != NULL ? QUEUE_HEAD : QUEUE_TAIL;
        block = block_begin(queue, left, end, size, limits);
    }
    touch(queue, block);
    if (end == QUEUE_HEAD)
        block->start -= size;
    else
        block->end += size;
    block_put(queue, block, end == QUEUE_HEAD ? block->start : block->end - size, item);
}

/* Puts the item into a block that accepts it, at an offset between two of its items. */
static void add_inside(struct queue *queue, struct queue_block *block, uint32_t offset,
                       struct new_item item, struct limits limits) {
    uint32_t size = item.size, before = offset - block->start;
    touch(queue, block);
    if (block_room(block, QUEUE_TAIL) < size) {
        if (block_capacity(block) - block_used(block) >= size)
            block_shift(block, 0);
        else
            block = block_grow(queue, block, QUEUE_TAIL, size, limits);
    }
    char *at = (char *)block + block->start + before;
    memmove(at + size, at, block_used(block) - before);
    block->end += size;
    block_put(queue, block, block->start + before, item);
}

/* Moves what stands behind so many bytes of items into a fresh block behind this one, which may
 * move itself. */
static struct queue_block *block_split(struct queue *queue, struct queue_block *block,
                                       uint32_t before, struct limits limits) {
    make_chain(queue); /* while the sizes are right */
    if (blocks_of(queue) == 1) block = head_of(queue);
    touch(queue, block);
    uint32_t offset = block->start + before, moved = block->end - offset;
    struct queue_block *right = block_create(queue, allocation_for(queue, moved, limits));
    memcpy((char *)right + right->start, (char *)block + offset, moved);
    right->end += moved;
    count_in_block(right, tally_from(block, offset));
    block->end = offset;
    count_in_block(block, negated(tally_of(right)));
    block_link(queue, right, block);
    return block;
}

/* Puts the item at this offset of a block that is not empty. */
static void add_at(struct queue *queue, struct queue_block *block, uint32_t offset,
                   struct new_item item, struct limits limits) {
    if (offset == block->start) {
        add_between(queue, previous_of(block), block, item, limits);
    } else if (offset == block->end) {
        add_between(queue, block, next_of(block), item, limits);
    } else if (block_accepts(block, item.size, limits)) {
        add_inside(queue, block, offset, item, limits);
    } else {
        block = block_split(queue, block, offset - block->start, limits);
        add_between(queue, block, next_of(block), item, limits);
    }
}

/* --- life ---------------------------------------------------------------------------------- */

struct queue *queue_create(void) {
    return memory_allocate_zeroed(sizeof(struct queue));
}

/* Appends a block for so many bytes of items, which the caller writes and counts. */
static struct queue_block *append_block(struct queue *queue, uint32_t used) {
    if (head_of(queue) != NULL) make_chain(queue);
    struct queue_block *block = block_create(queue, exact_allocation(queue, used));
    block_link(queue, block, tail_of(queue));
    return block;
}

static void append_stored(struct queue_block *block, const char *items, uint32_t size) {
    memcpy((char *)block + block->end, items, size);
    block->end += size;
}

struct queue *queue_copy(const struct queue *queue) {
    struct queue *copy = queue_create();
    for (const struct queue_block *block = head_of(queue); block != NULL; block = next_of(block)) {
        struct queue_block *other = append_block(copy, block_used(block));
        append_stored(other, item_at(block, block->start), block_used(block));
        count_change(copy, other, tally_of(block));
    }
    return copy;
}

/* The items from the cursor on whose logical sizes fill one block. */
static struct tally tally_to_limit(struct queue_cursor at, struct limits limits, uint32_t *used) {
    struct tally tally = {0};
    for (*used = 0; at.block != NULL; queue_cursor_step(&at, QUEUE_TAIL)) {
        struct tally more = {tally.count + 1, tally.logical + logical_at(at.block, at.offset)};
        if (tally.count > 0 && (more.count > limits.count || more.logical > limits.bytes)) break;
        tally = more;
        *used += stored_size_at(item_at(at.block, at.offset));
    }
    return tally;
}

struct queue *queue_recut(const struct queue *queue, int64_t limit) {
    struct queue *copy = queue_create();
    for (struct queue_cursor at = queue_seek(queue, 0); at.block != NULL;) {
        uint32_t used;
        struct tally tally = tally_to_limit(at, limits_of(limit), &used);
        struct queue_block *block = append_block(copy, used);
        for (; block_used(block) < used; queue_cursor_step(&at, QUEUE_TAIL)) {
            const char *item = item_at(at.block, at.offset);
            append_stored(block, item, stored_size_at(item));
        }
        count_change(copy, block, tally);
    }
    return copy;
}

void queue_destroy(struct queue *queue) {
    uint64_t budget = UINT64_MAX;
    if (queue != NULL) queue_destroy_some(queue, &budget);
}

bool queue_destroy_some(struct queue *queue, uint64_t *budget) {
    for (struct queue_block *head; (head = head_of(queue)) != NULL; *budget -= 1) {
        if (*budget == 0) return false;
        block_release(queue, head);
    }
    memory_release(chain_of(queue));
    memory_release(queue);
    return true;
}

uint64_t queue_size(const struct queue *queue) {
    if (is_chained(queue)) return chain_of(queue)->size;
    return queue->word == 0 ? 0 : head_of(queue)->count;
}

uint64_t queue_bytes(const struct queue *queue) {
    if (is_chained(queue)) return chain_of(queue)->bytes;
    return queue->word == 0 ? 0 : block_logical(head_of(queue));
}

uint64_t queue_blocks(const struct queue *queue) {
    return blocks_of(queue);
}

/* --- both ends ----------------------------------------------------------------------------- */

void queue_prefetch(const struct queue *queue, unsigned stage) {
    const struct chain *chain = chain_of(queue);
    if (stage == 1) {
        prefetch_line(chain != NULL ? (const void *)chain : head_of(queue));
    } else if (chain != NULL) {
        prefetch_line(chain->head);
        prefetch_line(chain->tail);
    } else if (queue->word != 0) {
        const struct queue_block *block = head_of(queue);
        prefetch_line((const char *)block + block->start);
        prefetch_line((const char *)block + block->end);
    }
}

static void push(struct queue *queue, enum queue_end end, struct new_item item,
                 struct limits limits) {
    if (end == QUEUE_HEAD)
        add_between(queue, NULL, head_of(queue), item, limits);
    else
        add_between(queue, tail_of(queue), NULL, item, limits);
}

void queue_push(struct queue *queue, enum queue_end end, struct bytes item, int64_t limit) {
    push(queue, end, new_item_of(item), limits_of(limit));
}

void queue_adopt(struct queue *queue, char *allocation, size_t size) {
    CHECK(size <= QUEUE_ITEM_MAX && size > LIMIT_BYTES_MAX);
    uint32_t used = stored_logical_size(size), all = LINKED_HEADER + used;
    struct queue_block *block = memory_resize(allocation, memory_for_element(all));
    char *at = (char *)block + LINKED_HEADER;
    stored_write(at, bytes_of(block, size), used);
    *block = (struct queue_block){0, 0, LINKED_HEADER, all, all & INT32_MAX, true};
    memset(block->links, 0, LINKED_HEADER - BARE_HEADER);
    if (head_of(queue) != NULL) make_chain(queue);
    block_link(queue, block, tail_of(queue));
    count_change(queue, block, (struct tally){1, used});
}

void queue_shrink_last(struct queue *queue, bool is_before_last) {
    struct queue_block *block = tail_of(queue);
    if (block != NULL && is_before_last) block = previous_of(block);
    if (block == NULL) return;
    uint32_t needed = exact_allocation(queue, block_used(block));
    if (memory_round_up(needed) < block->size) (void)block_reallocate(queue, block, needed, 0);
}

void queue_push_all(struct queue *queue, enum queue_end end, const struct bytes *items,
                    uint32_t count, int64_t limit) {
    struct limits limits = limits_of(limit);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += new_item_of(items[i]).size;
    const struct queue_block *near = end == QUEUE_HEAD ? head_of(queue) : tail_of(queue);
    uint64_t all = (uint64_t)count + (near == NULL ? 0 : near->count);
    bool is_one_block = bytes <= limits.bytes && all <= limits.count;
    if (is_one_block) limits.coming = (uint32_t)bytes;
    for (uint32_t i = 0; i < count; i++) {
        struct new_item item = new_item_of(items[i]);
        if (is_one_block) limits.coming -= item.size;
        push(queue, end, item, limits);
    }
}

bool queue_peek(const struct queue *queue, enum queue_end end, struct bytes *item,
                char scratch[QUEUE_SCRATCH_SIZE]) {
    if (queue_size(queue) == 0) return false;
    const struct queue_block *block = end == QUEUE_HEAD ? head_of(queue) : tail_of(queue);
    uint32_t offset = end == QUEUE_HEAD ? block->start : offset_before(block, block->end);
    *item = stored_read(item_at(block, offset), scratch);
    return true;
}

void queue_drop(struct queue *queue, enum queue_end end, uint64_t count) {
    uint64_t size = queue_size(queue);
    if (count > size) count = size;
    while (count > 0) {
        struct queue_block *block = end == QUEUE_HEAD ? head_of(queue) : tail_of(queue);
        if (block->count <= count) {
            count -= block->count;
            block_release(queue, block);
            continue;
        }
        touch(queue, block);
        struct tally dropped = {(int64_t)count, 0};
        for (; count > 0; count--) {
            if (end == QUEUE_TAIL) block->end = offset_before(block, block->end);
            dropped.logical += logical_at(block, end == QUEUE_HEAD ? block->start : block->end);
            if (end == QUEUE_HEAD) block->start = offset_behind(block, block->start);
        }
        count_change(queue, block, negated(dropped));
        if (blocks_of(queue) == 1) block_trim(queue, block);
    }
}

/* --- the middle ---------------------------------------------------------------------------- */

static struct queue_cursor cursor_at_end(struct queue_block *block, enum queue_end end) {
    if (block == NULL) return (struct queue_cursor){NULL, 0};
    return (struct queue_cursor){block, end == QUEUE_HEAD ? block->start
                                                          : offset_before(block, block->end)};
}

struct queue_cursor queue_seek(const struct queue *queue, uint64_t index) {
    uint64_t size = queue_size(queue);
    if (index >= size) return (struct queue_cursor){NULL, 0};

    struct queue_block *block;
    if (index < size / 2) {
        for (block = head_of(queue); index >= block->count; block = next_of(block))
            index -= block->count;
    } else {
        uint64_t behind = size - index; /* items from this one to the tail */
        for (block = tail_of(queue); behind > block->count; block = previous_of(block))
            behind -= block->count;
        index = block->count - behind;
    }
    uint32_t offset;
    if (index < block->count / 2) {
        offset = block->start;
        for (; index > 0; index--)
            offset = offset_behind(block, offset);
    } else {
        offset = block->end;
        for (; index < block->count; index++)
            offset = offset_before(block, offset);
    }
    return (struct queue_cursor){block, offset};
}

static const char *item_under(const struct queue_cursor *cursor) {
    CHECK(cursor->block != NULL);
    return item_at(cursor->block, cursor->offset);
}

struct bytes queue_cursor_item(const struct queue_cursor *cursor, char *scratch) {
    return stored_read(item_under(cursor), scratch);
}

size_t queue_cursor_size(const struct queue_cursor *cursor) {
    return stored_text_size(item_under(cursor));
}

size_t queue_cursor_scratch_size(const struct queue_cursor *cursor) {
    return stored_is_number(item_under(cursor)) ? queue_cursor_size(cursor) + 1 : 0;
}

bool queue_cursor_equals(const struct queue_cursor *cursor, struct bytes item) {
    return queue_cursor_size(cursor) == item.size && stored_has_text(item_under(cursor), item);
}

void queue_cursor_step(struct queue_cursor *cursor, enum queue_end towards) {
    struct queue_block *block = cursor->block;
    CHECK(block != NULL);
    if (towards == QUEUE_TAIL) {
        cursor->offset = offset_behind(block, cursor->offset);
        if (cursor->offset == block->end) *cursor = cursor_at_end(next_of(block), QUEUE_HEAD);
    } else if (cursor->offset == block->start) {
        *cursor = cursor_at_end(previous_of(block), QUEUE_TAIL);
    } else {
        cursor->offset = offset_before(block, cursor->offset);
    }
}

void queue_insert(struct queue *queue, struct queue_cursor at, enum queue_end side,
                  struct bytes item, int64_t limit) {
    CHECK(at.block != NULL);
    uint32_t offset = side == QUEUE_HEAD ? at.offset : offset_behind(at.block, at.offset);
    add_at(queue, at.block, offset, new_item_of(item), limits_of(limit));
}

/* Cuts the item out of its block, which may become empty. */
static void block_cut(struct queue *queue, struct queue_block *block, uint32_t offset) {
    touch(queue, block);
    uint32_t behind = offset_behind(block, offset);
    count_change(queue, block, negated((struct tally){1, logical_at(block, offset)}));
    if (offset == block->start) {
        block->start = behind;
    } else {
        memmove((char *)block + offset, (char *)block + behind, block->end - behind);
        block->end -= behind - offset;
    }
}

void queue_replace(struct queue *queue, struct queue_cursor at, struct bytes text, int64_t limit) {
    CHECK(at.block != NULL);
    struct new_item item = new_item_of(text);
    struct queue_block *block = at.block;
    touch(queue, block);
    if (stored_size_at(item_under(&at)) == item.size && view_of(queue) == NULL) {
        count_change(queue, block, negated((struct tally){1, logical_at(block, at.offset)}));
        block_put(queue, block, at.offset, item);
        return;
    }
    uint32_t before = at.offset - block->start;
    block_cut(queue, block, at.offset);
    if (block->count > 0) {
        add_at(queue, block, block->start + before, item, limits_of(limit));
        return;
    }
    struct queue_block *previous = previous_of(block), *next = next_of(block);
    block_release(queue, block);
    add_between(queue, previous, next, item, limits_of(limit));
}

void queue_remove(struct queue *queue, struct queue_cursor *cursor, enum queue_end towards) {
    struct queue_block *block = cursor->block;
    CHECK(block != NULL);
    struct queue_block *neighbour = towards == QUEUE_HEAD ? previous_of(block) : next_of(block);
    enum queue_end far_end = towards == QUEUE_HEAD ? QUEUE_TAIL : QUEUE_HEAD;
    bool was_first = cursor->offset == block->start;
    bool was_last = offset_behind(block, cursor->offset) == block->end;
    uint32_t before = cursor->offset - block->start;

    block_cut(queue, block, cursor->offset);
    if (block->count == 0) {
        block_release(queue, block);
        *cursor = cursor_at_end(neighbour, far_end);
        return;
    }
    block = block_trim(queue, block);
    if (towards == QUEUE_HEAD ? was_first : was_last) {
        *cursor = cursor_at_end(neighbour, far_end);
        return;
    }
    cursor->block = block;
    cursor->offset = block->start + before;
    if (towards == QUEUE_HEAD) cursor->offset = offset_before(block, cursor->offset);
}

/* --- digests and the like ------------------------------------------------------------------ */

const struct queue_block *queue_next_block(const struct queue *queue,
                                           const struct queue_block *block) {
    return block == NULL ? head_of(queue) : next_of(block);
}

void queue_view(struct queue *queue, struct block_view *view) {
    struct block_view *old = view_of(queue);
    CHECK((view == NULL) != (old == NULL));
    make_chain(queue)->view = view;
    if (view == NULL) {
        for (uint32_t i = old->next; i < old->count; i++) {
            struct queue_block *block = (struct queue_block *)(uintptr_t)old->blocks[i];
            if (block != NULL) block->links->place = 0;
        }
        block_view_close(old);
        drop_chain(queue);
        return;
    }
    block_view_open(view, blocks_of(queue));
    for (struct queue_block *block = head_of(queue); block != NULL; block = next_of(block))
        block_view_add(view, block, &block->links->place);
}

struct block_view *queue_viewed(const struct queue *queue) {
    return view_of(queue);
}

struct bytes queue_block_items(const struct queue_block *block) {
    return bytes_of((const char *)block + block->start, block_used(block));
}

struct bytes queue_take_item(struct bytes *items, char scratch[QUEUE_SCRATCH_SIZE]) {
    struct bytes item = stored_read(items->data, scratch);
    *items = bytes_slice(*items, stored_size_at(items->data), items->size);
    return item;
}

uint64_t queue_digest(const struct queue *queue) {
    uint64_t digest = hash_chain(0, queue_size(queue));
    for (const struct queue_block *block = head_of(queue); block != NULL; block = next_of(block)) {
        char scratch[QUEUE_SCRATCH_SIZE];
        for (struct bytes items = queue_block_items(block); items.size > 0;)
            digest = hash_chain(digest, hash_bytes(queue_take_item(&items, scratch), 0));
    }
    return digest;
}

size_t queue_memory(const struct queue *queue) {
    size_t size = memory_usable_size(queue);
    if (is_chained(queue)) size += memory_usable_size(chain_of(queue));
    for (const struct queue_block *block = head_of(queue); block != NULL; block = next_of(block))
        size += memory_usable_size(block);
    return size;
}

void queue_check(const struct queue *queue) {
    const struct queue_block *previous = NULL;
    uint64_t size = 0, bytes = 0, blocks = 0;
    for (const struct queue_block *block = head_of(queue); block != NULL; block = next_of(block)) {
        CHECK(previous_of(block) == previous);
        CHECK(block->is_linked || !is_chained(queue));
        CHECK(block->count > 0);
        CHECK(block->start >= header_of(block));
        CHECK(block->start <= block->end && block->end <= block->size);
        struct tally tally = tally_from(block, block->start);
        CHECK(tally.count == block->count && tally.logical == block_logical(block));
        uint32_t offset = block->end, count = 0;
        for (; offset > block->start; offset = offset_before(block, offset))
            count += 1;
        CHECK(offset == block->start && count == block->count);
        size += block->count;
        bytes += block_logical(block);
        blocks += 1;
        previous = block;
    }
    CHECK(tail_of(queue) == previous);
    CHECK(queue_bytes(queue) == bytes);
    CHECK(queue_size(queue) == size && blocks_of(queue) == blocks);
    CHECK(!is_chained(queue) || blocks > 1 || view_of(queue) != NULL);
}

/* Finding a block by its number would take too long, so the cursor only limits their count. */
void *queue_defragment(void *value, struct defragment_step *step) {
    struct queue *queue = value;
    if (!is_chained(queue)) {
        queue->word = (uintptr_t)defragment_block(step, head_of(queue));
        step->left = 0;
        return defragment_block(step, queue);
    }
    struct chain *chain = defragment_block(step, chain_of(queue));
    queue->word = (uintptr_t)chain | 1;
    if (step->left == 0) chain->bookmark = chain->tail;
    for (defragment_resume(step, chain->blocks);
         chain->bookmark != NULL && defragment_next(step);) {
        struct queue_block *block = defragment_block(step, chain->bookmark);
        block_attach(queue, block);
        block_moved(chain->view, block, block->links->place);
        chain->bookmark = previous_of(block);
    }
    if (chain->bookmark == NULL) step->left = 0;
    return chain->view == NULL ? defragment_block(step, queue) : queue;
}
