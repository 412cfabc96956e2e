/* info.h: INFO's text. Its sections and fields are in info_fields.h. */
#pragma once

#include "src/server/state/server_state.h"

/* The sections named in `names` ("server", "all", "default", "everything", …); without names the
 * default ones. */
void info_print(struct server *server, const struct bytes *names, uint32_t count,
                struct buffer *out);
