/* increx.h: INCREX, an increment with bounds and an expiry. */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family increx_family;
