/* reply_fields.h: one name and its value within a map reply. */
#pragma once

#include "resp/reply.h"

static inline void reply_text_field(struct reply *reply, const char *name, const char *value) {
    reply_bulk_text(reply, name);
    reply_bulk_text(reply, value);
}

static inline void reply_number_field(struct reply *reply, const char *name, uint64_t value) {
    reply_bulk_text(reply, name);
    reply_integer(reply, (int64_t)value);
}
