/* restore_command.h: RAFT RESTORE (docs/reference/raft-commands.md). The driver owns the link, so
 * it registers the row, with a function that passes the link on. */
#pragma once

#include "src/replica/source/source_link.h"

enum { COMMAND_ID_RAFT_RESTORE = 663 };

/* All of the row but `run`. The slow log would show parts of the file. */
#define RESTORE_COMMAND_ROW                                                                        \
    .id = COMMAND_ID_RAFT_RESTORE, .name = "raft|restore", .scope = SCOPE_REFUSED, .arity = -3,    \
    .place = COMMAND_LOCAL, .waits = true, .level = LEVEL_OF_RESTORE,                              \
    .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_MULTI | COMMAND_SKIP_SLOWLOG,           \
    .group = "server", .since = "7.0.0", .complexity = "O(N) for the N bytes of the file",         \
    .summary = "Replace all data with that of an RDB file",                                        \
    .arguments = "o:step(i:size=BEGIN b:data=DATA(i:id i:offset s:bytes) "                         \
                 "b:cancel=CANCEL(t:force=FORCE?))"

/* The link must exist for as long as the call's session is served. */
void restore_command_run(struct source_link *link, struct command_call *call);
