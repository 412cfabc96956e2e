/* source_socket.h: the socket behind one connection of a source link
 * (replica/source/source_link.h).
 *
 * It uses TLS if tls-replication is on. Timeouts and retries are the link's. */
#pragma once

#include "src/replica/source/source_link.h"
#include "src/server/state/server_state.h"

struct source_socket; /* Opaque. */

/* The server and the link must outlive it. */
struct source_socket *source_socket_create(struct server *server, struct source_link *link,
                                           enum source_channel channel);
void source_socket_destroy(struct source_socket *self); /* NULL is allowed. */

/* After source_link_tend(): opens or closes the socket, and sends the output. */
void source_socket_tend(struct source_socket *self);
