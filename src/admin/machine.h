/* machine.h: the configuration of a machine that `hamok add` adds. */
#pragma once

#include "src/admin/membership.h"

/* Writes its folder in the set-up directory, or else a file here, and prints how to start it. */
void machine_prepare(const struct membership *cluster, const struct address *address,
                     bool is_witness);
/* Gives a new voter the node settings on which the other data nodes agree. False if a node has not
 * answered. */
bool machine_copy_settings(const struct membership *cluster, const struct node *added) MUST_USE;
