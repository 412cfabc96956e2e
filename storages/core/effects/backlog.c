/* backlog.c: see backlog.h. Every block but the last is full. */
#include "storages/core/effects/backlog.h"

#include "base/memory.h"

struct block {
    struct block *next;
    uint64_t offset; /* of its first byte */
    struct chunk *chunk;
};

struct backlog_cursor {
    struct backlog *backlog;
    struct backlog_cursor *next;
    struct block *block; /* NULL: overrun */
    uint64_t offset, lag_max;
};

struct backlog {
    struct block *first, *last; /* never NULL */
    struct backlog_cursor *cursors;
    uint64_t size;
    size_t blocks;
    bool has_ended;
};

static uint64_t block_end(const struct block *block) {
    return block->offset + block->chunk->used;
}

static struct block *block_create(uint64_t offset) {
    struct block *block = memory_allocate(sizeof(*block));
    *block = (struct block){.offset = offset, .chunk = chunk_create(CHUNK_CAPACITY)};
    return block;
}

static void block_destroy(struct block *block) {
    chunk_release(block->chunk);
    memory_release(block);
}

static bool is_pinned(const struct backlog *backlog, const struct block *block) {
    for (const struct backlog_cursor *at = backlog->cursors; at != NULL; at = at->next)
        if (at->block == block) return true;
    return false;
}

/* Unlinks the first block if nothing needs it any more; otherwise NULL. */
static struct block *take_surplus(struct backlog *backlog) {
    struct block *first = backlog->first;
    if (first == backlog->last) return NULL;
    if (backlog_end_offset(backlog) - block_end(first) < backlog->size) return NULL;
    if (is_pinned(backlog, first)) return NULL;
    backlog->first = first->next;
    backlog->blocks--;
    return first;
}

static void trim(struct backlog *backlog) {
    for (struct block *block; (block = take_surplus(backlog)) != NULL;)
        block_destroy(block);
    if (!backlog->has_ended || backlog->cursors != NULL) return;
    block_destroy(backlog->last);
    memory_release(backlog);
}

struct backlog *backlog_create(uint64_t offset, uint64_t size) {
    struct backlog *backlog = memory_allocate(sizeof(*backlog));
    struct block *block = block_create(offset);
    *backlog = (struct backlog){.first = block, .last = block, .size = size, .blocks = 1};
    return backlog;
}

void backlog_end(struct backlog *backlog) {
    if (backlog == NULL) return;
    backlog->has_ended = true;
    backlog_set_size(backlog, 0);
}

void backlog_set_size(struct backlog *backlog, uint64_t size) {
    backlog->size = size;
    trim(backlog);
}

static void drop_overrun_cursors(struct backlog *backlog) {
    for (struct backlog_cursor *at = backlog->cursors; at != NULL; at = at->next) {
        uint64_t lag = backlog_cursor_lag(at);
        if (at->lag_max != 0 && lag > at->lag_max && lag > backlog->size) at->block = NULL;
    }
}

/* The oldest block is reused if possible, because its pages are mapped already. */
static void add_block(struct backlog *backlog) {
    drop_overrun_cursors(backlog);
    uint64_t offset = backlog_end_offset(backlog);
    struct block *block = take_surplus(backlog);
    if (block != NULL && block->chunk->references == 1) {
        *block = (struct block){.offset = offset, .chunk = block->chunk};
        block->chunk->used = 0;
    } else {
        if (block != NULL) block_destroy(block);
        block = block_create(offset);
    }
    backlog->last->next = block;
    backlog->last = block;
    backlog->blocks++;
    for (struct block *surplus; (surplus = take_surplus(backlog)) != NULL;)
        block_destroy(surplus);
}

void backlog_append(struct backlog *backlog, struct bytes bytes) {
    CHECK(!backlog->has_ended);
    while (bytes.size > 0) {
        if (UNLIKELY(backlog->last->chunk->used == CHUNK_CAPACITY)) add_block(backlog);
        struct chunk *chunk = backlog->last->chunk;
        struct bytes piece = bytes_slice(bytes, 0, CHUNK_CAPACITY - chunk->used);
        memcpy(chunk->data + chunk->used, piece.data, piece.size);
        chunk->used += piece.size;
        bytes = bytes_slice(bytes, piece.size, SIZE_MAX);
    }
}

