/* rdb_reorder.c: a heap of entries. Each is in memory, or stands for a run: then it is the run's
 * first, and the next one of that run takes its place when it goes.
 *
 * Entries in memory stand one behind the other in blocks, which are used again. An allocation for
 * each would leave the allocator with five times as much memory as it has in use: freed pages come
 * together to pieces that are too large for it to use for small things. */
#include "storages/snapshot/rdb_reorder.h"

#include "base/memory.h"

enum {
    RUN_READ_MIN = 256, /* bytes at a time */
    RUN_READ_MAX = 32 << 10,
    RUN_WRITE = 64 << 10,
    BLOCK_SIZE = 256 << 10, /* a larger entry has a block of its own */
    OVERHEAD = 56,          /* bytes of an entry beside its own, about */
};

/* As it stands in memory, and in a run. */
struct entry {
    struct rdb_order order;
    uint64_t size; /* of the bytes behind this */
};

struct block {
    struct block *next; /* among the free ones */
    size_t size, used;
    uint32_t entries; /* that are still there */
    _Alignas(struct entry) char bytes[];
};

struct run {
    uint64_t at, end;     /* in the file: what is still to be read */
    struct buffer buffer; /* what has been read; `used` bytes of it have been taken */
    size_t used;
    uint64_t first_size; /* of its first entry, whose head has been taken */
};

struct place {
    struct rdb_order order;
    struct entry *entry; /* NULL: the run's first */
    union {
        struct run *run;
        struct block *block; /* that the entry stands in */
    };
};

struct rdb_reorder {
    struct rdb_spill spill;
    struct place *heap;
    uint32_t count, capacity;
    size_t memory; /* of entries */
    uint64_t spilled;
    uint32_t run_count;
    struct rdb_order passed;    /* what comes before has been taken */
    struct block *block, *free; /* the one that is being filled; empty ones */
    size_t block_bytes;         /* of all that have entries */
    struct block *lent;         /* what the caller has stands there */
    struct buffer taken;        /* or here, if it came from a run */
    bool failed;
};

/* --- blocks ----------------------------------------------------------------------------------- */

static struct block *block_begin(struct rdb_reorder *parked, size_t size) {
    struct block *block = parked->free;
    if (size > BLOCK_SIZE || block == NULL) {
        if (size < BLOCK_SIZE) size = BLOCK_SIZE;
        block = memory_allocate(sizeof(*block) + size);
        block->size = size;
    } else {
        parked->free = block->next;
    }
    block->used = block->entries = 0;
    parked->block_bytes += block->size;
    return block;
}

static void block_end(struct rdb_reorder *parked, struct block *block) {
    parked->block_bytes -= block->size;
    if (parked->block == block) parked->block = NULL;
    if (block->size > BLOCK_SIZE) {
        memory_release(block);
        return;
    }
    block->next = parked->free;
    parked->free = block;
}

static struct entry *entry_begin(struct rdb_reorder *parked, size_t size, struct block **where) {
    struct block *block = parked->block;
    size = (size + 7) / 8 * 8;
    if (block == NULL || block->size - block->used < size) {
        block = block_begin(parked, size);
        if (size <= BLOCK_SIZE) parked->block = block;
    }
    struct entry *entry = (struct entry *)(void *)(block->bytes + block->used);
    block->used += size;
    block->entries++;
    *where = block;
    return entry;
}

static void entry_end(struct rdb_reorder *parked, struct block *block) {
    if (--block->entries == 0) block_end(parked, block);
}

/* --- the heap --------------------------------------------------------------------------------- */

static bool comes_before(struct rdb_order a, struct rdb_order b) {
    if (a.key != b.key) return a.key < b.key;
    return a.element != b.element ? a.element < b.element : a.piece < b.piece;
}

