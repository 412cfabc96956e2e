/* probe.h: a number for what this build makes of programs at a level.
 *
 * Nodes whose interpreters would compute differently (another compiler, processor or C library, or
 * a change that was bound to no level) would part at the first script that shows it. They compare
 * this number when they meet. */
#pragma once

#include <stdint.h>

/* Never 0. Takes some milliseconds, and has one result for all levels from ENGINE_LEVEL_NEWEST on.
 * `region`: see engine.h. */
uint32_t probe_programs(void *region, uint32_t level);
