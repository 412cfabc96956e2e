/* bitmap_commands.h: the commands on the bits of strings. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family bitmap_family;
