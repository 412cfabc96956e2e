/* export_list.h: hamok-server --list: prints the periods that can be restored, and the commands in
 * them that flushed or swapped databases. */
#pragma once

#include "src/server/export/export_replay.h"

/* False, with the reason in `problem`, if nothing could be replayed. */
bool export_list(const struct export_source *source, const struct export_options *options,
                 const struct replica_config *config, struct buffer *problem) MUST_USE;
