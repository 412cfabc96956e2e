/* http.h: the node's HTTP port: probes, metrics and the status page.
 *
 * The event loop publishes a report once a second, and sooner when the role or readiness changes.
 * The HTTP thread answers from the newest report. Neither thread ever waits for the other, and the
 * event loop's work does not depend on the number of requests. See docs/internals/server.md. */
#pragma once

#include "src/server/state/server_state.h"

/* Listens on http-port, if it is set. It needs only the loop, the log and the configuration, so
 * that probes succeed during the rest of the start-up. False with one line in `error`. */
bool http_open(struct server *server, struct buffer *error) MUST_USE;
/* Call it before the loop is destroyed. Does nothing if the port is not open. */
void http_close(struct server *server);

/* The file descriptors to reserve for HTTP. */
uint64_t http_descriptors(const struct config *config);
