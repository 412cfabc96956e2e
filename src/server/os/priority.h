/* priority.h: work that can wait lets the other go first.
 *
 * That is a favour asked of the system, which may refuse it, not know the call, or end whoever
 * makes it: a system-call filter does that in many a hardened service, Debian's
 * redis-server.service among them. So where there is a filter a child asks first. Nothing depends
 * on the answer but how long others wait. */
#pragma once

#include <stdbool.h>

#include "base/check.h"

/* Before there are threads; false: the filter ended the child, so nobody asks from now on. */
bool priority_try(void) MUST_USE;

/* The calling thread's. `nice`, as setpriority() has it: 19 is the last. */
void priority_lower(int nice);
/* For the disk, where its scheduler knows such things. */
void priority_lower_for_disk(void);
/* From Linux 6.12 on, the calling thread gets a core sooner after it wakes up. Its share of CPU
 * time stays the same, so this needs no privilege. */
void priority_shorten_slice(void);

/* Only what processor time the others leave, from now on; that may be none for ever. False: nothing
 * was done, since priority_share() could not undo it. */
bool priority_take_leftovers(void) MUST_USE;
/* A share again, for that thread; 0: the calling one. */
void priority_share(int thread, int nice);
