/* startup_check.h: finds two directives with the same port before a socket is opened. */
#pragma once

#include "src/server/state/server_state.h"

/* The ports of clients, Sentinel and HTTP, and the peer port if `has_peers`. False with one line in
 * `error`. */
bool startup_check_ports(const struct config *config, bool has_peers,
                         struct buffer *error) MUST_USE;
