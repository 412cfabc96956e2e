/* machine.h: the configuration of a machine that `hamok add` adds. */
#pragma once

#include "src/admin/membership.h"

/* Writes its folder in the set-up directory, or else a file here, and prints how to start it. */
void machine_prepare(const struct membership *cluster, const struct address *address,
                     bool is_witness);
