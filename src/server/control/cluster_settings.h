/* cluster_settings.h: directives whose value is the cluster's: they live in the log (RAFT SET), the
 * config only shows them. */
#pragma once

#include "src/server/state/server_state.h"

/* Brings the cluster's values into the server's config, before it is shown or compared. */
void cluster_settings_refresh(struct server *server);
void cluster_settings_refresh_row(struct server *server, enum config_id id);

/* The arguments of a RAFT SET for all such directives in which `wanted` differs from what is in
 * force; the differences are taken out of `wanted`. Lent until the next call; 0: no difference.
 * Those marked in `is_forced` are included even without a difference, and maxmemory only then. */
uint32_t cluster_settings_arguments(struct server *server, struct config *wanted,
                                    const bool is_forced[CONFIG_ROW_COUNT],
                                    const struct bytes **arguments);

/* Why the differences can't be told; NULL: they can. */
const char *cluster_settings_problem(struct server *server, const struct config *wanted);
