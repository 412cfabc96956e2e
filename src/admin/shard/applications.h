/* applications.h: keeps the clients of a single group working when it gets its second shard.
 *
 * --yes can only affirm that a precheck has seen all their work. It waives no finding, and does not
 * allow commands to be split, because a script that passes it has not read the list. */
#pragma once

#include "src/admin/membership.h"

/* Ends the program if they would break, or if that is not known yet. Otherwise it turns cluster
 * mode on, behind standalone ports. */
void applications_prepare(const struct membership *cluster, bool has_yes);
/* Ends the program if one has begun to do something that would break. */
void applications_check(const struct membership *cluster);

/* What keeps the group from being a shard by its reply to RAFT PRECHECK, such as "has a search
 * index", or NULL. */
const char *applications_obstacle(struct bytes precheck);
