/* keys.h: the commands on keys of any type: DEL, EXPIRE, SCAN, RENAME, OBJECT and the like. */
#pragma once

#include "storages/core/command/command.h"

struct scan_request;

enum {
    COMMAND_ID_KEYS = 104,
    COMMAND_ID_SCAN = 105,
    COMMAND_ID_RANDOMKEY = 108,
    COMMAND_ID_DBSIZE = 110,
    COMMAND_ID_OBJECT_IDLETIME = 125,
    COMMAND_ID_OBJECT_FREQ = 126,
};

static inline bool keys_asks_for_usage(uint16_t command_id) {
    return command_id == COMMAND_ID_OBJECT_IDLETIME || command_id == COMMAND_ID_OBJECT_FREQ;
}

#define REPLY_USAGE_UNKNOWN                                                                        \
    "ERR the other nodes could not be asked for their use of these keys: run a script that calls " \
    "OBJECT outside MULTI and pipelines, or ask for fewer keys"

extern const struct command_family key_family;

/* Whether the key is live, and passes MATCH and TYPE. */
bool keys_scan_selects(const struct scan_request *request, const struct item *item);

/* DEBUG OBJECT's words for a value; false if there is none. */
bool keys_describe(struct command_call *call, struct bytes key, struct buffer *out) MUST_USE;
