/* own_command.h: a command that the server sends to its own node and whose reply it polls for. */
#pragma once

#include "src/server/state/submission.h"

enum { OWN_COMMAND_ERROR_SIZE = 256 };

enum own_command_status { OWN_COMMAND_RUNNING, OWN_COMMAND_SUCCEEDED, OWN_COMMAND_FAILED };

struct own_command { /* zeroed: none is open */
    bool is_open;    /* sent, and its result has not been polled yet */
    enum own_command_status status;
    struct submission *submission;      /* until the reply has arrived */
    char error[OWN_COMMAND_ERROR_SIZE]; /* of the last one, without the "-" */
};

/* An inline command with a reply of one line. Requires that none is open. */
void own_command_send(struct server *server, struct own_command *command, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Requires that one is open. Any status but RUNNING ends it. */
enum own_command_status own_command_poll(struct own_command *command);
/* Stops waiting for the reply. The command may still take effect. */
void own_command_cancel(struct own_command *command);
