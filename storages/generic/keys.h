/* keys.h: the commands on keys of any type: DEL, EXPIRE, SCAN, RENAME, OBJECT and the like. */
#pragma once

#include "storages/command/command.h"

extern const struct command_family key_family;

/* DEBUG OBJECT's words for a value; false if there is none. */
bool keys_describe(struct command_call *call, struct bytes key, struct buffer *out) MUST_USE;
