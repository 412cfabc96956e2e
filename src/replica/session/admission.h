/* admission.h: decides whether a client's command runs, is refused, or has to wait. */
#pragma once

#include "src/replica/session/session_internal.h"

/* Runs all checks for a command whose name and arity are valid. */
struct verdict session_admit(struct replica *replica, struct session *session,
                             const struct request *request);

/* Only the checks of the driver and of the node's state, which need no arguments. */
struct verdict session_admit_by_name(struct replica *replica, struct session *session,
                                     const struct command *command);

/* Whether the command that got VERDICT_WAIT is to be parsed and checked again. */
bool session_wait_is_over(const struct replica *replica, const struct session *session);

/* For a request without a command. The commands of a module that is off are unknown whatever their
 * arguments, so a wrong arity may be refused here; request->command is then set. */
struct verdict session_admit_unresolved(struct replica *replica, struct session *session,
                                        struct request *request);
