/* restore_command.h: RAFT RESTORE (docs/reference/raft-commands.md). The driver owns the link, so
 * it registers the row: node-local, with `waits`, and with a function that passes the link on. */
#pragma once

#include "src/replica/source/source_link.h"

enum { COMMAND_ID_RAFT_RESTORE = 663 };

/* The link must exist for as long as the call's session is served. */
void restore_command_run(struct source_link *link, struct command_call *call);
