/* cursors.h: a node's cursors, which hold the rows of FT.AGGREGATE that are not yet read.
 *
 * Nothing here is replicated. A command *pins* the cursor that it uses, so that nothing else
 * deletes it meanwhile. A read may have to run again, so its use of cursors is an *attempt*, which
 * can be taken back. The functions that take no single cursor accept NULL for a node without
 * cursors, except where noted. */
#pragma once

#include "storages/search/index/guard.h"

struct cursor;
struct cursors;
struct schema;
struct storages;

enum { CURSORS_PER_INDEX_MAX = 128, CURSORS_MAX = 1024 };

/* The seed decides the ids. It borrows the node's time. */
struct cursors *cursors_create(uint64_t seed, const uint64_t *now_us);
void cursors_destroy(struct cursors *cursors);
struct cursors *cursors_of(const struct storages *storages);

/* --- one cursor ------------------------------------------------------------------------------- */

struct cursor_summary {
    uint64_t id;        /* from 1 to INT32_MAX: some clients keep it in 32 bits */
    uint64_t total;     /* the number that every page reports */
    uint64_t page_rows; /* COUNT */
    uint64_t idle_max_us;
    uint64_t rows_left;
};

/* Both pin the cursor. They return NULL if there are too many, or if the index has none with this
 * id. The first takes `total`, `page_rows` and `idle_max_us` from the summary. */
struct cursor *cursors_add(struct cursors *cursors, const struct schema *schema,
                           struct cursor_summary summary);
struct cursor *cursors_open(struct cursors *cursors, const struct schema *schema, uint64_t id);
/* Unpins the cursor and renews its time, or deletes it. */
void cursor_close(struct cursor *cursor, bool deletes);

struct cursor_summary cursor_summary(const struct cursor *cursor);
void cursor_set_page_rows(struct cursor *cursor, uint64_t page_rows);

/* Copies a row into a new cursor. Returns false if the guard has stopped, or if all cursors
 * together would exceed `memory_max` or their limit. */
bool cursor_append(struct cursor *cursor, struct bytes row, struct search_guard *guard,
                   uint64_t memory_max) MUST_USE;
/* Requires that a row is left. It stays valid until the cursor is closed. */
struct bytes cursor_take_row(struct cursor *cursor);

/* --- all cursors ------------------------------------------------------------------------------ */

/* Between these calls, changes are provisional. The second does nothing without the first. */
void cursors_begin_attempt(struct cursors *cursors);
void cursors_end_attempt(struct cursors *cursors, bool is_final);

/* Deletes the cursors that have expired, or whose index is gone. */
void cursors_review(struct cursors *cursors, const struct storages *storages);
/* FT.ALTER has replaced the schema of an index. */
void cursors_follow(struct cursors *cursors, const struct schema *old, const struct schema *schema);
/* Of one index, or with NULL of all. */
uint32_t cursors_count(const struct cursors *cursors, const struct schema *schema);

/* The rest is for the node, and does not accept NULL. */

/* Reviews the cursors, and frees a limited amount of what deleted ones have left. */
void cursors_work(struct cursors *cursors, const struct storages *storages);
/* When that is due next; UINT64_MAX: never. */
uint64_t cursors_deadline_us(const struct cursors *cursors);

/* All bytes, and those of the cursors that exist and are not pinned. */
uint64_t cursors_allocated(const struct cursors *cursors);
uint64_t cursors_evictable(const struct cursors *cursors);
/* Limits the growth of cursors. Initially there is no limit. */
void cursors_set_limit(struct cursors *cursors, uint64_t bytes);
/* Frees the largest cursor that is not pinned, if it has at least so many bytes or if the cursors
 * exceed their limit. Returns false otherwise. */
bool cursors_evict(struct cursors *cursors, uint64_t least_bytes);
