/* once.h: ONCE, which runs a command unless its token has the reply already. */
#pragma once

#include "storages/core/command/command.h"

void once_run(struct command_call *call);
