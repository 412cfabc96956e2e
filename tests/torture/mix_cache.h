/* mix_cache.h: checks that the cluster of the command mix still works as a cache, with a change
 * feed and a Redis replica. The replica is Debian's redis-server; it follows the first node during
 * the whole mix. */
#pragma once

#include "tests/torture/nodes.h"

struct mix_cache;

struct mix_cache *mix_cache_create(struct nodes *nodes);
void mix_cache_destroy(struct mix_cache *cache);

/* Requires that all nodes serve, and that no generated command is under way. Flushes the cache and
 * expects the memory that the first call found. Then writes twice its maxmemory, expects every SET
 * to succeed, and compares the replica's number of keys. Returns NULL or the problem. */
const char *mix_cache_check(struct mix_cache *cache);
