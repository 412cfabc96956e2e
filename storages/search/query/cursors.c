/* cursors.c: see cursors.h.
 *
 * The rows of a cursor are in a list of blocks, so a cursor shrinks as it is read, and can be freed
 * in portions. There are few cursors, so they are in a plain array. */
#include "storages/search/query/cursors.h"

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/schema/schema_set.h"

#ifdef HAMOK_TINY_LIMITS
enum { FIRST_BLOCK_SIZE = 64, BLOCK_SIZE_MAX = 128, FREED_AT_ONCE = 256 };
#else
enum { FIRST_BLOCK_SIZE = 1024, BLOCK_SIZE_MAX = 256 << 10, FREED_AT_ONCE = 2 << 20 };
#endif
enum { IDLE_BEGINS_AFTER_US = 1000 };

/* Each row is preceded by its size, as a uint64_t. */
struct block {
    struct block *next;
    size_t size, capacity;
    char data[];
};

/* What a read changes. */
struct progress {
    struct block *block; /* of the next row, or of the last one that was read */
    size_t offset;
    struct cursor_summary summary;
};

struct cursor {
    struct cursors *owner;
    const struct schema *schema; /* retained */
    struct block *first, *last;
    uint64_t bytes;
    struct progress progress, before_pin;
    bool is_pinned, is_new, is_deleted; /* the last two only while it is pinned */
    /* The node's time stands still during a slow query. So the idle time of a cursor that was just
     * used begins at a later look at the clock, from `deadline_us` on. */
    bool is_idle;
    uint64_t deadline_us;
};

struct cursors {
    const uint64_t *now_us;
    struct random random;
    bool is_in_attempt;
    uint32_t pinned_count;
    uint64_t bytes, pinned_bytes, garbage_bytes, limit_bytes;
    struct block *garbage;
    uint64_t next_review_us; /* no cursor has an earlier deadline */
    uintptr_t reviewed_storages;
    uint64_t reviewed_generation;
    uint32_t count;
    struct cursor *at[CURSORS_MAX];
};

/* --- memory ----------------------------------------------------------------------------------- */

static void free_garbage(struct cursors *cursors, uint64_t bytes) {
    for (uint64_t freed = 0; cursors->garbage != NULL && freed < bytes;) {
        struct block *block = cursors->garbage;
        cursors->garbage = block->next;
        cursors->garbage_bytes -= sizeof(*block) + block->capacity;
        freed += sizeof(*block) + block->capacity;
        memory_release(block);
    }
}

static void set_bytes(struct cursor *cursor, uint64_t bytes) {
    struct cursors *cursors = cursor->owner;
    cursors->bytes = cursors->bytes - cursor->bytes + bytes;
    if (cursor->is_pinned) cursors->pinned_bytes = cursors->pinned_bytes - cursor->bytes + bytes;
    cursor->bytes = bytes;
}

/* Turns the blocks before `end`, or with NULL all of them, into garbage. */
static void drop_blocks(struct cursor *cursor, const struct block *end) {
    struct cursors *cursors = cursor->owner;
    while (cursor->first != end) {
        struct block *block = cursor->first;
        cursor->first = block->next;
        block->next = cursors->garbage;
        cursors->garbage = block;
        cursors->garbage_bytes += sizeof(*block) + block->capacity;
        set_bytes(cursor, cursor->bytes - sizeof(*block) - block->capacity);
    }
}

/* The last cursor takes its position. */
static void remove_cursor(struct cursor *cursor) {
    struct cursors *cursors = cursor->owner;
    CHECK(!cursor->is_pinned);
    uint32_t position = 0;
    while (cursors->at[position] != cursor)
        position++;
    cursors->at[position] = cursors->at[--cursors->count];
    if (cursors->count == 0) cursors->next_review_us = UINT64_MAX;
    drop_blocks(cursor, NULL);
    set_bytes(cursor, 0);
    schema_release(cursor->schema);
    memory_release(cursor);
}

struct cursors *cursors_create(uint64_t seed, const uint64_t *now_us) {
    struct cursors *cursors = memory_allocate_zeroed(sizeof(*cursors));
    cursors->now_us = now_us;
    cursors->limit_bytes = cursors->next_review_us = UINT64_MAX;
    random_init(&cursors->random, seed);
    return cursors;
}

void cursors_destroy(struct cursors *cursors) {
    if (cursors == NULL) return;
    cursors_end_attempt(cursors, true);
    while (cursors->count > 0)
        remove_cursor(cursors->at[0]);
    free_garbage(cursors, UINT64_MAX);
    memory_release(cursors);
}

struct cursors *cursors_of(const struct storages *storages) {
    return storages->search_host == NULL ? NULL : storages->search_host->cursors;
}