void backlog_truncate(struct backlog *backlog, uint64_t offset) {
    struct block *last = backlog->first;
    while (block_end(last) < offset && last->next != NULL)
        last = last->next;
    if (offset < last->offset) last->offset = offset; /* A cursor would have pinned its block. */
    if (offset < block_end(last)) last->chunk->used = offset - last->offset;
    while (last->next != NULL) {
        struct block *removed = last->next;
        last->next = removed->next;
        block_destroy(removed);
        backlog->blocks--;
    }
    backlog->last = last;
}

uint64_t backlog_first_offset(const struct backlog *backlog) {
    return backlog->first->offset;
}

uint64_t backlog_end_offset(const struct backlog *backlog) {
    return block_end(backlog->last);
}

bool backlog_reaches(const struct backlog *backlog, uint64_t offset) {
    return offset >= backlog_first_offset(backlog) && offset <= backlog_end_offset(backlog);
}

size_t backlog_memory(const struct backlog *backlog) {
    size_t each = sizeof(struct block) + memory_usable_size(backlog->last->chunk);
    return sizeof(*backlog) + backlog->blocks * each;
}

/* --- cursors ---------------------------------------------------------------------------------- */

static void find_block(struct backlog_cursor *cursor) {
    while (cursor->offset >= block_end(cursor->block) && cursor->block->next != NULL)
        cursor->block = cursor->block->next;
}

struct backlog_cursor *backlog_cursor_open(struct backlog *backlog, uint64_t offset,
                                           uint64_t lag_max) {
    CHECK(backlog_reaches(backlog, offset));
    struct backlog_cursor *cursor = memory_allocate(sizeof(*cursor));
    *cursor = (struct backlog_cursor){.backlog = backlog,
                                      .next = backlog->cursors,
                                      .block = backlog->first,
                                      .offset = offset,
                                      .lag_max = lag_max};
    backlog->cursors = cursor;
    find_block(cursor);
    return cursor;
}

void backlog_cursor_close(struct backlog_cursor *cursor) {
    if (cursor == NULL) return;
    struct backlog *backlog = cursor->backlog;
    struct backlog_cursor **link = &backlog->cursors;
    while (*link != cursor)
        link = &(*link)->next;
    *link = cursor->next;
    memory_release(cursor);
    trim(backlog);
}

void backlog_cursor_set_lag_max(struct backlog_cursor *cursor, uint64_t lag_max) {
    cursor->lag_max = lag_max;
}

void backlog_lower_lag_max(struct backlog *backlog, uint64_t lag_max) {
    CHECK(lag_max > 0);
    for (struct backlog_cursor *at = backlog->cursors; at != NULL; at = at->next)
        if (at->lag_max == 0 || at->lag_max > lag_max) at->lag_max = lag_max;
    drop_overrun_cursors(backlog);
    trim(backlog);
}

enum backlog_cursor_status backlog_cursor_status(const struct backlog_cursor *cursor) {
    if (cursor->block == NULL) return BACKLOG_CURSOR_OVERRUN;
    return cursor->backlog->has_ended ? BACKLOG_CURSOR_ENDED : BACKLOG_CURSOR_OPEN;
}

uint64_t backlog_cursor_offset(const struct backlog_cursor *cursor) {
    return cursor->offset;
}

uint64_t backlog_cursor_lag(const struct backlog_cursor *cursor) {
    return backlog_end_offset(cursor->backlog) - cursor->offset;
}

struct bytes backlog_cursor_peek(struct backlog_cursor *cursor, struct chunk **chunk) {
    if (chunk != NULL) *chunk = NULL;
    if (cursor->block == NULL) return (struct bytes){0};
    find_block(cursor);
    const struct block *block = cursor->block;
    if (chunk != NULL) *chunk = block->chunk;
    return bytes_of(block->chunk->data + (cursor->offset - block->offset),
                    block_end(block) - cursor->offset);
}

void backlog_cursor_advance(struct backlog_cursor *cursor, uint64_t size) {
    CHECK(size <= backlog_cursor_lag(cursor));
    cursor->offset += size;
    const struct block *before = cursor->block;
    if (before == NULL) return;
    find_block(cursor);
    if (cursor->block != before) trim(cursor->backlog);
}
