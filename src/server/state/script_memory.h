/* script_memory.h: the address space that scripts run in, and what they come to on this machine.
 * Both are settled at the start: a script is run by every node, and again at each start, so there
 * must be nothing left in it that this node alone can fail at. */
#pragma once

#include "src/server/state/server_state.h"

bool script_memory_open(struct server *server, struct buffer *error) MUST_USE;
void script_memory_close(struct server *server); /* Behind all who run scripts. */
