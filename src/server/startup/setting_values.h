/* setting_values.h: the directives whose values are the cluster's, and live in the log. Pure. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/config/log_arguments.h"

struct storages;

/* The error while a member would not understand a setting. */
extern const char setting_older_member[];

/* The feature level from which the log may set it; 0 for the oldest settings. */
uint32_t setting_level(enum config_id id);
/* Whether a member would not understand it. */
bool setting_is_held_back(const struct storages *storages, enum config_id id,
                          bool has_first_release);
/* The value in the log. While an older log leaves the timing open, it is `own`. */
int64_t setting_in_force(struct storages *storages, enum config_id id, int64_t own);
/* Whether cluster mode may begin while the databases above 0 are in use. */
bool setting_keeps_databases(const struct storages *storages, const struct config *config);
/* Adds its name and this value to the arguments of a RAFT SET. */
void setting_add_pair(const struct storages *storages, const struct config *config,
                      enum config_id id, int64_t value, struct log_arguments *arguments);
