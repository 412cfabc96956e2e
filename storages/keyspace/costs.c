/* costs.c: see costs.h. */
#include "storages/keyspace/costs.h"

#include <math.h>

#include "storages/keyspace/item.h"
#include "storages/keyspace/storages.h"
#include "storages/map/map.h"
#include "storages/queue/queue.h"
#include "storages/set/set.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

/* The number of binary digits. */
static uint64_t bits_of(uint64_t count) {
    return count == 0 ? 0 : 64 - (uint64_t)__builtin_clzll(count);
}

uint64_t cost_of_printing(double value) {
    return fabs(value) < 1e17 && (double)(int64_t)value == value ? 0 : COST_PRINT_FLOAT;
}

uint64_t cost_of_sorting(uint64_t count, uint64_t wanted) {
    enum { COMPARISON = 4 };
    uint64_t sorted = wanted < count / 4 ? 2 * wanted : count;
    return COMPARISON * (count + sorted * bits_of(sorted));
}

/* --- single elements ------------------------------------------------------------------------- */

/* A table of more than some thousand entries does not stay in the CPU's nearest caches. */
uint64_t cost_of_table_lookup(uint64_t size) {
    enum { CACHED = 6, CACHED_BITS = 11, PER_BIT = 8 };
    uint64_t bits = bits_of(size);
    return CACHED + (bits > CACHED_BITS ? PER_BIT * (bits - CACHED_BITS) : 0);
}

/* Where the row does not say how many keys there are, the command has a larger cost of its own. */
uint64_t cost_of_keys(const struct command_call *call) {
    const struct command_keys *keys = &call->command->keys;
    uint64_t count = keys->first > 0 || keys->numkeys_at > 0;
    if (keys->last < 0 && keys->step > 0) count = (call->count - 1) / (uint32_t)keys->step;
    if (count > 4) count = 2 + count / 2; /* The CPU overlaps their cache misses. */
    return count * cost_of_table_lookup(storages_db_size(call->storages, call->db));
}

uint64_t cost_of_map_lookup(const struct map *map) {
    if (map == NULL) return 0;
    return map_is_packed(map) ? 4 + map_size(map) * COST_STEP : cost_of_table_lookup(map_size(map));
}

uint64_t cost_of_set_lookup(const struct set *set) {
    if (set == NULL) return 1;
    return set_is_integers(set) ? 4 + bits_of(set_size(set)) : cost_of_table_lookup(set_size(set));
}

uint64_t cost_of_sorted_set_lookup(const struct sorted_set *set) {
    if (set == NULL) return 1;
    uint64_t size = sorted_set_size(set);
    return sorted_set_is_packed(set) ? 4 + size * COST_STEP : cost_of_table_lookup(size);
}

uint64_t cost_of_sorted_set_seek(const struct sorted_set *set) {
    if (set == NULL) return 0;
    uint64_t size = sorted_set_size(set);
    return sorted_set_is_packed(set) ? 4 + 3 * size / 2
                                     : bits_of(size) + 3 * cost_of_table_lookup(size) / 2;
}

uint64_t cost_of_set_change(const struct set *set) {
    uint64_t moved = set_is_integers(set) ? cost_of_bytes(set_size(set)) : 0;
    return COST_INSERT + cost_of_set_lookup(set) + moved;
}

uint64_t cost_of_sorted_set_change(const struct sorted_set *set) {
    return 2 * COST_INSERT + cost_of_sorted_set_lookup(set) + cost_of_sorted_set_seek(set);
}

/* The real blocks differ between nodes. This assumes full blocks of elements of average size. */
uint64_t cost_of_queue_seek(const struct queue *queue, uint64_t index, int64_t limit) {
    enum { BLOCK_BYTES = 8192, BLOCK_HOP = 2 };
    uint64_t size = queue_size(queue);
    if (index >= size) return 0;
    uint64_t distance = index < size / 2 ? index : size - index;
    uint64_t per_block = 1 + BLOCK_BYTES * size / queue_bytes(queue);
    if (limit > 0 && per_block > (uint64_t)limit) per_block = (uint64_t)limit;
    uint64_t steps = distance < per_block / 4 ? distance : per_block / 4;
    return distance / per_block * BLOCK_HOP + steps * COST_STEP;
}

