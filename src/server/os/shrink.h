/* shrink.h: gives the room of a large file back in steps.
 *
 * When the last name of a file goes, its blocks are freed at once, and meanwhile the file system
 * lets nobody write: of 740 MB that held the log up for 70 ms. So what has no name any more is made
 * shorter piece by piece, by a thread of its own. But never a file that somebody may still read: a
 * backup that copies it, a hard link, a node that fetches it. Such a one is only closed. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"

/* Before the name goes, or gets another file: the file that stands there, or -1 if it is small. */
int shrink_open(int directory, const char *name);
/* After that: takes the descriptor, and does the rest in its own time. -1 is allowed. */
void shrink_begin(int fd);

/* The space that is still to be released, in bytes. Any thread may ask. */
uint64_t shrink_pending_bytes(void);

/* Whether nobody else has the file, which has this many names, open; the kernel knows. */
bool shrink_is_alone(int fd, unsigned names) MUST_USE;
/* The steps, for tests. */
void shrink_steps(int fd);
