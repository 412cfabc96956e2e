/* slot_clocks.c: see slot_clocks.h. */
#include "storages/core/cluster/slot_clocks.h"

int64_t slot_clocks_shift(const struct slot_clocks *clocks, int64_t source_ms, int64_t min_ms,
                          int64_t max_ms) {
    int64_t distance_ms, shifted_ms;
    if (__builtin_sub_overflow(source_ms, clocks->given_log_ms, &distance_ms) ||
        __builtin_add_overflow(clocks->now_ms, distance_ms, &shifted_ms))
        return source_ms > clocks->given_log_ms ? max_ms : min_ms;
    if (shifted_ms < min_ms) return min_ms;
    return shifted_ms > max_ms ? max_ms : shifted_ms;
}

bool slot_clocks_convert_expiry(const struct slot_clocks *clocks, int64_t *at_ms, bool is_date,
                                int64_t max_ms) {
    if (is_date) return *at_ms > clocks->given_wall_ms;
    if (*at_ms <= clocks->given_log_ms) return false;
    *at_ms = slot_clocks_shift(clocks, *at_ms, 1, max_ms);
    return true;
}
