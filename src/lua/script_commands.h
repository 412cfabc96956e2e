/* script_commands.h: EVAL, EVALSHA and SCRIPT; FCALL and FUNCTION. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family script_family, function_family;

void script_run_kill(struct command_call *call); /* FUNCTION KILL is the same */
