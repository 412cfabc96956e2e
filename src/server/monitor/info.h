/* info.h: INFO's text. Its sections and fields are in info_fields.h. */
#pragma once

#include "src/server/state/server_state.h"

/* The sections named in `names` ("server", "all", "default", "everything", …); without names the
 * default ones. `client` is the one that asks, or NULL. */
void info_print(struct server *server, const struct client *client, const struct bytes *names,
                uint32_t count, struct buffer *out);
