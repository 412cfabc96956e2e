/* record.h: the string values: how the rest of storages/ reads them. */
#pragma once

#include "storages/record/record_value.h"

extern const struct rdb_codec record_codec; /* rdb_codec.h */

extern const struct command_family record_family;

/* The size of the string at this key, even if expired; 0 for anything else. Counts as no access. */
size_t storages_string_size(const struct storages *storages, uint8_t db, struct bytes key);
