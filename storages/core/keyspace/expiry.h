/* expiry.h: how commands turn their arguments into deadlines: SET EX, EXPIRE and the like. */
#pragma once

#include "storages/core/keyspace/storages.h"

struct expiry_unit {
    bool is_seconds; /* or milliseconds */
    bool is_date;    /* since 1970, or from now on */
};

/* False if that is beyond 64 bits. Below LEVEL_OF_DATES log time is wall time, and there are no
 * dates. */
static inline bool expiry_deadline(const struct command_call *call, int64_t value,
                                   struct expiry_unit unit, struct deadline *deadline) {
    if (unit.is_seconds && __builtin_mul_overflow(value, (int64_t)1000, &value)) return false;
    deadline->is_date = unit.is_date && storages_level(call->storages) >= LEVEL_OF_DATES;
    return !__builtin_add_overflow(value, unit.is_date ? 0 : call->now_ms, &deadline->at_ms);
}

static inline bool expiry_has_passed(const struct command_call *call, struct deadline deadline) {
    /* A source sends DEL when its key expires. Only an expiry that cannot be stored deletes. */
    if (UNLIKELY(command_is_from_source(call)) && deadline.is_date) return deadline.at_ms <= 0;
    return storages_log_ms(call->storages, deadline) <= call->now_ms;
}

static inline void expiry_reply_invalid(struct command_call *call) {
    reply_error_format(call->reply, "ERR invalid expire time in '%s' command", call->command->name);
}
