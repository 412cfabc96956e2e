/* process_memory.h: measures this process against its memory limit, and reports the result to the
 * replica (src/replica/consensus/smallest_member.h). */
#pragma once

#include "src/replica/state/memory_plan.h"

struct server;

/* Reads the limit again. RLIMIT_DATA may be changed while the process runs. */
void process_memory_read_limit(struct server *server);
struct memory_plan process_memory_plan(const struct server *server);
/* Call after server_look_at_memory(), and outside the replica's work. */
void process_memory_report(struct server *server);
