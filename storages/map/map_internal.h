/* map_internal.h: the layout of a map, shared by map.c (pairs) and map_deadlines.c (deadlines).
 *
 * A map without deadlines holds its pairs directly. The first deadline moves the pairs into a
 * struct map_extension, and the map's own two words point to that and to the deadlines. The map
 * itself never moves, so its item and an open snapshot keep valid pointers. */
#pragma once

#include "base/memory.h"
#include "storages/keyspace/field_schedule.h"
#include "storages/map/map.h"

struct map {
    union {
        struct packed *packed;       /* NULL once it is a table */
        uint64_t *deadline_codes;    /* extended and packed: map_deadline_code() by position */
        struct deadline_heap *heaps; /* extended table: of entries; two, indexed by is_date */
    };
    union {
        struct field_names *names; /* while packed: of the first fields */
        struct table *table;       /* of struct map_entry */
        uintptr_t extension;       /* with MAP_EXTENDED in its lowest bit */
    };
};
_Static_assert(sizeof(struct map) == 16, "a hash without deadlines does not pay for them");

enum { MAP_EXTENDED = 1 };

struct map_extension {
    struct map pairs; /* never extended itself */
    struct schedule_link link;
};

struct map_entry {
    uint32_t field_size : 31, has_deadline : 1;
    uint32_t value_size : 31, is_date : 1;
    char bytes[]; /* with a deadline its place in the heap; then the field, then the value */
};

static inline bool map_is_extended(const struct map *map) {
    return UNLIKELY((map->extension & MAP_EXTENDED) != 0);
}

static inline struct map_extension *map_extension(const struct map *map) {
    return (struct map_extension *)(map->extension - MAP_EXTENDED);
}

static inline struct map *map_pairs(const struct map *map) {
    return map_is_extended(map) ? &map_extension(map)->pairs : (struct map *)(uintptr_t)map;
}

static inline size_t entry_place_size(const struct map_entry *entry) {
    return entry->has_deadline * sizeof(uint32_t);
}

static inline struct bytes entry_field(const struct map_entry *entry) {
    return bytes_of(entry->bytes + entry_place_size(entry), entry->field_size);
}

static inline size_t entry_block_size(size_t place_size, size_t field_size, size_t value_size) {
    return memory_round_up(sizeof(struct map_entry) + place_size + field_size + value_size);
}

/* Logical sizes in bytes (item_class.logical_size): of a deadline in a table, and of an extension.
 */
enum { MAP_DEADLINE_SIZE = 20, MAP_EXTENSION_SIZE = 48 };

/* --- map_deadlines.c: what map.c does differently for an extended map ------------------------- */

bool extended_map_delete(struct map *map, struct bytes field, bool leave_hole);
/* Gives `copy`, which has the same pairs without holes, the deadlines of `map`. */
void extended_map_copy_deadlines(struct map *copy, const struct map *map);
/* Frees the deadlines, in pieces. True when that is done and the map is no longer extended. The
 * entries of a table are then only fit to be destroyed. */
bool extended_map_release_some(struct map *map, uint64_t *budget);
/* Both count only what the pairs do not. */
uint64_t extended_map_logical_size(const struct map *map);
size_t extended_map_memory(const struct map *map);
void extended_map_check(const struct map *map);

extern const struct field_expiry_class map_field_expiry;
