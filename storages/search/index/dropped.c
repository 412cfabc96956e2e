/* dropped.c: see dropped.h. */
#include "storages/search/index/dropped.h"

#include "base/memory.h"
#include "storages/search/index/contents.h"

enum {
    RELEASES_PER_STEP = 4,  /* few, because each may be large */
    RELEASES_PER_PART = 50, /* the analyzer and other small things */
};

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

/* Returns its work, as a number of small allocations. */
static uint64_t free_step(struct dropped *dropped) {
    struct dropped_part *part = dropped->parts;
    uint64_t budget = RELEASES_PER_STEP, freed = memory_of(part);
    bool is_gone = marks_clear_some(&part->marks, &budget) &&
                   (part->contents == NULL || contents_destroy_some(part->contents, &budget));
    if (is_gone) {
        dropped->parts = part->next;
        memory_release(part);
    } else {
        freed -= memory_of(part);
    }
    dropped->memory -= freed;
    return (is_gone ? RELEASES_PER_PART : RELEASES_PER_STEP) + freed / BYTES_PER_RELEASE;
}

bool dropped_free_some(struct dropped *dropped, uint64_t *budget) {
    while (dropped->parts != NULL && *budget > 0) {
        uint64_t done = free_step(dropped);
        *budget -= done < *budget ? done : *budget;
    }
    return dropped->parts == NULL;
}

uint64_t dropped_work(struct dropped *dropped, uint64_t units) {
    uint64_t done = 0;
    while (dropped->parts != NULL && done <= units)
        done += free_step(dropped) * UNITS_PER_RELEASE;
    return done;
}
