/* json_members.c: see json_members.h. */
#include "storages/json/json_members.h"

#include "base/memory.h"

void json_plan_element_removal(struct json_edits *edits, struct json_value array, uint32_t from,
                               uint32_t to) {
    if (from > array.offset + 1)
        from--;
    else if (to < json_end_of(array) - 1)
        to++;
    json_edits_add(edits, (struct json_edit){from, to - from, array.offset});
}

/* --- members ---------------------------------------------------------------------------------- */

/* With n removals, only the last n members of the object can move: its *tail*. So the changes are
 * played on a short row of places: the gaps that removals leave before the tail, then the tail,
 * then the new members. Entry i describes both place i and the member that is there at first. */
struct entry {
    struct json_item item;   /* only the offsets are used */
    struct json_piece added; /* of a new member */
    uint32_t occupant;       /* the member that is at this place now */
    uint32_t place;          /* where this member is now */
};

struct row {
    struct json_edits *edits;
    struct json_value object;
    size_t first_inner;
    struct entry *entries;
    uint32_t tail_index;       /* in the object */
    uint32_t gaps, tail, size; /* numbers of places */
};

static void load_tail(struct row *row) {
    struct json_cursor cursor = json_items_from(row->object, row->tail_index);
    for (uint32_t i = row->gaps; i < row->gaps + row->tail; i++)
        if (!json_next_within(row->edits->budget, &cursor, &row->entries[i].item)) return;
}

static void play_changes(struct row *row, const struct json_member_change *changes,
                         uint32_t count) {
    struct entry *entries = row->entries;
    uint32_t next_gap = 0, next_new = row->size = row->gaps + row->tail;
    for (uint32_t i = 0; i < row->size; i++)
        entries[i].occupant = entries[i].place = i;
    for (const struct json_member_change *change = changes; change < changes + count; change++) {
        if (change->added.size > 0) {
            entries[next_new].added = change->added;
            entries[next_new].place = row->size;
            entries[row->size++].occupant = next_new++;
            continue;
        }
        bool is_gap = change->index < row->tail_index;
        uint32_t member = is_gap ? next_gap++ : row->gaps + change->index - row->tail_index;
        if (is_gap)
            entries[member].item =
                (struct json_item){.value = {.offset = change->end}, .offset = change->offset};
        uint32_t place = entries[member].place, last = entries[--row->size].occupant;
        entries[place].occupant = last;
        entries[last].place = place;
    }
}

static void write_occupant(const struct row *row, uint32_t place) {
    const struct entry *member = &row->entries[row->entries[place].occupant];
    if (member->added.size > 0)
        json_edits_write_piece(row->edits, member->added);
    else
        json_edits_write_item(row->edits, row->first_inner, row->object, &member->item);
}

/* The edit for the places from the first one in the tail that has changed. */
static struct json_edit edit_of_tail(const struct row *row) {
    uint32_t first = row->gaps, after_tail = row->gaps + row->tail;
    while (first < row->size && first < after_tail && row->entries[first].occupant == first)
        first++;
    uint32_t closer = json_end_of(row->object) - 1, from = closer;
    bool follows_member = !json_is_empty(row->object);
    if (first < after_tail) {
        follows_member = row->tail_index > 0 || first > row->gaps;
        from = row->entries[first].item.offset - follows_member;
    }
    struct json_piece text = json_edits_begin(row->edits);
    for (uint32_t place = first; place < row->size; place++) {
        if (follows_member || place > first) json_edits_write(row->edits, BYTES(","));
        write_occupant(row, place);
    }
    return (struct json_edit){from, closer - from, row->object.offset,
                              json_edits_end(row->edits, text)};
}

/* All text is written before any edit is added, because the inner edits must stay settled. A gap's
 * new text waits in its `added`, which no removed member needs. */
static void plan_row(struct row *row) {
    for (uint32_t gap = 0; gap < row->gaps; gap++) {
        struct json_piece text = json_edits_begin(row->edits);
        write_occupant(row, gap);
        row->entries[gap].added = json_edits_end(row->edits, text);
    }
    struct json_edit tail = edit_of_tail(row);
    for (const struct entry *gap = row->entries; gap < row->entries + row->gaps; gap++)
        json_edits_add(row->edits,
                       (struct json_edit){gap->item.offset,
                                          json_end_of(gap->item.value) - gap->item.offset,
                                          row->object.offset, gap->added});
    json_edits_add(row->edits, tail);
}

