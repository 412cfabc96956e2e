/* json_edits.c: see json_edits.h. */
#include "storages/json/json_edits.h"

#include "base/sort.h"
#include "storages/core/keyspace/costs.h"
#include "storages/json/json_text.h"

enum { COST_OF_EDIT = 8, COST_OF_SEEK = 30 };

void json_edits_clear(struct json_edits *edits) {
    buffer_clear(&edits->made);
    buffer_clear(&edits->list);
}

static struct json_edit *all_of(const struct json_edits *edits) {
    return (struct json_edit *)(void *)edits->list.data;
}

static struct bytes text_of(const struct json_edits *edits, struct json_piece piece) {
    if (piece.size == 0) return BYTES("");
    if (piece.at < edits->given.size) return bytes_slice(edits->given, piece.at, piece.size);
    return bytes_slice(buffer_bytes(&edits->made), piece.at - edits->given.size, piece.size);
}

/* --- planning --------------------------------------------------------------------------------- */

/* NULL if the budget does not allow it. A buffer doubles when it grows. */
static char *reserve(struct json_edits *edits, struct buffer *buffer, size_t size) {
    struct json_budget *budget = edits->budget;
    if (!json_spend(budget, size / 16)) return NULL;
    if (buffer->size + size > buffer->capacity) {
        uint64_t bytes = 2 * (edits->made.size + edits->list.size + size);
        if (buffer->size + size > JSON_SIZE_MAX) bytes = UINT64_MAX;
        if (!budget->permits(budget, bytes)) return NULL;
    }
    return buffer_reserve(buffer, size);
}

void json_edits_add(struct json_edits *edits, struct json_edit edit) {
    if (json_spend(edits->budget, COST_OF_EDIT) && reserve(edits, &edits->list, sizeof(edit)))
        buffer_append(&edits->list, &edit, sizeof(edit));
}

void json_edits_note_new_name(struct json_edits *edits, struct json_value object) {
    const struct json_node *node = json_node_of(object);
    if (node != NULL && node->count > edits->most_names) edits->most_names = node->count;
}

void json_edits_replace(struct json_edits *edits, struct json_value value, struct json_piece text) {
    json_edits_add(edits, (struct json_edit){value.offset, value.size, JSON_NO_CONTAINER, text});
}

struct json_piece json_edits_begin(const struct json_edits *edits) {
    return (struct json_piece){(uint32_t)(edits->given.size + edits->made.size), 0};
}

void json_edits_write(struct json_edits *edits, struct bytes text) {
    if (text.size > 0 && reserve(edits, &edits->made, text.size))
        buffer_append_bytes(&edits->made, text);
}

void json_edits_write_piece(struct json_edits *edits, struct json_piece piece) {
    if (piece.size > 0 && reserve(edits, &edits->made, piece.size))
        buffer_append_bytes(&edits->made, text_of(edits, piece));
}

struct json_piece json_edits_end(const struct json_edits *edits, struct json_piece begun) {
    return (struct json_piece){begun.at, json_edits_begin(edits).at - begun.at};
}

/* Only identical edits compare as equal, so every sorting algorithm gives the same result. */
static int compare_edits(const void *one, const void *other) {
    const struct json_edit *a = one, *b = other;
    if (a->offset != b->offset) return a->offset < b->offset ? -1 : 1;
    if (a->removed != b->removed) return a->removed > b->removed ? -1 : 1;
    if (a->text.at != b->text.at) return a->text.at < b->text.at ? -1 : 1;
    if (a->text.size != b->text.size) return a->text.size < b->text.size ? -1 : 1;
    return (a->container > b->container) - (a->container < b->container);
}

static bool are_sorted(const struct json_edit *at, size_t count) {
    for (size_t i = 1; i < count; i++)
        if (compare_edits(&at[i - 1], &at[i]) > 0) return false;
    return true;
}

