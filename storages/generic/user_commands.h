/* user_commands.h: the commands that change users in the log. What clients call stands in the
 * server, which turns passwords into digests first. */
#pragma once

#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_USER = 695, COMMAND_ID_RAFT_PASSWORD, COMMAND_ID_RAFT_USERS };
enum { COMMAND_ID_RAFT_KILL = 686 };

/* What the log knows of requirepass. As in Redis, setting an empty one to empty changes nothing. */
enum requirepass_state {
    REQUIREPASS_UNKNOWN, /* the passwords come from a requirepass line, or from an older level */
    REQUIREPASS_EMPTY,   /* any passwords of "default" come from ACL rules */
    REQUIREPASS_SET,     /* by CONFIG SET */
};
enum requirepass_state users_requirepass(struct storages *storages,
                                         const struct command_registry *registry);

/* What a node's files say about the passwords of "default" in a command that it proposes. */
enum password_origin { ORIGIN_UNSTATED, ORIGIN_REQUIREPASS, ORIGIN_ACL };
/* The fourth word of RAFT USER, USERS and PASSWORD. */
struct bytes users_context_word(bool all_channels, enum password_origin origin);

void users_run_delete(struct command_call *call); /* ACL DELUSER */

extern const struct command_family user_family;
