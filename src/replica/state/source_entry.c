/* source_entry.c: see source_entry.h. */
#include "src/replica/state/source_entry.h"

#include "storages/core/structures/restore_state.h"
#include "storages/snapshot/source.h"

void source_entry_write_head(char head[static SOURCE_ENTRY_HEAD_SIZE],
                             const struct source_entry *entry) {
    head[0] = (char)entry->step;
    head[1] = (char)entry->detail;
    store_u64(head + 2, entry->generation);
    store_u64(head + 10, entry->from);
    store_u64(head + 18, entry->to);
    store_u64(head + 26, entry->source_offset);
}

bool source_entry_read(struct bytes body, struct source_entry *entry) {
    if (body.size < SOURCE_ENTRY_HEAD_SIZE) return false;
    uint8_t step = (uint8_t)body.data[0];
    if (step < SOURCE_BEGIN || step >= SOURCE_STEPS) return false;
    *entry = (struct source_entry){
        .step = (enum source_step)step,
        .detail = (uint8_t)body.data[1],
        .generation = load_u64(body.data + 2),
        .from = load_u64(body.data + 10),
        .to = load_u64(body.data + 18),
        .source_offset = load_u64(body.data + 26),
        .data = bytes_slice(body, SOURCE_ENTRY_HEAD_SIZE, SIZE_MAX),
    };
    if (step == SOURCE_BEGIN || step == SOURCE_LINK) return source_id_is_valid(entry->data);
    if (step == SOURCE_RESTORE_ABORT)
        return entry->detail == RESTORE_INTERRUPTED || entry->detail == RESTORE_FAILED;
    return step != SOURCE_STOP || entry->detail < SOURCE_STOP_KINDS;
}

struct bytes source_entry_records(struct bytes body) {
    struct source_entry entry;
    bool has_records = source_entry_read(body, &entry) && entry.step == SOURCE_RUN;
    return has_records ? entry.data : (struct bytes){0};
}
