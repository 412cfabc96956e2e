/* durable_file.h: replaces and moves files so that the result survives a power failure.
 *
 * Apart from the disk threads (disk/disk.h), only this module renames files or syncs directories.
 * Every call blocks, so a node that serves makes it on another thread (file_job.h).
 *
 * After a failure, errno gives the reason. If only the final sync has failed, the new name is
 * visible but may not be durable. */
#pragma once

#include <sys/types.h>

#include "base/bytes.h"

enum { FILE_PATH_SIZE = 512 };

/* --- directories ------------------------------------------------------------------------------ */

/* Whether this error of fsync() means that the file system cannot sync directories, like 9p and
 * SMB. This module treats that as success. */
bool directory_has_no_sync(int error);
/* Both make the names in a directory durable. */
bool directory_sync(int fd) MUST_USE;
bool file_sync_directory(const char *path) MUST_USE;

/* --- moving ----------------------------------------------------------------------------------- */

bool file_exists(const char *path);
/* Whether this process may write or create that file. Changes nothing. */
bool file_can_write(const char *path);

/* Renames a file or directory, and syncs the directories of both names. */
bool file_move(const char *from, const char *to) MUST_USE;
/* Only renames it. The caller explains why a power failure may undo that. */
bool file_move_unsynced(const char *from, const char *to) MUST_USE;

struct file_filter {
    bool (*is_wanted)(const void *context, const char *name); /* NULL: all files */
    const void *context;
};
/* Moves the files of one directory to another, and syncs both. Never replaces a file. Returns how
 * many it has moved, or -1. */
int file_move_all(const char *from, const char *to, struct file_filter filter) MUST_USE;

/* Moves it to "HEAD-1TAIL", or to the next such name that is free. */
bool file_give_free_name(const char *name, const char *head, const char *tail,
                         char free_name[static FILE_PATH_SIZE]) MUST_USE;

/* --- replacing -------------------------------------------------------------------------------- */

/* A file that the caller writes under a temporary name. */
struct durable_file {
    int fd;
    const char *temporary; /* lent; NULL if no file is open */
};

bool durable_file_begin(struct durable_file *file, const char *temporary, mode_t mode) MUST_USE;
/* Syncs the file, renames it within its directory and closes it. Discards it after a failure. */
bool durable_file_commit(struct durable_file *file, const char *path) MUST_USE;
/* Closes and removes the file, if one is open. Preserves errno. */
void durable_file_discard(struct durable_file *file);

/* Begins, writes and commits a small file. */
bool durable_file_replace(const char *path, struct bytes text, const char *temporary,
                          mode_t mode) MUST_USE;
/* Writes a marker in place, which needs no space for a second copy but is not atomic. */
bool durable_file_overwrite(const char *path, struct bytes text, mode_t mode) MUST_USE;
