/* command_docs.h: COMMAND and its subcommands: what the registry tells about itself. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family command_family;

/* The key's flags, as command.key_flags has them, of a command that says VARIABLE_FLAGS there: SET
 * may have GET among its arguments, and BITFIELD may only read. */
struct bytes command_varying_flags(const struct command *command, const struct bytes *args,
                                   uint32_t count);
/* Whether such a command has IFEQ or a related option (comparison.h) among its arguments. */
bool command_compares_value(const struct command *command, const struct bytes *args,
                            uint32_t count);
