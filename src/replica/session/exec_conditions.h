/* exec_conditions.h: evaluates the conditions of EXEC IFEQ, IFNE, NX and XX.
 *
 * They travel in the transaction's guard (watches.h), and every node evaluates them when it applies
 * the guard, immediately before the first command (SAFETY 27). */
#pragma once

#include "src/replica/session/session_internal.h"

/* The EXEC that the client sent, rebuilt from its guard. Its arguments are in replica_args(). */
struct request exec_of_guard(struct replica *replica, const struct command_record *guard);

/* Checks the user's permission to read the keys, then the conditions from left to right. If the
 * result is false, EXEC's reply has been written: nil or an error. `session` may be NULL. */
bool exec_conditions_hold(struct replica *replica, const struct command_record *guard,
                          struct session *session, struct reply *reply);
