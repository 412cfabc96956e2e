/* event_loop.h: the part of server.c that start-up and shutdown call. */
#pragma once

#include "src/server/state/server_state.h"

/* Creates server->event_loop and starts its watchers. The disk and the replica must exist. */
void event_loop_start(struct server *server);
/* Call this after ev_loop_destroy(). NULL is allowed. */
void event_loop_destroy(struct event_loop *event_loop);