/* --- one cursor ------------------------------------------------------------------------------- */

static struct cursor *pin(struct cursor *cursor) {
    if (cursor->is_pinned) return cursor;
    cursor->is_pinned = true;
    cursor->before_pin = cursor->progress;
    cursor->owner->pinned_count++;
    cursor->owner->pinned_bytes += cursor->bytes;
    return cursor;
}

static void set_deadline(struct cursor *cursor, bool is_idle) {
    struct cursors *cursors = cursor->owner;
    cursor->is_idle = is_idle;
    cursor->deadline_us =
        *cursors->now_us + (is_idle ? cursor->progress.summary.idle_max_us : IDLE_BEGINS_AFTER_US);
    if (cursor->deadline_us < cursors->next_review_us)
        cursors->next_review_us = cursor->deadline_us;
}

static void unpin(struct cursor *cursor, bool is_final) {
    cursor->is_pinned = false;
    cursor->owner->pinned_count--;
    cursor->owner->pinned_bytes -= cursor->bytes;
    if (is_final ? cursor->is_deleted : cursor->is_new) {
        remove_cursor(cursor);
        return;
    }
    if (!is_final) cursor->progress = cursor->before_pin;
    cursor->is_new = cursor->is_deleted = false;
    drop_blocks(cursor, cursor->progress.block);
    set_deadline(cursor, false);
}

static struct cursor *find(const struct cursors *cursors, uint64_t id) {
    for (uint32_t i = 0; i < cursors->count; i++)
        if (cursors->at[i]->progress.summary.id == id) return cursors->at[i];
    return NULL;
}

struct cursor *cursors_add(struct cursors *cursors, const struct schema *schema,
                           struct cursor_summary summary) {
    if (cursors == NULL || cursors->count == CURSORS_MAX ||
        cursors_count(cursors, schema) >= CURSORS_PER_INDEX_MAX)
        return NULL;
    do
        summary.id = 1 + random_next(&cursors->random) % INT32_MAX;
    while (find(cursors, summary.id) != NULL);
    summary.rows_left = 0;
    struct cursor *cursor = cursors->at[cursors->count++] = memory_allocate(sizeof(*cursor));
    *cursor = (struct cursor){.owner = cursors,
                              .schema = schema_retain(schema),
                              .progress = {.summary = summary},
                              .is_new = true};
    set_bytes(cursor, sizeof(*cursor));
    return pin(cursor);
}

/* The schema must be the cursor's, so the permission check for the named index also covers it. */
struct cursor *cursors_open(struct cursors *cursors, const struct schema *schema, uint64_t id) {
    struct cursor *cursor = cursors == NULL ? NULL : find(cursors, id);
    return cursor == NULL || cursor->is_deleted || cursor->schema != schema ? NULL : pin(cursor);
}

void cursor_close(struct cursor *cursor, bool deletes) {
    CHECK(cursor->is_pinned);
    cursor->is_deleted = deletes;
    if (!cursor->owner->is_in_attempt || (cursor->is_new && deletes)) unpin(cursor, true);
}

struct cursor_summary cursor_summary(const struct cursor *cursor) {
    return cursor->progress.summary;
}

void cursor_set_page_rows(struct cursor *cursor, uint64_t page_rows) {
    cursor->progress.summary.page_rows = page_rows;
}

/* It frees as much garbage as it allocates, so garbage cannot pile up within one iteration. */
static bool add_block(struct cursor *cursor, size_t needed, struct search_guard *guard,
                      uint64_t memory_max) {
    struct cursors *cursors = cursor->owner;
    size_t size = cursor->last == NULL ? FIRST_BLOCK_SIZE : 2 * cursor->last->capacity;
    if (size > BLOCK_SIZE_MAX) size = BLOCK_SIZE_MAX;
    if (size < sizeof(struct block) + needed) size = sizeof(struct block) + needed;
    size = memory_round_up(size);
    if (cursors->bytes + size > memory_max || cursors->bytes + size > cursors->limit_bytes ||
        !guard_reserve(guard, size))
        return false;
    free_garbage(cursors, size);
    struct block *block = memory_allocate(size);
    *block = (struct block){.capacity = size - sizeof(*block)};
    if (cursor->last == NULL)
        cursor->first = cursor->progress.block = block;
    else
        cursor->last->next = block;
    cursor->last = block;
    set_bytes(cursor, cursor->bytes + size);
    return true;
}

