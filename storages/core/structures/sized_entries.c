/* sized_entries.c: see sized_entries.h. */
#include "storages/core/structures/sized_entries.h"

#include "base/allocation/memory_sized.h"
#include "base/prefetch.h"
#include "storages/core/structures/value_view.h"

static bool is_short(size_t size) {
    return size <= 1024;
}

void *sized_entry_allocate(size_t size) {
    return is_short(size) ? memory_allocate_sized(size) : memory_allocate(memory_for_element(size));
}

void *sized_entry_adopt(void *allocation, size_t size) {
    CHECK(!is_short(size));
    return memory_resize(allocation, memory_for_element(size));
}

void sized_entry_release(const struct table *table, void *entry, size_t size) {
    if (is_short(size))
        memory_release_sized(entry, size);
    else
        table_release_entry(table, entry);
}

void sized_entries_destroy(struct table *table, entry_size_function *size_function) {
    for (uint32_t i = 0; i < table_span(table); i++) {
        void *entry = table_at(table, i);
        if (entry != NULL) sized_entry_release(table, entry, size_function(entry));
    }
    table_destroy(table);
}

bool sized_entries_release_some(struct table *table, entry_size_function *size_function,
                                uint64_t *budget) {
    table_fill_holes(table);
    for (; *budget > 0 && table_size(table) > 0; *budget -= 1) {
        void *entry = table_remove(table, table_size(table) - 1);
        sized_entry_release(table, entry, size_function(entry));
    }
    return table_size(table) == 0;
}

/* Scales up from the first entries, as Redis does. */
size_t sized_entries_memory(const struct table *table, entry_size_function *size_function) {
    enum { SAMPLES = 32 };
    size_t sampled = 0, bytes = 0;
    for (uint32_t i = 0; i < table_span(table) && sampled < SAMPLES; i++) {
        const void *entry = table_at(table, i);
        if (entry == NULL) continue;
        size_t size = size_function(entry);
        bytes += is_short(size) ? memory_usable_sized(entry, size) : memory_usable_size(entry);
        sampled++;
    }
    return sampled == 0 ? 0 : bytes * table_size(table) / sampled;
}

void sized_entries_defragment(struct table *table, entry_size_function *size_function,
                              struct defragment_step *step) {
    enum { PREFETCH_DISTANCE = 8 };
    for (defragment_resume(step, table_span(table)); defragment_next(step);) {
        uint32_t position = (uint32_t)step->left;
        if (position >= PREFETCH_DISTANCE)
            prefetch_line(table_at(table, position - PREFETCH_DISTANCE));
        void *entry = table_at(table, position);
        if (entry == NULL) continue;
        size_t size = size_function(entry);
        table_relocate(table, position,
                       is_short(size) ? defragment_sized(step, entry, size)
                                      : defragment_block(step, entry));
    }
}
