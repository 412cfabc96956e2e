/* effects_commands.h: RAFT EFFECTS; see storages/effects/effects.h. */
#pragma once

#include "storages/command/command.h"

extern const struct command_family effects_family;
