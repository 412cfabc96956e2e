/* catch_up.h: lets a CLUSTER subcommand wait until this node has applied all that is committed.
 *
 * The wait is kept in the session's wait_number. A command that has begun to wait must go on
 * calling until the result is another than CATCH_UP_WAITING. */
#pragma once

#include "storages/command/command.h"

enum catch_up { CATCH_UP_DONE, CATCH_UP_WAITING, CATCH_UP_TIMED_OUT };

/* Sets call->later while it waits, which is at most raft-unsealed-timeout and never inside MULTI.
 * With `is_needed` false, it only ends an earlier wait. */
enum catch_up catch_up(struct command_call *call, bool is_needed);
/* Whether this node may lack something that another has acknowledged, whatever the read mode. */
bool catch_up_may_lag(const struct command_call *call);
/* False if the call has to wait, or has replied with an error because there is no leader. */
bool catch_up_or_refuse(struct command_call *call, bool is_needed) MUST_USE;
