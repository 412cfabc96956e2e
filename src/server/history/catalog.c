/* catalog.c: see catalog.h. */
#include "src/server/history/catalog.h"

#include <stdlib.h>

#include "base/memory.h"

void history_files_append(struct history_files *files, const struct history_file *file) {
    if (files->count == files->capacity) {
        files->capacity = files->capacity * 2 + 16;
        files->at = memory_resize(files->at, files->capacity * sizeof(*files->at));
    }
    files->at[files->count++] = *file;
}

void catalog_add(struct catalog *catalog, const struct history_file *file) {
    struct history_files *usable =
        file->kind == HISTORY_SEGMENT ? &catalog->segments : &catalog->bases;
    history_files_append(file->is_usable ? usable : &catalog->unusable, file);
}

static int compare_files(const void *one, const void *other) {
    const struct history_file *a = one, *b = other;
    if (a->sequence != b->sequence) return a->sequence < b->sequence ? -1 : 1;
    if (a->index != b->index) return a->index < b->index ? -1 : 1;
    return a->is_live - b->is_live;
}

static void sort(struct history_files *files) {
    if (files->count > 1) qsort(files->at, files->count, sizeof(*files->at), compare_files);
}

void catalog_finish(struct catalog *catalog, bool began_empty) {
    sort(&catalog->segments);
    if (began_empty && catalog_first_segment(catalog, 0) != CATALOG_NONE)
        catalog_add(catalog, &(struct history_file){
                                 .kind = HISTORY_EMPTY_STATE, .is_usable = true, .fd = -1});
    sort(&catalog->bases);
    /* The empty state and imported data have no time of their own. */
    for (uint32_t i = 0; i < catalog->bases.count; i++) {
        struct history_file *base = &catalog->bases.at[i];
        uint32_t first = catalog_first_segment(catalog, base->index);
        if (base->log_ms != 0 || first == CATALOG_NONE) continue;
        base->log_ms = catalog->segments.at[first].log_ms;
        base->wall_ms = catalog->segments.at[first].wall_ms;
    }
}

void catalog_clear(struct catalog *catalog) {
    memory_release(catalog->segments.at);
    memory_release(catalog->bases.at);
    memory_release(catalog->unusable.at);
    *catalog = (struct catalog){0};
}

/* The last one that qualifies: a truncation can make a later segment begin at a lower index, and
 * then the earlier segments have no valid entry after that index. */
uint32_t catalog_first_segment(const struct catalog *catalog, uint64_t index) {
    for (uint32_t i = catalog->segments.count; i-- > 0;) {
        const struct history_file *segment = &catalog->segments.at[i];
        if (segment->can_start && segment->index <= index) return i;
    }
    return CATALOG_NONE;
}

uint32_t catalog_run_end(const struct catalog *catalog, uint32_t segment) {
    for (; segment + 1 < catalog->segments.count; segment++) {
        const struct history_file *last = &catalog->segments.at[segment], *next = last + 1;
        if (next->restarts || (next->sequence != last->sequence + 1 && !next->salvages)) break;
    }
    return segment;
}

bool catalog_can_start(const struct catalog *catalog, const struct history_file *base) {
    return base->is_live || catalog_first_segment(catalog, base->index) != CATALOG_NONE;
}

static uint64_t retained_bytes(const struct history_files *files) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < files->count; i++)
        if (!files->at[i].is_live) bytes += files->at[i].size;
    return bytes;
}

struct history_summary catalog_summary(const struct catalog *catalog) {
    struct history_summary summary = {.bytes = retained_bytes(&catalog->segments) +
                                               retained_bytes(&catalog->bases) +
                                               retained_bytes(&catalog->unusable)};
    uint32_t last_run = CATALOG_NONE;
    for (uint32_t i = 0; i < catalog->bases.count; i++) {
        const struct history_file *base = &catalog->bases.at[i];
        if (!catalog_can_start(catalog, base)) continue;
        uint32_t first = catalog_first_segment(catalog, base->index);
        uint32_t run = first == CATALOG_NONE ? first : catalog_run_end(catalog, first);
        if (!summary.has_base) {
            summary.has_base = true;
            summary.first_index = base->index;
            summary.first_wall_ms = base->wall_ms;
        } else if (run != last_run) {
            summary.gaps++;
        }
        last_run = run;
    }
    return summary;
}
