/* file_access.h: explains why a system call on a file has failed. Every message about a file uses
 * it, so that a lack of permission is never reported as a faulty disk. */
#pragma once

#include <stdbool.h>

/* True if the file exists, or if a lack of permission hides whether it does. */
bool file_may_exist(const char *path);

bool file_is_denial(int error_number);
/* Whether text_file_replace() can be expected to succeed. */
bool file_can_replace(const char *path);

struct file_error {
    char text[1024];
};

/* The system's reason for errno, followed by the remedy unless that is NULL. For a denial it names
 * the owner and mode of the file, or of the directory that is in the way, and the user of this
 * process; it also replaces the remedy. Preserves errno. Any thread may call it. */
struct file_error file_error(const char *path, const char *remedy);
/* The same for a file that is replaced by a rename, which needs write access to its directory. */
struct file_error file_replace_error(const char *path, const char *remedy);
/* The same for a node's own file in the current directory. One file of another user is rarely the
 * only one, so the remedy for a denial covers the whole directory, if that is this user's. */
struct file_error node_file_error(const char *name, const char *remedy);
