/* sorting.c: see sorting.h. */
#include "storages/search/aggregate/sorting.h"

#include "base/memory.h"

enum { RUN_LENGTH = 8, COST_OF_STEP = 2, COST_OF_ITEM = 20, SKIPPED_MAX = 256 };

/* The size of a prefix that all leading strings have. Names of keys often share a long one. */
static size_t common_prefix(const struct sorter *sorter, const struct sort_entry *entries,
                            size_t count) {
    struct bytes prefix = {0};
    for (size_t i = 0; i < count && guard_spend(sorter->evaluation->guard, COST_OF_ITEM); i++) {
        struct expression_value lead = sorter->lead(sorter, entries[i].item);
        if (lead.kind != EXPRESSION_STRING) continue;
        if (prefix.data == NULL) prefix = bytes_slice(lead.text, 0, SKIPPED_MAX);
        size_t size = 0;
        while (size < prefix.size && size < lead.text.size &&
               prefix.data[size] == lead.text.data[size])
            size++;
        if (size == 0) return 0;
        prefix.size = size;
    }
    return prefix.size;
}

static bool abbreviate(const struct sorter *sorter, struct sort_entry *entries, size_t count) {
    size_t skipped = common_prefix(sorter, entries, count);
    for (size_t i = 0; i < count; i++) {
        if (!guard_spend(sorter->evaluation->guard, COST_OF_ITEM)) return false;
        struct expression_value lead = sorter->lead(sorter, entries[i].item);
        entries[i].abbreviation = value_abbreviate(&lead, skipped, sorter->is_descending);
    }
    return true;
}

static inline bool precedes(const struct sorter *sorter, struct sort_entry a, struct sort_entry b) {
    if (a.abbreviation != b.abbreviation) return a.abbreviation < b.abbreviation;
    return guard_spend(sorter->evaluation->guard, COST_OF_ITEM) &&
           sorter->compare(sorter, a.item, b.item) < 0;
}

static void sort_run(const struct sorter *sorter, struct sort_entry *entries, size_t count) {
    for (size_t i = 1; i < count; i++) {
        struct sort_entry entry = entries[i];
        size_t at = i;
        for (; at > 0 && precedes(sorter, entry, entries[at - 1]); at--)
            entries[at] = entries[at - 1];
        entries[at] = entry;
    }
}

/* `spare` has room for half of the entries. */
static void sort_part(const struct sorter *sorter, struct sort_entry *entries, size_t count,
                      struct sort_entry *spare) {
    struct search_guard *guard = sorter->evaluation->guard;
    if (!guard_spend(guard, RUN_LENGTH * (uint64_t)COST_OF_STEP)) return;
    if (count <= RUN_LENGTH) {
        sort_run(sorter, entries, count);
        return;
    }
    size_t half = count / 2, left = 0, right = half, to = 0;
    sort_part(sorter, entries, half, spare);
    sort_part(sorter, entries + half, count - half, spare);
    if (guard->stop != GUARD_RUNNING || !precedes(sorter, entries[half], entries[half - 1])) return;
    memcpy(spare, entries, half * sizeof(*entries));
    while (left < half && right < count && guard_spend(guard, COST_OF_STEP))
        entries[to++] =
            precedes(sorter, entries[right], spare[left]) ? entries[right++] : spare[left++];
    memcpy(entries + to, spare + left, (half - left) * sizeof(*entries));
}

void sort_entries(const struct sorter *sorter, struct sort_entry *entries, size_t count) {
    if (count < 2 || !abbreviate(sorter, entries, count)) return;
    if (count <= RUN_LENGTH) {
        sort_run(sorter, entries, count);
        return;
    }
    size_t spare_size = count / 2 * sizeof(*entries);
    if (!guard_reserve(sorter->evaluation->guard, spare_size)) return;
    struct sort_entry *spare = memory_allocate(spare_size);
    sort_part(sorter, entries, count, spare);
    memory_release(spare);
    guard_unreserve(sorter->evaluation->guard, spare_size);
}
