/* temporary_file.h: temporary files that a killed process does not leave behind for ever.
 *
 * Their names are "temp-", 20 digits and a suffix, which no other program uses. The writer holds a
 * lock, so other processes that share the directory can tell when a file has been abandoned. */
#pragma once

#include <limits.h>
#include <sys/types.h>

/* Creates one in the directory of `beside`, and sets `path`. Returns -1 with errno, or a descriptor
 * that must stay open until the file is renamed or removed. The suffix is ".rdb" or ".tmp". */
int temporary_file_create(const char *beside, const char *suffix, mode_t mode,
                          char path[static PATH_MAX]);
/* Removes the abandoned ones from the directory of `beside`. */
void temporary_files_sweep(const char *beside);
