/* connections.h: the sockets behind the core's channels, and its name lookups. */
#pragma once

#include <ev.h>

#include "src/agent/settings.h"
#include "src/server/os/log.h"

/* Creates the core. The arguments must outlive the process. */
struct agent *connections_start(struct ev_loop *loop, const struct service_settings *settings,
                                const struct log *log);
/* Takes over an accepted socket. */
void connections_add_client(int fd);
size_t connections_client_count(void);
/* Carries out what the core wants. Call it before the loop sleeps. */
void connections_serve(void);
