/* catch_up.h: lets a CLUSTER subcommand wait until this node has applied all that is committed.
 *
 * The wait lasts at most raft-unsealed-timeout, and does not happen inside MULTI. */
#pragma once

#include "storages/core/command/command.h"

enum catch_up { CATCH_UP_DONE, CATCH_UP_WAITING, CATCH_UP_TIMED_OUT };

/* For a task's poll. `barrier` is a field of the task and starts as 0. The wait ends as soon as
 * `is_needed` is false. */
enum catch_up catch_up_poll(const struct command_call *call, uint64_t *barrier, bool is_needed);
/* Whether this node may lack something that another has acknowledged, whatever the read mode. */
bool catch_up_may_lag(const struct command_call *call);
/* The reply after CATCH_UP_TIMED_OUT. */
void catch_up_refuse(struct command_call *call);
/* Starts a task that calls `proceed` once the node has caught up, or refuses the call. */
void catch_up_then(struct command_call *call, command_function *proceed);
