/* open_file.h: opens a file of the data directory, on a thread that may wait, and writes to it.
 *
 * With no file descriptor left, here or in the system, it waits for one: that passes, and says
 * nothing of the disk. */
#pragma once

#include "base/bytes.h"

/* Mode 0600 if it is made. -1 with errno. */
int open_file(int directory, const char *name, int flags);

/* Past the page cache from now on, or through it. A file system that knows no direct writes may say
 * so here, or refuse the first one (EINVAL). */
bool write_directly(int fd, bool on);

/* At the file's present place, all of it; false, with errno. */
bool write_all(int fd, struct bytes bytes) MUST_USE;
