/* map_internal.h: the layout of a map, shared by map.c (pairs) and map_deadlines.c (deadlines).
 *
 * A map without deadlines holds its pairs directly. The first deadline moves the pairs into a
 * struct map_extension, and the map's own two words point to that and to the deadlines. The map
 * itself stays put, so its item and an open snapshot keep valid pointers. */
#pragma once

#include "base/allocation/memory_sized.h"
#include "base/memory.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/structures/deadline_tree.h"
#include "storages/core/structures/field_names.h"
#include "storages/map/map.h"

struct map {
    union {
        struct packed *packed;      /* NULL once it is a table */
        uint64_t *deadline_codes;   /* extended and packed: map_deadline_code() by position */
        uint64_t only_code;         /* in their place if the map has at most one field */
        struct deadline_tree *tree; /* extended table: the same codes */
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
    uint32_t field_size, value_size;
    char bytes[]; /* the field, then the value */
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

/* Of a packed map: the entries of its list that are fields and values in turns. */
static inline uint32_t own_entries(const struct map *map) {
    return packed_count(map->packed) - map->names->count;
}

static inline uint32_t packed_size_of(const struct map *map) {
    return map->names->count + own_entries(map) / 2;
}

static inline struct bytes entry_field(const struct map_entry *entry) {
    return bytes_of(entry->bytes, entry->field_size);
}

/* --- map_deadlines.c: what map.c does differently for an extended map ------------------------- */

bool extended_map_delete(struct map *map, struct bytes field, bool leave_hole);
void extended_map_fill_holes(struct map *map);
/* Gives `copy`, which has the same pairs without holes, the deadlines of `map`. */
void extended_map_copy_deadlines(struct map *copy, const struct map *map);
/* Frees the deadlines, in pieces. True when that is done and the map is no longer extended. */
bool extended_map_release_some(struct map *map, uint64_t *budget);
/* Both count only what the pairs do not. */
uint64_t extended_map_logical_size(const struct map *map);
size_t extended_map_memory(const struct map *map);
void extended_map_check(const struct map *map);
/* Moves the extension, and the deadlines of the positions from the step's cursor to before `end`.
 */
void extended_map_defragment(struct map *map, uint64_t end, struct defragment_step *step);

/* item_class.convert_times. It deletes the fields that had expired. */
bool map_convert_times(void *map, const struct slot_clocks *clocks);
/* item_class.emit_rebuild, in map_effects.c. Requires that effects are on. */
void map_effect_whole(struct command_call *call, const void *map);

extern const struct field_expiry_class map_field_expiry;
