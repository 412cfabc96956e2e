/* cluster_settings.h: directives whose value is the cluster's: they live in the log (RAFT SET), the
 * config only shows them. */
#pragma once

#include "src/server/state/startup_proposal.h"

struct cluster_settings *cluster_settings_create(void);
void cluster_settings_destroy(struct cluster_settings *settings); /* NULL is allowed. */

/* Brings the cluster's values into the server's config, before it is shown or compared. */
void cluster_settings_refresh(struct server *server);

/* The arguments of a RAFT SET for all such directives in which `wanted` differs from what is in
 * force; the differences are taken out of `wanted`. Lent until the next call; 0: no difference.
 * Those marked in `is_forced` are included even without a difference. */
uint32_t cluster_settings_arguments(struct server *server, struct config *wanted,
                                    const bool is_forced[CONFIG_ROW_COUNT],
                                    const struct bytes **arguments);

/* The value that is in force. Not for a witness. */
int64_t cluster_settings_value(struct server *server, enum config_id id);
/* Adds the RAFT SET that changes one setting. */
void cluster_settings_add_command(struct server *server, enum config_id id, int64_t value,
                                  struct log_arguments *arguments);

/* What may not be told yet, since some member would not understand it: the error for it. */
extern const char cluster_settings_older[];
bool cluster_settings_are_held_back(const struct server *server);
/* Why the differences can't be told; NULL: they can. */
const char *cluster_settings_problem(struct server *server, const struct config *wanted);

/* Once the node serves: what its file says counts if the cluster was founded by this start and the
 * node leads. */
void cluster_settings_found(struct server *server);
/* Replaces the value that a bootstrap takes from this node's file. Returns the previous one. */
int64_t cluster_settings_replace_initial(struct server *server, enum config_id id, int64_t value);

/* Proposes the bootstrap's settings, each as soon as every member supports it. */
extern const struct startup_proposal cluster_settings_proposal;
