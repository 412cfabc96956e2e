/* file_moves.h: moves files between the data directory and its subdirectories, by renames only.
 * Paths are relative to the data directory. After a failure, errno says why. */
#pragma once

#include <stdbool.h>

#include "base/error.h"

enum { FILE_PATH_SIZE = 512 };

bool file_exists(const char *path);
/* Makes the names in this directory durable. */
bool file_sync_directory(const char *path) MUST_USE;

struct file_filter {
    bool (*is_wanted)(const void *context, const char *name); /* NULL: all files */
    const void *context;
};
/* Never replaces a file. Returns how many it has moved, or -1. */
int file_move_all(const char *from, const char *to, struct file_filter filter) MUST_USE;

/* Renames it durably to "HEAD-1TAIL", or to the next such name that is free. */
bool file_give_free_name(const char *name, const char *head, const char *tail,
                         char free_name[static FILE_PATH_SIZE]) MUST_USE;
