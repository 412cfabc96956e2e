/* export_cuts.c: see export_cuts.h. */
#include "src/server/export/export_cuts.h"

#include "src/replica/state/batch.h"
#include "storages/shards/cut_entry.h"
#include "storages/shards/shard_entries.h"

struct search {
    struct cut_id id;
    uint64_t last_index; /* later entries have been searched already */
    uint64_t found;
};

static bool inspect_entry(void *context, const char *image) {
    struct search *search = context;
    if (entry_index(image) > search->last_index) return false;
    if (!entry_is_of_kind(image, REPLICA_ENTRY_SHARD)) return true;
    struct bytes body = entry_body(image);
    struct cut_entry entry;
    if (body.size == 0 || body.data[0] != SHARD_ENTRY_CUT ||
        !cut_entry_read(bytes_slice(body, 1, SIZE_MAX), &entry) || entry.action != CUT_MARK ||
        !cut_id_equal(entry.id, search->id))
        return true;
    search->found = entry_index(image);
    return false;
}

/* It searches the newest part first. A leader may have logged the mark twice, on both sides of the
 * snapshot that began at the first one, so it goes on to one more part after a find. */
uint64_t export_find_mark(const struct export_source *source, struct cut_id id) {
    struct search search = {.id = id, .last_index = source->last_index};
    const struct catalog *catalog = &source->catalog;
    for (uint32_t i = catalog->bases.count; i-- > 0;) {
        const struct history_file *base = &catalog->bases.at[i];
        if (!catalog_can_start(catalog, base)) continue;
        uint64_t found_before = search.found;
        struct export_log log = export_source_log(source, base);
        (void)export_source_visit(
            source, &log, base->index,
            (struct offline_log_visitor){.visit = inspect_entry, .context = &search});
        buffer_clear(&log.files);
        if (found_before != 0) break;
        search.last_index = base->index;
    }
    return search.found;
}
