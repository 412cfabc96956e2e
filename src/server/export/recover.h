/* recover.h: hamok-server --recover: turns a stopped node's directory into a new cluster of one,
 * with everything in its snapshot and log. See docs/internals/membership.md. */
#pragma once

#include "src/replica/state/replica.h"
#include "src/server/export/export_options.h"

/* Prints what the directory holds, and changes it only if the options confirm its last index.
 * `config` is for the replay. False, with one line in `error`, unless the directory was recovered.
 */
bool recover_directory(const struct export_options *options, const struct replica_config *config,
                       struct buffer *error) MUST_USE;
