/* cut_entry.c: see cut_entry.h. */
#include "storages/shards/cut_entry.h"

#include "base/memory.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

void cut_entry_write(const struct cut_entry *entry, struct buffer *out) {
    wire_put_u8(out, entry->action);
    cut_id_put(entry->id, out);
    wire_put_u8(out, entry->has_files);
    wire_put_u16(out, entry->hold_ms);
    buffer_append_u64(out, (uint64_t)entry->wall_ms);
}

bool cut_entry_read(struct bytes bytes, struct cut_entry *entry) {
    struct wire wire = {.rest = bytes};
    entry->action = wire_u8(&wire);
    entry->id = cut_id_take(&wire);
    entry->has_files = wire_u8(&wire) != 0;
    entry->hold_ms = wire_u16(&wire);
    entry->wall_ms = (int64_t)wire_u64(&wire);
    return wire_is_complete(&wire) && entry->action <= CUT_COMPLETE &&
           (entry->action == CUT_PROBE) == (entry->id.number == 0) &&
           entry->hold_ms <= CUT_HOLD_MS_MAX;
}

bool cut_entry_is_valid(const struct cut_state *cuts, const struct cut_entry *entry) {
    bool is_new = entry->id.number > cuts->number;
    bool is_held = cut_is_holding(cuts) && cut_id_equal(cuts->hold.id, entry->id);
    const struct complete_cut *last = entry->has_files ? &cuts->backup : &cuts->restore_point;
    switch (entry->action) {
    case CUT_HOLD:
        return is_new && !cut_is_holding(cuts);
    case CUT_MARK:
        return is_held;
    case CUT_RELEASE:
        return is_held || is_new;
    case CUT_COMPLETE:
        return entry->id.number <= cuts->mark.id.number && entry->id.number > last->id.number;
    default:
        return false;
    }
}

static void hold(struct storages *storages, const struct cut_entry *entry) {
    int64_t now_ms = storages->now_ms;
    int64_t until_ms = now_ms > INT64_MAX - entry->hold_ms ? INT64_MAX : now_ms + entry->hold_ms;
    struct cut_hold begun = {
        .id = entry->id, .has_files = entry->has_files, .began_ms = now_ms, .until_ms = until_ms};
    /* Another shard may mark its old data, and this one its new data. */
    begun.is_spoiled =
        storages->settings.cluster_enabled != 0 && restore_has_deleted(&storages->restore);
    cut_hold_begin(storages->cuts, &storages->pause, &begun);
}

static bool serves(const struct shard_state *shards, uint32_t slot) {
    return slot < SLOT_COUNT && (shards == NULL || shard_state_owns(shards, (uint16_t)slot));
}

static void list_own_slots(const struct shard_state *shards, struct buffer *slots) {
    slots->size = 0;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!serves(shards, slot)) continue;
        uint32_t first = slot;
        while (serves(shards, slot + 1))
            slot++;
        slot_range_put((struct slot_range){(uint16_t)first, (uint16_t)slot}, slots);
    }
}

static void mark(const struct shard_apply *apply, const struct cut_entry *entry) {
    struct storages *storages = apply->storages;
    struct cut_mark *last = &storages->cuts->mark;
    last->id = entry->id;
    last->has_files = entry->has_files;
    last->index = apply->index;
    last->wall_ms = storages_wall_ms(storages, (struct deadline){.at_ms = storages->now_ms});
    list_own_slots(storages->shards, &last->slots);
}

static void complete(struct cut_state *cuts, const struct cut_entry *entry) {
    struct complete_cut cut = {entry->id, entry->wall_ms};
    if (entry->has_files) cuts->backup = cut;
    if (cut.id.number > cuts->restore_point.id.number) cuts->restore_point = cut;
}

static void carry_out(const struct shard_apply *apply, const struct cut_entry *entry) {
    struct storages *storages = apply->storages;
    struct cut_state *cuts = storages->cuts;
    bool ends_hold = entry->action != CUT_COMPLETE && cut_id_equal(cuts->hold.id, entry->id);
    if (entry->id.number > cuts->number) cuts->number = entry->id.number;
    if (entry->action == CUT_HOLD) hold(storages, entry);
    if (entry->action == CUT_MARK && !cuts->hold.is_spoiled) mark(apply, entry);
    if (entry->action == CUT_COMPLETE) complete(cuts, entry);
    if (ends_hold) cut_hold_end(cuts, &storages->pause, storages->now_ms);
}

bool cut_entry_apply(const struct shard_apply *apply, struct bytes bytes) {
    struct storages *storages = apply->storages;
    struct cut_entry entry;
    if (storages->level < LEVEL_OF_CUTS || !cut_entry_read(bytes, &entry)) return false;
    if (entry.action == CUT_PROBE) return false;
    cut_tend_pause(storages->cuts, &storages->pause, storages->now_ms);
    const struct cut_state *cuts = storages_cuts(storages);
    bool is_late_mark = INJECTED(storages->planted_shards, SHARD_PLANTED_MARK_AFTER_HOLD) &&
                        entry.action == CUT_MARK && entry.id.number == cuts->number &&
                        entry.id.number > cuts->mark.id.number;
    if (!cut_entry_is_valid(cuts, &entry) && !is_late_mark) return true;
    if (storages->cuts == NULL) storages->cuts = memory_allocate_zeroed(sizeof(*storages->cuts));
    carry_out(apply, &entry);
    if (storages->shards != NULL) storages->shards->revision++;
    storages_mix_digest(storages, cut_state_digest(storages->cuts, 0));
    return true;
}
