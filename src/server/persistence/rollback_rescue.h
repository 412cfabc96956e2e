/* rollback_rescue.h: saves the data of a node whose rollback has found its files unreadable.
 *
 * Without another data node, that data exists only in memory. It includes a part of the stopped
 * unit, so no client may see it, and it must not replace a snapshot or a dump. It goes into a file
 * of its own, which an operator can restore. */
#pragma once

#include "src/server/state/server_state.h"

struct rollback_rescue *rollback_rescue_create(struct server *server);
void rollback_rescue_destroy(struct rollback_rescue *rescue); /* NULL is allowed. */

/* Once per event-loop iteration. Removes the file when the node has its data again. */
void rollback_rescue_tend(struct rollback_rescue *rescue);
/* Names the file in the server log, if it exists. */
void rollback_rescue_log(const struct server *server);
/* Whether an exit would lose the data now. */
bool rollback_rescue_is_pending(const struct rollback_rescue *rescue);