/* The entry's block is scanned from its start. */
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id) {
    if (stream == NULL) return 0;
    const struct block_record *record = id_cursor_record(id_tree_seek_back(&stream->blocks, id));
    uint64_t scan = record == NULL ? 0 : stream_block_values(record->block);
    return cost_of_table_lookup(stream->length) + scan * COST_STEP;
}

/* --- whole values ---------------------------------------------------------------------------- */

struct extent {
    uint64_t bytes;
    uint64_t packed;  /* elements that a copy moves together with their neighbours */
    uint64_t inserts; /* units to insert the others one by one */
};

static struct extent queue_extent(const struct queue *queue) {
    return (struct extent){.bytes = queue_bytes(queue), .packed = queue_size(queue)};
}

static struct extent set_extent(const struct set *set) {
    uint64_t size = set_size(set);
    if (set_is_integers(set)) return (struct extent){.bytes = 4 * size, .packed = size};
    struct extent extent = {.inserts = size * cost_of_set_change(set) + set_span(set)};
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    for (uint32_t i = 0; i < set_span(set); i++)
        if (set_at(set, i, &member, scratch)) extent.bytes += member.size;
    return extent;
}

static struct extent sorted_set_extent(const struct sorted_set *set) {
    uint64_t size = sorted_set_size(set);
    if (sorted_set_is_packed(set))
        return (struct extent){.bytes = packed_size(sorted_set_packed(set)), .packed = 2 * size};
    struct extent extent = {.inserts = size * cost_of_sorted_set_change(set)};
    extent.inserts += sorted_set_span(set);
    struct sorted_set_entry entry;
    for (uint32_t i = 0; i < sorted_set_span(set); i++)
        if (sorted_set_at(set, i, &entry)) extent.bytes += entry.member.size;
    return extent;
}

/* The size of a packed map depends on the field names that its node shares, so it is not used. */
static struct extent map_extent(const struct map *map) {
    uint64_t size = map_size(map);
    struct extent extent = {.packed = 2 * size, .inserts = 2 * size * COST_VISIT};
    if (!map_is_packed(map))
        extent = (struct extent){.inserts = size * (COST_INSERT + cost_of_table_lookup(size)) +
                                            map_span(map)};
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);)
        extent.bytes += pair.field.size + pair.value.size;
    return extent;
}

static struct extent stream_extent(const struct stream *stream) {
    struct extent extent = {.inserts = stream->blocks.size * 2 * COST_INSERT};
    for (struct id_cursor at = id_tree_first(&stream->blocks); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct block_record *record = id_cursor_record(at);
        extent.bytes += stream_block_listpack_size(record->block);
        extent.packed += stream_block_values(record->block);
    }
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++) {
        const struct stream_group *group = stream->groups->at[i];
        extent.bytes += group->name_size;
        extent.inserts += 2 * COST_PENDING * (1 + group->pending.size + group->consumer_count);
        for (uint32_t k = 0; k < group->consumer_count; k++)
            extent.bytes += group->consumers[k]->name_size;
    }
    return extent;
}

static struct extent extent_of(const struct item *item) {
    switch (item_type(item)) {
    case ITEM_RECORD:
        return (struct extent){.bytes = item->flags & ITEM_INTEGER ? 0 : item_text(item).size};
    case ITEM_QUEUE:
        return queue_extent(item_value(item));
    case ITEM_SET:
        return set_extent(item_value(item));
    case ITEM_SORTED_SET:
        return sorted_set_extent(item_value(item));
    case ITEM_MAP:
        return map_extent(item_value(item));
    case ITEM_STREAM:
        return stream_extent(item_value(item));
    }
    return (struct extent){0};
}

uint64_t cost_of_copy(const struct item *item) {
    struct extent extent = extent_of(item);
    return COST_INSERT + cost_of_new_bytes(extent.bytes) + extent.inserts;
}

uint64_t cost_of_dump(const struct item *item) {
    enum { BASE = 450, BYTES_PER_UNIT = 4, PACKED_ELEMENT = 16 };
    struct extent extent = extent_of(item);
    return BASE + extent.bytes / BYTES_PER_UNIT + extent.packed * PACKED_ELEMENT +
           extent.inserts / 4;
}

uint64_t cost_of_restore(const struct item *item, size_t dump_size) {
    enum { BASE = 100, PACKED_ELEMENT = 20 };
    struct extent extent = extent_of(item);
    return BASE + dump_size / 4 + cost_of_new_bytes(extent.bytes) + extent.packed * PACKED_ELEMENT +
           3 * extent.inserts / 2;
}
