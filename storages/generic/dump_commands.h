/* dump_commands.h: DUMP and RESTORE: a value as bytes that another server takes, and back. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family dump_family;