void json_edits_settle(struct json_edits *edits, size_t first) {
    size_t count = json_edits_count(edits) - first, kept = 1;
    if (count <= 1 || !json_spend(edits->budget, count)) return;
    struct json_edit *at = all_of(edits) + first;
    if (!are_sorted(at, count)) {
        if (!json_spend(edits->budget, cost_of_sorting(count, count) / 2)) return;
        sort_least(at, count, sizeof(*at), count, compare_edits);
    }
    for (size_t i = 1; i < count; i++) {
        const struct json_edit *last = &at[kept - 1];
        if (at[i].offset > last->offset && at[i].offset >= last->offset + last->removed)
            at[kept++] = at[i];
    }
    edits->list.size = (first + kept) * sizeof(*at);
}

/* --- rendering -------------------------------------------------------------------------------- */

/* Copies the old text that it reads, and applies the edits on the way. */
struct renderer {
    struct json_reader reader;
    const struct json_edits *edits;
    const struct json_edit *next, *end;
    uint32_t offset;        /* of the next byte that it reads */
    uint32_t skipped_until; /* the end of the latest edit */
    char *out;
};

static void render_bytes(struct renderer *renderer, struct bytes bytes) {
    memcpy(renderer->out, bytes.data, bytes.size);
    renderer->out += bytes.size;
}

/* Every edit begins before the end of the text, because it is followed by a closing character or
 * removes something. */
static void render_piece(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    struct renderer *renderer = (struct renderer *)reader;
    uint32_t start = renderer->offset, end = start + (uint32_t)piece.size;
    renderer->offset = end;
    for (;;) {
        bool has_edit = renderer->next < renderer->end && renderer->next->offset < end;
        uint32_t from = start > renderer->skipped_until ? start : renderer->skipped_until;
        uint32_t to = has_edit ? renderer->next->offset : end;
        if (from < to) render_bytes(renderer, bytes_slice(piece, from - start, to - from));
        if (!has_edit) return;
        render_bytes(renderer, text_of(renderer->edits, renderer->next->text));
        renderer->skipped_until = renderer->next->offset + renderer->next->removed;
        renderer->next++;
    }
}

static struct json_totals totals_of(const struct json_edit *edit, const struct json_edit *end) {
    struct json_totals totals = {0};
    for (; edit < end; edit++) {
        totals.removed += edit->removed;
        totals.inserted += edit->text.size;
    }
    return totals;
}

/* The first edit at or after this offset. */
static const struct json_edit *find_edit(const struct json_edit *first, const struct json_edit *end,
                                         uint32_t offset) {
    while (first < end) {
        const struct json_edit *middle = first + (end - first) / 2;
        if (middle->offset < offset)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

void json_edits_write_item(struct json_edits *edits, size_t first, struct json_value container,
                           const struct json_item *item) {
    uint32_t end = json_end_of(item->value);
    struct renderer renderer = {.reader = {render_piece}, .edits = edits, .offset = item->offset};
    if (edits->budget->work == 0) return;
    if (first < json_edits_count(edits)) {
        const struct json_edit *last = all_of(edits) + json_edits_count(edits);
        renderer.next = find_edit(all_of(edits) + first, last, item->offset);
        renderer.end = find_edit(renderer.next, last, end);
    }
    struct json_totals totals = totals_of(renderer.next, renderer.end);
    uint64_t size = end - item->offset - totals.removed + totals.inserted;
    if (!json_spend(edits->budget, COST_OF_SEEK + (container.size >> 18) + totals.removed / 64))
        return;
    renderer.out = reserve(edits, &edits->made, size);
    if (renderer.out == NULL) return;
    json_read(container, item->offset, end, &renderer.reader);
    edits->made.size += size;
}

struct json_totals json_edits_totals(const struct json_edits *edits) {
    if (json_edits_count(edits) == 0) return (struct json_totals){0};
    return totals_of(all_of(edits), all_of(edits) + json_edits_count(edits));
}

struct json_splice json_edits_splice(const struct json_edits *edits, size_t number) {
    const struct json_edit *edit = &all_of(edits)[number];
    return (struct json_splice){edit->offset, edit->removed, text_of(edits, edit->text),
                                edit->container};
}

void json_edits_render(const struct json_edits *edits, struct json_value root, char *out) {
    struct renderer renderer = {.reader = {render_piece},
                                .edits = edits,
                                .next = all_of(edits),
                                .end = all_of(edits) + json_edits_count(edits),
                                .out = out};
    json_read(root, 0, root.size, &renderer.reader);
    CHECK(renderer.next == renderer.end);
}
