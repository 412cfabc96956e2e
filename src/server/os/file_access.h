/* file_access.h: explains why this process may not read a file. */
#pragma once

#include "base/buffer.h"

/* True if the file exists, or if a lack of permission hides whether it does. */
bool file_may_exist(const char *path);

/* For a path that failed with EACCES, appends "permission denied", the owner and mode of the file
 * (or of the directory that hides it), the user of this process, and the remedy. */
void file_explain_denial(const char *path, struct buffer *text);
