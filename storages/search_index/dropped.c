/* dropped.c: see dropped.h. */
#include "storages/search_index/dropped.h"

#include "base/memory.h"
#include "storages/search_index/contents.h"

enum { RELEASES_PER_PART = 50 }; /* the analyzer and other small things */

struct dropped_part {
    struct search_index *contents;
    struct marks marks;
    struct dropped_part *next;
};

static uint64_t memory_of(const struct dropped_part *part) {
    return part->marks.memory + (part->contents == NULL ? 0 : contents_memory(part->contents));
}

void dropped_add(struct dropped *dropped, struct search_index *contents, struct marks *marks) {
    if (contents == NULL && marks->table == NULL) return;
    struct dropped_part *part = memory_allocate(sizeof(*part));
    *part = (struct dropped_part){contents, *marks, dropped->parts};
    *marks = (struct marks){0};
    dropped->parts = part;
    dropped->memory += memory_of(part);
}

bool dropped_free_some(struct dropped *dropped, uint64_t *budget) {
    while (dropped->parts != NULL && *budget > 0) {
        struct dropped_part *part = dropped->parts;
        dropped->memory -= memory_of(part);
        if (!marks_clear_some(&part->marks, budget) ||
            (part->contents != NULL && !contents_destroy_some(part->contents, budget))) {
            dropped->memory += memory_of(part);
            return false;
        }
        dropped->parts = part->next;
        memory_release(part);
        *budget -= *budget < RELEASES_PER_PART ? *budget : RELEASES_PER_PART;
    }
    return dropped->parts == NULL;
}

uint64_t dropped_work(struct dropped *dropped, uint64_t units) {
    uint64_t granted = units / UNITS_PER_RELEASE + 1, budget = granted;
    dropped_free_some(dropped, &budget);
    return (granted - budget) * UNITS_PER_RELEASE;
}
