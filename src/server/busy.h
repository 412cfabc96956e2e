/* busy.h: keeps a node reachable while a script holds the event loop, and reports scripts that were
 * cut short after a write (docs/internals/determinism.md#scripts).
 *
 * A running script calls back, and every 20 ms the node then looks at signals. After
 * busy-reply-threshold it also accepts connections, and looks at the next command of each idle
 * client. It answers PING, SCRIPT KILL, FUNCTION KILL, SHUTDOWN and the commands that set up a
 * connection. Any other command stays in its socket, and runs when the script has ended. */
#pragma once

#include "src/server/state/server_state.h"

struct script_watch busy_script_watch(struct server *server);