static void push(struct rdb_reorder *parked, struct place place) {
    if (parked->count == parked->capacity) {
        parked->capacity = parked->capacity == 0 ? 64 : 2 * parked->capacity;
        parked->heap = memory_resize(parked->heap, parked->capacity * sizeof(place));
    }
    uint32_t at = parked->count++;
    for (; at > 0 && comes_before(place.order, parked->heap[(at - 1) / 2].order); at = (at - 1) / 2)
        parked->heap[at] = parked->heap[(at - 1) / 2];
    parked->heap[at] = place;
}

static struct place pop(struct rdb_reorder *parked) {
    CHECK(parked->count > 0);
    struct place *heap = parked->heap, first = heap[0], last = heap[--parked->count];
    uint32_t at = 0;
    for (uint32_t child = 1; child < parked->count; child = 2 * at + 1) {
        if (child + 1 < parked->count && comes_before(heap[child + 1].order, heap[child].order))
            child++;
        if (!comes_before(heap[child].order, last.order)) break;
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = last;
    return first;
}

/* --- runs ------------------------------------------------------------------------------------- */

static bool read_file(struct rdb_reorder *parked, struct run *run, char *into, size_t size) {
    parked->failed =
        parked->failed || !parked->spill.read(parked->spill.context, run->at, into, size);
    run->at += size;
    return !parked->failed;
}

/* Takes the run's next bytes; false if they cannot be read. */
static bool read_run(struct rdb_reorder *parked, struct run *run, char *into, size_t size) {
    struct bytes ahead = bytes_slice(buffer_bytes(&run->buffer), run->used, size);
    if (ahead.size > 0) memcpy(into, ahead.data, ahead.size);
    run->used += ahead.size;
    if (ahead.size == size) return true;
    size_t more = parked->spill.memory_max / parked->run_count;
    more = more < RUN_READ_MIN ? RUN_READ_MIN : more > RUN_READ_MAX ? RUN_READ_MAX : more;
    if (size - ahead.size >= more)
        return read_file(parked, run, into + ahead.size, size - ahead.size);
    if (more > run->end - run->at) more = run->end - run->at;
    CHECK(more >= size - ahead.size);
    if (run->buffer.capacity < more) buffer_clear(&run->buffer);
    run->buffer.size = run->used = 0;
    if (!read_file(parked, run, buffer_reserve(&run->buffer, more), more)) return false;
    run->buffer.size = more;
    return read_run(parked, run, into + ahead.size, size - ahead.size);
}

static void drop_read_ahead(struct run *run) {
    run->at -= run->buffer.size - run->used;
    run->used = 0;
    buffer_clear(&run->buffer);
}

static void end_run(struct rdb_reorder *parked, struct run *run) {
    parked->run_count--;
    buffer_clear(&run->buffer);
    memory_release(run);
}

/* The run's first takes its place in the heap; or the run is over. */
static void push_run(struct rdb_reorder *parked, struct run *run) {
    struct entry first;
    bool is_over = run->at == run->end && run->used == run->buffer.size;
    if (is_over || parked->failed || !read_run(parked, run, (char *)&first, sizeof(first))) {
        end_run(parked, run);
        return;
    }
    run->first_size = first.size;
    push(parked, (struct place){.order = first.order, .run = run});
}

static void write_piece(struct rdb_reorder *parked, struct buffer *piece) {
    if (!parked->failed &&
        !parked->spill.write(parked->spill.context, parked->spilled, buffer_bytes(piece)))
        parked->failed = true;
    parked->spilled += piece->size;
    piece->size = 0;
}

/* All that is in memory becomes a run. */
static void spill(struct rdb_reorder *parked) {
    struct run *run = memory_allocate_zeroed(sizeof(*run));
    run->at = parked->spilled;
    parked->run_count++;
    struct buffer piece = {0};
    struct buffer runs = {0}; /* of struct place: what is in a run already stays there */
    while (parked->count > 0) {
        struct place place = pop(parked);
        if (place.entry == NULL) {
            drop_read_ahead(place.run); /* There is one more run to share the memory. */
            buffer_append(&runs, &place, sizeof(place));
            continue;
        }
        buffer_append(&piece, place.entry, sizeof(*place.entry) + place.entry->size);
        entry_end(parked, place.block);
        if (piece.size >= RUN_WRITE) write_piece(parked, &piece);
    }
    write_piece(parked, &piece);
    buffer_clear(&piece);
    for (size_t at = 0; at < runs.size; at += sizeof(struct place)) {
        struct place place;
        memcpy(&place, runs.data + at, sizeof(place));
        push(parked, place);
    }
    buffer_clear(&runs);
    run->end = parked->spilled;
    parked->memory = 0;
    push_run(parked, run);
}

/* --- parking ---------------------------------------------------------------------------------- */

void rdb_reorder_put(struct rdb_reorder *parked, struct rdb_order order, struct bytes bytes) {
    CHECK(!comes_before(order, parked->passed));
    if (parked->failed) return;
    struct block *block;
    struct entry *entry = entry_begin(parked, sizeof(*entry) + bytes.size, &block);
    *entry = (struct entry){order, bytes.size};
    if (bytes.size > 0) memcpy(entry + 1, bytes.data, bytes.size);
    push(parked, (struct place){.order = order, .entry = entry, .block = block});
    parked->memory += sizeof(*entry) + bytes.size + OVERHEAD;
    size_t most = parked->spill.memory_max;
    /* Few entries may hold many blocks. */
    bool is_much = parked->memory > most || parked->block_bytes > most + 2 * BLOCK_SIZE;
    if (parked->spill.write != NULL && is_much) spill(parked);
}

bool rdb_reorder_take(struct rdb_reorder *parked, struct rdb_order end, struct bytes *bytes) {
    if (parked->lent != NULL) entry_end(parked, parked->lent);
    parked->lent = NULL;
    parked->passed = end;
    if (parked->failed || parked->count == 0 || !comes_before(parked->heap[0].order, end))
        return false;
    struct place place = pop(parked);
    if (place.entry != NULL) {
        parked->lent = place.block;
        parked->memory -= sizeof(struct entry) + place.entry->size + OVERHEAD;
        *bytes = bytes_of(place.entry + 1, place.entry->size);
        return true;
    }
    size_t size = place.run->first_size;
    if (parked->taken.capacity < size) buffer_clear(&parked->taken);
    char *into = buffer_reserve(&parked->taken, size);
    *bytes = bytes_of(into, size);
    bool is_read = read_run(parked, place.run, into, size);
    push_run(parked, place.run);
    return is_read;
}

/* --- life ------------------------------------------------------------------------------------- */

struct rdb_reorder *rdb_reorder_create(const struct rdb_spill *spill) {
    struct rdb_reorder *parked = memory_allocate_zeroed(sizeof(*parked));
    if (spill != NULL) parked->spill = *spill;
    return parked;
}

void rdb_reorder_destroy(struct rdb_reorder *parked) {
    if (parked == NULL) return;
    for (uint32_t i = 0; i < parked->count; i++) {
        const struct place *place = &parked->heap[i];
        if (place->entry != NULL)
            entry_end(parked, place->block);
        else
            end_run(parked, place->run);
    }
    if (parked->lent != NULL) entry_end(parked, parked->lent);
    CHECK(parked->block_bytes == 0);
    while (parked->free != NULL) {
        struct block *block = parked->free;
        parked->free = block->next;
        memory_release(block);
    }
    memory_release(parked->heap);
    buffer_clear(&parked->taken);
    memory_release(parked);
}

bool rdb_reorder_failed(const struct rdb_reorder *parked) {
    return parked->failed;
}

size_t rdb_reorder_memory(const struct rdb_reorder *parked) {
    return parked->memory;
}

uint64_t rdb_reorder_spilled(const struct rdb_reorder *parked) {
    return parked->spilled;
}
