/* json_edits.h: the plan of a write, as replacements of parts of the document's text.
 *
 * A command plans all its edits on the unchanged document, so it can still be refused when the plan
 * is complete. Edits may be added in any order. One that lies within the part that another replaces
 * is dropped, and so is a repeated one. */
#pragma once

#include "storages/json/json_budget.h"

/* Text that edits insert. Positions count through `given`, and then through `made`. */
struct json_piece {
    uint32_t at, size;
};

/* See struct json_splice. */
struct json_edit {
    uint32_t offset, removed, container;
    struct json_piece text;
};

struct json_edits { /* zeroed, except for `budget` */
    struct json_budget *budget;
    struct bytes given;  /* the command's values; borrowed */
    struct buffer made;  /* text that was put together for this plan */
    struct buffer list;  /* of struct json_edit */
    uint32_t most_names; /* of a large object that gets new members */
};

void json_edits_clear(struct json_edits *edits);

static inline size_t json_edits_count(const struct json_edits *edits) {
    return edits->list.size / sizeof(struct json_edit);
}

/* --- planning: each of these does nothing once the budget is exhausted ------------------------ */

void json_edits_add(struct json_edits *edits, struct json_edit edit);
void json_edits_replace(struct json_edits *edits, struct json_value value, struct json_piece text);

/* Call for each object that gets a new member. */
void json_edits_note_new_name(struct json_edits *edits, struct json_value object);

/* To make a piece, begin it, write its text, and end it. */
struct json_piece json_edits_begin(const struct json_edits *edits);
void json_edits_write(struct json_edits *edits, struct bytes text);
void json_edits_write_piece(struct json_edits *edits, struct json_piece piece);
struct json_piece json_edits_end(const struct json_edits *edits, struct json_piece begun);

/* Sorts the edits from number `first` on by offset, and drops those that have no effect. */
void json_edits_settle(struct json_edits *edits, size_t first);

/* Writes an item of a container as it will be after the edits, for moving it. Requires that the
 * edits within it are among the settled ones from `first` on. */
void json_edits_write_item(struct json_edits *edits, size_t first, struct json_value container,
                           const struct json_item *item);

/* --- for settled edits ------------------------------------------------------------------------ */

struct json_totals {
    uint64_t removed, inserted; /* bytes */
};

struct json_totals json_edits_totals(const struct json_edits *edits);
struct json_splice json_edits_splice(const struct json_edits *edits, size_t number);
/* Writes the whole edited text of the document. */
void json_edits_render(const struct json_edits *edits, struct json_value root, char *out);
