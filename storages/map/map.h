/* map.h: a map of fields to values (Redis's hash), one of the replicated storages.
 *
 * Small maps are packed lists; beyond the limits, and for ever after, a dense table with one
 * allocation per pair. Names of fields that many small maps have in common are kept once for all of
 * them (field_names.h). Pairs stand in the order in which their
 * fields were added; a new value keeps its field's position; deleting moves the last pair of a
 * table into the hole.
 *
 * Pure: equal calls give equal maps on every node; the hash seed is node-local and shows nowhere.
 * Ownership: map_set() copies field and value. Spans handed out are valid until the map next
 * changes; numbers of packed maps are printed into the caller's scratch. Sizes in bytes. */
#pragma once

#include "base/packed.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/keyspace.h"

struct field_names;
struct field_names_pool;

struct map; /* Opaque: its fields live in map.c. */

/* How large a packed map may become. */
struct map_limits {
    int64_t packed_pairs_max;
    int64_t packed_size_max; /* of one field or value */
};

struct map *
map_create(struct field_names_pool *pool);   /* which stays as long as the map is packed */
void map_destroy(struct map *map);           /* NULL is allowed. */
struct map *map_copy(const struct map *map); /* in the same form and order; without holes */

uint32_t map_size(const struct map *map); /* pairs */
bool map_is_packed(const struct map *map);

bool map_has(const struct map *map, struct bytes field);
/* False when absent; then *value is untouched. */
bool map_get(const struct map *map, struct bytes field, struct bytes *value,
             char scratch[NUMBER_TEXT_MAX]);

/* True if the field is new. Field and value must not lie in the map itself. */
bool map_set(struct map *map, struct bytes field, struct bytes value,
             const struct map_limits *limits);

/* False if the field was absent. leave_hole: the atomic unit goes on after this command, so its
 * position stays open until map_fill_holes() (SAFETY 25). */
bool map_delete(struct map *map, struct bytes field, bool leave_hole);
bool map_has_holes(const struct map *map);

/* One pair, lent: spans point into the map or into the scratch here, so it must not be copied. */
struct map_pair {
    struct bytes field, value;
    char field_scratch[NUMBER_TEXT_MAX], value_scratch[NUMBER_TEXT_MAX];
};

/* Positions run from 0 to map_span(); false at a hole. Cheap for tables, a walk in packed maps. */
uint32_t map_span(const struct map *map);
bool map_at(const struct map *map, uint32_t position, struct map_pair *pair);

/* Walks all pairs in the order of their positions; the map must not change meanwhile. */
struct map_walk {
    const struct map *map;
    uint32_t next;  /* position */
    uint32_t place; /* in a packed map: the offset */
};
struct map_walk map_walk(const struct map *map);
bool map_walk_next(struct map_walk *walk, struct map_pair *pair);

/* --- deadlines of fields ---------------------------------------------------------------------- */

/* A map stores deadlines but never compares them with the time: see map_access.h for due fields.
 * A deadline is from 1 to FIELD_DEADLINE_MAX_MS, or no_deadline. map_set() clears it. After a
 * change to a map that is stored under a key, call field_schedule_update(). */

enum { MAP_NO_POSITION = UINT32_MAX };
uint32_t map_position(const struct map *map, struct bytes field);

/* After the last deadline has gone, this stays true until field_schedule_update(). */
bool map_has_deadlines(const struct map *map);
struct deadline map_deadline_at(const struct map *map, uint32_t position); /* none at a hole */
void map_set_deadline_at(struct map *map, uint32_t position, struct deadline deadline);
/* The deadline of the pair that map_walk_next() returned last. */
static inline struct deadline map_walk_deadline(const struct map_walk *walk) {
    return map_deadline_at(walk->map, walk->next - 1);
}
/* map_set() with the field's new deadline. NULL keeps the one that it has. */
bool map_set_with_deadline(struct map *map, struct bytes field, struct bytes value,
                           const struct map_limits *limits, const struct deadline *deadline);
/* The earliest deadline of this kind, or -1. */
int64_t map_earliest_ms(const struct map *map, bool is_date);

/* A deadline and its kind as one number, 0 for none. The digest of a map with deadlines chains its
 * size, MAP_DIGEST_PACKED if it is packed, and for each pair this code unless it is 0, the field's
 * hash and the value's hash. */
uint64_t map_deadline_code(struct deadline deadline);
enum { MAP_DIGEST_PACKED = 1 };

void map_check(const struct map *map);

/* --- the forms themselves: for files ------------------------------------------------------- */

/* Of a packed map: the names of its first fields, whose values the packed list begins with; behind
 * them stand field, value, field, value … NULL for a table. */
const struct packed *map_packed(const struct map *map);
const struct field_names *map_names(const struct map *map);
/* Takes over a list of distinct fields, each followed by its value. */
struct map *map_of_packed(struct packed *packed, struct field_names_pool *pool);
/* A packed map, whatever its limits are, gets one more pair, whose field it does not have yet. */
void map_append(struct map *map, const struct packed_value *field,
                const struct packed_value *value);
/* Adds a pair to a table; false if it has the field. `allocation` begins with the field or with the
 * value. It becomes the entry, which takes MAP_ENTRY_OVERHEAD bytes more than both, or is freed. */
enum { MAP_ENTRY_OVERHEAD = 8 };
bool map_adopt(struct map *map, struct bytes field, struct bytes value, char *allocation);
/* An empty map that is a table already: map_set() then looks at no limits. */
struct map *map_create_table(uint64_t hash_seed);

extern const struct item_class map_class;
extern const struct rdb_codec map_codec; /* rdb_codec.h */

extern const struct command_family map_family, field_expiry_family;

/* --- map_costs.c: what operations cost (storages/core/keyspace/costs.h) --- */

/* Finding one element by its name. The value may be NULL. */
uint64_t cost_of_map_lookup(const struct map *map);
/* Setting or removing the deadline of one field, and rescheduling the map. */
uint64_t cost_of_map_deadline(const struct map *map);
