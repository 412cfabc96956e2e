/* script_commands.h: EVAL, EVALSHA and SCRIPT; FCALL and FUNCTION. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family script_family, function_family;

void script_run_kill(struct command_call *call); /* FUNCTION KILL is the same */

struct running_script;

/* The reply of FUNCTION STATS. `script` is the function that is running, or NULL. */
void function_reply_stats(struct command_call *call, const struct running_script *script,
                          uint64_t duration_ms);
