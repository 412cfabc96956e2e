/* quoted.h: arbitrary bytes as a quoted string that is valid both in JSON and as a Prometheus label
 * value. */
#pragma once

#include "base/buffer.h"

/* Control characters and invalid UTF-8 appear as visible escapes, as in the server log. */
void quoted_append(struct buffer *out, struct bytes text);
