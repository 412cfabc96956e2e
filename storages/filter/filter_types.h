/* filter_types.h: the rows of this folder for types.c. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

struct rdb_codec;

#define BLOOM_TYPE_NAME "MBbloom--"
#define CUCKOO_TYPE_NAME "MBbloomCF"
#define COUNT_MIN_TYPE_NAME "CMSk-TYPE"

extern const struct item_class bloom_class, cuckoo_class, count_min_class;
extern const struct rdb_codec bloom_codec, cuckoo_codec, count_min_codec;
extern const struct command_family bloom_family, cuckoo_family, count_min_family;
