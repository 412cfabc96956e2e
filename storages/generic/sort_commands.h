/* sort_commands.h: SORT and SORT_RO. */
#pragma once

#include "storages/core/command/command.h"

/* Working memory that SORT must have room for (allowance.h). A constant, since sizeof may differ
 * between nodes. */
enum { SORT_BYTES_PER_ELEMENT = 64 };

extern const struct command_family sort_family;
