/* init_process.h: what changes when the server is process 1 of a container. The kernel discards
 * signals for which that process has no handler, and makes it the parent of every orphan. */
#pragma once

#include <stdbool.h>

bool init_process_is_self(void);
/* SIGTERM and SIGINT end the process at once, until the event loop takes them over. The status is
 * 0 if `is_clean`, and otherwise 128 plus the signal's number, as a shell reports it. */
void init_process_exit_on_signals(bool is_clean);
/* Collects the children that have ended, such as health checks whose shell timed out. Does nothing
 * in any other process. */
void init_process_reap(void);