bool cursor_append(struct cursor *cursor, struct bytes row, struct search_guard *guard,
                   uint64_t memory_max) {
    CHECK(cursor->is_new);
    uint64_t size = row.size;
    size_t needed = sizeof(size) + row.size;
    bool fits = cursor->last != NULL && cursor->last->capacity - cursor->last->size >= needed;
    if (!fits && !add_block(cursor, needed, guard, memory_max)) return false;
    struct block *block = cursor->last;
    memcpy(block->data + block->size, &size, sizeof(size));
    memcpy(block->data + block->size + sizeof(size), row.data, row.size);
    block->size += needed;
    cursor->progress.summary.rows_left++;
    return true;
}

struct bytes cursor_take_row(struct cursor *cursor) {
    struct progress *progress = &cursor->progress;
    CHECK(progress->summary.rows_left > 0);
    if (progress->offset == progress->block->size) {
        progress->block = progress->block->next;
        progress->offset = 0;
    }
    const char *at = progress->block->data + progress->offset;
    struct bytes row = bytes_of(at + sizeof(uint64_t), load_u64(at));
    progress->offset += sizeof(uint64_t) + row.size;
    progress->summary.rows_left--;
    return row;
}

/* --- all cursors ------------------------------------------------------------------------------ */

void cursors_begin_attempt(struct cursors *cursors) {
    if (cursors == NULL) return;
    cursors_end_attempt(cursors, true);
    cursors->is_in_attempt = true;
}

void cursors_end_attempt(struct cursors *cursors, bool is_final) {
    if (cursors == NULL || !cursors->is_in_attempt) return;
    cursors->is_in_attempt = false;
    for (uint32_t i = cursors->count; cursors->pinned_count > 0 && i-- > 0;)
        if (cursors->at[i]->is_pinned) unpin(cursors->at[i], is_final);
}

void cursors_review(struct cursors *cursors, const struct storages *storages) {
    if (cursors == NULL || cursors->count == 0) return;
    bool has_changed = cursors->reviewed_storages != (uintptr_t)storages ||
                       cursors->reviewed_generation != schemas_generation(storages);
    if (!has_changed && *cursors->now_us < cursors->next_review_us) return;
    cursors->reviewed_storages = (uintptr_t)storages;
    cursors->reviewed_generation = schemas_generation(storages);
    cursors->next_review_us = UINT64_MAX;
    for (uint32_t i = cursors->count; i-- > 0;) {
        struct cursor *cursor = cursors->at[i];
        if (cursor->is_pinned) continue;
        bool is_due = *cursors->now_us >= cursor->deadline_us;
        if ((is_due && cursor->is_idle) ||
            (has_changed && schemas_find_index(storages, cursor->schema->name) != cursor->schema))
            remove_cursor(cursor);
        else if (is_due)
            set_deadline(cursor, true);
        else if (cursor->deadline_us < cursors->next_review_us)
            cursors->next_review_us = cursor->deadline_us;
    }
}

void cursors_follow(struct cursors *cursors, const struct schema *old,
                    const struct schema *schema) {
    for (uint32_t i = 0; cursors != NULL && i < cursors->count; i++) {
        if (cursors->at[i]->schema != old) continue;
        schema_release(old);
        cursors->at[i]->schema = schema_retain(schema);
    }
}

uint32_t cursors_count(const struct cursors *cursors, const struct schema *schema) {
    uint32_t count = 0;
    for (uint32_t i = 0; cursors != NULL && i < cursors->count; i++)
        count +=
            !cursors->at[i]->is_deleted && (schema == NULL || cursors->at[i]->schema == schema);
    return count;
}

void cursors_work(struct cursors *cursors, const struct storages *storages) {
    cursors_end_attempt(cursors, true);
    cursors_review(cursors, storages);
    free_garbage(cursors, FREED_AT_ONCE);
}

uint64_t cursors_deadline_us(const struct cursors *cursors) {
    return cursors->garbage != NULL ? 0 : cursors->next_review_us;
}

uint64_t cursors_allocated(const struct cursors *cursors) {
    return cursors->bytes + cursors->garbage_bytes;
}

uint64_t cursors_evictable(const struct cursors *cursors) {
    return cursors->bytes - cursors->pinned_bytes;
}

void cursors_set_limit(struct cursors *cursors, uint64_t bytes) {
    cursors->limit_bytes = bytes;
}

/* The caller is about to allocate, so the memory is freed at once, like that of a client. */
bool cursors_evict(struct cursors *cursors, uint64_t least_bytes) {
    struct cursor *largest = NULL;
    for (uint32_t i = 0; i < cursors->count; i++) {
        struct cursor *cursor = cursors->at[i];
        if (!cursor->is_pinned && (largest == NULL || cursor->bytes > largest->bytes))
            largest = cursor;
    }
    if (largest == NULL || (largest->bytes < least_bytes && cursors->bytes <= cursors->limit_bytes))
        return false;
    uint64_t bytes = largest->bytes;
    remove_cursor(largest);
    free_garbage(cursors, bytes);
    return true;
}
