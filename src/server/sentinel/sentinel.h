/* sentinel.h: the Sentinel ports of a node. src/sentinel makes the decisions; this folder provides
 * the sockets, the view of the cluster, and the users. See docs/internals/sentinel.md. */
#pragma once

#include "src/server/state/server_state.h"

/* Listens on sentinel-port and sentinel-tls-port, and sets server->sentinel if either is set.
 * Returns false with one line in `error`. */
bool sentinel_open(struct server *server, struct buffer *error) MUST_USE;
void sentinel_close(struct server *server);
/* At the end of each event-loop iteration: follows the cluster's state, and serves the clients. */
void sentinel_tend(struct server *server);
/* Closes the connections that have logged in as this user of the cluster. */
void sentinel_kill_user(struct server *server, uint32_t user, bool only_removed_passwords);
/* Whether a client is in its TLS handshake. Requires server->sentinel. */
bool sentinel_has_handshakes(const struct server *server);
