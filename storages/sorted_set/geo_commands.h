/* geo_commands.h: GEOADD, GEOSEARCH and their kin: sorted sets whose scores are places (geo.h). */
#pragma once

#include "storages/core/command/command.h"

extern const struct command_family geo_family;
extern const struct command_family geo_search_family;
