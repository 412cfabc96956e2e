/* value_digest.h: 160 bits of a value: Redis's DEBUG DIGEST-VALUE. Equal contents give equal
 * digests, here and there, however they came about, are encoded, or stand in a hash table. */
#pragma once

#include "base/sha1.h"
#include "storages/core/keyspace/item.h"

void value_digest(const struct storages *storages, const struct item *item,
                  char digest[static SHA1_SIZE]);
