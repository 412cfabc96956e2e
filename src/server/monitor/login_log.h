/* login_log.h: lines in the log about who could not log in: for each address one in ten seconds,
 * which counts what came meanwhile. They hold no password, and no name that no user has: it may be
 * a password in the wrong place. */
#pragma once

#include "base/bytes.h"

struct client;
struct login_log;
struct server;

struct login_log *login_log_create(void);
void login_log_destroy(struct login_log *log); /* NULL is allowed. */
void login_log_note(struct server *server, const struct client *client, struct bytes user);
/* The same for a client at "host:port". */
void login_log_note_address(struct server *server, const char *address, struct bytes user);
void login_log_cron(struct server *server);
