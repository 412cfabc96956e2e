/* slot_clocks.h: converts a time from the clocks of the shard that gave a key away to those of the
 * shard that takes it. The rules are in shards/slot_transfer.h. */
#pragma once

#include "base/bytes.h"

struct slot_clocks {
    int64_t given_log_ms, given_wall_ms; /* the source's, when it gave the key away */
    int64_t now_ms;                      /* the target's log time */
};

/* The log time here that is as far from now as `source_ms` is from the source's log time, limited
 * to the given range. */
int64_t slot_clocks_shift(const struct slot_clocks *clocks, int64_t source_ms, int64_t min_ms,
                          int64_t max_ms);
/* Converts the members of a struct deadline. False if it had passed at the source. */
bool slot_clocks_convert_expiry(const struct slot_clocks *clocks, int64_t *at_ms, bool is_date,
                                int64_t max_ms) MUST_USE;
