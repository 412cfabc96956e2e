/* busy.h: keeps a node reachable while a script holds the event loop, and reports scripts that were
 * cut short after a write (docs/internals/determinism.md#scripts).
 *
 * A running script calls back. The node then reports progress to the watchdog, as it does for a
 * query, and looks at signals every 20 ms. After
 * busy-reply-threshold it also accepts connections, and looks at the next command of each idle
 * client. It answers PING, SCRIPT KILL, FUNCTION KILL, SHUTDOWN and the commands that set up a
 * connection. Any other command stays in its socket, and runs when the script has ended. It gets
 * -BUSY only if the script can be killed and has run for raft-give-up-timeout.
 *
 * The clients of an agent get the same answers. The agent's probe is notified from the start, so
 * that it does not take the node for frozen. */
#pragma once

#include "src/server/state/server_state.h"

/* Adds the callbacks for slow commands. Call it after `config->search` is set. */
void busy_configure(struct server *server, struct replica_config *config);
