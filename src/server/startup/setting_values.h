/* setting_values.h: the directives whose values are the cluster's, and live in the log. Pure. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/config/log_arguments.h"

struct storages;

/* The feature level at which a proposal will be applied. A node below the floor proposes nothing
 * until a leader has raised the level. */
uint32_t level_of_proposals(const struct storages *storages);
/* Whether it is the heartbeat interval or the election timeout. */
bool setting_is_timing(enum config_id id);
/* Whether a member would not understand it. */
bool setting_is_held_back(const struct storages *storages, enum config_id id);
/* The value in the log. While an older log leaves the timing open, it is `own`. */
int64_t setting_in_force(struct storages *storages, enum config_id id, int64_t own);
/* Adds its name and this value to the arguments of a RAFT SET. */
void setting_add_pair(const struct config *config, enum config_id id, int64_t value,
                      struct log_arguments *arguments);
