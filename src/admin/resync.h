/* resync.h: the further full sync of a cut-over. Redis 8.8 does not replicate a VADD that replaces
 * an element, so the copy of a vector set is exact only if it was taken behind the fence. */
#pragma once

#include "src/admin/move.h"

enum resync { RESYNC_NEEDLESS, RESYNC_NEEDED, RESYNC_SKIPPED };

/* The cluster must have a complete copy. It changes nothing. */
enum resync resync_plan(const struct invocation *invocation, struct move *move);
/* The reason and the length of the pause, for the user. */
const char *resync_describe(struct move *move);
/* Call it when Redis refuses writes. A failure ends the program. */
void resync_run(struct move *move, enum resync plan);
