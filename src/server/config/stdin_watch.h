/* stdin_watch.h: exit-with-stdin. A thread reads standard input, and sends the process SIGTERM at
 * its end. It is a thread so that it also works during start-up and while a command runs.
 *
 * libhamok sets HAMOK_LIBRARY. Standard input is then a packet socket on which the node reports its
 * state, and unixsocket is in a temporary directory that the node removes. */
#pragma once

#include <sys/types.h>

#include "src/server/config/config.h"

/* Refuses a configuration under which the directive cannot work. A check of the configuration has
 * another standard input than the node will have, so `will_run` is false for it. */
bool stdin_watch_check(const struct config *config, bool will_run, struct buffer *error) MUST_USE;
/* Does nothing without the directive. SIGTERM must have a handler. Waits up to 30 seconds for a
 * node in the working directory whose input has ended. */
bool stdin_watch_start(const struct config *config, struct buffer *error) MUST_USE;

bool stdin_watch_has_ended(void);
/* A service manager or a terminal signals the application too, which may still have to write. Only
 * the application's own signals therefore stop the node. `sender` is 0 if it is not known. */
bool stdin_watch_outlasts_signal(pid_t sender);
/* The thread ends the process 30 seconds after the end of the input, or after the last call. */
void stdin_watch_postpone_exit(void);

bool stdin_watch_has_library(void);
/* Sends libhamok a message in the format of sd_notify(), without waiting. An optional one is
 * dropped while many are unread, which leaves space for the others. Returns whether it was sent. */
bool stdin_watch_report(const char *message, bool is_optional);
/* Precedes an exit with status 0, which the application may keep from libhamok by reaping it. */
void stdin_watch_report_success(void);
