/* listener.h: the sockets that clients connect to. */
#pragma once

#include "src/server/state/server_state.h"

/* Opens what `bind`, `port` and `unixsocket` of the config say. False with one line in `error`;
 * then nothing is open. */
bool listeners_open(struct server *server, struct buffer *error) MUST_USE;
void listeners_close(struct server *server);
/* Accepts the waiting connections, and closes the TCP ports. The Unix sockets stay open. */
void listeners_close_ports(struct server *server);
void listeners_reopen_ports(struct server *server);
/* CONFIG SET bind, port: opens the new ones first; on failure the old ones stay. */
bool listeners_change(struct server *server, const struct config *wanted,
                      struct buffer *error) MUST_USE;
/* Now and then: what could not be taken in for want of a file descriptor is tried again. */
void listeners_resume(struct server *server);
/* Accepts the waiting connections now, for a caller that keeps the event loop from doing so. */
void listeners_poll(struct server *server);