void json_plan_member_changes(struct json_edits *edits, struct json_value object,
                              const struct json_member_change *changes, uint32_t count,
                              size_t first_inner) {
    enum { COST_OF_CHANGE = 16 };
    struct json_budget *budget = edits->budget;
    size_t bytes = 2 * (size_t)count * sizeof(struct entry);
    uint64_t cost = (uint64_t)count * COST_OF_CHANGE + json_cost_of_lookup(object.size);
    if (count == 0 || !json_spend(budget, cost) || !budget->permits(budget, bytes)) return;
    struct row row = {edits, object, first_inner, memory_allocate_zeroed(bytes)};
    for (uint32_t i = 0; i < count; i++)
        row.tail += changes[i].added.size == 0;
    if (row.tail > 0) {
        row.tail_index = json_length(object) - row.tail;
        for (uint32_t i = 0; i < count; i++)
            row.gaps += changes[i].added.size == 0 && changes[i].index < row.tail_index;
        load_tail(&row);
        json_edits_settle(edits, first_inner);
    }
    if (budget->work > 0) {
        for (uint32_t i = 0; i < count; i++)
            if (changes[i].added.size > 0) json_edits_note_new_name(edits, object);
        play_changes(&row, changes, count);
        plan_row(&row);
    }
    memory_release(row.entries);
}

/* --- merging ---------------------------------------------------------------------------------- */

/* A patch is plain text of any size, so each level of it is scanned in full. */
static bool pay_patch(struct json_edits *edits, struct json_value patch) {
    return json_spend(edits->budget, patch.size / 8);
}

static struct bytes name_and_colon(const struct json_item *member) {
    return bytes_of(member->text, member->value.offset - member->offset);
}

/* The result of merging the patch into nothing. */
static void write_without_nulls(struct json_edits *edits, struct json_value patch) {
    if (json_kind_of(patch) != JSON_OBJECT) {
        json_edits_write(edits, json_plain_text(patch));
        return;
    }
    if (!pay_patch(edits, patch)) return;
    json_edits_write(edits, BYTES("{"));
    struct json_cursor cursor = json_items_from(patch, 0);
    bool has_member = false;
    for (struct json_item member; json_next_within(edits->budget, &cursor, &member);) {
        if (json_kind_of(member.value) == JSON_NULL) continue;
        if (has_member) json_edits_write(edits, BYTES(","));
        json_edits_write(edits, name_and_colon(&member));
        write_without_nulls(edits, member.value);
        has_member = true;
    }
    json_edits_write(edits, BYTES("}"));
}

uint32_t json_least_merged_size(struct json_edits *edits, struct bytes patch) {
    struct json_piece text = json_edits_begin(edits);
    write_without_nulls(edits, json_value_of(patch));
    text = json_edits_end(edits, text);
    edits->made.size -= text.size;
    return text.size;
}

/* Plans one member of a patch. True if the object itself changes. */
static bool merge_member(struct json_edits *edits, struct json_value object,
                         const struct json_item *patch, struct json_member_change *change) {
    struct json_item old;
    bool removes = json_kind_of(patch->value) == JSON_NULL;
    if (json_find_member(object, json_item_name(patch), &old)) {
        if (!removes) json_plan_merge(edits, old.value, json_plain_text(patch->value));
        *change = (struct json_member_change){{0}, old.offset, json_end_of(old.value), old.index};
        return removes;
    }
    if (removes) return false;
    struct json_piece text = json_edits_begin(edits);
    json_edits_write(edits, name_and_colon(patch));
    write_without_nulls(edits, patch->value);
    *change = (struct json_member_change){.added = json_edits_end(edits, text)};
    return true;
}

static void merge_objects(struct json_edits *edits, struct json_value object,
                          struct json_value patch) {
    struct json_budget *budget = edits->budget;
    size_t first_inner = json_edits_count(edits);
    struct buffer changes = {0};
    struct json_cursor cursor = json_items_from(patch, 0);
    struct json_member_change change;
    for (struct json_item member; json_next_within(budget, &cursor, &member) &&
                                  json_spend(budget, json_cost_of_lookup(object.size));)
        if (merge_member(edits, object, &member, &change) &&
            (changes.size + sizeof(change) <= changes.capacity ||
             budget->permits(budget, 2 * changes.size)))
            buffer_append(&changes, &change, sizeof(change));
    json_plan_member_changes(edits, object, (const void *)changes.data,
                             (uint32_t)(changes.size / sizeof(change)), first_inner);
    buffer_clear(&changes);
}

void json_plan_merge(struct json_edits *edits, struct json_value target, struct bytes patch) {
    struct json_value value = json_value_of(patch);
    struct json_piece text = {(uint32_t)(patch.data - edits->given.data), value.size};
    if (json_kind_of(value) != JSON_OBJECT) {
        json_edits_replace(edits, target, text);
    } else if (json_kind_of(target) != JSON_OBJECT) {
        text = json_edits_begin(edits);
        write_without_nulls(edits, value);
        json_edits_replace(edits, target, json_edits_end(edits, text));
    } else if (pay_patch(edits, value)) {
        merge_objects(edits, target, value);
    }
}
