/* split_commands.h: the commands that a standalone client may send with keys of several slots. Its
 * gateway splits them by shard (docs/internals/gateway.md). */
#pragma once

#include "storages/core/command/command.h"

/* How the replies of the parts become one. */
enum split_reply { SPLIT_SUM, SPLIT_VALUES, SPLIT_OK };

/* Its keys are every `keys.step`-th argument, from the first to the last. */
struct split_command {
    const char *name;
    enum split_reply reply;
};

/* NULL for any other command. */
const struct split_command *split_command_of(const struct command *command);
