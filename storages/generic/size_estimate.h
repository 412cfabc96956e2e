/* size_estimate.h: the memory of all keys, estimated equally on every node.
 *
 * No total is kept, because every write would pay for it. Scripts in logs below
 * LEVEL_OF_TRUE_FIGURES have seen the estimate, so it must not change. */
#pragma once

#include <stdint.h>

struct storages;

/* In bytes: the sum of the keys' logical sizes. A database with more than 1,024 keys is
 * extrapolated from that many. Counts its work (work.h). */
uint64_t size_estimate_of_keys(struct storages *storages);
