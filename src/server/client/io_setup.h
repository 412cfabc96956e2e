/* io_setup.h: starts the I/O threads that the directive io-threads asks for. */
#pragma once

#include "src/server/state/server_state.h"

/* The descriptors to reserve for the threads, besides those of the clients. */
uint64_t io_setup_descriptors(const struct config *config);
/* After the limit on open files is raised. If the system allows fewer threads, the server logs that
 * and runs with those. */
void io_setup_start(struct server *server);
