/* data_rescue.h: saves the data of a node whose files are unreadable, if it exists only in memory.
 *
 * A rollback or the check before an exit finds that out. After a rollback, the data includes a part
 * of the stopped unit, so no client may see it, and it must not replace a snapshot or a dump. It
 * goes into a file of its own, which an operator can restore. */
#pragma once

#include "src/server/state/server_state.h"

struct data_rescue *data_rescue_create(struct server *server);
void data_rescue_destroy(struct data_rescue *rescue); /* NULL is allowed. */

/* Once per event-loop iteration. Removes the file when the node has its data again. */
void data_rescue_tend(struct data_rescue *rescue);
/* exit_check_passes() has failed. */
void data_rescue_request(struct data_rescue *rescue);
/* Whether an exit would lose the data now. */
bool data_rescue_lacks_file(const struct data_rescue *rescue);
/* The same, or the file is in a temporary directory. */
bool data_rescue_is_pending(const struct data_rescue *rescue);
/* False with one line in `error` if the file exists and may have data that a start would lack. */
bool data_rescue_allows_start(const struct server *server, struct buffer *error) MUST_USE;
