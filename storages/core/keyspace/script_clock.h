/* script_clock.h: the time that TIME returns to scripts, from LEVEL_OF_PARITY on.
 *
 * Log entries are stamped in milliseconds, and one entry may hold many scripts. Rate limiters use
 * TIME as a unique value, so the replicated state remembers the last microsecond that a script saw
 * and gives the next script a later one. All times are microseconds since the Unix epoch. */
#pragma once

#include "storages/core/command/command.h"

/* The time for the script that this call runs. Call it at most once per run. In the log it advances
 * the clock; a read changes nothing, and may see the same time as the run before it. */
int64_t script_clock_read(struct command_call *call);

/* The wall clock was set back. After a small correction scripts keep seeing increasing times. After
 * more than a second they follow the wall clock, because their time would otherwise stand still. */
void script_clock_follow_step_back(struct storages *storages);
