/* effects_commands.h: RAFT EFFECTS; see storages/core/effects/effects.h. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family effects_family;
