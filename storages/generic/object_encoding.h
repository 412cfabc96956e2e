/* object_encoding.h: the encoding name that OBJECT ENCODING and DEBUG OBJECT return.
 *
 * Redis 8 has compact forms for small lists and sets that Hamok does not need. Under
 * `redis-compatibility 8` their names are computed from the value's present size and the limits.
 * The setting never changes how a value is stored. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

const char *object_encoding(struct storages *storages, const struct item *item);
