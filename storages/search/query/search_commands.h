/* search_commands.h: FT.SEARCH and FT.TAGVALS. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family search_family;
