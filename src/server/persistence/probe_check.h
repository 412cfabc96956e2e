/* probe_check.h: keeps a build with another Lua or architecture from replaying the entries whose
 * results depend on that, which would silently give other data. See docs/internals/determinism.md.
 */
#pragma once

#include "src/server/state/server_state.h"

/* Call it once the node's identity is settled and before its log is read. Compares this build with
 * the directory's record (probe_file.h), updates the record, and returns the value for
 * replica_config.foreign_script_index. False, with a message: the node must not start. */
bool probe_check(struct server *server, uint64_t *foreign_script_index,
                 struct buffer *error) MUST_USE;
