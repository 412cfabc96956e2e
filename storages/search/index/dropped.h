/* dropped.h: contents and marks that are no longer used, and are freed in slices. */
#pragma once

#include "storages/search/index/marks.h"

struct search_index;

struct dropped { /* zeroed: empty */
    struct dropped_part *parts;
    uint64_t memory;
};

/* The work of freeing one small allocation, in the units of guard.h, and the bytes that take the
 * kernel as long. */
enum { UNITS_PER_RELEASE = 80, BYTES_PER_RELEASE = 1024 };

/* Takes the contents, which may be NULL, and empties the marks. */
void dropped_add(struct dropped *dropped, struct search_index *contents, struct marks *marks);
/* Frees about *budget allocations and subtracts their number. Returns true if nothing is left. */
bool dropped_free_some(struct dropped *dropped, uint64_t *budget);
/* The same for about so many units of work. Returns the work done. */
uint64_t dropped_work(struct dropped *dropped, uint64_t units);
