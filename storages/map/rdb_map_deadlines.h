/* rdb_map_deadlines.h: the deadlines of hash fields in RDB files; rdb_map.c has the pairs.
 *
 * We write such a hash as RDB_HASH_DEADLINES, with every deadline in wall time. In a file, one
 * field of rdb_put_extra() follows with what that type cannot hold: a byte of enum rdb_map_trait,
 * and, if the hash has both kinds of deadline, one bit for each deadline that is set for a date. */
#pragma once

#include "storages/core/rdb/rdb_codec.h"
#include "storages/map/map.h"

enum rdb_map_trait { RDB_MAP_PACKED = 1, RDB_MAP_HAS_TTLS = 2, RDB_MAP_HAS_DATES = 4 };

/* --- writing: in this order ------------------------------------------------------------------- */

/* The earliest deadline and the size. The result stays valid for the fields that the map has now,
 * even if an open snapshot writes them after other fields have changed. */
struct rdb_map_head rdb_put_map_head(struct rdb_output *output, const struct map *map);
/* Before each pair. */
void rdb_put_field_deadline(struct rdb_output *output, struct rdb_map_head head,
                            struct deadline deadline);
void rdb_put_map_extra(struct rdb_output *output, const struct map *map);

/* rdb_codec.downgrade: Valkey has its own type for such a hash, and Redis 7.0 has none. */
bool rdb_downgrade_map(struct rdb_downgrade *downgrade, const void *map);

/* --- reading ---------------------------------------------------------------------------------- */

/* Gives a deadline in wall time to a field of loader->value. An import drops
 * the field if that time has passed. A snapshot guesses its kind until rdb_read_map_extra(). */
void rdb_load_field_deadline(struct rdb_loader *loader, uint32_t position, int64_t wall_ms);
/* Builds loader->value again if it has the other encoding. */
void rdb_set_map_encoding(struct rdb_loader *loader, bool is_packed);
/* rdb_codec.read_extra */
bool rdb_read_map_extra(struct rdb_loader *loader, struct bytes extra);
