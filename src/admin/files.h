/* files.h: small text files, such as those of the set-up directory. An error ends the program. */
#pragma once

#include "base/bytes.h"

/* The text, followed by a zero byte and valid until the program ends. `data` is NULL if the file
 * does not exist. */
struct bytes file_read(const char *path);
/* The same for the rest of an open file. */
struct bytes file_read_from(int fd, const char *name);
/* The paths of the entries whose names match a shell pattern, in order, and then NULL. Valid until
 * the next call. A directory that cannot be read has none. */
const char *const *file_list(const char *directory, const char *pattern);
/* Creates or replaces the file atomically and durably, with mode 0600. */
void file_replace(const char *path, struct bytes text);
void file_remove(const char *path); /* It need not exist. */

/* These two return false with errno. The second also syncs the new name's directory. */
bool file_sync_folder(const char *path) MUST_USE;
bool file_rename(const char *from, const char *to) MUST_USE;
