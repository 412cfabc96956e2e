/* selection.c: see selection.h. */
#include "storages/search/aggregate/selection.h"

static int compare_rows(struct search_guard *guard, const struct selection_rule *rule,
                        const struct row *a, const struct row *b) {
    for (uint32_t i = 0; i < rule->key_count; i++) {
        const struct sort_key *key = &rule->keys[i];
        int order = value_compare(guard, &a->values[key->column], &b->values[key->column],
                                  key->is_descending);
        if (order != 0) return order;
    }
    if (a->position != b->position) return a->position < b->position ? -1 : 1;
    (void)guard_spend(guard, evaluation_cost_of_bytes(a->key.size));
    return bytes_compare(a->key, b->key);
}

struct row_sorter {
    struct sorter sorter;
    const struct selection_rule *rule;
};

static struct expression_value lead_of_row(const struct sorter *sorter, const void *item) {
    const struct selection_rule *rule = ((const struct row_sorter *)sorter)->rule;
    const struct kept_row *row = item;
    if (rule->key_count > 0) return row->values[rule->keys[0].column];
    return row->position > 0 ? expression_number((double)row->position)
                             : expression_string(row->key);
}

static int compare_kept_rows(const struct sorter *sorter, const void *a, const void *b) {
    struct row one = row_of_kept((void *)(uintptr_t)a), other = row_of_kept((void *)(uintptr_t)b);
    return compare_rows(sorter->evaluation->guard, ((const struct row_sorter *)sorter)->rule, &one,
                        &other);
}

static void keep_first(struct selection *selection, struct search_guard *guard, size_t count) {
    for (size_t i = count; i < selection_count(selection); i++)
        row_release(guard, selection_at(selection, i));
    selection->entries.size = count * sizeof(struct sort_entry);
    selection->last = count == 0 ? NULL : selection_at(selection, count - 1);
}

void selection_finish(struct selection *selection, struct evaluation *evaluation,
                      const struct selection_rule *rule) {
    struct row_sorter sorter = {
        .sorter = {.evaluation = evaluation,
                   .lead = lead_of_row,
                   .is_descending = rule->key_count > 0 && rule->keys[0].is_descending,
                   .compare = compare_kept_rows},
        .rule = rule};
    sort_entries(&sorter.sorter, (void *)selection->entries.data, selection_count(selection));
    if (selection_count(selection) > rule->capacity)
        keep_first(selection, evaluation->guard, rule->capacity);
}

void selection_add(struct selection *selection, struct evaluation *evaluation,
                   const struct selection_rule *rule, const struct row *row) {
    if (rule->capacity == 0) return;
    if (selection->last != NULL) {
        struct row last = row_of_kept(selection->last);
        if (compare_rows(evaluation->guard, rule, row, &last) >= 0) return;
    }
    struct sort_entry entry = {0};
    if (!evaluation_reserve(evaluation, &selection->entries, sizeof(entry))) return;
    entry.item = row_keep(evaluation->guard, row, rule->width);
    if (entry.item == NULL) return;
    buffer_append(&selection->entries, &entry, sizeof(entry));
    if (selection_count(selection) / 2 >= rule->capacity)
        selection_finish(selection, evaluation, rule);
}

void selection_clear(struct selection *selection, struct evaluation *evaluation) {
    keep_first(selection, evaluation->guard, 0);
    buffer_clear(&selection->entries);
}
