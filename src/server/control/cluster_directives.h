/* cluster_directives.h: checks cluster-enabled, cluster-slots and cluster-meet against the other
 * directives. */
#pragma once

#include "src/server/config/config.h"

/* Returns false with one line in `error`. */
bool cluster_directives_check(const struct config *config, struct buffer *error) MUST_USE;
/* The same for cluster-slots and cluster-meet alone. */
bool cluster_directives_check_claim(const struct config *config, struct buffer *error) MUST_USE;
