/* conditional_commands.h: DELEX, DELIFEQ, DIGEST and MSETEX. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family conditional_family;
