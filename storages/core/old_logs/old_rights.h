/* old_rights.h: what ACL rules meant at older feature levels. */
#pragma once

#include "storages/core/acl/users.h"

/* The commands and categories that rules could name at this level, which may also be the newest. */
struct rights *old_rights_create(const struct command_registry *registry, uint32_t level);

/* For users that were stored at this level, below LEVEL_OF_SEARCH_RIGHTS: adds a rule for each
 * search command that its new categories would give to a user, or take away. */
void old_rights_keep_search(struct users *users, const struct command_registry *registry,
                            uint32_t level);
