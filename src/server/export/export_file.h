/* export_file.h: the RDB file that an export or a conversion writes. It appears under its name only
 * when it is complete and synced, and only its owner can read it, because it contains password
 * hashes. */
#pragma once

#include <limits.h>

#include "base/buffer.h"

struct storages;

struct export_file {
    char directory[PATH_MAX]; /* absolute */
    char path[PATH_MAX];      /* absolute */
    bool is_standard_output;  /* the name is "-" */
};

/* Resolves `name` and checks, before the slow part begins, that it can be written and lies outside
 * `data_directory`, which may be NULL. False, with the reason in `error`, otherwise. */
bool export_file_prepare(struct export_file *file, const char *name, const char *data_directory,
                         struct buffer *error) MUST_USE;
/* Writes the contents to `fd`. On failure it returns false, and either sets errno or appends the
 * reason to `error`. */
typedef bool export_producer(int fd, const void *context, struct buffer *error);
/* Replaces an existing file. False, with the reason in `error`, on failure. */
bool export_file_replace(const struct export_file *file, export_producer *produce,
                         const void *context, struct buffer *error) MUST_USE;

struct exported_state {
    const struct storages *storages;
    uint64_t index;      /* of its last entry */
    int64_t time_ms;     /* its wall time, which the file has as its time of creation */
    const char *cluster; /* the ID, as text */
};
/* export_file_replace() with a dump of that state. */
bool export_file_write(const struct export_file *file, const struct exported_state *state,
                       struct buffer *error) MUST_USE;
