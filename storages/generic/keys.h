/* keys.h: the commands on keys of any type: DEL, EXPIRE, SCAN, RENAME, OBJECT and the like. */
#pragma once

#include "storages/core/command/command.h"

struct scan_request;

enum {
    COMMAND_ID_KEYS = 104,
    COMMAND_ID_SCAN = 105,
    COMMAND_ID_RANDOMKEY = 108,
    COMMAND_ID_DBSIZE = 110,
};

extern const struct command_family key_family;

/* Whether the key is live, and passes MATCH and TYPE. */
bool keys_scan_selects(const struct scan_request *request, const struct item *item);

/* DEBUG OBJECT's words for a value; false if there is none. */
bool keys_describe(struct command_call *call, struct bytes key, struct buffer *out) MUST_USE;
