/* geo_arguments.h: what both files of geo commands share: places, units and distances as arguments
 * and replies. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/sorted_set/geo.h"

/* Arguments `at` and the next one; false after an error reply. */
bool geo_read_place(struct command_call *call, uint32_t at, struct place *place);
/* How many metres a unit has; false after an error reply. */
bool geo_read_unit(struct command_call *call, uint32_t at, double *metres);

/* With four digits behind the point. */
void geo_reply_distance(struct command_call *call, double distance);
void geo_reply_place(struct command_call *call, struct place place);

/* Of the rows' argument trees. */
#define GEO_UNIT_ARGUMENT "o:unit"
#define GEO_UNITS "(t:m=M t:km=KM t:ft=FT t:mi=MI)"
