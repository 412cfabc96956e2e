/* populate.h: DEBUG POPULATE count [prefix [size]], which creates test keys.
 *
 * The rest of DEBUG is node-local, but this subcommand is a write. It has a row of its own, RAFT
 * POPULATE, so that it passes every check of a write. */
#pragma once

#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_POPULATE = 664 };

extern const struct command_family populate_family;

/* For a client's request: the row of RAFT POPULATE if it is DEBUG POPULATE, otherwise `command`. */
const struct command *populate_resolve(const struct command *command, const struct bytes *args,
                                       uint32_t count);
