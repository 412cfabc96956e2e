/* status_json.h: the contents of /status.json that the event loop provides. */
#pragma once

#include "src/server/http/observation.h"

/* Appends the members `health`, `node`, `source`, `members` and `elections` of a JSON object,
 * without its braces. */
void status_json_write(const struct observation *now, struct buffer *out);
