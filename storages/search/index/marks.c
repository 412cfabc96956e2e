/* marks.c: see marks.h. */
#include "storages/search/index/marks.h"

#include "base/memory.h"

enum { TABLE_BYTES_PER_MARK = 20 };

struct mark *mark_create(struct bytes name, uint64_t hash) {
    struct mark *mark = memory_allocate(sizeof(*mark) + name.size);
    *mark = (struct mark){.hash = hash, .references = 1, .size = (uint32_t)name.size};
    if (name.size > 0) memcpy(mark->name, name.data, name.size);
    return mark;
}

void mark_release(struct mark *mark) {
    if (--mark->references == 0) memory_release(mark);
}

static struct bytes name_of(const void *mark) {
    return mark_name(mark);
}

static uint64_t memory_of(const struct mark *mark) {
    return memory_round_up(sizeof(*mark) + mark->size) + TABLE_BYTES_PER_MARK;
}

static struct table *table_of(struct marks *marks, uint64_t hash_seed) {
    if (marks->table == NULL) marks->table = table_create(name_of, hash_seed);
    return marks->table;
}

static void append(struct marks *marks, struct mark *mark) {
    marks->memory += memory_of(mark);
    table_add_hashed(marks->table, mark, mark->hash);
}

struct mark *marks_peek(const struct marks *marks, uint32_t depth) {
    uint32_t count = marks_count(marks);
    return depth < count ? table_at(marks->table, count - 1 - depth) : NULL;
}

void marks_add_name(struct marks *marks, struct bytes name, uint64_t hash_seed) {
    uint64_t hash = table_hash(table_of(marks, hash_seed), name);
    if (table_find_hashed(marks->table, name, hash) == TABLE_NONE)
        append(marks, mark_create(name, hash));
}

bool marks_add(struct marks *marks, struct mark *mark, uint64_t hash_seed) {
    if (table_find_hashed(table_of(marks, hash_seed), mark_name(mark), mark->hash) != TABLE_NONE)
        return false;
    mark->references++;
    append(marks, mark);
    return true;
}

void marks_remove_newest(struct marks *marks) {
    struct mark *mark = table_remove(marks->table, table_size(marks->table) - 1);
    marks->memory -= memory_of(mark);
    mark_release(mark);
}

bool marks_clear_some(struct marks *marks, uint64_t *budget) {
    for (; marks_count(marks) > 0 && *budget > 0; --*budget)
        marks_remove_newest(marks);
    if (marks_count(marks) > 0) return false;
    table_destroy(marks->table);
    marks->table = NULL;
    return true;
}
