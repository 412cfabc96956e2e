/* write_durations.h: how long the writes of this node's clients take. */
#pragma once

#include "base/duration_buckets.h"

struct replica;

/* Since start-up. Each command counts with the time from the opening of its batch until the start
 * of the event in which the batch was applied here. */
const struct duration_buckets *replica_write_durations(const struct replica *replica);
