/* hyperloglog_commands.h: the commands on estimates of how many there are. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family hyperloglog_family;
