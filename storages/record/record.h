/* record.h: the string values: how the rest of storages/ reads them. */
#pragma once

#include "storages/keyspace/keyspace.h"

/* The value as bytes: a compact integer is printed into `scratch`. */
enum { RECORD_SCRATCH_SIZE = 32 };
struct bytes record_bytes(const struct item *item, char scratch[RECORD_SCRATCH_SIZE]);

extern const struct rdb_codec record_codec; /* rdb_codec.h */

extern const struct command_family record_family;

/* The size of the string at this key, even if expired; 0 for anything else. Counts as no access. */
size_t storages_string_size(const struct storages *storages, uint8_t db, struct bytes key);
