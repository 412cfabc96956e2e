/* directive_check.h: finds directives that contradict each other, at start-up and before a file is
 * stored. Any thread may call these functions. They return false with one line in `error`. */
#pragma once

#include "src/server/state/server_state.h"

/* All but the ports. */
bool directive_check(const struct config *config, struct buffer *error) MUST_USE;
/* The ports of clients, Sentinel and HTTP, and the peer port if `has_peers`, must differ. */
bool directive_check_ports(const struct config *config, bool has_peers,
                           struct buffer *error) MUST_USE;
