/* own_command.h: a command that the server sends to its own node and whose reply it polls for. */
#pragma once

#include "src/server/state/server_state.h"

enum { OWN_COMMAND_ERROR_SIZE = 256 };

struct own_command {                    /* zeroed: none is running */
    struct session *session;            /* NULL: none is running */
    char error[OWN_COMMAND_ERROR_SIZE]; /* of the last one, without the "-" */
};

enum own_command_status { OWN_COMMAND_RUNNING, OWN_COMMAND_SUCCEEDED, OWN_COMMAND_FAILED };

/* An inline command with a reply of one line. Requires that none is running. */
void own_command_send(struct server *server, struct own_command *command, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Requires that one is running. Any status but RUNNING ends it. */
enum own_command_status own_command_poll(struct server *server, struct own_command *command);
/* Stops waiting for the reply. The command may still take effect. */
void own_command_cancel(struct server *server, struct own_command *command);

/* Whether the session belongs to such a command, so that nothing else may close it. */
bool own_command_has_session(const struct session *session);
