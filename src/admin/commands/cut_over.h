/* cut_over.h: the other end of a move. */
#pragma once

#include "src/admin/command.h"

/* `hamok follow --abort`: ends the following like a cut-over, but Redis goes on accepting writes.
 */
int cut_over_abort(const struct invocation *invocation);
