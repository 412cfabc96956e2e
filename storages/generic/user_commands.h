/* user_commands.h: the commands that change users in the log. What clients call stands in the
 * server, which turns passwords into digests first. */
#pragma once

#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_USER = 695, COMMAND_ID_RAFT_PASSWORD, COMMAND_ID_RAFT_USERS };
enum { COMMAND_ID_RAFT_KILL = 686 };

void users_run_delete(struct command_call *call); /* ACL DELUSER */

extern const struct command_family user_family;
